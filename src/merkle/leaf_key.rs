//! The stored form of a Merkle leaf.
//!
//! ```text
//!   key     partition u16 | n u8 | 1 u8 | leaf u16      big-endian
//!   value   sum u128 | records u32 | buckets u32                      empty: unknown
//! ```

use bytes::{BufMut, Bytes, BytesMut};

use super::node::LEAVES;
use crate::key::PartitionId;
use crate::store::SliceId;

/// The key byte that distinguishes leaves from the other entries of a slice.
const TAG: u8 = 1;

const LEN: usize = 6;

/// The key of a leaf in the tree of a slice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeafKey {
    pub slice: SliceId,
    /// The number of the leaf.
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
        bytes.put_u8(self.slice.n);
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
        let slice = SliceId { partition, n: *n };
        (leaf < LEAVES).then_some(Self { slice, leaf })
    }

    /// A key that sorts after all entries of the column family.
    pub(super) fn end() -> Bytes {
        Bytes::from_static(&[u8::MAX; LEN + 1])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_merkle_leaf_key_round_trips() {
        let (partition, leaf) = (PartitionId(u16::MAX), LEAVES - 1);
        let slice = SliceId { partition, n: 7 };
        let key = LeafKey { slice, leaf };
        assert_eq!(LeafKey::parse(&key.to_bytes()), Some(key));
        assert!(key.to_bytes() < LeafKey::end());
        let beyond = LeafKey { slice, leaf: LEAVES };
        assert_eq!(LeafKey::parse(&beyond.to_bytes()), None);
    }
}
