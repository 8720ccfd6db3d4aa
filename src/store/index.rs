//! The indexes of the records, whose entries are written in the batch of their record (REPLICATION.md, "Expiry" and
//! "Ordered keys").
//!
//! ```text
//!   1 u8 | bucket u32 | key …             → partition u16 | last expiry u64     a live key of an ordered bucket
//!   2 u8 | first expiry u64 | stored key  → empty                               a record that expires, or is unresolved
//!   3 u8 | …                                                                    the change log: `feed/block.rs`
//! ```

use bytes::{Buf, BufMut, Bytes};

use super::batch::{Batch, Family};
use super::stored_key::StoredKey;
use crate::key::{BucketId, PartitionId};
use crate::time::WallTime;
use crate::version::Record;

const KEYS: u8 = 1;
const EXPIRIES: u8 = 2;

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
