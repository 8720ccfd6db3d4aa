//! The cursor of a listing: its position between two pages.
//!
//! ```text
//!   bucket u32 | partition u16 | stored key … | xxh3 u64 of the preceding bytes
//! ```
//!
//! All numbers are big-endian. A listing from a wrong position would silently omit keys, so a cursor names its bucket
//! and has a checksum. A client gets the cursor sealed (`ContextSecret::seal_cursor`).

use bytes::{Buf, BufMut, Bytes, BytesMut};
use xxhash_rust::xxh3::xxh3_64;

use super::CursorError;
use crate::bucket::Bucket;
use crate::key::{BucketId, KeyHash, PartitionId};
use crate::keyspace::Keyspace;
use crate::store::{SliceId, StoredKey};

/// The bytes of the bucket id and the partition at the start of a cursor.
const PREFIX_LEN: usize = 6;

const SUM_LEN: usize = 8;

/// A position: a partition of a bucket, and the last stored key listed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Cursor {
    pub(super) bucket: BucketId,
    pub(super) partition: u16,
    pub(super) after: Bytes,
}

/// The position of a cursor: the listing continues after this stored key, or at the first key with this prefix.
pub fn position_of(cursor: &Bytes) -> Result<Bytes, CursorError> {
    let Cursor { partition, after, .. } = Cursor::decode(cursor)?;
    let start = Bytes::copy_from_slice(&partition.to_be_bytes());
    Ok(if after.is_empty() { start } else { after })
}

/// The cursor before the keys with this hash.
pub fn cursor_at(bucket: &Bucket, hash: KeyHash, partition_bits: u8) -> Bytes {
    let slice = SliceId { partition: hash.partition(partition_bits), keyspace: bucket.keyspace() };
    Cursor {
        bucket: bucket.id,
        partition: slice.partition.0,
        after: StoredKey::new(slice, hash, BucketId(0), &[]).as_bytes().clone(),
    }
    .encode()
}

/// The cursor after a key.
pub fn cursor_after(key: &StoredKey) -> Bytes {
    Cursor { bucket: key.bucket(), partition: key.slice().partition.0, after: key.as_bytes().clone() }.encode()
}

/// The least hash after a cursor; `None` at the end. Of two keys with one hash at the end of a page, the second is missed.
pub fn hash_after(cursor: &Bytes, partition_bits: u8) -> Option<u64> {
    let Cursor { partition, after, .. } = Cursor::decode(cursor).ok()?;
    match StoredKey::parse(after) {
        // A position from `cursor_at` (bucket 0, empty key) lies before the keys with its hash.
        Ok(key) => key.hash().0.checked_add((!key.key().is_empty() || key.bucket().0 > 0).into()),
        // No stored key: the cursor is at the start of its partition.
        Err(_) => u64::from(partition).checked_shl(64 - u32::from(partition_bits)),
    }
}

impl Cursor {
    pub(super) fn start(bucket: BucketId) -> Self {
        Self { bucket, partition: 0, after: Bytes::new() }
    }

    /// Decodes and checks a cursor for this bucket; an empty cursor means the start of the bucket.
    pub(super) fn parse(
        bytes: &Bytes,
        bucket: BucketId,
        keyspace: Keyspace,
        partitions: u32,
    ) -> Result<Self, CursorError> {
        if bytes.is_empty() {
            return Ok(Self::start(bucket));
        }
        let cursor = Self::decode(bytes)?;
        if cursor.bucket != bucket {
            return Err(CursorError::OtherBucket { wanted: bucket, found: cursor.bucket });
        }
        let partition = cursor.partition;
        if u32::from(partition) >= partitions {
            return Err(CursorError::NoPartition { partition, partitions });
        }
        if cursor.after.is_empty() || cursor.is_within(keyspace) { Ok(cursor) } else { Err(CursorError::Damaged) }
    }

    fn decode(bytes: &Bytes) -> Result<Self, CursorError> {
        if bytes.len() < PREFIX_LEN + SUM_LEN {
            return Err(CursorError::Damaged);
        }
        let mut body = bytes.clone();
        let mut sum = body.split_off(bytes.len() - SUM_LEN);
        if sum.get_u64() != xxh3_64(&body) {
            return Err(CursorError::Damaged);
        }
        Ok(Self { bucket: BucketId(body.get_u32()), partition: body.get_u16(), after: body })
    }

    /// Whether the cursor's stored key lies in the cursor's slice. The key may belong to another bucket.
    fn is_within(&self, keyspace: Keyspace) -> bool {
        let partition = PartitionId(self.partition);
        StoredKey::parse(self.after.clone()).is_ok_and(|key| key.slice() == SliceId { partition, keyspace })
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(PREFIX_LEN + self.after.len() + SUM_LEN);
        bytes.put_u32(self.bucket.0);
        bytes.put_u16(self.partition);
        bytes.put_slice(&self.position());
        bytes.put_u64(xxh3_64(&bytes));
        bytes.freeze()
    }

