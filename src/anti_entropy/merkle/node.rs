//! The nodes of a Merkle tree, and the key ranges that they cover.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::key::KeyHash;
use crate::store::{SliceId, StoredKey};

/// The bits of a key hash that select a child at each level. With 2 bits, two trees that differ in one record exchange
/// 160 bytes of sums in five round trips; with 5 bits they would exchange 512 bytes in two round trips.
const BITS_PER_LEVEL: u8 = 2;

const LEAF_LEVEL: u8 = 5;

/// The number of children of an inner node.
pub(crate) const CHILDREN: u16 = 1 << BITS_PER_LEVEL;

/// The number of leaves of a tree: with 256 slices and a million keys, each leaf has four records.
pub const LEAVES: u16 = 1 << (BITS_PER_LEVEL * LEAF_LEVEL);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TreeNode {
    pub slice: SliceId,
    /// The distance from the root.
    pub level: u8,
    /// The position among the tree nodes of its level.
    pub index: u16,
}

impl TreeNode {
    pub fn root(slice: SliceId) -> Self {
        let (level, index) = (0, 0);
        Self { slice, level, index }
    }

    pub fn leaf(slice: SliceId, index: u16) -> Self {
        let level = LEAF_LEVEL;
        Self { slice, level, index }
    }

    pub fn is_leaf(self) -> bool {
        self.level >= LEAF_LEVEL
    }

    /// Whether level and index are in range: a peer may send anything.
    pub fn is_valid(self) -> bool {
        self.level <= LEAF_LEVEL && self.index < 1 << (BITS_PER_LEVEL * self.level)
    }

    pub(crate) fn parent(self) -> Option<Self> {
        let level = self.level.checked_sub(1)?;
        Some(Self { slice: self.slice, level, index: self.index / CHILDREN })
    }

    /// The children in order; a leaf has none.
    pub fn children(self) -> impl Iterator<Item = Self> {
        let children = if self.is_leaf() { 0 } else { CHILDREN };
        (0..children).map(move |child| Self {
            slice: self.slice,
            level: self.level + 1,
            index: self.index * CHILDREN + child,
        })
    }

    /// The leaves below this tree node; a leaf yields itself.
    pub(crate) fn as_leaves(self) -> impl Iterator<Item = Self> {
        let leaves = self.leaves();
        (0..LEAVES).skip(leaves.start).take(leaves.len()).map(move |leaf| Self::leaf(self.slice, leaf))
    }

    /// The leaves below this tree node, as a range of their numbers.
    pub(crate) fn leaves(self) -> std::ops::Range<usize> {
        let width = usize::from(LEAVES) >> (BITS_PER_LEVEL * self.level.min(LEAF_LEVEL));
        let first = usize::from(self.index) * width;
        first..first + width
    }

    /// The range of stored keys below this tree node, on a ring of `2^partition_bits` partitions.
    pub fn range(self, partition_bits: u8) -> (Bytes, Bytes) {
        let first = |index: u32| {
            let bits = u32::from(BITS_PER_LEVEL * self.level);
            let place = u64::from(self.slice.partition.0) << bits | u64::from(index);
            let shift = 64 - u32::from(partition_bits) - bits;
            let hash = place.checked_shl(shift).unwrap_or(0);
            StoredKey::first_of(self.slice, KeyHash(hash))
        };
        let (_, end) = StoredKey::range_of(self.slice);
        let next = u32::from(self.index) + 1;
        // The last tree node of a level ends with its slice, and any other where the next tree node begins.
        let until = match next >> (BITS_PER_LEVEL * self.level) {
            0 => first(next),
            _ => end,
        };
        (first(self.index.into()), until)
    }

    /// Whether all keys of this tree node sort before the keys of `other`.
    pub(crate) fn is_before(self, other: Self) -> bool {
        (self.slice, self.leaves().end) <= (other.slice, other.leaves().start)
    }
}

/// The number of the leaf of a key.
pub fn leaf_of(hash: KeyHash, partition_bits: u8) -> u16 {
    let within = hash.0 << partition_bits;
    (within >> (64 - u32::from(BITS_PER_LEVEL * LEAF_LEVEL))) as u16
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{BucketId, PartitionId};
    use crate::keyspace::Keyspace;

    fn nodes(slice: SliceId) -> Vec<TreeNode> {
        let mut nodes = vec![TreeNode::root(slice)];
        let mut at = 0;
        while let Some(node) = nodes.get(at).copied() {
            nodes.extend(node.children());
            at += 1;
        }
        nodes
    }

    #[test]
    fn descending_a_merkle_tree_reaches_every_leaf_in_order() {
        let partition = PartitionId(3);
        let slice = SliceId { partition, keyspace: Keyspace(2) };
        let nodes = nodes(slice);
        assert!(nodes.iter().all(|node| node.is_valid()));
        let leaves: Vec<u16> = nodes.iter().filter(|node| node.is_leaf()).map(|leaf| leaf.index).collect();
        assert_eq!(leaves, (0..LEAVES).collect::<Vec<_>>());
        let beyond = TreeNode::leaf(slice, LEAVES);
        assert!(!beyond.is_valid());
    }

    #[test]
    fn the_key_range_of_a_merkle_node_covers_exactly_its_leaves() {
        for bits in [0, 1, 8, 16] {
            for hash in [0, 1, u64::MAX / 3, u64::MAX / 2 + 1, u64::MAX] {
                let hash = KeyHash(hash);
                let partition = hash.partition(bits);
                let slice = SliceId { partition, keyspace: Keyspace(3) };
                let key = StoredKey::new(slice, hash, BucketId(0), b"");
                let leaf = leaf_of(hash, bits);
                for node in nodes(slice) {
                    let (from, until) = node.range(bits);
                    let inside = from <= *key.as_bytes() && *key.as_bytes() < until;
                    let expected = node.leaves().contains(&usize::from(leaf));
                    assert_eq!(inside, expected, "{node:?} of {bits} bits, {hash:?}");
                }
            }
        }
    }
}
