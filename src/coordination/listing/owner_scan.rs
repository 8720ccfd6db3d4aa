//! The reply of one owner: the keys of a bucket in a range of its store.

use bytes::Bytes;

use super::leaves::runs_of;
use crate::failpoints::{self, PlantedBug};
use crate::key::PartitionId;
use crate::keyspace::Keyspace;
use crate::limits::{LIST_LIMIT_MAX, RANGE_BYTES_MAX};
use crate::message::client::RequestError;
use crate::replica::list_messages::{ReplicaList, ReplicaListed};
use crate::ring::layout::View;
use crate::store::{Range, RangeRead, Selection, SliceId, StoredKey, successor};
use crate::time::WallTime;
use crate::version::Record;

/// A listing's request for keys, as executed by one owner.
#[derive(Clone, Debug)]
pub struct OwnerScan {
    list: ReplicaList,
    keyspace: Keyspace,
}

impl OwnerScan {
    pub fn new(list: ReplicaList, keyspace: Keyspace) -> Self {
        Self { list, keyspace }
    }

    pub fn list(&self) -> &ReplicaList {
        &self.list
    }

    /// The key range to read. `buckets` has the bucket bits of each Merkle leaf of the slice.
    pub fn range(&self, buckets: &[u32], partition_bits: u8) -> Range {
        let slice = SliceId { partition: PartitionId(self.list.partition), keyspace: self.keyspace };
        let (first, mut until) = StoredKey::range_of(slice);
        if let Some(terms) = self.list.terms.as_ref().filter(|terms| !terms.until.is_empty()) {
            until = until.min(terms.until.clone());
        }
        // A cursor comes from a client, so clamp the range to the slice.
        let from = first.max(match &self.list.after {
            after if failpoints::is_planted(PlantedBug::RepeatLastKeyOfPage) => after.clone(),
            after => successor(after),
        });
        let runs = runs_of(self.list.bucket.bit(), slice, buckets, partition_bits);
        let parts: Vec<_> = runs.map(|(from, until, _)| (from, until)).filter(|(_, until)| *until > from).collect();
        let from = parts.first().map_or(&until, |(first, _)| first.max(&from)).clone();
        let selects = !failpoints::is_planted(PlantedBug::ListOtherBuckets);
        let selection = selects.then_some(Selection { bucket: self.list.bucket, parts });
        let limit = self.list.limit.clamp(1, LIST_LIMIT_MAX) as usize;
        Range { selection, ..Range::of_records(from, until, limit, RANGE_BYTES_MAX) }
    }

    /// The bucket's keys among the entries read, each with whether it is live. `through` is the last key examined, or
    /// empty at the end of the range. If values are wanted, the reply has all records, for the replica to judge.
    pub fn answer(&self, view: View, read: RangeRead, now: WallTime) -> ReplicaListed {
        let limit = (self.list.limit as usize).max(1);
        let mut listed = ReplicaListed { view, ..ReplicaListed::default() };
        for (key, record) in read.entries {
            if listed.keys.len() >= limit {
                return listed;
            }
            if self.is_of_bucket(&key) || failpoints::is_planted(PlantedBug::ListOtherBuckets) {
                // A corrupt record is listed: the key exists, and a read of the key reports the error.
                let live = Record::is_plain(&record)
                    || Record::decode(&record)
                        .map_or(true, |record| record.visible(now).next().is_some() || record.intends_a_value());
                listed.keys.push((key.clone(), live));
                if self.list.wants_values() {
                    listed.records.push(record);
                }
            }
            listed.through = key;
        }
        if read.whole {
            listed.through = Bytes::new();
        }
        listed
    }

    /// Fails if the time is unknown and a record of the bucket has an expiry.
    pub fn check_time(&self, read: &RangeRead, now: WallTime) -> Result<(), RequestError> {
        let unverified = read.entries.iter().filter(|(key, _)| now == WallTime::UNKNOWN && self.is_of_bucket(key));
        unverified.filter_map(|(_, record)| Record::decode(record).ok()).try_for_each(|record| record.check_time(now))
    }

    fn is_of_bucket(&self, key: &Bytes) -> bool {
        StoredKey::bucket_of(key) == Some(self.list.bucket)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{BucketId, KeyHash};

    fn owner_scan(after: Bytes, limit: u32) -> OwnerScan {
        let list = ReplicaList { bucket: BucketId(5), partition: 2, after, limit, terms: None };
        OwnerScan::new(list, Keyspace(3))
    }

    fn key(bucket: u32, hash: u64) -> Bytes {
        let partition = PartitionId(2);
        let slice = SliceId { partition, keyspace: Keyspace(3) };
        let stored = StoredKey::new(slice, KeyHash(hash), BucketId(bucket), b"key");
        stored.as_bytes().clone()
    }

    fn read(keys: &[Bytes], whole: bool) -> RangeRead {
        let entry = |key: &Bytes| (key.clone(), Bytes::from_static(b"no record"));
        let entries = keys.iter().map(entry).collect();
        RangeRead { entries, whole }
    }

    #[test]
    fn a_range_begins_behind_the_cursor_and_stays_within_the_slice() {
        let (first, until) = StoredKey::range_of(SliceId { partition: PartitionId(2), keyspace: Keyspace(3) });
        assert!(owner_scan(Bytes::new(), 1).range(&[u32::MAX; 1024], 2).from.starts_with(&first));
        let behind = owner_scan(key(5, 1 << 63 | 7), 1).range(&[u32::MAX; 1024], 2);
        assert!(key(5, 1 << 63 | 7) < behind.from && behind.from < key(5, 1 << 63 | 8));
        assert_eq!(behind.until, until);
        let before = owner_scan(Bytes::from_static(b"\0"), 1).range(&[u32::MAX; 1024], 2);
        assert!(before.from.starts_with(&first), "no keys of another slice are read");
    }

    #[test]
    fn keys_of_other_buckets_are_skipped() {
        let keys = [key(4, 1), key(5, 2), key(6, 3)];
        let answer = owner_scan(Bytes::new(), 9).answer(View::default(), read(&keys, false), WallTime(0));
        assert_eq!(answer.keys, [(key(5, 2), true)]);
        assert_eq!(answer.through, key(6, 3), "it is complete up to there");
    }

    #[test]
    fn a_listing_reply_reports_the_last_key_that_it_covers() {
        let keys = [key(5, 1), key(5, 2), key(5, 3)];
        let whole = owner_scan(Bytes::new(), 3).answer(View::default(), read(&keys, true), WallTime(0));
        assert_eq!((whole.keys.len(), whole.through), (3, Bytes::new()));
        let part = owner_scan(Bytes::new(), 3).answer(View::default(), read(&keys, false), WallTime(0));
        assert_eq!((part.keys.len(), part.through), (3, key(5, 3)));
        let limited = owner_scan(Bytes::new(), 2).answer(View::default(), read(&keys, true), WallTime(0));
        assert_eq!((limited.keys.len(), limited.through), (2, key(5, 2)));
        let none = owner_scan(Bytes::new(), 0).answer(View::default(), read(&keys, true), WallTime(0));
        assert_eq!(none.through, key(5, 1), "a reply always makes progress");
    }
}