    /// The stored key to encode. A sealed cursor would reveal the length of another bucket's key, so such a key is
    /// replaced by the position after all keys with its hash in its bucket.
    fn position(&self) -> Bytes {
        match StoredKey::parse(self.after.clone()) {
            Ok(key) if key.bucket() != self.bucket && !key.key().is_empty() => {
                let next = BucketId(key.bucket().0.saturating_add(1));
                StoredKey::new(key.slice(), key.hash(), next, &[]).as_bytes().clone()
            }
            _ => self.after.clone(),
        }
    }

    /// Moves past the key `through`, or to the next partition if it is empty. Returns false if no partition can follow.
    pub(super) fn advance(&mut self, through: Bytes) -> bool {
        if !through.is_empty() {
            self.after = through;
            return true;
        }
        self.after = Bytes::new();
        match self.partition.checked_add(1) {
            Some(next) => {
                self.partition = next;
                true
            }
            None => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::KeyHash;

    const BUCKET: BucketId = BucketId(5);
    const PARTITIONS: u32 = 4;

    fn parse(bytes: &Bytes) -> Result<Cursor, CursorError> {
        Cursor::parse(bytes, BUCKET, Keyspace(3), PARTITIONS)
    }

    fn key(partition: u16, n: u8) -> Bytes {
        let partition = PartitionId(partition);
        let slice = SliceId { partition, keyspace: Keyspace(n) };
        let stored = StoredKey::new(slice, KeyHash(7), BUCKET, b"key");
        stored.as_bytes().clone()
    }

    fn cursor(partition: u16, after: Bytes) -> Cursor {
        Cursor { bucket: BUCKET, partition, after }
    }

    #[test]
    fn a_cursor_decodes_as_it_was_encoded() {
        assert_eq!(parse(&Bytes::new()), Ok(Cursor::start(BUCKET)));
        for after in [Bytes::new(), key(3, 3)] {
            let cursor = cursor(3, after);
            assert_eq!(parse(&cursor.encode()), Ok(cursor));
        }
    }

    #[test]
    fn the_position_of_a_cursor_is_between_the_keys_before_and_behind_it() {
        let behind = position_of(&cursor(2, key(2, 3)).encode()).unwrap();
        assert!(key(1, 3) < behind && key(2, 3) <= behind && behind < key(3, 3));
        let before = position_of(&cursor(2, Bytes::new()).encode()).unwrap();
        assert!(key(1, 3) < before && before < key(2, 3));
    }

    #[test]
    fn a_cursor_does_not_leak_a_key_of_another_bucket() {
        let slice = SliceId { partition: PartitionId(2), keyspace: Keyspace(3) };
        let [short, long, next] = [(7, &b"a"[..]), (7, b"a longer key"), (8, b"a")]
            .map(|(hash, key)| StoredKey::new(slice, KeyHash(hash), BucketId(9), key).as_bytes().clone());
        let encoded = cursor(2, long.clone()).encode();
        assert_eq!(encoded, cursor(2, short).encode());
        assert!((long..next).contains(&parse(&encoded).unwrap().after));
    }

    #[test]
    fn the_cursor_of_a_scan_is_refused() {
        for bound in ["a", "a key that is longer than a checksum"] {
            assert_eq!(parse(&Bytes::from(format!("s\0\0\0\x05{bound}"))), Err(CursorError::Damaged));
        }
    }

    #[test]
    fn a_cursor_of_another_bucket_is_refused_with_both() {
        let (wanted, found) = (BUCKET, BucketId(6));
        let other = Cursor::start(found).encode();
        let refused = parse(&other);
        assert_eq!(refused, Err(CursorError::OtherBucket { wanted, found }));
    }

    #[test]
    fn a_cursor_behind_the_last_partition_is_refused() {
        let (partition, partitions) = (4, PARTITIONS);
        let behind = parse(&cursor(partition, Bytes::new()).encode());
        let expected = CursorError::NoPartition { partition, partitions };
        assert_eq!(behind, Err(expected));
    }

    /// Its checksum is valid: a forged cursor.
    #[test]
    fn a_cursor_behind_a_key_of_another_slice_is_refused() {
        for after in [key(2, 3), key(3, 2), Bytes::from_static(b"short")] {
            let forged = cursor(3, after).encode();
            assert_eq!(parse(&forged), Err(CursorError::Damaged));
        }
    }

    #[test]
    fn a_cursor_advances_within_its_partition_and_then_to_the_next() {
        let mut cursor = Cursor::start(BUCKET);
        assert!(cursor.advance(Bytes::from_static(b"key")));
        assert_eq!((cursor.partition, &cursor.after[..]), (0, &b"key"[..]));
        assert!(cursor.advance(Bytes::new()));
        assert_eq!((cursor.partition, &cursor.after[..]), (1, &b""[..]));
        cursor.partition = u16::MAX;
        assert!(!cursor.advance(Bytes::new()));
    }
}
