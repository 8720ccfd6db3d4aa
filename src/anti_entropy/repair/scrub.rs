//! The scrub, which reads all records in repeated passes to find corrupt records and purgeable records.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::anti_entropy::gc::SliceClocks;
use crate::counters::ScrubCounters;
use crate::limits::{COUNTERS_KEPT_MAX, RANGE_BYTES_MAX};
use crate::store::{Range, RangeRead, SliceId, StoredKey, successor};
use crate::time::WallTime;
use crate::version::{Origin, Record, Unresolved};

/// The bytes that the scrub reads per step under client load: a megabyte of small records would occupy a core for
/// milliseconds. An idle node reads larger ranges, since fewer steps cost less.
const SHORT_RANGE_BYTES: usize = 32 * 1024;

/// A pass over all records of a node, range by range.
#[derive(Debug, Default)]
pub struct Scrub {
    /// The last key that was read.
    after: Bytes,
    /// Whether a range read has failed. After a failure, each range ends at a partition boundary.
    is_careful: bool,
    /// The partitions of the ring, after which a careful scrub reads the rest of the store at once.
    partitions: u32,
}

/// The findings in one range.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Scrubbed {
    pub counters: ScrubCounters,
    pub corrupt: Vec<StoredKey>,
    /// Keys whose tombstone can be purged, or whose dedup ids can be pruned.
    pub purgeable: Vec<StoredKey>,
    /// The origins that must be closed before tombstones can be purged, or dedup ids and long histories pruned.
    pub awaited: BTreeSet<(SliceId, Origin)>,
    /// The intents and the unfinished transaction records, with their due times.
    unresolved: Vec<(StoredKey, WallTime)>,
    /// Whether the range was the last range of the pass.
    pub is_last: bool,
}

impl Scrubbed {
    /// The keys of the intents and unfinished transaction records whose due time was set by a clock that was ahead. The
    /// index of expiries would show these keys late, by the error of that clock.
    pub fn postdated(&self, now: WallTime) -> Vec<StoredKey> {
        let postdated = self.unresolved.iter().filter(|(_, due)| Unresolved::is_postdated(*due, now));
        postdated.map(|(key, _)| key.clone()).collect()
    }

    fn add(&mut self, key: &Bytes, record: &Bytes, gc_watermark: &SliceClocks) {
        self.counters.records += 1;
        self.counters.bytes += (key.len() + record.len()) as u64;
        let is_whole = Record::check(record).is_ok();
        if is_whole && Record::is_plain(record) {
            return;
        }
        let Ok(key) = StoredKey::parse(key.clone()) else {
            return;
        };
        match is_whole.then(|| Record::decode_unchecked(record)) {
            Some(Ok(record)) => self.add_decoded(key, &record, gc_watermark),
            _ => self.corrupt.push(key),
        }
    }

    fn add_decoded(&mut self, key: StoredKey, record: &Record, gc_watermark: &SliceClocks) {
        let (is_tombstone, dedup_ids) = (record.is_tombstone(), record.dedup_ids());
        self.counters.tombstones += u64::from(is_tombstone);
        self.counters.dedup_ids += dedup_ids.len() as u64;
        self.counters.dedup_id_bytes += dedup_ids.encoded_len() as u64;
        if let Some(unresolved) = record.unresolved() {
            self.unresolved.push((key.clone(), WallTime(unresolved.due_ms)));
        }
        let Some(clock) = gc_watermark.get(&key.slice()) else {
            return;
        };
        let covers = |dot| clock.covers(dot);
        if record.is_purgeable(covers) || record.has_prunable_dedup_ids(covers) {
            self.purgeable.push(key);
        } else if is_tombstone || !dedup_ids.is_empty() || record.history().len() > COUNTERS_KEPT_MAX {
            let beyond = record.history().beyond(covers);
            self.awaited.extend(beyond.map(|dot| (key.slice(), dot.origin)));
        }
    }
}

impl Scrub {
    /// A scrub whose first pass starts at `partition`.
    pub fn from_partition(partition: u16) -> Self {
        Self { after: Bytes::copy_from_slice(&partition.to_be_bytes()), ..Self::default() }
    }

    /// The next range to read. After a failed read, the range ends with the current partition.
    pub fn range(&self, is_under_load: bool) -> Range {
        let next = self.partition().checked_add(1).filter(|_| self.is_careful);
        let end = Bytes::from_static(&[u8::MAX; 4]);
        Range::of_records(
            successor(&self.after),
            next.map_or(end, |next| Bytes::copy_from_slice(&next.to_be_bytes())),
            usize::MAX,
            if is_under_load { SHORT_RANGE_BYTES } else { RANGE_BYTES_MAX },
        )
    }

    /// The partition of the next key.
    fn partition(&self) -> u16 {
        self.after.get(..2).and_then(|bytes| bytes.try_into().ok()).map_or(0, u16::from_be_bytes)
    }

    /// Checks the records of one range read. After the last range, the next pass begins.
    pub fn read(&mut self, read: &RangeRead, gc_watermark: &SliceClocks) -> Scrubbed {
        let mut scrubbed = Scrubbed::default();
        for (key, record) in &read.entries {
            scrubbed.add(key, record, gc_watermark);
        }
        match read.entries.last().filter(|_| !read.whole) {
            Some((last, _)) => self.after = last.clone(),
            None if self.is_careful => self.leave_partition(),
            None => self.after = Bytes::new(),
        }
        scrubbed.is_last = self.after.is_empty();
        scrubbed
    }

