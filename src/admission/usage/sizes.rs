//! The size of each bucket in each slice of a shard. A size is written in the batch of its records, beside the Merkle
//! leaves, so it follows crashes, transfers and cleanups as the leaves do.
//!
//! ```text
//!   key     partition u16 | keyspace u8 | 2 u8 | bucket u32              big-endian
//!   value   keys u64 | bytes u64 [| largest u32 | filter u64]            with large records
//! ```

use std::collections::BTreeSet;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::counts::{Counts, LargeRecords, Size};
use super::size_check::{LiveLen, Recounted, SizeCheck};
use crate::key::{BucketId, PartitionId};
use crate::keyspace::Keyspace;
use crate::store::{Batch, Family, SliceId, StoredKey};

/// The key byte that distinguishes sizes from the other entries of a slice.
const TAG: u8 = 2;

/// The stored bytes of a key and a value without large records.
const ENTRY_LEN: usize = 24;

#[derive(Debug, Default)]
pub struct Sizes {
    /// By the number of the partition.
    partitions: Vec<Counts>,
    /// The counts that have changed since the last batch.
    unwritten: Vec<(PartitionId, BucketId)>,
    /// The bytes of the values that were removed since the last batch.
    freed_bytes: u64,
    /// The partitions whose large records have changed since [`Self::take_large_records`].
    unpublished: BTreeSet<PartitionId>,
    check: SizeCheck,
}

impl Sizes {
    /// Updates the sizes for a changed record. The lengths are those of live values; `None` for no record or a
    /// tombstone.
    pub(crate) fn replace(&mut self, key: &StoredKey, old_len: Option<u32>, new_len: Option<u32>) {
        if old_len == new_len {
            return;
        }
        self.check.replace(key, old_len, new_len);
        // Only removals count as freed: overwrites fill the levels of the store, which then compacts by itself.
        if new_len.is_none() {
            self.freed_bytes += u64::from(old_len.unwrap_or(0));
        }
        let SliceId { partition, keyspace } = key.slice();
        let count = counts_of(&mut self.partitions, partition).entry(key.bucket(), keyspace);
        let large = count.large;
        count.replace(key, old_len, new_len);
        if count.large != large {
            self.unpublished.insert(partition);
        }
        if !std::mem::replace(&mut count.is_unwritten, true) {
            self.unwritten.push((partition, count.bucket));
        }
    }

    /// Empties a slice whose records are all removed.
    pub(crate) fn clear(&mut self, slice: SliceId) {
        let mut kept = counts_of(&mut self.partitions, slice.partition).clone();
        kept.0.retain(|count| count.keyspace != slice.keyspace);
        self.set(slice.partition, kept);
        self.abandon_check();
    }

    /// Replaces all counts of a partition. Returns whether a size has changed.
    fn set(&mut self, partition: PartitionId, mut new: Counts) -> bool {
        let counts = counts_of(&mut self.partitions, partition);
        // A bucket that is missing from `new` gets the size zero.
        for count in &counts.0 {
            new.entry(count.bucket, count.keyspace);
        }
        let mut has_changed = false;
        for new in new.0 {
            if new.size.keys == 0 && counts.position(new.bucket).is_err() {
                continue;
            }
            let count = counts.entry(new.bucket, new.keyspace);
            if (count.size, count.large) != (new.size, new.large) {
                has_changed |= count.size != new.size;
                count.size = new.size;
                count.large = new.large;
                self.unwritten.push((partition, new.bucket));
                self.unpublished.insert(partition);
            }
        }
        has_changed
    }

    pub(crate) fn has_unwritten(&self) -> bool {
        !self.unwritten.is_empty()
    }

