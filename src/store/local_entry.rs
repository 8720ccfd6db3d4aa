//! The stored entries of local indexes, in the column family of the indexes (INDEXES.md, "Local indexes").
//!
//! ```text
//!   5 u8 | bucket u32 | escaped entry | 0 1                          an entry that the stored record needs
//!   5 u8 | bucket u32 | escaped entry | 0 1 | ballot u64             a removal: the record with this ballot needed it
//!   6 u8 | time u64 | the key of a removal                           the removals in the order of their times
//! ```
//!
//! An *entry* is a key of its item's partition key: it has a sort key of the index, the bytes 0 and 1, and the item's
//! key. The escape follows each zero byte by 0xff, which keeps the order of the entries. All values are empty.

use bytes::{Buf, BufMut, Bytes};

use super::batch::{Batch, Family};
use super::range::KeyRange;
use crate::key::{BucketId, split_key};
use crate::time::WallTime;

const ENTRIES: u8 = 5;
const REMOVALS: u8 = 6;

const TERMINATOR: [u8; 2] = [0, 1];

/// The bytes of a family's tag and a time.
const TIME_PREFIX_LEN: usize = 9;

/// A stored entry, or one of its removals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalEntry {
    pub bucket: BucketId,
    pub entry: Bytes,
    /// For a removal, the ballot of the last record that has needed the entry.
    pub removed_after: Option<u64>,
}

impl LocalEntry {
    /// The range of all entries and their removals.
    pub const ALL: KeyRange = (Bytes::from_static(&[ENTRIES]), Bytes::from_static(&[REMOVALS]));

    /// The position before the entries from `entry` on.
    pub fn bound(bucket: BucketId, entry: &[u8]) -> Bytes {
        escaped(bucket, entry).into()
    }

    /// The position after all entries of a bucket.
    pub fn end_of_bucket(bucket: BucketId) -> Bytes {
        match bucket.0.checked_add(1) {
            Some(next) => Self::bound(BucketId(next), &[]),
            None => Self::ALL.1,
        }
    }

    pub fn to_bytes(&self) -> Bytes {
        let mut stored = escaped(self.bucket, &self.entry);
        stored.put_slice(&TERMINATOR);
        if let Some(ballot) = self.removed_after {
            stored.put_u64(ballot);
        }
        stored.into()
    }

    pub fn parse(stored: &[u8]) -> Option<Self> {
        let mut rest = stored.strip_prefix(&[ENTRIES])?;
        let (bucket, mut entry) = (BucketId(rest.try_get_u32().ok()?), Vec::with_capacity(rest.len()));
        while let [byte @ 0, 0xff, after @ ..] | [byte @ 1..=u8::MAX, after @ ..] = rest {
            entry.push(*byte);
            rest = after;
        }
        let removed_after = rest.strip_prefix(&TERMINATOR)?.try_get_u64().ok();
        Some(Self { bucket, entry: entry.into(), removed_after })
    }

    /// The key of the item that an entry names; `None` if the entry is malformed.
    pub fn item_of(entry: &Bytes) -> Option<Bytes> {
        let (_, sort) = split_key(entry)?;
        let end = sort.windows(TERMINATOR.len()).position(|pair| pair == TERMINATOR)? + TERMINATOR.len();
        Some(entry.slice_ref(&sort[end..]))
    }
}

fn escaped(bucket: BucketId, entry: &[u8]) -> Vec<u8> {
    let mut stored = Vec::with_capacity(entry.len() + 24);
    stored.put_u8(ENTRIES);
    stored.put_u32(bucket.0);
    for byte in entry {
        stored.push(*byte);
        if *byte == 0 {
            stored.push(0xff);
        }
    }
    stored
}

/// The removal of an entry, with the time at which this node has stored it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalRemoval {
    pub time: WallTime,
    pub removed: LocalEntry,
}

impl LocalRemoval {
    /// The position before the removals from `time` on.
    pub fn bound(time: WallTime) -> Bytes {
        [&[REMOVALS][..], &time.0.to_be_bytes()].concat().into()
    }

    /// Parses a key of the removals by time.
    pub fn parse(stored: &[u8]) -> Option<Self> {
        let time = WallTime(stored.strip_prefix(&[REMOVALS])?.try_get_u64().ok()?);
        Some(Self { time, removed: LocalEntry::parse(&stored[TIME_PREFIX_LEN..])? })
    }

    pub fn add_to(&self, batch: &mut Batch) {
        for key in self.keys() {
            batch.put(Family::Index, key, Bytes::new());
        }
    }

    pub fn delete_in(&self, batch: &mut Batch) {
        for key in self.keys() {
            batch.delete(Family::Index, key);
        }
    }

    fn keys(&self) -> [Bytes; 2] {
        let among_entries = self.removed.to_bytes();
        [[Self::bound(self.time), among_entries.clone()].concat().into(), among_entries]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUCKET: BucketId = BucketId(7);

    #[test]
    fn entries_and_their_removals_keep_the_order_of_the_entries_and_parse_again() {
        let entries: [&[u8]; 7] = [b"", b"\0", b"\0\0", b"\0\x01", b"\0\xff", b"\x01", b"\xff"];
        let mut stored = Vec::new();
        for entry in entries {
            stored.push(LocalEntry::bound(BUCKET, entry));
            for removed_after in [None, Some(0), Some(u64::MAX)] {
                let local = LocalEntry { bucket: BUCKET, entry: entry.into(), removed_after };
                assert_eq!(LocalEntry::parse(&local.to_bytes()).as_ref(), Some(&local));
                stored.push(local.to_bytes());
            }
        }
        stored.push(LocalEntry::end_of_bucket(BUCKET));
        assert!(stored.is_sorted_by(|one, next| one < next));
    }

    #[test]
    fn an_entry_names_the_item_after_its_first_terminator() {
        let entry = Bytes::from_static(b"p\0\x01/sort\0\xff\0\x01p\0\x01/item\0\x01");
        assert_eq!(LocalEntry::item_of(&entry).unwrap(), &b"p\0\x01/item\0\x01"[..]);
    }
}
