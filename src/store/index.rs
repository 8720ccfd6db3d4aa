//! The indexes of the records, whose entries are written in the batch of their record (REPLICATION.md, "Expiry" and
//! "Ordered keys").
//!
//! ```text
//!   1 u8 | bucket u32 | key …             → partition u16 | last expiry u64     a live key of an ordered bucket
//!   2 u8 | first expiry u64 | stored key  → empty                               a record that expires, or is unresolved
//!   3 u8 | …                                                                    the change log: `feed/block.rs`
//!   4 u8 | partition u16 | keyspace u8 | bucket u32 | time u64 | key …  → the tombstone
//!   5 u8 | …, 6 u8 | …                                                          local indexes: `local_entry.rs`
//! ```
//!
//! An entry of a tombstone is only added with its record. The job `gc` removes the entry, whatever the record is by then.

use bytes::{Buf, BufMut, Bytes};

use super::batch::{Batch, Family};
use super::stored_key::{SliceId, StoredKey};
use crate::key::{BucketId, KeyHash, PartitionId};
use crate::keyspace::Keyspace;
use crate::time::WallTime;
use crate::version::{Record, RecordHeader};

const KEYS: u8 = 1;
const EXPIRIES: u8 = 2;
const TOMBSTONES: u8 = 4;

/// Updates a key's index entries. `record` is `None` for a removal, and `expiry` is the old record's first expiry.
pub fn update(batch: &mut Batch, key: &StoredKey, expiry: Option<WallTime>, record: Option<&Bytes>) {
    let next = record.and_then(Record::due_time_of);
    if expiry != next {
        if let Some(expiry) = expiry {
            batch.delete(Family::Index, expiry_entry(expiry, key.as_bytes()));
        }
        if let Some(next) = next {
            batch.put(Family::Index, expiry_entry(next, key.as_bytes()), Bytes::new());
        }
    }
    if key.bucket().is_ordered() {
        let entry = key_entry(key.bucket(), &key.key());
        match record.and_then(last_expiry) {
            Some(last) => batch.put(
                Family::Index,
                entry,
                [&key.slice().partition.0.to_be_bytes()[..], &last.to_be_bytes()].concat().into(),
            ),
            None => batch.delete(Family::Index, entry),
        }
    }
}

/// The time from which a record has no visible value; `u64::MAX` for never, `None` for a tombstone.
fn last_expiry(record: &Bytes) -> Option<u64> {
    let record = Record::decode_unchecked(record).ok()?;
    if record.intends_a_value() {
        return Some(u64::MAX);
    }
    record.live().map(|version| version.expiry().map_or(u64::MAX, |expiry| expiry.0)).max()
}

/// The entry of a key of an ordered bucket. Entries sort as their keys do.
pub fn key_entry(bucket: BucketId, key: &[u8]) -> Bytes {
    let mut entry = Vec::with_capacity(5 + key.len());
    entry.put_u8(KEYS);
    entry.put_u32(bucket.0);
    entry.put_slice(key);
    entry.into()
}

/// The range of the entries of an ordered bucket.
pub fn key_entries(bucket: BucketId) -> (Bytes, Bytes) {
    let end = match bucket.0.checked_add(1) {
        Some(next) => key_entry(BucketId(next), &[]),
        None => Bytes::from_static(&[KEYS + 1]),
    };
    (key_entry(bucket, &[]), end)
}

/// The key, its partition, and the time from which it has no visible value.
pub fn parse_key_entry((entry, value): &(Bytes, Bytes)) -> Option<(Bytes, PartitionId, WallTime)> {
    let (mut value, key) = (&value[..], entry.get(5..)?);
    Some((entry.slice_ref(key), PartitionId(value.try_get_u16().ok()?), WallTime(value.try_get_u64().ok()?)))
}

/// The entry of a record that expires. With an empty key, the bound between earlier and later entries.
pub fn expiry_entry(expiry: WallTime, key: &[u8]) -> Bytes {
    [&[EXPIRIES][..], &expiry.0.to_be_bytes(), key].concat().into()
}

pub fn parse_expiry_entry(entry: &Bytes) -> Option<(WallTime, StoredKey)> {
    let mut rest = entry.clone();
    rest.try_get_u8().ok()?;
    Some((WallTime(rest.try_get_u64().ok()?), StoredKey::parse(rest).ok()?))
}

/// An entry of the index of tombstones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TombstoneEntry {
    pub key: StoredKey,
    /// When this node has stored the tombstone, or [`Self::SWEPT`].
    pub time: WallTime,
}

impl TombstoneEntry {
    /// The time of a tombstone that the job `compaction` has found among the records.
    pub const SWEPT: WallTime = WallTime(0);

    /// The range of all entries.
    pub const ALL: std::ops::Range<Bytes> = Bytes::from_static(&[TOMBSTONES])..Bytes::from_static(&[TOMBSTONES + 1]);

    /// Adds an entry to a batch if a verified record has no value.
    #[inline]
    pub fn add(batch: &mut Batch, key: &StoredKey, time: WallTime, record: &Bytes) {
        if RecordHeader::of(record).is_some_and(|header| header.live_len.is_none())
            && Record::due_time_of(record).is_none()
            // A reply may hold the deleted value.
            && let Ok(tombstone) = Record::without_replies(record.clone())
        {
            let mut entry = Self::prefix(key.slice(), key.bucket().0);
            entry.put_u64(time.0);
            entry.put_slice(&key.key());
            batch.put(Family::Index, entry.into(), Record::with_feed_dot(tombstone, Record::feed_dot(record)));
        }
    }

    pub fn parse(mut entry: &[u8]) -> Option<Self> {
        entry.try_get_u8().ok()?;
        let (partition, keyspace) = (PartitionId(entry.try_get_u16().ok()?), Keyspace(entry.try_get_u8().ok()?));
        let (bucket, time) = (BucketId(entry.try_get_u32().ok()?), WallTime(entry.try_get_u64().ok()?));
        let key = StoredKey::new(SliceId { partition, keyspace }, KeyHash::of(bucket, entry), bucket, entry);
        Some(Self { key, time })
    }

    /// A position after all entries of this entry's bucket in its slice, and before any other entry.
    pub fn end_of_bucket(&self) -> Bytes {
        [Self::prefix(self.key.slice(), self.key.bucket().0), vec![u8::MAX; 9]].concat().into()
    }

    /// A position after all entries of a slice, and before any other entry.
    pub fn end_of_slice(slice: SliceId) -> Bytes {
        [Self::prefix(slice, u32::MAX), vec![u8::MAX; 9]].concat().into()
    }

    fn prefix(slice: SliceId, bucket: u32) -> Vec<u8> {
        let mut entry = vec![TOMBSTONES];
        entry.put_u16(slice.partition.0);
        entry.put_u8(slice.keyspace.0);
        entry.put_u32(bucket);
        entry
    }
}