    /// Adds the changed sizes to the batch of their records. A size of zero is not stored.
    pub(crate) fn write(&mut self, batch: &mut Batch) {
        batch.freed_bytes += std::mem::take(&mut self.freed_bytes);
        batch.reserve(self.unwritten.len());
        let mut bytes = BytesMut::with_capacity(self.unwritten.len() * ENTRY_LEN);
        for (partition, bucket) in self.unwritten.drain(..) {
            let counts = counts_of(&mut self.partitions, partition);
            let Ok(at) = counts.position(bucket) else {
                continue;
            };
            let count = &mut counts.0[at];
            count.is_unwritten = false;
            let [high, low] = partition.0.to_be_bytes();
            bytes.extend_from_slice(&[high, low, count.keyspace.0, TAG]);
            bytes.extend_from_slice(&bucket.0.to_be_bytes());
            let key = bytes.split().freeze();
            if count.size.keys == 0 {
                if counts.0.remove(at).large != LargeRecords::default() {
                    self.unpublished.insert(partition);
                }
                batch.delete(Family::Trees, key);
                continue;
            }
            bytes.extend_from_slice(&count.size.keys.to_be_bytes());
            bytes.extend_from_slice(&count.size.bytes.to_be_bytes());
            if count.large != LargeRecords::default() {
                bytes.put_u32(count.large.len);
                bytes.put_u64(count.large.filter);
            }
            batch.put(Family::Trees, key, bytes.split().freeze());
        }
    }

    /// Decodes the key of a stored size; `None` for any other key of the column family.
    pub fn parse_key(key: &[u8]) -> Option<(SliceId, BucketId)> {
        let [high, low, n, TAG, ref bucket @ ..] = *key else {
            return None;
        };
        let slice = SliceId { partition: PartitionId(u16::from_be_bytes([high, low])), keyspace: Keyspace(n) };
        Some((slice, BucketId(u32::from_be_bytes(bucket.try_into().ok()?))))
    }

    /// Adds a size in its stored form.
    pub(crate) fn load(&mut self, slice: SliceId, bucket: BucketId, mut stored: &[u8]) {
        let count = counts_of(&mut self.partitions, slice.partition).entry(bucket, slice.keyspace);
        count.size = Size { keys: stored.try_get_u64().unwrap_or(0), bytes: stored.try_get_u64().unwrap_or(0) };
        count.large =
            LargeRecords { len: stored.try_get_u32().unwrap_or(0), filter: stored.try_get_u64().unwrap_or(0) };
        self.unpublished.insert(slice.partition);
    }

    /// The buckets that have keys in a slice, including uncommitted records.
    pub fn of(&self, slice: SliceId) -> impl Iterator<Item = (BucketId, Size)> {
        let counts = self.partitions.get(usize::from(slice.partition.0)).into_iter().flat_map(|counts| &counts.0);
        counts
            .filter(move |count| count.keyspace == slice.keyspace && count.size.keys > 0)
            .map(|count| (count.bucket, count.size))
    }

    /// The buckets that have keys in a partition, each with its keyspace.
    pub fn buckets_in(&self, partition: PartitionId) -> Vec<(Keyspace, BucketId)> {
        let counts = self.partitions.get(usize::from(partition.0)).into_iter().flat_map(|counts| &counts.0);
        counts.filter(|count| count.size.keys > 0).map(|count| (count.keyspace, count.bucket)).collect()
    }

    /// A partition whose large records have changed since it was last returned, with its buckets in order.
    pub(crate) fn take_large_records(&mut self) -> Option<(PartitionId, Vec<(BucketId, LargeRecords)>)> {
        let partition = self.unpublished.pop_first()?;
        let counts = counts_of(&mut self.partitions, partition).0.iter();
        let large = counts.filter(|count| count.large != LargeRecords::default());
        Some((partition, large.map(|count| (count.bucket, count.large)).collect()))
    }

    /// Call this before the scrub reads a range. The store may not have the `uncommitted` records yet.
    pub(crate) fn begin_check(&mut self, from: Bytes, uncommitted: Vec<LiveLen>) {
        self.check.begin(from, uncommitted);
    }

    /// Makes the check skip the partitions that it is counting, after a change that it can't follow.
    pub(crate) fn abandon_check(&mut self) {
        self.check = SizeCheck::default();
    }

    /// Recounts the scrub's range, which ends before `until`. Corrects wrong sizes, and returns their partitions.
    pub(crate) fn end_check(&mut self, until: Bytes, records: Vec<LiveLen>) -> Vec<PartitionId> {
        let Recounted { partitions, mut counts } = self.check.end(until, records);
        let used = self.partitions.len().max(counts.last_key_value().map_or(0, |(last, _)| last + 1));
        let mut wrong = Vec::new();
        for number in partitions.start..partitions.end.min(used) {
            let partition = PartitionId(number as u16);
            if self.set(partition, counts.remove(&number).unwrap_or_default()) {
                wrong.push(partition);
            }
        }
        wrong
    }
}

