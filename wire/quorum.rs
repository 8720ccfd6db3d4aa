//! Consistency levels: r, w, pr, pw and dw.

use std::fmt;
use std::str::FromStr;

use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::limits::N_MAX;

/// A consistency level for r and w. `Local` and `Each` are Cassandra's `LOCAL_QUORUM` and `EACH_QUORUM`, by zone.
///
/// A level is written as a number or a name: `2`, `"local"`, `"each"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuorumKind {
    /// This many owners, in any zones. In a request, zero keeps the bucket's value.
    Count(u8),
    /// A majority of the owners in the receiving node's zone. If that zone has no owner, a majority of all owners.
    Local,
    /// A majority of the owners in every zone that has owners.
    Each,
    /// A majority of the bucket's n owners. A request resolves it to a number, and so does a new bucket.
    Quorum,
    /// All of the bucket's n owners; resolved like [`Quorum`](Self::Quorum).
    All,
}

/// A text that is not a consistency level: neither a number, nor `local` or `each`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it must be one, quorum, all, local, each, or a whole number from 1 to {N_MAX}")]
pub struct NoQuorumKind;

impl QuorumKind {
    /// One owner.
    pub const ONE: Self = Self::Count(1);

    /// Replaces `Quorum` and `All` by their numbers for `n` owners.
    #[must_use]
    pub fn resolved(self, n: u8) -> Self {
        match self {
            Self::Quorum => Self::Count(majority(n)),
            Self::All => Self::Count(n),
            other => other,
        }
    }

    fn named(name: &str) -> Option<Self> {
        match name {
            "one" => Some(Self::ONE),
            "quorum" => Some(Self::Quorum),
            "all" => Some(Self::All),
            "local" => Some(Self::Local),
            "each" => Some(Self::Each),
            _ => None,
        }
    }

    /// The number of owners that this level requires; zero for `local`, `each`, and an unresolved `quorum` or `all`.
    pub fn count(self) -> u8 {
        match self {
            Self::Count(count) => count,
            _ => 0,
        }
    }

    /// Whether this level is `local` or `each`.
    pub fn is_by_zone(self) -> bool {
        matches!(self, Self::Local | Self::Each)
    }

    /// The fewest owners that can satisfy this level, for any distribution of the owners over zones. `Layout::least`
    /// uses the actual zones.
    pub fn least(self, owners: u8) -> u8 {
        match self {
            Self::Count(count) => count.min(owners),
            Self::Local => 1,
            Self::Each | Self::Quorum => majority(owners),
            Self::All => owners,
        }
    }

    /// The level as a count, for requests that ignore zones. A majority overlaps `each`, but may miss `local`.
    pub fn without_zones(self, owners: u8) -> u8 {
        match self {
            Self::Count(count) => count.min(owners),
            Self::Local | Self::Each | Self::Quorum => majority(owners),
            Self::All => owners,
        }
    }
}

impl Default for QuorumKind {
    fn default() -> Self {
        Self::Count(0)
    }
}

impl From<u8> for QuorumKind {
    fn from(count: u8) -> Self {
        Self::Count(count)
    }
}

impl fmt::Display for QuorumKind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count(count) => count.fmt(out),
            Self::Local => out.pad("local"),
            Self::Each => out.pad("each"),
            Self::Quorum => out.pad("quorum"),
            Self::All => out.pad("all"),
        }
    }
}

impl FromStr for QuorumKind {
    type Err = NoQuorumKind;

    fn from_str(text: &str) -> Result<Self, NoQuorumKind> {
        match text.parse() {
            Ok(count @ 1..=N_MAX) => Ok(Self::Count(count)),
            _ => Self::named(text).ok_or(NoQuorumKind),
        }
    }
}

#[cfg(feature = "schema")]
impl schemars::JsonSchema for QuorumKind {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "QuorumKind".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({ "anyOf": [
            { "type": "integer", "minimum": 1, "maximum": N_MAX },
            { "type": "string", "enum": ["one", "quorum", "all", "local", "each"] },
        ] })
    }
}

impl Serialize for QuorumKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Count(count) => serializer.serialize_u8(*count),
            named => serializer.collect_str(named),
        }
    }
}

impl<'de> Deserialize<'de> for QuorumKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Written)
    }
}

struct Written;

impl Visitor<'_> for Written {
    type Value = QuorumKind;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a number of owners, or one of the names one, quorum, all, local and each")
    }

    fn visit_u64<E: Error>(self, count: u64) -> Result<QuorumKind, E> {
        let invalid = |_| E::invalid_value(Unexpected::Unsigned(count), &self);
        u8::try_from(count).map(QuorumKind::Count).map_err(invalid)
    }

    /// Some encoders write small numbers as signed ones.
    fn visit_i64<E: Error>(self, count: i64) -> Result<QuorumKind, E> {
        let invalid = |_| E::invalid_value(Unexpected::Signed(count), &self);
        u8::try_from(count).map(QuorumKind::Count).map_err(invalid)
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<QuorumKind, E> {
        // A query string has numbers as text.
        name.parse().map_err(|_| E::invalid_value(Unexpected::Str(name), &self))
    }
}

