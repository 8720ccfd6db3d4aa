//! The lineage of a layout: the forced commits that have excluded lost members.

use serde::{Deserialize, Serialize};

use crate::node::NodeId;

/// Every `cluster commit --without` in the cluster's history, the oldest first. Empty in most clusters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Lineage(Vec<Fork>);

/// The beginning of a lineage.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Fork {
    /// A random id, which distinguishes two halves of a cluster that have each excluded the other half.
    id: u64,
    /// The force-removed members.
    lost: Vec<NodeId>,
}

impl Lineage {
    /// The lineage that begins without these members.
    #[must_use]
    pub fn without(&self, lost: &[NodeId], id: u64) -> Self {
        let mut forks = self.0.clone();
        let lost = lost.to_vec();
        forks.push(Fork { id, lost });
        Self(forks)
    }

    /// The id of the last fork; 0 for the first lineage.
    pub fn id(&self) -> u64 {
        self.0.last().map_or(0, |fork| fork.id)
    }

    pub fn fork_count(&self) -> usize {
        self.0.len()
    }

    /// The ids of all forks of this lineage, the oldest first.
    pub fn ids(&self) -> Vec<u64> {
        self.0.iter().map(|fork| fork.id).collect()
    }

    /// Whether the lineage with the fork ids `other` equals or descends from this one. Only then must a node of this
    /// lineage stop when `other` has force-removed it.
    pub fn ends_for(&self, other: &[u64]) -> bool {
        other.starts_with(&self.ids())
    }

    /// Whether this lineage equals `other`, or descends from it.
    pub fn continues(&self, other: &Self) -> bool {
        self.0.starts_with(&other.0)
    }

    /// The members that the forks of this lineage have permanently force-removed.
    pub fn lost(&self) -> impl Iterator<Item = NodeId> {
        self.0.iter().flat_map(|fork| &fork.lost).copied()
    }

    pub fn has_lost(&self, node: NodeId) -> bool {
        self.lost().any(|lost| lost == node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn split_brain_lineages_never_continue_each_other() {
        let first = Lineage::default();
        let (one, other) = (NodeId(1), NodeId(2));
        let without_one = first.without(&[one], 7);
        let without_other = first.without(&[other], 9);
        assert!(without_one.continues(&first) && without_other.continues(&first));
        assert!(!first.continues(&without_one), "nobody turns back");
        let later = without_other.without(&[NodeId(3)], 8);
        assert!(!later.continues(&without_one) && !without_one.continues(&later));
        assert!(later.continues(&without_other));
        assert!(later.has_lost(other) && !later.has_lost(one));
        assert_eq!([first.id(), later.id()], [0, 8]);
        assert!(first.ends_for(&without_one.ids()));
        assert!(!later.ends_for(&without_one.ids()), "from any node");
    }
}
