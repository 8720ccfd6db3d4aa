//! The key of a record on disk.
//!
//! ```text
//!   partition u16 | keyspace u8 | key hash u64 | bucket u32 | key …      all big-endian
//! ```
//!
//! With this field order, each slice (partition, keyspace) and each Merkle leaf (a range of hashes) is one contiguous key
//! range.

use bytes::{BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use crate::key::{BucketId, KeyHash, PartitionId};
use crate::keyspace::Keyspace;

/// The bytes before the key itself.
const PREFIX_LEN: usize = 15;

/// The keys of one partition in one keyspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SliceId {
    pub partition: PartitionId,
    /// Version 1 knows a keyspace only by its n.
    #[serde(rename = "n")]
    pub keyspace: Keyspace,
}

/// A record's key on disk, in its stored form; cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoredKey(Bytes);

impl StoredKey {
    pub fn new(slice: SliceId, hash: KeyHash, bucket: BucketId, key: &[u8]) -> Self {
        let mut bytes = BytesMut::with_capacity(PREFIX_LEN + key.len());
        bytes.put_u16(slice.partition.0);
        bytes.put_u8(slice.keyspace.0);
        bytes.put_u64(hash.0);
        bytes.put_u32(bucket.0);
        bytes.put_slice(key);
        Self(bytes.freeze())
    }

    pub fn parse(bytes: Bytes) -> Result<Self, StoredKeyError> {
        let stored = Self(bytes);
        match stored.0.len() {
            len if len < PREFIX_LEN => Err(StoredKeyError { len }),
            _ => Ok(stored),
        }
    }

    pub fn slice(&self) -> SliceId {
        SliceId { partition: PartitionId(u16::from_be_bytes(self.field(0))), keyspace: Keyspace(self.0[2]) }
    }

    /// The hash of bucket and key.
    pub fn hash(&self) -> KeyHash {
        KeyHash(u64::from_be_bytes(self.field(3)))
    }

    pub fn bucket(&self) -> BucketId {
        BucketId(u32::from_be_bytes(self.field(11)))
    }

    /// The bucket in the bytes of a stored key; `None` if they are too short.
    pub fn bucket_of(key: &[u8]) -> Option<BucketId> {
        Some(BucketId(u32::from_be_bytes(*key.get(..PREFIX_LEN)?.last_chunk()?)))
    }

    /// The bytes with which the stored keys of one partition key begin; `None` unless the key's bucket is partitioned.
    pub fn partition_prefix_of(key: &[u8]) -> Option<&[u8]> {
        if Self::bucket_of(key)?.is_partitioned() { key.get(..PREFIX_LEN) } else { None }
    }

    pub fn key(&self) -> Bytes {
        self.0.slice(PREFIX_LEN..)
    }

    /// The length of the key itself.
    pub fn key_len(&self) -> usize {
        self.0.len() - PREFIX_LEN
    }

    pub fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    /// The smallest stored key that has this slice and this key hash.
    pub fn first_of(slice: SliceId, hash: KeyHash) -> Bytes {
        let mut bytes = BytesMut::with_capacity(PREFIX_LEN);
        bytes.put_u16(slice.partition.0);
        bytes.put_u8(slice.keyspace.0);
        bytes.put_u64(hash.0);
        bytes.freeze()
    }

    /// The range of the stored keys of a slice.
    pub fn range_of(slice: SliceId) -> (Bytes, Bytes) {
        let first = |slice: u32| Bytes::copy_from_slice(&slice.to_be_bytes()[1..]);
        let number = (u32::from(slice.partition.0) << 8) | u32::from(slice.keyspace.0);
        if number == 0x00ff_ffff {
            // The last possible slice has no next slice, so a longer key ends its range.
            return (first(number), Bytes::from_static(&[0xff; 4]));
        }
        (first(number), first(number + 1))
    }

    fn field<const LEN: usize>(&self, at: usize) -> [u8; LEN] {
        let mut field = [0; LEN];
        field.copy_from_slice(&self.0[at..at + LEN]);
        field
    }
}

/// The error for bytes that are too short to be a stored key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a stored key has at least {PREFIX_LEN} bytes, this one has {len}")]
pub struct StoredKeyError {
    pub len: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slice(partition: u16, n: u8) -> SliceId {
        SliceId { partition: PartitionId(partition), keyspace: Keyspace(n) }
    }

    #[test]
    fn a_stored_key_round_trips() {
        let key = StoredKey::new(slice(513, 3), KeyHash(9), BucketId(7), b"cart");
        let key = StoredKey::parse(key.as_bytes().clone()).unwrap();
        assert_eq!(key.slice(), slice(513, 3));
        assert_eq!(key.hash(), KeyHash(9));
        assert_eq!(key.bucket(), BucketId(7));
        assert_eq!(key.key(), Bytes::from_static(b"cart"));
    }

    #[test]
    fn a_short_key_is_refused_with_its_length() {
        let refused = StoredKey::parse(Bytes::from_static(b"short"));
        assert_eq!(refused, Err(StoredKeyError { len: 5 }));
    }

    #[test]
    fn a_slice_is_one_range() {
        let (from, until) = StoredKey::range_of(slice(1, 255));
        let inside = StoredKey::new(slice(1, 255), KeyHash(u64::MAX), BucketId(0), b"z");
        let behind = StoredKey::new(slice(2, 0), KeyHash(0), BucketId(0), b"");
        assert!(from <= *inside.as_bytes());
        assert!(*inside.as_bytes() < until);
        assert!(*behind.as_bytes() >= until);
    }
}
