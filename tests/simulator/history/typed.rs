//! Operations on sets, counters, maps, and values with expiry or conditions.
//!
//! Every key is described as a set of *items*: the elements of a set, the unique values of a key, or the increments of
//! a counter. Each increment is another power of two, so a total tells exactly which increments it includes. The items
//! of a map are `FIELD=VALUE` and `FIELD#BIT`.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::{Bucket, ValueType};
use cartwheel::limits::N_DEFAULT;
use cartwheel::limits::SIBLINGS_MAX;
use cartwheel::message::client::Condition;
use cartwheel::version::ConflictRule;

use super::bucket_key::BucketKey;
use super::span::Span;

/// The buckets of the typed workload. Operators update, truncate, delete and create them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TypedBucket {
    /// Observed-remove sets.
    Sets,
    /// Counters.
    Counters,
    /// Ordered keys with siblings.
    Files,
    /// Last writer wins.
    Cache,
    /// Linearizable and ordered.
    Registers,
    /// Maps of values and counters.
    Maps,
}

impl TypedBucket {
    const ALL: [Self; 6] = [Self::Maps, Self::Registers, Self::Sets, Self::Counters, Self::Files, Self::Cache];

    /// The name in the cluster.
    pub fn name(self) -> &'static str {
        match self {
            Self::Sets => "sets",
            Self::Counters => "counters",
            Self::Maps => "maps",
            Self::Files => "files",
            Self::Cache => "cache",
            Self::Registers => "registers",
        }
    }

    /// The bucket of a key; `None` for a key of another workload.
    pub fn of(key: &BucketKey) -> Option<Self> {
        Self::ALL.into_iter().find(|bucket| bucket.name() == &*key.bucket)
    }

    /// The policy with which the bucket is created.
    pub fn policy(self, ttl: Option<Duration>) -> Bucket {
        Bucket {
            name: self.name().to_owned(),
            value_type: match self {
                Self::Sets => ValueType::Set,
                Self::Counters => ValueType::Counter,
                Self::Maps => ValueType::Map,
                Self::Files | Self::Cache | Self::Registers => ValueType::Bytes,
            },
            conflict: match self {
                Self::Cache => ConflictRule::Lww,
                Self::Registers => ConflictRule::Linearizable,
                _ => ConflictRule::Siblings,
            },
            ordered: matches!(self, Self::Files | Self::Registers),
            stamp_on_arrival: self == Self::Cache,
            siblings_max: SIBLINGS_MAX,
            ttl_ms: ttl.map_or(0, |ttl| ttl.as_millis() as u64),
            ..Bucket::default_bucket(N_DEFAULT)
        }
    }
}

/// A put, delete, add, remove or increment.
#[derive(Clone, Debug)]
pub struct TypedWrite {
    /// The key.
    pub key: BucketKey,
    /// The number of its request, which may have further writes.
    pub request: usize,
    /// The time and outcome.
    pub span: Span,
    /// The item that the write adds.
    pub adds: Option<String>,
    /// The items that the write takes away.
    pub takes: Takes,
    /// The shortest and the longest time to live that the write may have got from its bucket.
    pub ttl: (Duration, Duration),
    /// The condition.
    pub condition: Option<Condition>,
    /// Whether only owners have counted for its quorum.
    pub is_strict: bool,
    /// Whether a node reads on its behalf, even after its client has stopped waiting.
    pub is_over_http: bool,
    /// Whether it may have reached several coordinators.
    pub is_retried: bool,
    /// Whether no replica has failed before it had replies from a read quorum.
    pub is_informed: bool,
    /// The context of its acknowledgement, whose seal names the id of the bucket.
    pub context: Bytes,
}

/// The items that a write takes away.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Takes {
    /// None.
    Nothing,
    /// The adds of one element of a set.
    Element(String),
    /// The items of one field of a map that the write finds when it reads that field.
    Field(String),
    /// The other values of the field of a map that the write sets.
    OtherValues,
    /// All items that the write finds when it reads its key.
    All,
    /// The items that the read with this index has shown: the write has its context.
    Read(usize),
    /// All items with an older stamp.
    Older,
}

/// A successful get, or what a listing or a condition has revealed of one key.
#[derive(Clone, Debug)]
pub struct TypedRead {
    /// The key.
    pub key: BucketKey,
    /// The time.
    pub span: Span,
    /// The result.
    pub shows: Shows,
    /// The writes that the read has to see.
    pub sees: Sees,
    /// The context of the reply; empty if there is none.
    pub context: Bytes,
}

/// What a read has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shows {
    /// Exactly these items.
    Items(Vec<String>),
    /// Exactly these items in this field of a map.
    Field(String, Vec<String>),
    /// No items but these.
    AtMost(Vec<String>),
    /// Whether this one item is there.
    One(String, bool),
    /// At least one item.
    Something,
}

/// The acknowledged writes that a read is guaranteed to see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sees {
    /// None: fallbacks may have replied.
    Nothing,
    /// The strict ones.
    StrictWrites,
    /// All: the cluster has healed.
    Everything,
}

/// The field of a map's item; empty for any other item.
pub fn field_of(item: &str) -> &str {
    item.split_once(['=', '#']).map_or("", |(field, _)| field)
}
