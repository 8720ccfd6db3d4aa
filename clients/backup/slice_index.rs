//! The part of a manifest for one slice, and the choice of the leaves that an incremental backup reads.

use cartwheel::key::PartitionId;
use cartwheel::keyspace::Keyspace;
use cartwheel::merkle::{LEAVES, Sum};
use cartwheel::store::SliceId;
use serde::{Deserialize, Serialize};

use crate::leaves::{LeafSums, Leaves};

/// The size of a full segment, which fits into one client frame. A longer record gets a segment of its own.
pub const SEGMENT_LEN: u64 = 8_000_000;

/// The most segments of a slice, beyond twice the number of full segments that would hold the slice.
const SMALL_SEGMENTS_MAX: u64 = 16;

/// Unchanged bytes that cost less to read and drop than another request does.
const GAP_LEN: u64 = 64 * 1024;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceIndex {
    pub partition: u16,
    /// Version 1 knows a keyspace only by its n.
    #[serde(rename = "n")]
    pub keyspace: Keyspace,
    /// The sums of the records that the backup has read, tombstones included.
    pub sums: LeafSums,
    pub segments: Vec<Segment>,
}

/// An immutable file of packed live records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segment {
    /// The path within the repository.
    pub file: String,
    /// The size of the file as it is stored.
    pub bytes: u64,
    /// xxh3 (128 bits) of the records, in hex.
    pub checksum: String,
    /// The number of leaves with records in the file.
    pub leaves: u32,
    /// The leaves whose records belong to this backup. The records of other leaves are outdated.
    pub current: Leaves,
}

impl SliceIndex {
    pub fn empty(slice: SliceId) -> Self {
        Self {
            partition: slice.partition.0,
            keyspace: slice.keyspace,
            sums: LeafSums(vec![Sum::EMPTY; LEAVES.into()]),
            segments: Vec::new(),
        }
    }

    pub fn slice(&self) -> SliceId {
        SliceId { partition: PartitionId(self.partition), keyspace: self.keyspace }
    }

    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }

    /// The leaves to read, given an owner's sums: the changed leaves, and the rest of each segment that is mostly
    /// outdated or is not `intact`. A slice with too many small segments is read whole.
    pub fn stale(&self, sums: &[Option<u64>], intact: impl Fn(&Segment) -> bool) -> Leaves {
        let differs = |at: usize| sums.get(at) != Some(&Some(self.sums.0[at]));
        let mut stale: Leaves = (0..LEAVES).filter(|leaf| differs((*leaf).into())).collect();
        let most = SMALL_SEGMENTS_MAX + 2 * self.bytes() / SEGMENT_LEN;
        let is_fragmented = self.segments.len() as u64 > most;
        for segment in &self.segments {
            let is_outdated = segment.current.without(stale).count() * 2 < segment.leaves;
            if is_fragmented || is_outdated || !intact(segment) {
                stale = stale.with(segment.current);
            }
        }
        stale
    }

    /// The most unchanged leaves between two stale leaves that one read covers.
    pub fn gap_max(&self) -> u16 {
        let leaves = GAP_LEN * u64::from(LEAVES) / self.bytes().max(1);
        u16::try_from(leaves).unwrap_or(LEAVES)
    }

    /// Drops the records of these leaves, and the segments that have no other records.
    pub fn outdate(&mut self, leaves: Leaves) {
        self.segments.retain_mut(|segment| {
            segment.current = segment.current.without(leaves);
            segment.current != Leaves::NONE
        });
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    fn index(segments: impl IntoIterator<Item = Range<u16>>) -> SliceIndex {
        let segment = |leaves: Range<u16>| Segment {
            file: leaves.start.to_string(),
            bytes: 1,
            checksum: String::new(),
            leaves: leaves.len() as u32,
            current: leaves.collect(),
        };
        let segments = segments.into_iter().map(segment).collect();
        SliceIndex { segments, ..SliceIndex::empty(SliceId { partition: PartitionId(0), keyspace: Keyspace(3) }) }
    }

    fn changed(leaves: Range<u16>) -> Vec<Option<u64>> {
        (0..LEAVES).map(|leaf| Some(leaves.contains(&leaf).into())).collect()
    }

    #[test]
    fn changed_and_unknown_leaves_are_read() {
        let mut sums = changed(2..4);
        sums[15] = None;
        assert_eq!(index([0..10, 10..20]).stale(&sums, |_| true), Leaves::from_iter([2, 3, 15]));
    }

    #[test]
    fn a_segment_that_is_missing_or_mostly_outdated_is_replaced() {
        let mut index = index([0..10, 10..20, 20..30]);
        let stale = index.stale(&changed(0..6), |segment| segment.file != "10");
        assert_eq!(stale, (0..20).collect());
        index.outdate(stale);
        assert_eq!(index.segments.len(), 1);
    }

    #[test]
    fn many_small_segments_are_replaced() {
        let stale = |count| index((0..count).map(|leaf| leaf..leaf + 1)).stale(&changed(0..0), |_| true);
        assert_eq!((stale(16).count(), stale(17).count()), (0, 17));
    }
}
