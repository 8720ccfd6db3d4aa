//! Get, put and delete, single and in batches.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Explain, RequestError};
use crate::extensible;
use crate::message::extensible::{Extensible, Unknown};
use crate::message::{DecodeError, Message, decode, encode};
use crate::quorum::QuorumKind;
use crate::time::WallTime;
use crate::version::{Attributes, Issued, RequestId};

/// Consistency levels that override the bucket's for one request; zero keeps the bucket's value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct QuorumOptions {
    /// Owners that must reply to a read.
    pub r: QuorumKind,
    /// Owners that must acknowledge a write.
    pub w: QuorumKind,
    /// Replies to a read that must come from owners.
    pub pr: u8,
    /// Acknowledgements of a write that must come from owners.
    pub pw: u8,
    /// Acknowledgements of a write that must be synced to disk.
    pub dw: u8,
    /// True to get an [`Explain`] with the reply.
    pub explain: bool,
    /// True if only owners count, and no fallbacks.
    pub strict: bool,
    /// If no owner replies to a read: true returns "not found" with an empty context, and false fails the read with
    /// [`RequestError::NoOwnerReplied`].
    #[serde(default)]
    pub notfound_ok: bool,
}

impl QuorumOptions {
    /// These options for a read: the consistency levels of writes are cleared.
    pub fn for_read(self) -> Self {
        Self { w: QuorumKind::default(), pw: 0, dw: 0, ..self }
    }

    /// These options for a write: the consistency levels of reads are cleared.
    pub fn for_write(self) -> Self {
        Self { r: QuorumKind::default(), pr: 0, notfound_ok: false, ..self }
    }
}

/// Reads a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Get {
    pub bucket: String,
    pub key: Bytes,
    /// A context whose writes the read must see; empty for no such condition.
    pub context: Bytes,
    /// Overrides of the bucket's quorum.
    pub options: QuorumOptions,
    /// The part of the key to read; `None` for all values.
    #[serde(default)]
    pub part: Option<Part>,
}

/// A part of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Part {
    /// The context, and for each value only its expiry. A write with that context replaces all values.
    Head,
    /// Those of 1 to [`ELEMENTS_MAX`](crate::limits::ELEMENTS_MAX) elements that a set has. The context covers only their
    /// adds, so a [`Delete`] with it removes the elements, and takes no later add however often it is sent. In a map, the
    /// elements are the names of fields.
    Elements(#[serde(deserialize_with = "crate::message::short_list")] Vec<Bytes>),
    /// All values, as an event of a watch has them: a majority of the owners holds them, whatever the bucket's quorums.
    Settled,
    /// For the snapshot reads of nodes: the value of a register, with the register's ballot in place of the context.
    Ballot,
    /// For the drainer of a history: as `Settled`, but the only value is the register's encoded outbox, if it has one.
    Outbox,
}

/// One value of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Sibling {
    pub value: Bytes,
    /// The value's content type and metadata, if the put included any.
    pub attributes: Option<Box<Attributes>>,
    /// When the value expires, in milliseconds since 1970; `None` if it never does.
    #[serde(default)]
    pub expires_ms: Option<u64>,
}

/// The values of a key: none if the key does not exist, several if the key has siblings. The values of a set are its
/// elements in byte order, and the one value of a counter is its total as decimal text. The values of a map are its
/// fields in the order of their names: see [`FieldType`](crate::map::FieldType).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Got {
    pub values: Vec<Sibling>,
    /// Context for the next write of the key.
    pub context: Bytes,
    /// The coordinator's trace, if requested.
    pub explain: Option<Box<Explain>>,
    /// True if only fallbacks have replied, so the reply has only values written while the owners were down.
    #[serde(default)]
    pub from_fallbacks: bool,
    /// In a linearizable bucket, the version of the value; 0 if the key has none.
    #[serde(default)]
    pub version: Option<u64>,
}

/// Writes to a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Put {
    pub bucket: String,
    pub key: Bytes,
    pub operation: Operation,
    /// Random id, the same for every attempt of this write.
    pub request: RequestId,
    /// Overrides of the bucket's quorum.
    pub options: QuorumOptions,
    /// The client's timestamp for this write and its retries. With `None`, the coordinator stamps the write on arrival.
    #[serde(default)]
    pub issued: Option<Issued>,
    /// `None` for the bucket's time to live.
    #[serde(default)]
    pub expiry: Option<Expiry>,
}