    /// Notes that a range read has failed. The first failure returns `None`, and makes the scrub read one partition at
    /// a time. The second skips the unreadable partition, and returns its number. The ring has `partitions` partitions.
    pub fn failed(&mut self, partitions: u32) -> Option<u16> {
        self.partitions = partitions;
        let left_out = self.is_careful.then(|| self.partition());
        if left_out.is_some() {
            self.leave_partition();
        }
        self.is_careful = left_out.is_none();
        left_out
    }

    fn leave_partition(&mut self) {
        match self.partition().checked_add(1) {
            Some(next) => {
                self.after = Bytes::copy_from_slice(&next.to_be_bytes());
                self.is_careful &= u32::from(next) < self.partitions;
            }
            None => *self = Self::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::anti_entropy::gc::SliceClock;
    use crate::key::{BucketId, KeyHash, PartitionId};
    use crate::keyspace::Keyspace;
    use crate::store::SliceId;
    use crate::version::{Dot, Origin};

    fn key(partition: u16, key: &[u8]) -> StoredKey {
        let partition = PartitionId(partition);
        let slice = SliceId { partition, keyspace: Keyspace(3) };
        StoredKey::new(slice, KeyHash(0), BucketId(0), key)
    }

    fn deleted(counter: u64) -> (Dot, Bytes) {
        let origin = Origin(1);
        let (dot, mut record) = (Dot { origin, counter }, Record::new());
        record.see(dot);
        (dot, record.encode())
    }

    #[test]
    fn a_scrub_finds_corrupt_records_and_tombstones_at_or_below_the_gc_watermark() {
        let (keys, clock) = ([key(1, b"a"), key(1, b"b"), key(1, b"c"), key(2, b"d")], deleted(5).0);
        let records = [deleted(5).1, deleted(6).1, Bytes::from_static(b"?"), deleted(5).1];
        let entries = keys.iter().map(|key| key.as_bytes().clone()).zip(records);
        let mut gc_watermark = SliceClocks::new();
        let mut of_slice = SliceClock::default();
        of_slice.cover(clock);
        gc_watermark.insert(keys[0].slice(), Arc::new(of_slice));
        let (mut scrub, entries) = (Scrub::default(), entries.collect());
        let whole = false;
        let scrubbed = scrub.read(&RangeRead { entries, whole }, &gc_watermark);
        assert_eq!(scrubbed.purgeable, keys[..1]);
        assert_eq!((scrubbed.counters.records, scrubbed.counters.tombstones), (4, 3));
        assert_eq!(scrubbed.corrupt, keys[2..3]);
        assert_eq!(scrubbed.awaited, BTreeSet::from([(keys[0].slice(), Origin(1))]));
        assert!(scrub.range(false).from > *keys[3].as_bytes(), "it goes on");
        let nothing = RangeRead { entries: Vec::new(), whole: true };
        scrub.read(&nothing, &gc_watermark);
        assert_eq!(scrub.range(false), Scrub::default().range(false), "it begins again");
    }

    #[test]
    fn a_scrub_skips_only_the_unreadable_partition() {
        let (mut scrub, gc_watermark) = (Scrub::default(), SliceClocks::new());
        let [first, second] = [0, 1].map(|partition| key(partition, b"").as_bytes().clone());
        assert_eq!(scrub.failed(256), None);
        assert!(scrub.range(false).until <= second, "one by one");
        let nothing = RangeRead { entries: Vec::new(), whole: true };
        assert!(!scrub.read(&nothing, &gc_watermark).is_last);
        assert!(scrub.range(false).from > first && scrub.range(false).from <= second);
        assert_eq!(scrub.failed(256), Some(1));
        assert!(scrub.range(false).from > second);
        scrub.after = key(u16::MAX, b"a").as_bytes().clone();
        assert!(scrub.read(&nothing, &gc_watermark).is_last);
        assert_eq!(scrub.range(false), Scrub::default().range(false));
    }

    #[test]
    fn a_pass_after_a_transient_read_error_ends_with_the_partitions_of_the_ring() {
        let mut scrub = Scrub::default();
        assert_eq!(scrub.failed(8), None);
        let nothing = RangeRead { entries: Vec::new(), whole: true };
        let reads = (1..).find(|_| scrub.read(&nothing, &SliceClocks::new()).is_last);
        assert_eq!(reads, Some(9));
    }

    #[test]
    fn a_scrub_started_at_a_partition_wraps_around_to_the_first_key() {
        let mut scrub = Scrub::from_partition(7);
        assert!(scrub.range(false).from.starts_with(&[0, 7]));
        let rest = RangeRead { entries: Vec::new(), whole: true };
        assert!(scrub.read(&rest, &SliceClocks::new()).is_last);
        assert_eq!(scrub.range(false).from, Scrub::default().range(false).from);
    }

    #[test]
    fn scrub_ranges_are_short_only_under_client_load() {
        let bytes = [false, true].map(|load| Scrub::default().range(load).bytes_max);
        assert_eq!(bytes, [RANGE_BYTES_MAX, SHORT_RANGE_BYTES]);
    }
}