#[inline]
fn counts_of(partitions: &mut Vec<Counts>, PartitionId(number): PartitionId) -> &mut Counts {
    let number = usize::from(number);
    if number >= partitions.len() {
        partitions.resize_with(number + 1, Counts::default);
    }
    &mut partitions[number]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use xxhash_rust::xxh3::xxh3_64;

    use super::*;
    use crate::key::KeyHash;
    use crate::store::successor;

    const END: Bytes = Bytes::from_static(&[u8::MAX; 4]);

    fn slice(partition: u16) -> SliceId {
        SliceId { partition: PartitionId(partition), keyspace: Keyspace(3) }
    }

    fn key(number: u64) -> StoredKey {
        StoredKey::new(slice(number as u16 % 4), KeyHash(number), BucketId(number as u32 % 3), b"key")
    }

    #[derive(Default)]
    struct Shard {
        sizes: Sizes,
        records: BTreeMap<StoredKey, Option<u32>>,
        writes: u64,
    }

    impl Shard {
        fn write_at_random(&mut self) -> LiveLen {
            self.writes += 1;
            let random = xxh3_64(&self.writes.to_be_bytes());
            let key = key(random % 60);
            let len = ((random >> 32) as u32 % 5).checked_sub(1);
            self.sizes.replace(&key, self.records.insert(key.clone(), len).flatten(), len);
            (key, len)
        }

        /// A pass in ranges of seven records, each of which misses one uncommitted write and one later write.
        fn scrub(&mut self) -> Vec<PartitionId> {
            let mut from = successor(&[]);
            let mut wrong = Vec::new();
            while from != END {
                self.write_at_random();
                let read =
                    Vec::from_iter(self.records.clone().into_iter().filter(|(key, _)| *key.as_bytes() >= from).take(7));
                let uncommitted = self.write_at_random();
                self.sizes.begin_check(from, vec![uncommitted]);
                self.write_at_random();
                from = read.get(6).map_or(END, |(last, _)| successor(last.as_bytes()));
                wrong.extend(self.sizes.end_check(from.clone(), read));
            }
            wrong
        }
    }

    #[test]
    fn the_scrub_corrects_a_wrong_size_and_no_other_while_clients_write() {
        let mut shard = Shard::default();
        for _ in 0..200 {
            assert_eq!(shard.scrub(), []);
            shard.sizes.replace(&key(102), None, Some(9));
            assert_eq!(shard.scrub(), [PartitionId(2)]);
            let bytes: u64 = (0..4).flat_map(|at| shard.sizes.of(slice(at))).map(|(_, size)| size.bytes).sum();
            assert_eq!(bytes, shard.records.values().flatten().map(|len| u64::from(3 + len)).sum::<u64>());
        }
    }

    #[test]
    fn a_scrub_that_begins_within_a_partition_leaves_that_partition_alone() {
        let mut sizes = Sizes::default();
        sizes.replace(&key(0), None, Some(1));
        sizes.begin_check(successor(key(0).as_bytes()), Vec::new());
        assert_eq!(sizes.end_check(END, Vec::new()), []);
    }

    #[test]
    fn sizes_and_large_records_outlast_a_restart() {
        let mut sizes = Sizes::default();
        sizes.replace(&key(0), None, Some(100_000));
        sizes.replace(&key(12), None, Some(7));
        let mut batch = Batch::new();
        sizes.write(&mut batch);
        let mut loaded = Sizes::default();
        for entry in batch.entries() {
            let (slice, bucket) = Sizes::parse_key(&entry.key).unwrap();
            loaded.load(slice, bucket, entry.value.as_ref().unwrap());
        }
        assert_eq!(Vec::from_iter(loaded.of(slice(0))), [(BucketId(0), Size { keys: 2, bytes: 100_013 })]);
        let (_, large) = loaded.take_large_records().unwrap().1[0];
        assert_eq!([0, 12].map(|hash| large.len_of(KeyHash(hash))), [Some(100_000), None]);
    }
}
