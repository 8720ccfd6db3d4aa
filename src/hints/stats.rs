//! The stats of a node's hints and their deliveries.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::HintCounts;
use crate::background::Rate;
use crate::limits::{HINT_SCAN_BYTES_MAX, HINT_SCAN_ENTRIES_MAX};
use crate::message::client::{HintsDescription, HintsForOwner};
use crate::node::NodeId;
use crate::store::{Family, Range, RangeRead, successor};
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
    pub fn counted(&mut self, counts: HintCounts, now: Moment) {
        self.counts = counts;
        self.counted = Some(now);
        self.deliveries.values_mut().for_each(|own| own.since_count = 0);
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
        self.counts.owners().filter(|(_, own)| own.hints > 0).map(|(owner, _)| owner).collect()
    }

    /// The owners that had dirty slices at the last scan.
    pub fn dirty_owners(&self) -> Vec<NodeId> {
        self.counts.owners().filter(|(_, own)| own.dirty_slices > 0).map(|(owner, _)| owner).collect()
    }

    pub fn delivered(&mut self, owner: NodeId, records: u64, now: Moment) {
        if records > 0 {
            let own = self.deliveries.entry(owner).or_default();
            own.since_start += records;
            own.since_count += records;
            own.rate.add(records, now);
        }
    }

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

    /// One owner's stats. The remaining hints are estimated as the last scan's count minus the deliveries since.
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

// The scan that counts the stored hints, range by range.
//
// Hints are counted only from the store, so a restarted node knows its hints after one scan, and no write has to check
// whether its hint exists already. Changes during a scan show in the next scan.

#[derive(Debug, Default)]
pub struct HintScan {
    /// The last entry that was counted.
    after: Bytes,
    counts: HintCounts,
}

impl HintScan {
    pub fn range(&self) -> Range {
        Range {
            family: Family::Hints,
            from: successor(&self.after),
            until: Bytes::from_static(&[u8::MAX]),
            entries_max: HINT_SCAN_ENTRIES_MAX,
            bytes_max: HINT_SCAN_BYTES_MAX,
            is_reversed: false,
            selection: None,
            skipped: Vec::new(),
        }
    }

    /// Counts the hints in one range read. Returns the totals after the last range.
    pub fn count(&mut self, read: &RangeRead) -> Option<HintCounts> {
        for (key, value) in &read.entries {
            self.counts.add(key, value);
        }
        match read.entries.last() {
            Some((last, _)) if !read.whole => {
                self.after = last.clone();
                None
            }
            _ => Some(std::mem::take(&mut self.counts)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::hints::OwnerHints;
    use crate::key::{BucketId, KeyHash, PartitionId};
    use crate::keyspace::Keyspace;
    use crate::node::NodeId;
    use crate::store::{DirtySlice, HintKey, SliceId, StoredKey, hint_value};
    use crate::time::WallTime;

    const OWNER: NodeId = NodeId(3);

    fn counts(hints: u64) -> HintCounts {
        let slice = SliceId { partition: PartitionId(0), keyspace: Keyspace(3) };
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

    const SLICE: SliceId = SliceId { partition: PartitionId(7), keyspace: Keyspace(3) };

    fn hint(owner: u64, hash: u64, time: u64) -> (Bytes, Bytes) {
        let (owner, key) = (NodeId(owner), StoredKey::new(SLICE, KeyHash(hash), BucketId(0), b"cart"));
        (HintKey { owner, key }.to_bytes(), hint_value(WallTime(time)))
    }

    #[test]
    fn a_hint_scan_counts_hints_and_dirty_slices_per_owner() {
        let mut scan = HintScan::default();
        let first = RangeRead { entries: vec![hint(1, 1, 30), hint(1, 2, 20)], whole: false };
        assert_eq!(scan.count(&first), None);
        assert!(scan.range().from > first.entries[1].0, "behind the last");
        let owner = NodeId(2);
        let mark = DirtySlice { owner, slice: SLICE };
        let second = RangeRead { entries: vec![hint(1, 3, 40), (mark.to_bytes(), Bytes::new())], whole: true };
        let counts = scan.count(&second).expect("the end");
        let expected =
            OwnerHints { hints: 3, bytes: 3 * (9 + 15 + 4 + 8), oldest: Some(WallTime(20)), dirty_slices: 0 };
        assert_eq!(counts.of(NodeId(1)), expected);
        assert_eq!(counts.of(owner).dirty_slices, 1);
        assert_eq!(counts.bytes(), expected.bytes);
    }
}
