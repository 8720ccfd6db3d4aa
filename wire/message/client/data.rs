//! Get, put and delete, single and in batches.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Explain, RequestError};
use crate::message::extensible::extensible;
use crate::quorum::QuorumKind;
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
    /// Reads one element of a set. The reply's context covers only the adds of this element, so a [`Delete`] with that
    /// context removes the element, and takes no later add however often it is sent.
    #[serde(default)]
    pub element: Option<Bytes>,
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
/// elements in byte order, and the one value of a counter is its total as decimal text.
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
}

/// Writes a value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Put {
    pub bucket: String,
    pub key: Bytes,
    pub value: Bytes,
    /// The context of the values to replace, from an earlier reply. An empty context replaces no value.
    pub context: Bytes,
    /// Random id, the same for every attempt of this write.
    pub request: RequestId,
    /// Content type and metadata to keep with the value.
    pub attributes: Option<Box<Attributes>>,
    /// Overrides of the bucket's quorum.
    pub options: QuorumOptions,
    /// The client's timestamp for this write and its retries. With `None`, the coordinator stamps the write on arrival.
    #[serde(default)]
    pub issued: Option<Issued>,
    /// The time to live in milliseconds. `None` is the bucket's default, and zero is no expiry.
    #[serde(default)]
    pub ttl_ms: Option<u64>,
    /// The condition without which nothing is written.
    #[serde(default)]
    pub condition: Option<Condition>,
    /// The operation on a set or a counter; `None` in other buckets.
    #[serde(default)]
    pub update: Option<Update>,
    /// When the value expires, in milliseconds since 1970; zero is never. Overrides `ttl_ms`.
    #[serde(default)]
    pub expires_ms: Option<u64>,
}

/// The condition of a write. One owner decides for a key, so in a healthy cluster one of many racing writes wins. Across
/// a network partition two writes may win: a condition is no lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// The key has no value.
    Absent,
    /// The key has a value, and the write's context covers all its values.
    Unchanged,
}

/// An operation on a set or a counter, which needs no context.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Update {
    /// Adds the put's value to a set.
    Add,
    /// Adds a number to a counter. An increment that may have been applied is never applied again.
    Increment(i64),
    /// Adds the increments that `cartwheel salvage` has found on a lost node. Needs the role `admin`.
    MergeIncrements,
}

/// The reply to a successful put.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct PutDone {
    /// A context that covers the replaced values and the new value.
    pub context: Bytes,
    /// The coordinator's trace, if requested.
    pub explain: Option<Box<Explain>>,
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

extensible!(QuorumOptions, Get, Sibling, Got, Put, PutDone, Delete, Deleted, GetBatch, PutBatch, DeleteBatch);

/// A batch of any kind whose items are counted, and not decoded.
#[derive(Debug, Deserialize)]
#[serde(remote = "Self")]
pub struct CountedBatch {
    pub items: Vec<serde::de::IgnoredAny>,
}

impl<'de> Deserialize<'de> for CountedBatch {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::deserialize(crate::message::extensible::Skipping(deserializer))
    }
}
