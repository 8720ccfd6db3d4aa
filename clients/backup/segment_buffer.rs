//! The records of a slice on their way into segments. Buckets of different sizes get different segments, so that the
//! restore of a small bucket does not read a large one.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::key::BucketId;

use crate::leaves::Leaves;
use crate::slice_index::SEGMENT_LEN;

/// An upper bound on the bytes that packing adds to a key and its record.
const PACKING_LEN: usize = 16;

/// A segment of this size takes no further bucket. It bounds the number of files, which grows with the buckets otherwise.
const SHARED_LEN: u64 = 1 << 20;

/// At the end of a slice, at most this many buckets share a segment, and only if none has under a quarter of the first.
const SHARING_BUCKETS_MAX: usize = 16;

/// A smaller bucket counts as this large: it costs less to read than another file does.
const SMALL_LEN: u64 = 4096;

/// The records of the next segment.
#[derive(Debug)]
pub struct NewSegment {
    /// In key order.
    pub records: Vec<(Bytes, Bytes)>,
    pub leaves: Leaves,
    pub buckets: Vec<BucketId>,
    /// An upper bound on the packed length.
    len: u64,
}

#[derive(Debug, Default)]
pub struct SegmentBuffer {
    /// Each entry has the records of one bucket.
    buckets: BTreeMap<BucketId, NewSegment>,
    len: u64,
}

impl SegmentBuffer {
    /// Whether a record fits. If not, the caller must take segments until it does.
    pub fn has_room(&self, key: &[u8], record: &[u8]) -> bool {
        self.len == 0 || self.len + packed_len(key, record) <= SEGMENT_LEN
    }

    /// Adds a record, which must follow the earlier records of its bucket.
    pub fn add(&mut self, (bucket, leaf): (BucketId, u16), key: Bytes, record: Bytes) {
        let empty = || NewSegment { records: Vec::new(), leaves: Leaves::NONE, buckets: vec![bucket], len: 0 };
        let (own, len) = (self.buckets.entry(bucket).or_insert_with(empty), packed_len(&key, &record));
        own.records.push((key, record));
        own.leaves.insert(leaf);
        own.len += len;
        self.len += len;
    }

    /// Takes the largest buckets, to make room for further records.
    pub fn take_largest(&mut self) -> Option<NewSegment> {
        self.take(|segment, _, _| segment.len < SHARED_LEN)
    }

    /// Takes the largest bucket and those of a similar size, once all records are added. `None` if no record is left.
    pub fn take_similar(&mut self) -> Option<NewSegment> {
        self.take(|segment, largest_len, next_len| {
            let is_full =
                segment.len >= SHARED_LEN || segment.buckets.len() >= SHARING_BUCKETS_MAX && largest_len > SMALL_LEN;
            !is_full && 4 * next_len.max(SMALL_LEN) >= largest_len
        })
    }

    /// Takes the largest bucket, and each next one while `joins(segment, length of the largest, length of the next)`.
    fn take(&mut self, joins: impl Fn(&NewSegment, u64, u64) -> bool) -> Option<NewSegment> {
        let mut sizes = Vec::from_iter(self.buckets.iter().map(|(bucket, own)| (own.len, *bucket)));
        sizes.sort_unstable();
        let (largest_len, largest) = sizes.pop()?;
        let mut segment = self.buckets.remove(&largest)?;
        while let Some((len, bucket)) = sizes.pop()
            && joins(&segment, largest_len, len)
        {
            let mut next = self.buckets.remove(&bucket)?;
            segment.records.append(&mut next.records);
            segment.leaves = segment.leaves.with(next.leaves);
            segment.buckets.push(bucket);
            segment.len += len;
        }
        segment.records.sort_by(|(one, _), (other, _)| one.cmp(other));
        segment.buckets.sort_unstable();
        self.len -= segment.len;
        Some(segment)
    }
}

fn packed_len(key: &[u8], record: &[u8]) -> u64 {
    (key.len() + record.len() + PACKING_LEN) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn buffer(lens: impl IntoIterator<Item = usize>) -> SegmentBuffer {
        let mut buffer = SegmentBuffer::default();
        for (bucket, len) in (0..).zip(lens) {
            buffer.add((BucketId(bucket), 0), Bytes::copy_from_slice(&bucket.to_be_bytes()), vec![0; len].into());
        }
        buffer
    }

    fn buckets_per_segment(lens: impl IntoIterator<Item = usize>) -> Vec<usize> {
        let mut buffer = buffer(lens);
        let segments = Vec::from_iter(std::iter::from_fn(|| buffer.take_similar()));
        assert!(segments.iter().all(|segment| segment.records.is_sorted()));
        segments.iter().map(|segment| segment.buckets.len()).collect()
    }

    #[test]
    fn only_buckets_of_a_similar_size_share_a_segment() {
        assert_eq!(buckets_per_segment([200_000, 100, 90_000, 300]), [2, 2]);
        assert_eq!(buckets_per_segment([2_000_000, 2_000_000]), [1, 1]);
        assert_eq!(buckets_per_segment([10_000; 40]), [16, 16, 8]);
        assert_eq!(buckets_per_segment([100; 2500]), [2500]);
    }

    #[test]
    fn a_full_buffer_makes_room_with_a_segment_of_at_least_a_mebibyte() {
        let mut buffer = buffer([3100; 2560]);
        assert!(!buffer.has_room(b"key", &[0; 20_000]));
        assert_eq!(buffer.take_largest().map(|segment| segment.buckets.len()), Some(337));
        assert!(buffer.has_room(b"key", &[0; 20_000]));
    }
}
