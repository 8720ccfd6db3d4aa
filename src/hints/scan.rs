//! The scan that counts the stored hints, range by range.
//!
//! Hints are counted only from the store, so a restarted node knows its hints after one scan, and no write has to check
//! whether its hint exists already. Changes during a scan show in the next scan.

use bytes::Bytes;

use super::HintCounts;
use crate::limits::{HINT_SCAN_BYTES_MAX, HINT_SCAN_ENTRIES_MAX};
use crate::store::{Family, Range, RangeRead, successor};

#[derive(Debug, Default)]
pub struct HintScan {
    /// The last entry that was counted.
    after: Bytes,
    counts: HintCounts,
}

impl HintScan {
    /// The next range to read.
    pub fn range(&self) -> Range {
        Range {
            family: Family::Hints,
            from: successor(&self.after),
            until: Bytes::from_static(&[u8::MAX]),
            entries_max: HINT_SCAN_ENTRIES_MAX,
            bytes_max: HINT_SCAN_BYTES_MAX,
            is_reversed: false,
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
    use super::*;
    use crate::hints::OwnerHints;
    use crate::key::{BucketId, KeyHash, PartitionId};
    use crate::node::NodeId;
    use crate::store::{DirtySlice, HintKey, SliceId, StoredKey, hint_value};
    use crate::time::WallTime;

    const SLICE: SliceId = SliceId { partition: PartitionId(7), n: 3 };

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
