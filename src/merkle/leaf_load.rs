//! Loads a shard's Merkle leaves when the shard starts.

use bytes::Bytes;

use super::{Forest, LeafKey};
use crate::key::{PartitionId, shard_of};
use crate::limits::LEAF_LOAD_BYTES_MAX;
use crate::node::ShardId;
use crate::store::{Family, Range, RangeRead, StoreError, successor};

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

    /// The next range to read.
    pub fn range(&self) -> Range {
        Range {
            family: Family::Trees,
            from: successor(&self.after),
            until: LeafKey::end(),
            entries_max: usize::MAX,
            bytes_max: LEAF_LOAD_BYTES_MAX,
            is_reversed: false,
        }
    }

    /// Adds the leaves of one range read. Returns the trees after the last range. Unreadable leaves get unknown sums.
    pub fn loaded(&mut self, read: Result<RangeRead, StoreError>) -> Option<Forest> {
        let Ok(read) = read else {
            let next = LeafKey::parse(&self.after).map_or(PartitionId(0), |key| key.slice.partition);
            self.forest.forget_from(next);
            return Some(std::mem::take(&mut self.forest));
        };
        for (key, value) in &read.entries {
            let key = LeafKey::parse(key);
            let own = |key: &LeafKey| shard_of(key.slice.partition, self.shards) == self.shard;
            if let Some(key) = key.filter(own) {
                self.forest.load_stored(key, value);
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
