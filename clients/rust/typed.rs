//! A bucket of typed values, and read-modify-write.

use std::marker::PhantomData;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::map::JSON_STRING;
use cartwheel_wire::message::client::{Condition, Expiry, Operation, QuorumOptions, Store};
use cartwheel_wire::version::Attributes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::key_call::KeyCall;
use crate::options::after;
use crate::put::boxed;
use crate::{Bucket, Conflict, Context, Error, RequestError, Sibling, Written};

/// The most rounds of one update. Each round merges up to a whole reply of siblings.
const ROUNDS_MAX: usize = 32;

/// A bucket whose values have a type, from [`Bucket::json`] or [`Bucket::typed`]. Requests use the bucket's quorums.
#[derive(Clone, Debug)]
pub struct Typed<C> {
    pub(crate) bucket: Bucket,
    pub(crate) codec: C,
    pub(crate) expiry: Option<Expiry>,
    pub(crate) is_conditional: bool,
}

/// The decoded values of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TypedObject<T> {
    /// The siblings; none if the key does not exist.
    pub values: Vec<T>,
    /// The context that covers all these values.
    pub context: Context,
}

impl<T> TypedObject<T> {
    /// The key's value; `None` if the key does not exist, and an error if the key has siblings.
    pub fn value(&self) -> Result<Option<&T>, Conflict> {
        Conflict::check(&self.values)
    }
}

/// The result of an update.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Updated<T> {
    /// The value that was written.
    pub value: T,
    /// The context that covers this value.
    pub context: Context,
}

