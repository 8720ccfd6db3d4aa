//! The part of a manifest for one slice, and the choice of the leaves that an incremental backup reads.

use std::collections::BTreeSet;

use cartwheel::anti_entropy::merkle::{LEAVES, Sum};
use cartwheel::key::{BucketId, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::store::SliceId;
use serde::{Deserialize, Serialize};

use crate::leaves::{LeafSums, Leaves};

/// The backup that has written a segment file; `None` for a file that no backup has written.
pub fn writer_of(file: &str) -> Option<&str> {
    let (id, name) = file.strip_prefix("segments/")?.split_once('/')?;
    (name.ends_with(".segment") || name.ends_with(".partial")).then_some(id)
}

/// The size of a full segment, which fits into one client frame. A longer record gets a segment of its own.
pub const SEGMENT_LEN: u64 = 8_000_000;

/// The most backups whose segments a slice uses, beyond twice the number of full segments that would hold the slice.
const WRITERS_MAX: u64 = 16;

/// A slice is read whole once its deltas have this part of its records: a restore reads the records that they replace.
const DELTA_PART: u64 = 4;

/// Unchanged bytes that cost less to read and drop than another request does.
const GAP_LEN: u64 = 64 * 1024;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceIndex {
    pub partition: u16,
    #[serde(rename = "n")]
    pub keyspace: Keyspace,
    /// The sums of the records that the backup has read, tombstones included: the short sums in format 2, and the sums of
    /// the short fingerprints in format 3.
    pub sums: LeafSums,
    /// Oldest first.
    pub segments: Vec<Segment>,
}

/// An immutable file of packed live records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segment {
    /// The path within the repository.
    pub file: String,
    /// The size of the file as it is stored.
    pub bytes: u64,
    /// xxh3 (128 bits) of the file before its encryption, in hex.
    pub checksum: String,
    /// The number of leaves with records in the file.
    pub leaves: u32,
    /// The leaves whose records belong to this backup. The records of other leaves are outdated.
    pub current: Leaves,
    /// `None` in format 2, whose segments are not compressed.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub contents: Option<Contents>,
}

/// What a segment has, in format 3.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contents {
    /// The bytes of the packed records. The file has them as one frame of zstd.
    pub len: u64,
    pub records: u64,
    /// The buckets of the records, in order.
    pub buckets: Vec<BucketId>,
    pub coverage: Coverage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Coverage {
    /// The segments of one backup together have all live records of their leaves.
    Leaves,
    /// A delta: its records replace those of their keys in earlier segments. A record without a version is a delete.
    Keys,
}

impl Segment {
    pub fn is_delta(&self) -> bool {
        self.contents.as_ref().is_some_and(|contents| contents.coverage == Coverage::Keys)
    }

    pub fn may_have(&self, bucket: BucketId) -> bool {
        self.contents.as_ref().is_none_or(|contents| contents.buckets.contains(&bucket))
    }

    /// The bytes of the packed records.
    fn len(&self) -> u64 {
        self.contents.as_ref().map_or(self.bytes, |contents| contents.len)
    }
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

    /// The leaves whose sums at an owner are unknown, or differ from those of the backup.
    pub fn changed(&self, sums: &[Option<u64>]) -> Leaves {
        let differs = |at: usize| sums.get(at) != Some(&Some(self.sums.0[at]));
        (0..LEAVES).filter(|leaf| differs((*leaf).into())).collect()
    }

    /// The leaves to read whole: `stale`, and the rest of each segment that is then mostly outdated, or is not `intact`.
    /// A slice with too many small segments or deltas is read whole.
    pub fn to_replace(&self, mut stale: Leaves, intact: impl Fn(&Segment) -> bool) -> Leaves {
        let writers = BTreeSet::from_iter(self.segments.iter().map(|segment| writer_of(&segment.file)));
        let is_fragmented = writers.len() as u64 > WRITERS_MAX + 2 * self.len() / SEGMENT_LEN;
        let contents = || self.segments.iter().filter_map(|segment| segment.contents.as_ref());
        let records: u64 = contents().map(|contents| contents.records).sum();
        let in_deltas: u64 = contents().filter(|own| own.coverage == Coverage::Keys).map(|own| own.records).sum();
        let is_worn = is_fragmented || in_deltas * DELTA_PART > records;
        for segment in &self.segments {
            let is_outdated = !segment.is_delta() && segment.current.without(stale).count() * 2 < segment.leaves;
            if is_worn || is_outdated || !intact(segment) {
                stale = stale.with(segment.current);
            }
        }
        stale
    }

    /// The most unchanged leaves between two stale leaves that one read covers.
    pub fn gap_max(&self) -> u16 {
        let leaves = GAP_LEN * u64::from(LEAVES) / self.len().max(1);
        u16::try_from(leaves).unwrap_or(LEAVES)
    }

    fn len(&self) -> u64 {
        self.segments.iter().map(Segment::len).sum()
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
            file: format!("segments/{}/0.segment", leaves.start),
            bytes: 1,
            checksum: String::new(),
            leaves: leaves.len() as u32,
            current: leaves.collect(),
            contents: None,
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
        assert_eq!(index([0..10, 10..20]).changed(&sums), Leaves::from_iter([2, 3, 15]));
    }

    #[test]
    fn a_segment_that_is_missing_or_mostly_outdated_is_replaced() {
        let mut index = index([0..10, 10..20, 20..30]);
        let stale = index.to_replace((0..6).collect(), |segment| writer_of(&segment.file) != Some("10"));
        assert_eq!(stale, (0..20).collect());
        index.outdate(stale);
        assert_eq!(index.segments.len(), 1);
    }

    #[test]
    fn a_slice_whose_deltas_have_a_quarter_of_its_records_is_replaced() {
        let stale = |in_delta| {
            let mut index = index([0..10, 5..6]);
            for (segment, (records, coverage)) in
                index.segments.iter_mut().zip([(75, Coverage::Leaves), (in_delta, Coverage::Keys)])
            {
                segment.contents = Some(Contents { len: 1, records, buckets: Vec::new(), coverage });
            }
            index.to_replace(Leaves::NONE, |_| true).count()
        };
        assert_eq!((stale(25), stale(26)), (0, 10));
    }

    #[test]
    fn many_small_segments_are_replaced() {
        let stale = |count| index((0..count).map(|leaf| leaf..leaf + 1)).to_replace(Leaves::NONE, |_| true);
        assert_eq!((stale(16).count(), stale(17).count()), (0, 17));
    }
}
