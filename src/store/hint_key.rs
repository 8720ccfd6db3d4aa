//! A hint on disk.
//!
//! ```text
//!   key     1 u8 | owner u64 | stored key …      big-endian
//!   value   time u64                             when it was last recorded
//! ```
//!
//! The hints for one owner are a contiguous range. All other keys of the family are [`super::DirtySlice`] keys.

use bytes::{BufMut, Bytes, BytesMut};

use super::{StoredKey, StoredKeyError};
use crate::node::NodeId;
use crate::time::WallTime;

/// The first byte of every hint key.
const TAG: u8 = 1;

/// The bytes before the stored key.
const PREFIX_LEN: usize = 9;

/// Names an owner and a record that it has missed. The record itself is in [`super::Family::Objects`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HintKey {
    pub owner: NodeId,
    pub key: StoredKey,
}

impl HintKey {
    pub fn to_bytes(&self) -> Bytes {
        let stored = self.key.as_bytes();
        let mut bytes = BytesMut::with_capacity(PREFIX_LEN + stored.len());
        bytes.put_slice(&first(self.owner));
        bytes.put_slice(stored);
        bytes.freeze()
    }

    pub fn parse(bytes: &Bytes) -> Result<Self, StoredKeyError> {
        let owner = bytes.strip_prefix(&[TAG]);
        let Some(owner) = owner.and_then(<[u8]>::first_chunk) else {
            return Err(StoredKeyError { len: bytes.len() });
        };
        Ok(Self { owner: NodeId(u64::from_be_bytes(*owner)), key: StoredKey::parse(bytes.slice(PREFIX_LEN..))? })
    }

    /// The key range of an owner's hints.
    pub fn range_of(owner: NodeId) -> (Bytes, Bytes) {
        let until = match owner.0.checked_add(1) {
            Some(next) => Bytes::copy_from_slice(&first(NodeId(next))),
            None => Bytes::from_static(&[TAG + 1]),
        };
        (Bytes::copy_from_slice(&first(owner)), until)
    }
}

pub fn hint_value(recorded: WallTime) -> Bytes {
    Bytes::copy_from_slice(&recorded.0.to_be_bytes())
}

/// The time at which a hint was recorded, parsed from the hint's value; `None` if the value is malformed.
pub fn hint_recorded(value: &[u8]) -> Option<WallTime> {
    let time = value.try_into().ok()?;
    Some(WallTime(u64::from_be_bytes(time)))
}

/// The key prefix of an owner's hints.
fn first(owner: NodeId) -> [u8; PREFIX_LEN] {
    let mut bytes = [TAG; PREFIX_LEN];
    bytes[1..].copy_from_slice(&owner.0.to_be_bytes());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{BucketId, KeyHash, PartitionId};
    use crate::keyspace::Keyspace;
    use crate::store::SliceId;

    fn hint(owner: u64) -> HintKey {
        let (partition, n) = (PartitionId(u16::MAX), u8::MAX);
        HintKey {
            owner: NodeId(owner),
            key: StoredKey::new(SliceId { partition, keyspace: Keyspace(n) }, KeyHash(1), BucketId(2), b"cart"),
        }
    }

    #[test]
    fn a_hint_key_round_trips() {
        assert_eq!(HintKey::parse(&hint(7).to_bytes()), Ok(hint(7)));
        let short = Bytes::from_static(b"\x01owner id and");
        assert_eq!(HintKey::parse(&short), Err(StoredKeyError { len: 4 }));
    }

    #[test]
    fn a_hint_stores_its_creation_time() {
        assert_eq!(hint_recorded(&hint_value(WallTime(7))), Some(WallTime(7)));
        assert_eq!(hint_recorded(b"yesterday!"), None);
    }

    #[test]
    fn the_hints_for_an_owner_are_one_range() {
        for owner in [0, 7, u64::MAX] {
            let (from, until) = HintKey::range_of(NodeId(owner));
            let inside = hint(owner).to_bytes();
            assert!(from <= inside && inside < until, "{owner}");
        }
        let (_, until) = HintKey::range_of(NodeId(7));
        assert!(hint(8).to_bytes() >= until);
    }
}