/// How many replies one request needs. If a key has fewer owners than a level requires, all owners must reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorum {
    /// Replies that a read needs.
    pub r: QuorumKind,
    /// Acknowledgements that a write needs.
    pub w: QuorumKind,
    /// Acknowledgements of a write that must be synced to disk.
    pub dw: u8,
    /// Replies that must come from owners, not from fallbacks.
    pub pr: u8,
    /// Acknowledgements that must come from owners, not from fallbacks.
    pub pw: u8,
}

impl Quorum {
    /// Replies that a read waits for, in addition to majorities by zone.
    pub fn read_quorum(&self) -> u8 {
        self.r.count().max(self.pr)
    }

    /// Acknowledgements that a write waits for, in addition to majorities by zone.
    pub fn write_quorum(&self) -> u8 {
        self.w.count().max(self.pw).max(self.dw)
    }

    /// The strict quorum with the same numbers: only owners count.
    #[must_use]
    pub fn strict(self) -> Self {
        Self { pr: self.read_quorum(), pw: self.write_quorum(), ..self }
    }

    /// The same quorum, with acknowledgements capped at `owners`.
    #[must_use]
    pub fn writing_to_at_most(self, owners: u8) -> Self {
        let w = match self.w {
            QuorumKind::Count(w) => QuorumKind::Count(w.min(owners)),
            by_zone => by_zone,
        };
        Self { w, pw: self.pw.min(owners), ..self }
    }

    /// Whether r or w is `local` or `each`.
    pub fn is_by_zone(&self) -> bool {
        self.r.is_by_zone() || self.w.is_by_zone()
    }

    /// Whether fallbacks may count for a read. Never for `local` or `each`: a zone without a copy could be counted.
    pub fn reads_from_fallbacks(&self) -> bool {
        !self.r.is_by_zone() && self.pr < self.read_quorum()
    }

    /// Whether any two reads among `owners` owners overlap, so that reads are monotonic.
    pub fn reads_meet(&self, owners: u8) -> bool {
        self.r == QuorumKind::Each || self.pr >= majority(owners)
    }

    /// Whether fallbacks may count for a write.
    pub fn writes_to_fallbacks(&self) -> bool {
        !self.w.is_by_zone() && self.pw < self.write_quorum()
    }

    /// The level that read repair must reach before a read replies, so that the next read returns the same values.
    pub fn of_repairs(&self) -> QuorumKind {
        match self.r {
            QuorumKind::Count(_) => self.w,
            by_zone => by_zone,
        }
    }
}

/// The smallest quorum size for which any two quorums among `n` owners overlap.
pub const fn majority(n: u8) -> u8 {
    n / 2 + 1
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::message::{decode_value, encode};

    #[test]
    fn numbers_and_names_are_written_alike() {
        for (text, kind) in [
            ("1", QuorumKind::Count(1)),
            ("15", QuorumKind::Count(15)),
            ("local", QuorumKind::Local),
            ("each", QuorumKind::Each),
            ("quorum", QuorumKind::Quorum),
            ("all", QuorumKind::All),
        ] {
            assert_eq!(text.parse(), Ok(kind));
            assert_eq!(kind.to_string(), text);
            assert_eq!(decode_value(&encode(&kind)), Ok(kind));
        }
        for text in ["0", "16", "-1", "Local", "most", ""] {
            assert_eq!(text.parse::<QuorumKind>(), Err(NoQuorumKind), "{text}");
        }
        let text = NoQuorumKind.to_string();
        assert_eq!(text, "it must be one, quorum, all, local, each, or a whole number from 1 to 15");
    }

    #[test]
    fn a_numeric_consistency_level_is_encoded_in_one_byte() {
        assert_eq!(&encode(&QuorumKind::Count(2))[..], [2]);
        assert_eq!(size_of::<QuorumKind>(), 2);
        assert!(decode_value::<QuorumKind>(&encode(&"most")).is_err());
        assert!(decode_value::<QuorumKind>(&encode(&300)).is_err());
    }

    #[test]
    fn signed_numbers_are_read_too() {
        // The format's signed integer of one byte.
        let signed = |count: u8| decode_value::<QuorumKind>(&Bytes::from(vec![0xd0, count]));
        assert_eq!(signed(2), Ok(QuorumKind::Count(2)));
        assert!(signed(0xff).is_err(), "-1");
    }

    #[test]
    fn quorum_and_all_resolve_by_the_number_of_owners() {
        let (r, w) = (QuorumKind::Quorum, QuorumKind::All);
        let options = crate::message::client::QuorumOptions { r, w, ..Default::default() };
        let quorum = |owners| crate::bucket::Bucket::default_bucket(5).quorum(&options, owners).unwrap();
        assert_eq!((quorum(5).r, quorum(5).w), (3.into(), 5.into()));
        assert_eq!((quorum(2).r, quorum(2).w), (2.into(), 2.into()));
        assert_eq!("one".parse(), Ok(QuorumKind::Count(1)));
    }
}
