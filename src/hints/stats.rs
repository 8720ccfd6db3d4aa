//! The stats of a node's hints and their deliveries.

use std::collections::{BTreeMap, BTreeSet};

use super::HintCounts;
use crate::background::Rate;
use crate::message::client::{HintsDescription, HintsForOwner};
use crate::node::NodeId;
use crate::time::{Moment, WallTime};

/// The counts of the last scan, and the deliveries since the node's start.
#[derive(Clone, Debug, Default)]
pub struct HintStats {
    counts: HintCounts,
    counted: Option<Moment>,
    deliveries: BTreeMap<NodeId, Deliveries>,
}

#[derive(Clone, Debug, Default)]
struct Deliveries {
    since_start: u64,
    since_count: u64,
    rate: Rate,
}

impl HintStats {
    /// Stores the counts of a new scan.
    pub fn counted(&mut self, counts: HintCounts, now: Moment) {
        self.counts = counts;
        self.counted = Some(now);
        let deliveries = self.deliveries.values_mut();
        deliveries.for_each(|own| own.since_count = 0);
    }

    /// Whether the last scan found any hints.
    pub fn has_hints(&self) -> bool {
        self.counts.bytes() > 0
    }

    /// The number of hints at the last scan.
    pub fn backlog(&self) -> u64 {
        self.counts.owners().map(|(_, own)| own.hints).sum()
    }

    /// The owners that had hints at the last scan.
    pub fn owners(&self) -> Vec<NodeId> {
        let with_hints = self.counts.owners().filter(|(_, own)| own.hints > 0);
        with_hints.map(|(owner, _)| owner).collect()
    }

    /// The owners that had dirty slices at the last scan.
    pub fn dirty_owners(&self) -> Vec<NodeId> {
        let dirty = self.counts.owners().filter(|(_, own)| own.dirty_slices > 0);
        dirty.map(|(owner, _)| owner).collect()
    }

    pub fn delivered(&mut self, owner: NodeId, records: u64, now: Moment) {
        if records > 0 {
            let own = self.deliveries.entry(owner).or_default();
            own.since_start += records;
            own.since_count += records;
            own.rate.add(records, now);
        }
    }

    /// The current stats, by owner.
    pub fn describe(&self, node: NodeId, now: Moment, wall: WallTime) -> HintsDescription {
        let counted = self.counts.owners().map(|(owner, _)| owner);
        let owners: BTreeSet<_> = counted.chain(self.deliveries.keys().copied()).collect();
        let owners = owners.into_iter();
        HintsDescription {
            node,
            counted_ms: self.counted.map(|counted| now.since(counted).as_millis() as u64),
            owners: owners.map(|owner| self.of(owner, now, wall)).collect(),
        }
    }

    fn of(&self, owner: NodeId, now: Moment, wall: WallTime) -> HintsForOwner {
        let (counted, none) = (self.counts.of(owner), Deliveries::default());
        let deliveries = self.deliveries.get(&owner).unwrap_or(&none);
        let hints = counted.hints.saturating_sub(deliveries.since_count);
        let per_second = deliveries.rate.per_second(now);
        let age = |oldest: WallTime| wall.0.saturating_sub(oldest.0);
        HintsForOwner {
            owner,
            hints,
            bytes: share(counted.bytes, hints, counted.hints),
            oldest_ms: counted.oldest.filter(|_| hints > 0).map(age),
            delivered: deliveries.since_start,
            per_second,
            eta_ms: (hints * 1000).checked_div(per_second),
            dirty_slices: counted.dirty_slices,
        }
    }
}

/// Estimates the size of `hints` hints, given that `of_hints` hints take `bytes` bytes.
fn share(bytes: u64, hints: u64, of_hints: u64) -> u64 {
    let share = u128::from(bytes) * u128::from(hints) / u128::from(of_hints.max(1));
    u64::try_from(share).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::key::{BucketId, KeyHash, PartitionId};
    use crate::store::{HintKey, SliceId, StoredKey, hint_value};

    const OWNER: NodeId = NodeId(3);

    fn counts(hints: u64) -> HintCounts {
        let slice = SliceId { partition: PartitionId(0), n: 3 };
        let mut counts = HintCounts::default();
        for hash in 0..hints {
            let key = StoredKey::new(slice, KeyHash(hash), BucketId(0), b"");
            let hint = HintKey { owner: OWNER, key }.to_bytes();
            counts.add(&hint, &hint_value(WallTime(1000 + hash)));
        }
        counts
    }

    fn at(seconds: u64) -> Moment {
        Moment::default().after(Duration::from_secs(seconds))
    }

    #[test]
    fn delivered_hints_are_subtracted_from_the_backlog_until_the_next_scan() {
        let mut stats = HintStats::default();
        stats.counted(counts(1000), at(1));
        stats.delivered(OWNER, 400, at(2));
        let described = stats.describe(NodeId(1), at(4), WallTime(5000));
        assert_eq!(described.counted_ms, Some(3000));
        let [own] = &described.owners[..] else { panic!("one owner") };
        assert_eq!((own.hints, own.delivered, own.per_second), (600, 400, 200));
        assert_eq!((own.oldest_ms, own.eta_ms), (Some(4000), Some(3000)));
        stats.counted(counts(600), at(4));
        let described = stats.describe(NodeId(1), at(4), WallTime(5000));
        assert_eq!(described.owners[0].hints, 600);
        assert_eq!(described.owners[0].delivered, 400);
        assert_eq!(stats.owners(), [OWNER]);
    }

    #[test]
    fn hint_byte_estimates_do_not_overflow_for_a_terabyte_backlog() {
        let (terabyte, hints) = (1 << 40, 1 << 34);
        assert_eq!(share(terabyte, hints, hints), terabyte);
        assert_eq!(share(terabyte, hints / 4, hints), terabyte / 4);
        assert_eq!(share(0, 0, 0), 0);
    }

    #[test]
    fn without_hints_there_is_no_oldest_age_and_the_eta_is_zero() {
        let mut stats = HintStats::default();
        let nothing = stats.describe(NodeId(1), at(0), WallTime(0));
        assert_eq!((nothing.counted_ms, nothing.owners.len()), (None, 0));
        stats.delivered(OWNER, 1, at(1));
        stats.counted(HintCounts::default(), at(1));
        let described = stats.describe(NodeId(1), at(1), WallTime(0));
        let own = &described.owners[0];
        assert_eq!((own.hints, own.bytes, own.oldest_ms), (0, 0, None));
        assert_eq!(own.eta_ms, Some(0), "it was delivered just now");
    }
}
