//! Key hashing: maps bucket and key to a partition.
//!
//! The hash is xxh3 (64 bits, seed 0) over the bucket id as four big-endian bytes and then the key; the partition is
//! the top bits of the hash. In a partitioned bucket only the partition key is hashed. No rule may ever change, since the
//! rules decide the partition of every record. Test vectors are at the end of this file and in `docs/using/PROTOCOL.md`.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use crate::node::ShardId;

/// The number that a bucket gets at creation. Records carry this number instead of the bucket's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct BucketId(pub u32);

/// The top four bits of the id of a bucket that is ordered, partitioned, both or neither.
const ORDERED_TAG: u32 = 0xA;
const PARTITIONED_TAG: u32 = 0xC;
const ORDERED_AND_PARTITIONED_TAG: u32 = 0xB;
const PLAIN_TAG: u32 = 0x1;

/// In a partitioned bucket, the first of these bytes in a key ends the partition key. The sort key follows.
pub const SORT_KEY_SEPARATOR: u8 = b'/';

/// The partition key and the sort key of a key; `None` if the key has no separator.
pub fn split_key(key: &[u8]) -> Option<(&[u8], &[u8])> {
    let at = key.iter().position(|byte| *byte == SORT_KEY_SEPARATOR)?;
    Some((&key[..at], &key[at + 1..]))
}

impl BucketId {
    /// Whether the bucket keeps an index of its keys. The id says so, because a replica knows only a record's key.
    pub fn is_ordered(self) -> bool {
        matches!(self.0 >> 28, ORDERED_TAG | ORDERED_AND_PARTITIONED_TAG)
    }

    /// Whether the bucket's keys are placed by their partition keys.
    pub fn is_partitioned(self) -> bool {
        matches!(self.0 >> 28, PARTITIONED_TAG | ORDERED_AND_PARTITIONED_TAG)
    }

    /// The bucket's bit in a Merkle leaf's set of buckets. Buckets share a bit only if there are more than 32.
    pub fn bit(self) -> u32 {
        1 << (self.0 % u32::BITS)
    }

    /// A random id whose top four bits tag the kind of bucket, and whose low five bits put its `bit` at `position`.
    pub fn drawn(random: u32, (is_ordered, is_partitioned): (bool, bool), position: u32) -> Self {
        let tag = match (is_ordered, is_partitioned) {
            (false, false) => PLAIN_TAG,
            (true, false) => ORDERED_TAG,
            (false, true) => PARTITIONED_TAG,
            (true, true) => ORDERED_AND_PARTITIONED_TAG,
        };
        Self(tag << 28 | random & 0x0fff_ffe0 | (position % u32::BITS))
    }
}

/// Position of a key in the hash space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyHash(pub u64);

/// The number of a partition: one of the equal ranges of the hash space (Q in the Dynamo paper).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PartitionId(pub u16);

const BUCKET_LEN: usize = 4;

/// Bucket id and key are hashed in one call up to this length, because the streaming hasher first has to clear half a
/// kilobyte of state.
const SHORT_LEN: usize = 128;

impl KeyHash {
    /// Hashes a key of a bucket. All keys of one partition key have the same hash, and so are stored side by side.
    pub fn of(bucket: BucketId, mut key: &[u8]) -> Self {
        if bucket.is_partitioned()
            && let Some((partition_key, _)) = split_key(key)
        {
            key = partition_key;
        }
        let mut whole = [0; SHORT_LEN];
        let len = BUCKET_LEN + key.len();
        match whole.get_mut(..len) {
            Some(whole) => {
                whole[..BUCKET_LEN].copy_from_slice(&bucket.0.to_be_bytes());
                whole[BUCKET_LEN..].copy_from_slice(key);
                Self(xxh3_64(whole))
            }
            None => Self::of_pieces(bucket, key),
        }
    }

    fn of_pieces(bucket: BucketId, key: &[u8]) -> Self {
        let mut hasher = Xxh3::new();
        hasher.update(&bucket.0.to_be_bytes());
        hasher.update(key);
        Self(hasher.digest())
    }

    /// The partition that contains the hash, in a ring of `2^partition_bits` partitions.
    pub fn partition(self, partition_bits: u8) -> PartitionId {
        if partition_bits == 0 {
            return PartitionId(0);
        }
        let top = self.0 >> (64 - u32::from(partition_bits));
        PartitionId(u16::try_from(top).unwrap_or(u16::MAX))
    }
}

/// The shard that holds a partition, on a node with `shards` shards.
pub fn shard_of(partition: PartitionId, shards: u16) -> ShardId {
    ShardId(partition.0 % shards.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Published vectors: a change here would move every record of every cluster.
    #[test]
    fn published_vectors_of_the_key_hash() {
        let vectors: [(u32, &[u8], u64); 3] =
            [(0, b"", VECTOR_EMPTY), (0, b"cart:1001", VECTOR_CART), (7, b"cart:1001", VECTOR_OTHER_BUCKET)];
        for (bucket, key, expected) in vectors {
            assert_eq!(KeyHash::of(BucketId(bucket), key).0, expected, "{key:?}");
        }
    }

    const VECTOR_EMPTY: u64 = 0x48b2_c926_16fc_193d;
    const VECTOR_CART: u64 = 0x48aa_64f9_a0b7_8238;
    const VECTOR_OTHER_BUCKET: u64 = 0xf5b7_bc8d_1ce0_91af;

    #[test]
    fn one_piece_and_many_give_the_same_hash() {
        for len in [0, 1, SHORT_LEN - BUCKET_LEN, SHORT_LEN - BUCKET_LEN + 1, 1024] {
            let key = vec![7; len];
            let (bucket, key) = (BucketId(5), &key);
            assert_eq!(KeyHash::of(bucket, key), KeyHash::of_pieces(bucket, key));
        }
    }

    #[test]
    fn the_partition_is_the_top_bits() {
        assert_eq!(KeyHash(u64::MAX).partition(8), PartitionId(255));
        assert_eq!(KeyHash(1 << 56).partition(8), PartitionId(1));
        assert_eq!(KeyHash(u64::MAX).partition(0), PartitionId(0));
        assert_eq!(KeyHash(u64::MAX).partition(16), PartitionId(u16::MAX));
    }
}
