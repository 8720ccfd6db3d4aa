//! Dirty slice: a slice in which an owner has missed writes that have no hint.
//!
//! ```text
//!   key     2 u8 | owner u64 | partition u16 | n u8      big-endian
//!   value   time u64                                     of the last missed write
//! ```
//!
//! Dirty slices share the column family of the hints ([`super::HintKey`]), since they replace hints over the quota.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::SliceId;
use crate::key::PartitionId;
use crate::keyspace::Keyspace;
use crate::node::NodeId;

/// The first byte of every dirty slice key.
const TAG: u8 = 2;

const LEN: usize = 12;

/// A slice that an owner must repair by anti-entropy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirtySlice {
    pub owner: NodeId,
    pub slice: SliceId,
}

impl DirtySlice {
    pub fn to_bytes(&self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(LEN);
        bytes.put_u8(TAG);
        bytes.put_u64(self.owner.0);
        bytes.put_u16(self.slice.partition.0);
        bytes.put_u8(self.slice.keyspace.0);
        bytes.freeze()
    }

    /// The key range of an owner's dirty slices.
    pub fn range_of(owner: NodeId) -> (Bytes, Bytes) {
        let first = |partition, n| {
            let partition = PartitionId(partition);
            let slice = SliceId { partition, keyspace: Keyspace(n) };
            Self { owner, slice }.to_bytes()
        };
        let last = first(u16::MAX, u8::MAX);
        (first(0, 0), super::successor(&last))
    }

    /// Parses the stored key of a dirty slice; `None` for any other key of the column family.
    pub fn parse(mut bytes: &[u8]) -> Option<Self> {
        if bytes.len() != LEN || bytes.get_u8() != TAG {
            return None;
        }
        let owner = NodeId(bytes.get_u64());
        let (partition, n) = (PartitionId(bytes.get_u16()), bytes.get_u8());
        let slice = SliceId { partition, keyspace: Keyspace(n) };
        Some(Self { owner, slice })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{BucketId, KeyHash};
    use crate::store::{HintKey, StoredKey};

    #[test]
    fn a_dirty_slice_key_round_trips_and_does_not_parse_as_a_hint() {
        let (owner, partition) = (NodeId(u64::MAX), PartitionId(513));
        let slice = SliceId { partition, keyspace: Keyspace(3) };
        let mark = DirtySlice { owner, slice };
        assert_eq!(DirtySlice::parse(&mark.to_bytes()), Some(mark));
        assert!(HintKey::parse(&mark.to_bytes()).is_err());
        let (from, behind) = DirtySlice::range_of(owner);
        assert!(from <= mark.to_bytes() && mark.to_bytes() < behind);
        let (_, until) = HintKey::range_of(owner);
        assert!(until <= mark.to_bytes(), "behind all hints");
        let key = StoredKey::new(slice, KeyHash(1), BucketId(2), b"cart");
        assert_eq!(DirtySlice::parse(&HintKey { owner, key }.to_bytes()), None);
    }
}