impl<C: Codec> Typed<C> {
    /// Sets the [time to live](crate::Put::ttl) of the values that are written. By default [`update`](Self::update) keeps
    /// the expiry of its key, and other writes have the time to live of the bucket.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.expiry = Some(after(ttl));
        self
    }

    /// Writes values that never expire.
    pub fn no_expiry(mut self) -> Self {
        self.expiry = Some(Expiry::Never);
        self
    }

    /// Makes [`update`](Self::update) write only if the key is unchanged since its read, and otherwise start again until the
    /// client's timeout. No change is then lost or made a sibling in a healthy cluster: see
    /// [`Put::if_absent`](crate::Put::if_absent) for the promise.
    pub fn conditional(mut self) -> Self {
        self.is_conditional = true;
        self
    }

    /// The bucket of bytes, for deletes, listings and requests with options.
    pub fn bytes(&self) -> &Bucket {
        &self.bucket
    }

    /// Reads a key. Fails with [`Error::Codec`] if any sibling can't be decoded.
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<TypedObject<C::Value>, Error> {
        let object = self.bucket.get(key).await?;
        let values = self.decode(object.values.iter().map(|value| (value.bytes.clone(), Some(&value.attributes))))?;
        Ok(TypedObject { values, context: object.context })
    }

    /// Replaces the values that `context` covers. With `Context::default()` the value becomes a sibling.
    pub async fn put(
        &self,
        key: impl AsRef<[u8]>,
        value: &C::Value,
        context: impl Into<Context>,
    ) -> Result<Written, Error> {
        self.store(&self.call(key.as_ref()), value, context.into().to_bytes(), None, self.expiry).await
    }

    /// Overwrites a key: see [`Bucket::replace`].
    pub async fn replace(&self, key: impl AsRef<[u8]>, value: &C::Value) -> Result<Written, Error> {
        let mut replace = self.bucket.replace(key, self.encode(value)?).content_type(C::CONTENT_TYPE);
        replace.expiry = self.expiry;
        replace.await
    }

    /// Reads a key, merges its siblings, changes the value, and replaces what was read (Voldemort's `applyUpdate`).
    ///
    /// `resolve` gets two or more siblings, in any order. `change` gets `None` for a missing key. Both run again if the
    /// write is refused for a conflict, but never after a write that may have been applied. Unless the update is
    /// [conditional](Self::conditional), two concurrent updates become siblings, which the next update merges.
    pub async fn update(
        &self,
        key: impl AsRef<[u8]>,
        mut resolve: impl FnMut(Vec<C::Value>) -> C::Value,
        mut change: impl FnMut(Option<C::Value>) -> C::Value,
    ) -> Result<Updated<C::Value>, Error> {
        let mut call = self.call(key.as_ref());
        call.options.strict = self.is_conditional;
        let mut merge = |siblings: &[Sibling]| {
            let mut values =
                self.decode(siblings.iter().map(|sibling| (sibling.value.clone(), sibling.attributes.as_deref())))?;
            Ok::<_, Error>(if values.len() > 1 { Some(resolve(values)) } else { values.pop() })
        };
        let (mut refused, mut rounds) = (None, 1..ROUNDS_MAX);
        loop {
            let read = match refused.take() {
                Some(siblings) => Ok(siblings),
                None => call.get(Bytes::new(), None).await.map(|got| (got.values, got.context)),
            };
            let error = match read {
                Ok((siblings, context)) => {
                    let value = change(merge(&siblings)?);
                    let condition = if siblings.is_empty() { Condition::Absent } else { Condition::Unchanged };
                    let expiry = self.expiry.or(Expiry::kept(&siblings));
                    match self.store(&call, &value, context, self.is_conditional.then_some(condition), expiry).await {
                        Ok(Written { context, .. }) => return Ok(Updated { value, context }),
                        Err(error) => error,
                    }
                }
                Err(error) => error,
            };
            if call.starts_again(&error).await {
                continue;
            }
            match error.refusal().filter(|_| !error.outcome_is_unknown() && rounds.next().is_some()) {
                // Merge the siblings from the refusal next: the coordinator may have some that a read would miss.
                Some(RequestError::TooManySiblings { values, context, .. }) => {
                    refused = Some((values.clone(), context.clone()))
                }
                // Too large for one reply: replace the refusal's siblings by their merge, and read again.
                Some(RequestError::RecordTooLarge { values, context, .. }) => {
                    let Some(merged) = merge(values)? else { return Err(error) };
                    self.store(&call, &merged, context.clone(), None, self.expiry.or(Expiry::kept(values))).await?;
                }
                _ => return Err(error),
            }
        }
    }

    fn call(&self, key: &[u8]) -> KeyCall {
        KeyCall::begin(self.bucket.target(), Bytes::copy_from_slice(key), QuorumOptions::default(), None)
    }

    async fn store(
        &self,
        call: &KeyCall,
        value: &C::Value,
        context: Bytes,
        condition: Option<Condition>,
        expiry: Option<Expiry>,
    ) -> Result<Written, Error> {
        let attributes = boxed(Attributes { content_type: C::CONTENT_TYPE.to_owned(), metadata: Vec::new() });
        let store = Store { value: self.encode(value)?, attributes, context, condition };
        Ok(call.put(Operation::Store(store), expiry).await?.0)
    }

    fn encode(&self, value: &C::Value) -> Result<Bytes, Error> {
        self.codec.encode(value).map_err(|cause| Error::Codec { cause: cause.into() })
    }

    fn decode<'a>(
        &self,
        values: impl Iterator<Item = (Bytes, Option<&'a Attributes>)>,
    ) -> Result<Vec<C::Value>, Error> {
        let decode = |(bytes, attributes): (Bytes, Option<&Attributes>)| {
            if C::CONTENT_TYPE == "application/json" && attributes.is_some_and(|own| own.content_type == JSON_STRING) {
                return self.codec.decode(serde_json::to_vec(str::from_utf8(&bytes)?)?.into());
            }
            self.codec.decode(bytes)
        };
        let values: Result<_, CodecError> = values.map(decode).collect();
        values.map_err(|cause| Error::Codec { cause: cause.into() })
    }
}
/// The error of a [`Codec`].
pub type CodecError = Box<dyn std::error::Error + Send + Sync>;

/// How a [`Typed`](crate::Typed) bucket stores its values.
pub trait Codec {
    /// The type of the values.
    type Value;

    /// The media type that is stored with each value; empty for none.
    const CONTENT_TYPE: &'static str;

    /// The bytes to store.
    fn encode(&self, value: &Self::Value) -> Result<Bytes, CodecError>;

    /// The value of stored bytes.
    fn decode(&self, bytes: Bytes) -> Result<Self::Value, CodecError>;
}

/// JSON, by serde.
#[derive(Clone, Debug)]
pub struct Json<T>(pub(crate) PhantomData<fn() -> T>);

impl<T: Serialize + DeserializeOwned> Codec for Json<T> {
    type Value = T;

    const CONTENT_TYPE: &'static str = "application/json";

    fn encode(&self, value: &T) -> Result<Bytes, CodecError> {
        Ok(serde_json::to_vec(value)?.into())
    }

    fn decode(&self, bytes: Bytes) -> Result<T, CodecError> {
        Ok(serde_json::from_slice(&bytes)?)
    }
}

/// Values as they are stored.
#[derive(Clone, Debug)]
pub struct Raw;

impl Codec for Raw {
    type Value = Bytes;

    const CONTENT_TYPE: &'static str = "";

    fn encode(&self, value: &Bytes) -> Result<Bytes, CodecError> {
        Ok(value.clone())
    }

    fn decode(&self, bytes: Bytes) -> Result<Bytes, CodecError> {
        Ok(bytes)
    }
}