/// What a put does. The operation must fit the type of the bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Stores a value in a bucket of bytes.
    Store(Store),
    /// Adds 1 to [`ELEMENTS_MAX`](crate::limits::ELEMENTS_MAX) elements to a set: all of them, or none.
    Add(#[serde(deserialize_with = "crate::message::short_list")] Vec<Bytes>),
    /// Adds a number to a counter, or to decimal text in a linearizable bucket. An increment is never applied twice.
    Increment(i64),
    /// Adds the encoded increments that `cartwheel salvage` has found on a lost node. Needs the role `admin`.
    MergeIncrements(Bytes),
    /// Adds a number in a linearizable bucket, unless the total would pass the bound: a maximum, or a minimum for a
    /// negative `delta`.
    IncrementWithin { delta: i64, bound: i64 },
    /// Runs encoded Redis commands on a key of a linearizable bucket as one operation; with a version, only if the key has it.
    Commands { calls: Bytes, version: Option<u64> },
    /// An encoded step of a transaction, as its coordinator sends it to a register. Needs the role `admin`.
    TransactionStep(Bytes),
    /// An encoded write of an item of a DynamoDB table. `is_retry` says that an earlier attempt, whose stamp is unknown,
    /// may have been applied.
    WriteItem { write: Bytes, is_retry: bool },
    /// Changes the fields of a map: all of them, or none.
    UpdateMap(MapUpdate),
}

/// A removal, and then 1 to [`ELEMENTS_MAX`](crate::limits::ELEMENTS_MAX) changes of distinct fields of a map. An update
/// with an increment is never applied twice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct MapUpdate {
    /// The fields to set, with their values.
    #[serde(deserialize_with = "crate::message::short_list")]
    pub values: Vec<(String, Bytes)>,
    /// The counters to increment, with the numbers to add.
    #[serde(deserialize_with = "crate::message::short_list")]
    pub increments: Vec<(String, i64)>,
    /// The context of a get of the fields to remove; empty to remove none.
    pub removed: Bytes,
    /// The media types of some of the values, by the names of their fields. They are dropped before cluster version 4.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
    pub content_types: Option<BTreeMap<String, String>>,
}

/// A value, and the values that it replaces.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Store {
    pub value: Bytes,
    /// Content type and metadata to keep with the value.
    pub attributes: Option<Box<Attributes>>,
    /// The context of the values to replace, from an earlier reply. An empty context replaces no value.
    pub context: Bytes,
    /// The condition without which nothing is written.
    pub condition: Option<Condition>,
}

impl Operation {
    /// Stores a value without attributes or a condition.
    pub fn store(value: Bytes, context: Bytes) -> Self {
        Self::Store(Store { value, context, ..Store::default() })
    }

    /// Whether concurrent attempts of the operation merge into one write, in every kind of bucket.
    pub fn is_idempotent(&self) -> bool {
        match self {
            Self::Store(store) => store.condition.is_none(),
            Self::Add(_) => true,
            Self::UpdateMap(update) => update.increments.is_empty(),
            _ => false,
        }
    }

    /// The bytes of values, attributes and context.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Store(Store { value, attributes, context, .. }) => {
                value.len() + context.len() + attributes.as_deref().map_or(0, Attributes::len)
            }
            Self::Add(elements) => elements.iter().map(Bytes::len).sum(),
            Self::Increment(_) | Self::IncrementWithin { .. } => 0,
            Self::WriteItem { write, .. } => write.len(),
            Self::UpdateMap(MapUpdate { values, increments, removed, content_types }) => {
                let types_len: usize = content_types.iter().flatten().map(|(name, text)| name.len() + text.len()).sum();
                let values_len: usize = values.iter().map(|(name, value)| name.len() + value.len()).sum();
                let names_len: usize = increments.iter().map(|(name, _)| name.len()).sum();
                values_len + names_len + removed.len() + types_len
            }
            Self::MergeIncrements(bytes) | Self::Commands { calls: bytes, .. } | Self::TransactionStep(bytes) => {
                bytes.len()
            }
        }
    }
}

/// When a value, the added elements, the fields that are set or a new counter expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expiry {
    Never,
    /// A time to live in milliseconds.
    After(u64),
    /// A time in milliseconds since 1970.
    At(u64),
}

impl Expiry {
    /// The `given` expiry of a write, or else the bucket's time to live `ttl_ms`, where zero means no expiry.
    pub fn or_ttl(given: Option<Self>, ttl_ms: u64) -> Self {
        given.unwrap_or(if ttl_ms == 0 { Self::Never } else { Self::After(ttl_ms) })
    }

    /// The time of the expiry for a write at `now`, in milliseconds since 1970 and at least 1.
    pub fn time_from(self, now: WallTime) -> Option<u64> {
        match self {
            Self::Never => None,
            Self::After(ttl_ms) => Some(now.0.saturating_add(ttl_ms).max(1)),
            Self::At(time_ms) => Some(time_ms.max(1)),
        }
    }

    /// The latest expiry of these values; `None` if there is no value.
    pub fn kept<'a>(values: impl IntoIterator<Item = &'a Sibling>) -> Option<Self> {
        let latest = values.into_iter().map(|value| value.expires_ms.unwrap_or(u64::MAX)).max()?;
        Some(if latest == u64::MAX { Self::Never } else { Self::At(latest) })
    }
}

