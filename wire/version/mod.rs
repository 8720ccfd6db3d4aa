//! The parts of a version that clients see.

mod generation;
pub mod write_id;

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::limits::{CONTEXT_LEN_MAX, CONTEXT_LEN_MIN};
use crate::time::WallTime;

pub use generation::{Generation, GenerationTag};

/// The random id under which a shard numbers its writes. A shard picks a new origin at every start, and whenever the
/// shard may have lost a record that carries one of the shard's dots. The id is a random nonce of 48 bits, followed by
/// a [`GenerationTag`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Origin(pub u64);

impl Origin {
    /// Keeps the low 48 bits of `nonce`.
    pub fn new(nonce: u64, tag: impl Into<GenerationTag>) -> Self {
        Self(nonce << u16::BITS | u64::from(tag.into().0))
    }

    /// The random part, which changes whenever the shard may have lost a record.
    pub fn nonce(self) -> u64 {
        self.0 >> u16::BITS
    }

    pub fn tag(self) -> GenerationTag {
        GenerationTag(self.0 as u16)
    }

    /// The generation whose closing closes this origin.
    pub fn generation(self) -> Generation {
        self.tag().closes_with()
    }
}

impl fmt::Debug for Origin {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{self}")
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:016x}", self.0)
    }
}

/// The id of one write. No dot is ever issued twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Dot {
    /// The origin that issued the dot.
    pub origin: Origin,
    /// The sequence number of the write at its origin, from 1.
    pub counter: u64,
}

impl fmt::Debug for Dot {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{self}")
    }
}

impl fmt::Display for Dot {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "({},{})", self.origin, self.counter)
    }
}

// Hybrid-logical stamps of last-writer-wins versions (rule 8; Kulkarni, Demirbas, Madappa,
// Avva, Leone: "Logical Physical Clocks", OPODIS 2014).

/// Milliseconds since 1970 in the upper 48 bits, a counter in the lower 16.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Stamp(pub u64);

impl Stamp {
    /// The lowest stamp, which all versions in siblings buckets have.
    pub const ZERO: Self = Self(0);

    pub fn time(self) -> WallTime {
        WallTime(self.0 >> 16)
    }

    /// Stamp of a write at `now`, greater than `covered`.
    pub fn next(now: WallTime, covered: Self) -> Self {
        let physical = Self(now.0.min(u64::MAX >> 16) << 16);
        physical.max(Self(covered.0.saturating_add(1)))
    }
}

/// The timestamp that a client has given to a write and to all its retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Issued {
    /// The client's estimate of the cluster time just before the write was first sent.
    pub stamp: Stamp,
    /// True if the write is resent after `Outranked`: a version that still wins over the write is concurrent.
    pub is_final: bool,
}

/// Random id, the same for every attempt of one write. A client may save the id's bytes, to retry the write after a
/// restart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId(#[serde(with = "serde_bytes")] pub [u8; 16]);

impl RequestId {
    /// The id with these bits.
    pub fn new(bits: u128) -> Self {
        Self(bits.to_be_bytes())
    }
}

impl RequestId {
    /// The id that stands for a unique text, such as the number of an order: its FNV-1a hash of 128 bits.
    pub fn of_text(text: &str) -> Self {
        // FNV-1a (Fowler, Noll and Vo), which a client in any language computes alike without a library.
        let mut hash: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
        for byte in text.bytes() {
            hash = (hash ^ u128::from(byte)).wrapping_mul(1 << 88 | 0x13b);
        }
        Self::new(hash)
    }
}

impl fmt::Debug for RequestId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:032x}", u128::from_be_bytes(self.0))
    }
}

/// Content type and user metadata of a value.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Attributes {
    /// Media type, or empty.
    pub content_type: String,
    /// Names and values chosen by the client.
    #[serde(deserialize_with = "crate::message::short_list")]
    pub metadata: Vec<(String, String)>,
}

/// The encoding overhead of a metadata pair: one marker byte for each of its two strings.
const PAIR_OVERHEAD: usize = 2;

impl Attributes {
    /// The size in bytes that counts against the limit of attributes. Even an empty metadata pair has a size.
    pub fn len(&self) -> usize {
        let metadata = self.metadata.iter().map(|(name, value)| PAIR_OVERHEAD + name.len() + value.len());
        self.content_type.len() + metadata.sum::<usize>()
    }

    /// Whether content type and metadata are both empty.
    pub fn is_empty(&self) -> bool {
        self.content_type.is_empty() && self.metadata.is_empty()
    }
}

/// Treatment of concurrent values of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum ConflictRule {
    /// All concurrent values are kept as siblings until a client resolves them.
    Siblings,
    /// Last writer wins: the value with the greatest (stamp, dot) is kept, and the discarded values are counted.
    Lww,
    /// A majority of the owners agrees on each write, so a key has one value, and conditions are exact.
    Linearizable,
}

impl ConflictRule {
    /// Whether a merge keeps only the version with the greatest stamp, which in a register is its ballot.
    pub fn keeps_greatest_stamp(self) -> bool {
        matches!(self, Self::Lww | Self::Linearizable)
    }
}

/// An invalid context: this cluster did not issue the context for this key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ContextError {
    /// The context is too short to hold the format byte and the signature.
    #[error("a context of {len} bytes is under the minimum of {CONTEXT_LEN_MIN}")]
    TooShort { len: u64 },
    /// The context is longer than the limit.
    #[error("a context of {len} bytes is over the limit of {limit}")]
    TooLong { len: u64, limit: u64 },
    /// Unsupported format.
    #[error("context format {format} is unknown")]
    UnknownFormat { format: u8 },
    /// The signature does not match, or the body is malformed.
    #[error("the signature does not match this cluster and key")]
    Seal,
    /// The context covers dots that the coordinator has not issued yet.
    #[error("it covers dot {claimed} of an origin that has minted only {minted}")]
    Ahead {
        /// Greatest counter in the context.
        claimed: u64,
        /// Last counter that the origin has issued.
        minted: u64,
    },
    /// The increments that the context has observed can't be told from later ones any more.
    #[error("the counter's old increments were folded after this context was read: read the key again")]
    Folded,
}

impl ContextError {
    pub fn too_long(len: usize) -> Self {
        Self::TooLong { len: len as u64, limit: CONTEXT_LEN_MAX as u64 }
    }
}

/// SipHash-2-4 (128 bits) of the cluster id, keyed with the secret.
///
/// The digest only serves to compare secrets. The digest does not prove knowledge of the secret: anyone who has seen a
/// digest can send it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SecretDigest(#[serde(with = "serde_bytes")] pub [u8; 16]);

/// Shows the first 32 bits: enough to distinguish the secrets of a few nodes.
impl fmt::Display for SecretDigest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, ..] = self.0;
        write!(out, "{a:02x}{b:02x}{c:02x}{d:02x}…")
    }
}

impl fmt::Debug for SecretDigest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{self}")
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_stamp_exceeds_the_covered_one_even_on_a_slow_clock() {
        let covered = Stamp::next(WallTime(1_000), Stamp::ZERO);
        let next = Stamp::next(WallTime(10), covered);
        assert!(next > covered);
        assert_eq!(Stamp::next(WallTime(2_000), next), Stamp(2_000 << 16));
    }

    #[test]
    fn empty_pairs_are_counted_too() {
        let content_type = "text".to_owned();
        let pair = ("name".to_owned(), "value".to_owned());
        let metadata = vec![pair, Default::default()];
        let attributes = Attributes { content_type, metadata };
        assert_eq!(attributes.len(), 4 + 2 + 9 + 2);
    }
}
