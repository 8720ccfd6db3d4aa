//! The stored form of the slice clocks.
//!
//! ```text
//!   clock/s | partition u16 | n u8                     the joined peer clocks         big-endian
//!   clock/o | shard u16 | shards u16 | origin u64      the own dots of an origin: counter u64
//! ```
//!
//! The clocks are stored in the column family of node metadata. A store that can't read this family refuses to open:
//! otherwise a lost clock entry could hide that a slice has lost a record.

use bytes::{BufMut, Bytes, BytesMut};

use crate::key::PartitionId;
use crate::node::ShardId;
use crate::store::SliceId;
use crate::version::Origin;

const SLICE: &[u8] = b"clock/s";
const OWN: &[u8] = b"clock/o";
const LEN_MAX: usize = 19;

/// The key of a stored part of a clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockKey {
    /// The peer clocks that were joined to the clock of a slice.
    Slice(SliceId),
    /// The dots that a shard has minted from an origin. The `u16` is the node's shard count at the time of minting.
    Own(ShardId, u16, Origin),
}

impl ClockKey {
    /// The key range of all stored clock entries.
    pub const RANGE: (&'static [u8], &'static [u8]) = (b"clock/", b"clock0");

    pub fn to_bytes(self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(LEN_MAX);
        match self {
            Self::Slice(SliceId { partition, n }) => {
                bytes.put_slice(SLICE);
                bytes.put_u16(partition.0);
                bytes.put_u8(n);
            }
            Self::Own(shard, shards, origin) => {
                bytes.put_slice(OWN);
                bytes.put_u16(shard.0);
                bytes.put_u16(shards);
                bytes.put_u64(origin.0);
            }
        }
        bytes.freeze()
    }

    /// Decodes a stored clock key; `None` for any other key of the column family.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        if let Some([high, low, n]) = bytes.strip_prefix(SLICE) {
            let partition = PartitionId(u16::from_be_bytes([*high, *low]));
            return Some(Self::Slice(SliceId { partition, n: *n }));
        }
        let (shard, rest) = bytes.strip_prefix(OWN)?.split_first_chunk()?;
        let (shards, origin) = rest.split_first_chunk()?;
        let shard = ShardId(u16::from_be_bytes(*shard));
        let origin = Origin(u64::from_be_bytes(origin.try_into().ok()?));
        Some(Self::Own(shard, u16::from_be_bytes(*shards), origin))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_key_round_trips() {
        let (partition, n) = (PartitionId(u16::MAX), u8::MAX);
        for key in [ClockKey::Slice(SliceId { partition, n }), ClockKey::Own(ShardId(258), 772, Origin(u64::MAX - 1))] {
            let stored = key.to_bytes();
            assert_eq!(ClockKey::parse(&stored), Some(key));
            assert_eq!(ClockKey::parse(&stored[1..]), None);
            let (from, until) = ClockKey::RANGE;
            assert!(from < &stored[..] && &stored[..] < until);
        }
    }
}