/// The condition of a write. A majority of the key's owners decides, so at most one of several racing writes wins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// The key has no value.
    Absent,
    /// The key has a value, and the write's context covers all its values.
    Unchanged,
    /// The key has this version; 0 stands for no value. Only in a linearizable bucket.
    Version(u64),
    /// The key has this value. Only in a linearizable bucket.
    Value(Bytes),
}

/// The reply to a successful put.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct PutDone {
    /// A context that covers the replaced values and the new value.
    pub context: Bytes,
    /// The coordinator's trace, if requested.
    pub explain: Option<Box<Explain>>,
    /// How many elements of an add the set had already, as a read quorum saw it.
    #[serde(default)]
    pub found: u32,
    /// The total after an increment, or after the only increment of a map's update, as a read quorum saw it; capped at
    /// the range of 64 bits. After [`Operation::Commands`], the size of a collection that is near its limit.
    #[serde(default)]
    pub total: Option<i64>,
    /// In a linearizable bucket, the new version, which is above all earlier versions of the key.
    #[serde(default)]
    pub version: Option<u64>,
    /// The encoded replies to [`Operation::Commands`], [`Operation::TransactionStep`] or [`Operation::WriteItem`].
    #[serde(default)]
    pub replies: Option<Bytes>,
}

/// Deletes exactly the values that a context covers. Under last-writer-wins, values newer than the context survive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Delete {
    pub bucket: String,
    pub key: Bytes,
    /// Context of the values to delete, from an earlier reply; empty only under last-writer-wins.
    pub context: Bytes,
    /// Random id, the same for every attempt of this delete.
    pub request: RequestId,
    /// Overrides of the bucket's quorum.
    pub options: QuorumOptions,
    /// The client's timestamp for this delete and its retries. With `None`, the coordinator stamps it on arrival.
    #[serde(default)]
    pub issued: Option<Issued>,
    /// The condition without which nothing is deleted.
    #[serde(default)]
    pub condition: Option<Condition>,
}

/// The reply to a successful delete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Deleted {
    /// A context that covers the deleted values.
    pub context: Bytes,
    /// The coordinator's trace, if requested.
    pub explain: Option<Box<Explain>>,
    /// How many values or elements the delete has removed, as its coordinator saw it. A retry may find none.
    #[serde(default)]
    pub found: u32,
    /// In a linearizable bucket, the version of the delete; 0 if the key had no value.
    #[serde(default)]
    pub version: Option<u64>,
}

/// Reads several keys independently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct GetBatch {
    pub items: Vec<Get>,
}

/// Writes several keys independently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct PutBatch {
    pub items: Vec<Put>,
}

/// Deletes from several keys independently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct DeleteBatch {
    pub items: Vec<Delete>,
}

/// Outcomes of a batch, in the order of its items.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcomes<T> {
    /// One outcome per item.
    pub items: Vec<Result<T, RequestError>>,
}

extensible!(Refused: QuorumOptions, Get, Put, Store, MapUpdate, Delete, GetBatch, PutBatch, DeleteBatch);
extensible!(Skipped: Sibling, Got, PutDone, Deleted);

/// A batch of any kind whose items are counted, and not decoded.
#[derive(Debug, Deserialize)]
#[serde(remote = "Self")]
pub struct CountedBatch {
    pub items: Vec<serde::de::IgnoredAny>,
}

impl<'de> Deserialize<'de> for CountedBatch {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::deserialize(Extensible(deserializer, Unknown::Skipped))
    }
}
/// The reply to a request for one key. The receiver of this value decides whether to encode the reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientReply {
    Got(Got),
    Put(PutDone),
    Deleted(Deleted),
    /// An encoded reply, from another node or from a handler outside the hot path.
    Encoded(Bytes),
}

impl ClientReply {
    /// Encodes the reply as the body of a frame.
    pub fn into_bytes(self) -> Bytes {
        match self {
            Self::Got(got) => encode(&got),
            Self::Put(done) => encode(&done),
            Self::Deleted(deleted) => encode(&deleted),
            Self::Encoded(bytes) => bytes,
        }
    }

    pub fn into_got(self) -> Result<Got, DecodeError> {
        match self {
            Self::Got(got) => Ok(got),
            other => decode(Get::KIND, &other.into_bytes()),
        }
    }

    pub fn into_put(self) -> Result<PutDone, DecodeError> {
        match self {
            Self::Put(done) => Ok(done),
            other => decode(Put::KIND, &other.into_bytes()),
        }
    }

    pub fn into_deleted(self) -> Result<Deleted, DecodeError> {
        match self {
            Self::Deleted(deleted) => Ok(deleted),
            other => decode(Delete::KIND, &other.into_bytes()),
        }
    }
}
