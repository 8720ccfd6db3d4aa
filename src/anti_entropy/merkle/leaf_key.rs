//! The stored form of a Merkle leaf.
//!
//! ```text
//!   key     partition u16 | n u8 | 1 u8 | leaf u16      big-endian
//!   value   sum u128 | records u32 | buckets u32                      empty: unknown
//! ```

use bytes::{BufMut, Bytes, BytesMut};

use super::node::LEAVES;
use super::{Forest, KeyLog};
use crate::admission::usage::Sizes;
use crate::key::{PartitionId, shard_of};
use crate::keyspace::Keyspace;
use crate::limits::LEAF_LOAD_BYTES_MAX;
use crate::node::ShardId;
use crate::store::{Family, Range, RangeRead, SliceId, StoreError, successor};

/// The key byte that distinguishes leaves from the other entries of a slice.
const TAG: u8 = 1;

const LEN: usize = 6;

/// The key of a leaf in the tree of a slice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeafKey {
    pub slice: SliceId,
    pub leaf: u16,
}

impl LeafKey {
    pub fn to_bytes(self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(LEN);
        self.write(&mut bytes);
        bytes.freeze()
    }

    pub(super) fn write(self, bytes: &mut BytesMut) {
        bytes.put_u16(self.slice.partition.0);
        bytes.put_u8(self.slice.keyspace.0);
        bytes.put_u8(TAG);
        bytes.put_u16(self.leaf);
    }

    /// Decodes a stored leaf key; `None` for any other key of the column family.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let [high, low, n, TAG, leaf @ ..] = bytes else {
            return None;
        };
        let partition = PartitionId(u16::from_be_bytes([*high, *low]));
        let leaf = u16::from_be_bytes(leaf.try_into().ok()?);
        let slice = SliceId { partition, keyspace: Keyspace(*n) };
        (leaf < LEAVES).then_some(Self { slice, leaf })
    }

    /// A key that sorts after all entries of the column family.
    pub(super) fn end() -> Bytes {
        Bytes::from_static(&[u8::MAX; LEN + 1])
    }
}

/// Reads the leaves of all shards, and keeps only this shard's leaves. One range read is cheaper than one read per
/// partition, since the store's newest leaves are not sorted.
#[derive(Debug)]
pub struct LeafLoad {
    forest: Forest,
    shard: ShardId,
    shards: u16,
    /// The last entry that was read.
    after: Bytes,
}

impl LeafLoad {
    /// Starts to load the leaves of one of `shards` shards, on a ring of `2^partition_bits` partitions.
    pub fn new(partition_bits: u8, shard: ShardId, shards: u16) -> Self {
        Self { forest: Forest::new(partition_bits), shard, shards, after: Bytes::new() }
    }

    pub fn range(&self) -> Range {
        Range {
            family: Family::Trees,
            from: successor(&self.after),
            until: LeafKey::end(),
            entries_max: usize::MAX,
            bytes_max: LEAF_LOAD_BYTES_MAX,
            is_reversed: false,
            selection: None,
            skipped: Vec::new(),
        }
    }

    /// Adds the leaves of one range read. Returns the trees after the last range. Unreadable leaves get unknown sums.
    pub fn loaded(&mut self, read: Result<RangeRead, StoreError>) -> Option<Forest> {
        let Ok(read) = read else {
            let next = PartitionId(self.after.first_chunk().map_or(0, |partition| u16::from_be_bytes(*partition)));
            self.forest.forget_from(next);
            return Some(std::mem::take(&mut self.forest));
        };
        for (key, value) in &read.entries {
            let is_local = |slice: SliceId| shard_of(slice.partition, self.shards) == self.shard;
            if let Some(leaf) = LeafKey::parse(key)
                && is_local(leaf.slice)
            {
                self.forest.load_stored(leaf, value);
            } else if let Some((slice, bucket)) = Sizes::parse_key(key)
                && is_local(slice)
            {
                self.forest.sizes.load(slice, bucket, value);
            } else if let Some(slice) = KeyLog::parse_key(key)
                && is_local(slice)
            {
                self.forest.load_key_log(slice, value);
            }
        }
        match read.entries.last().filter(|_| !read.whole) {
            Some((last, _)) => {
                self.after = last.clone();
                None
            }
            None => Some(std::mem::take(&mut self.forest)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_merkle_leaf_key_round_trips() {
        let (partition, leaf) = (PartitionId(u16::MAX), LEAVES - 1);
        let slice = SliceId { partition, keyspace: Keyspace(7) };
        let key = LeafKey { slice, leaf };
        assert_eq!(LeafKey::parse(&key.to_bytes()), Some(key));
        assert!(key.to_bytes() < LeafKey::end());
        let beyond = LeafKey { slice, leaf: LEAVES };
        assert_eq!(LeafKey::parse(&beyond.to_bytes()), None);
    }
}
