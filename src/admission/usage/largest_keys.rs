//! The largest keys and partition keys of a store, as the scrub has last found them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;

use crate::key::split_key;
use crate::message::client::LargeKey;
use crate::ring::Ring;
use crate::store::{RangeRead, StoredKey};
use crate::version::RecordHeader;

/// The size from which a key is worth its memory.
const BYTES_MIN: u64 = 64 * 1024;

const KEYS_MAX: usize = 256;

const REPORTED_MAX: usize = 100;

/// In a partitioned bucket, the key `partition_key/` stands for all keys of a partition key.
#[derive(Clone, Debug, Default)]
pub struct LargestKeys {
    /// By stored key.
    found: BTreeMap<Bytes, Extent>,
    /// The last key of the last read. The next read may have more records of its partition key.
    open: Option<(Bytes, Extent)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Extent {
    /// The bytes of the keys and values, without those of tombstones.
    bytes: u64,
    records: u64,
}

impl LargestKeys {
    /// Replaces what was known of the keys from `from` on by a read of the range up to `until`.
    pub fn add(&mut self, from: &Bytes, until: &Bytes, read: &RangeRead) {
        let last = read.entries.last().filter(|_| !read.whole).map(|(last, _)| group_of(last));
        let end = last.as_ref().unwrap_or(until);
        self.found.retain(|key, _| key < from || key >= end);
        for (key, record) in &read.entries {
            let group = group_of(key);
            if self.open.as_ref().is_some_and(|(open, _)| *open != group) {
                self.close();
            }
            let (_, extent) = self.open.get_or_insert((group, Extent::default()));
            if let Some(len) = RecordHeader::of(record).and_then(|header| header.live_len) {
                extent.bytes += u64::from(len) + StoredKey::parse(key.clone()).map_or(0, |key| key.key_len() as u64);
                extent.records += 1;
            }
        }
        if read.whole {
            self.close();
        }
    }

    fn close(&mut self) {
        let Some((key, extent)) = self.open.take() else {
            return;
        };
        if extent.bytes < BYTES_MIN {
            self.found.remove(&key);
            return;
        }
        // A copy, since the key shares its buffer with records.
        self.found.insert(Bytes::copy_from_slice(&key), extent);
        if self.found.len() > KEYS_MAX
            && let Some((smallest, _)) = self.found.iter().min_by_key(|(_, extent)| extent.bytes)
        {
            self.found.remove(&smallest.clone());
        }
    }

    /// Up to 100 keys, the largest first: of all buckets, or of the one with this name.
    pub fn largest(&self, ring: &Ring, only: Option<&str>) -> Vec<LargeKey> {
        let mut all = self.found.clone();
        // The scrub may take hours for one partition key.
        if let Some((key, open)) = &self.open
            && open.bytes >= all.get(key).map_or(BYTES_MIN, |known| known.bytes)
        {
            all.insert(key.clone(), *open);
        }
        let mut largest = Vec::new();
        for (stored, Extent { bytes, records }) in all {
            if let Ok(stored) = StoredKey::parse(stored)
                && let Some(bucket) = ring.bucket_of(stored.bucket())
                && only.is_none_or(|name| bucket.name == name)
            {
                largest.push(LargeKey { bucket: bucket.name.clone(), key: stored.key(), bytes, records });
            }
        }
        largest.sort_by_key(|large| Reverse(large.bytes));
        largest.truncate(REPORTED_MAX);
        largest
    }
}

/// A stored key without its sort key, if its bucket is partitioned.
fn group_of(stored: &Bytes) -> Bytes {
    match StoredKey::partition_prefix_of(stored).and_then(|prefix| split_key(&stored[prefix.len()..])) {
        Some((_, sort_key)) => stored.slice(..stored.len() - sort_key.len()),
        None => stored.clone(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::bucket::Bucket;
    use crate::consensus::messages::transaction::KeyAddress;
    use crate::coordination::transaction::tests::registers::Registers;
    use crate::key::BucketId;
    use crate::message::client::ItemAction;
    use crate::node::NodeId;
    use crate::ring::layout::{Layout, LayoutMember};
    use crate::store::successor;

    /// One pass over the keys of a partitioned bucket, each with a value of 40 000 bytes, and two records in each read.
    /// Returns the largest partition keys with their records.
    fn pass(largest: &mut LargestKeys, keys: &[&'static str]) -> Vec<(Bytes, u64)> {
        let member = LayoutMember { node: NodeId(1), client: String::new(), bridge: String::new() };
        let id = BucketId::drawn(0, (false, true), 0);
        let ring = Ring::new(
            Arc::new(Layout::first(vec![member], 0)),
            [Bucket { id, partitioned: true, ..Bucket::default_bucket(3) }],
        );
        let (mut registers, address) = (Registers::default(), KeyAddress { bucket: id, key: "any".into() });
        registers.write(&address, ItemAction::Store { value: vec![0; 40_000].into(), attributes: None }).unwrap();
        let stored = |key: &&'static str| ring.locate("default", &Bytes::from(*key)).unwrap().stored.as_bytes().clone();
        let mut entries = Vec::from_iter(keys.iter().map(|key| (stored(key), registers.record(&address))));
        entries.sort();
        let (mut from, until) = (Bytes::new(), Bytes::from_static(&[0xff; 4]));
        for some in entries.chunks(2) {
            largest.add(&from, &until, &RangeRead { entries: some.to_vec(), whole: false });
            from = successor(&some[some.len() - 1].0);
        }
        largest.add(&from, &until, &RangeRead { entries: Vec::new(), whole: true });
        assert!(largest.largest(&ring, Some("other")).is_empty());
        largest.largest(&ring, None).into_iter().map(|large| (large.key, large.records)).collect()
    }

    #[test]
    fn a_partition_key_is_summed_across_reads_and_each_pass_replaces_the_last() {
        let largest = &mut LargestKeys::default();
        let first = ["a/1", "b/1", "b/2", "b/3", "b/4", "b/5", "c/1", "c/2", "d/1", "d/2", "d/3"];
        assert_eq!(pass(largest, &first), [("b/".into(), 5), ("d/".into(), 3), ("c/".into(), 2)]);
        assert_eq!(pass(largest, &["a/1", "a/2", "a/3", "b/1", "d/1", "d/2"]), [("a/".into(), 3), ("d/".into(), 2)]);
        assert_eq!(pass(largest, &[]), []);
    }
}
