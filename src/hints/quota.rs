//! The quota of hints that a node may still record.

use std::collections::BTreeMap;

use super::HintCounts;
use crate::node::NodeId;

/// The limits on the bytes of hints on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HintBounds {
    /// The limit on the hints for one owner.
    pub of_owner: u64,
    /// The limit on the hints for all owners together.
    pub in_all: u64,
}

/// Bytes of hints that one shard may record until the next scan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HintQuota {
    in_all: u64,
    /// The quota for an owner that has no hints yet.
    of_owner: u64,
    of_owners: BTreeMap<NodeId, u64>,
}

impl HintQuota {
    /// Splits the bytes that remain below the limits evenly among the shards.
    pub fn new(bounds: HintBounds, counts: &HintCounts, shards: u16) -> Self {
        let shards = u64::from(shards.max(1));
        let left = |bound: u64, taken: u64| bound.saturating_sub(taken) / shards;
        let owners = counts.owners().map(|(owner, own)| (owner, left(bounds.of_owner, own.bytes)));
        Self {
            in_all: left(bounds.in_all, counts.bytes()),
            of_owner: left(bounds.of_owner, 0),
            of_owners: owners.collect(),
        }
    }

    pub fn has(&self, owner: NodeId, bytes: usize) -> bool {
        let of_owner = self.of_owners.get(&owner).unwrap_or(&self.of_owner);
        bytes as u64 <= self.in_all.min(*of_owner)
    }

    /// Charges a hint to the quota. Returns false if the hint does not fit.
    pub fn take(&mut self, owner: NodeId, bytes: usize) -> bool {
        if !self.has(owner, bytes) {
            return false;
        }
        let bytes = bytes as u64;
        let own = self.of_owners.entry(owner).or_insert(self.of_owner);
        *own -= bytes;
        self.in_all -= bytes;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hint_quota_applies_per_owner_and_per_node() {
        let bounds = HintBounds { of_owner: 60, in_all: 200 };
        let mut quota = HintQuota::new(bounds, &HintCounts::default(), 2);
        assert!(quota.take(NodeId(1), 20));
        assert!(!quota.take(NodeId(1), 11), "a shard has half of the room");
        assert!(quota.take(NodeId(1), 10));
        assert!(quota.take(NodeId(2), 30) && quota.take(NodeId(3), 30));
        assert!(!quota.take(NodeId(4), 11), "the node is full");
        assert!(quota.take(NodeId(4), 10));
    }
}
