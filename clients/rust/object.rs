//! Values of a key and their context.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use cartwheel_wire::message::client::{Deleted, Explain, Got, PutDone, Sibling};
use cartwheel_wire::version::Attributes;

/// Opaque causal context of one key, issued by a cluster: a dotted version vector (Dynamo's vector clock).
///
/// Reads and writes return a context; a write with a context replaces the values that the context covers. A context can
/// be stored as bytes and does not expire.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Context(Bytes);

impl Context {
    /// Restores a context from bytes.
    pub fn from_bytes(bytes: impl Into<Bytes>) -> Self {
        Self(bytes.into())
    }

    /// The bytes to store.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Whether the context covers nothing.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn to_bytes(&self) -> Bytes {
        self.0.clone()
    }
}

impl From<&Context> for Context {
    fn from(context: &Context) -> Self {
        context.clone()
    }
}

/// One value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Value {
    /// The bytes of the value.
    pub bytes: Bytes,
    /// Content type and metadata; empty if the value was written without any.
    pub attributes: Attributes,
    /// When the value expires, by the cluster time; `None` if it never does.
    pub expires: Option<SystemTime>,
}

impl From<Sibling> for Value {
    fn from(sibling: Sibling) -> Self {
        let attributes = sibling.attributes.map(|attributes| *attributes);
        Self {
            bytes: sibling.value,
            attributes: attributes.unwrap_or_default(),
            expires: sibling.expires_ms.and_then(|ms| UNIX_EPOCH.checked_add(Duration::from_millis(ms))),
        }
    }
}

/// The values of a key: no value, one value, or several concurrent values (siblings).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Object {
    /// The siblings; none if the key does not exist.
    pub values: Vec<Value>,
    /// Context that covers all returned values: a put with this context replaces them.
    pub context: Context,
    /// True if only fallbacks replied, so that `values` holds only writes made while the owners were down.
    pub from_fallbacks: bool,
    /// In a linearizable bucket, the version of the value; 0 if the key has none.
    pub version: Option<u64>,
    /// Explain events, if requested.
    pub explain: Option<Box<Explain>>,
}

impl Object {
    /// Whether the key has no value.
    pub fn is_absent(&self) -> bool {
        self.values.is_empty()
    }

    /// The key's value; `None` if the key does not exist. Siblings are an error, so that a conflict can't be mistaken for
    /// a missing key: merge [`values`](Self::values), or use [`Bucket::update`](crate::Bucket::update).
    pub fn value(&self) -> Result<Option<&Bytes>, Conflict> {
        Ok(Conflict::check(&self.values)?.map(|value| &value.bytes))
    }
}

/// A key has siblings where one value was expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the key has {siblings} siblings: merge them, as `update` does")]
pub struct Conflict {
    /// The number of concurrent values.
    pub siblings: usize,
}

impl Conflict {
    pub(crate) fn check<T>(values: &[T]) -> Result<Option<&T>, Self> {
        match values.len() {
            0 | 1 => Ok(values.first()),
            siblings => Err(Self { siblings }),
        }
    }
}

impl From<Got> for Object {
    fn from(got: Got) -> Self {
        Self {
            values: got.values.into_iter().map(Value::from).collect(),
            context: Context(got.context),
            from_fallbacks: got.from_fallbacks,
            version: got.version,
            explain: got.explain,
        }
    }
}

/// An acknowledged write, as durable as the policy of its bucket requires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    /// Context that covers the replaced values and, for a put, the new value.
    pub context: Context,
    /// Explain events, if requested.
    pub explain: Option<Box<Explain>>,
    /// The values or elements that a delete or a remove has found, or the elements of an add that the set had already. It
    /// is what the replicas of one quorum knew, so two racing deletes may both find a value.
    pub found: usize,
    /// Whether an earlier attempt of this write may have been applied too. The two attempts are separate versions until
    /// both reach the same replica.
    pub in_doubt: bool,
    /// In a linearizable bucket, the version of this write: above all earlier versions of the key, and below 2^63. It is 0
    /// after a delete that has found no value.
    pub version: Option<u64>,
}

impl Written {
    pub(crate) fn of_put(PutDone { context, explain, found, version, .. }: PutDone, in_doubt: bool) -> Self {
        Self::of_delete(Deleted { context, explain, found, version }, in_doubt)
    }

    pub(crate) fn of_delete(Deleted { context, explain, found, version }: Deleted, in_doubt: bool) -> Self {
        Self { context: Context(context), explain, found: found as usize, in_doubt, version }
    }
}
