//! A bucket of typed values, and read-modify-write.

use std::time::Duration;

use bytes::Bytes;

use crate::codec::Codec;
use crate::{Bucket, Conflict, Context, Error, RequestError, Sibling, Written};

/// The most rounds of one update. Each round merges up to a whole reply of siblings.
const ROUNDS_MAX: usize = 32;

/// A bucket whose values have a type, from [`Bucket::json`] or [`Bucket::typed`]. Requests use the bucket's quorums.
#[derive(Clone, Debug)]
pub struct Typed<C> {
    pub(crate) bucket: Bucket,
    pub(crate) codec: C,
    pub(crate) ttl: Option<Duration>,
}

/// The decoded values of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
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
pub struct Updated<T> {
    /// The value that was written.
    pub value: T,
    /// The context that covers this value.
    pub context: Context,
}

impl<C: Codec> Typed<C> {
    /// Sets the [time to live](crate::Put::ttl) of the values that [`put`](Self::put) and [`update`](Self::update) write.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.ttl = Some(ttl);
        self
    }

    /// The bucket of bytes, for deletes, listings and requests with options.
    pub fn bytes(&self) -> &Bucket {
        &self.bucket
    }

    /// Reads a key. Fails with [`Error::Codec`] if any sibling can't be decoded.
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<TypedObject<C::Value>, Error> {
        let object = self.bucket.get(key).await?;
        let values = self.decode(object.values.into_iter().map(|value| value.bytes))?;
        Ok(TypedObject { values, context: object.context })
    }

    /// Replaces the values that `context` covers. With `Context::default()` the value becomes a sibling.
    pub async fn put(
        &self,
        key: impl AsRef<[u8]>,
        value: &C::Value,
        context: impl Into<Context>,
    ) -> Result<Written, Error> {
        let bytes = self.codec.encode(value).map_err(|cause| Error::Codec { cause: cause.into() })?;
        let put = self.bucket.put(key, bytes).context(context);
        let put = put.content_type(C::CONTENT_TYPE);
        match self.ttl {
            Some(ttl) => put.ttl(ttl).await,
            None => put.await,
        }
    }

    /// Reads a key, merges its siblings, changes the value, and replaces what was read (Voldemort's `applyUpdate`).
    ///
    /// `resolve` gets two or more siblings, in any order. `change` gets `None` for a missing key. Both run again if the
    /// write is refused for a conflict, but never after a write that may have been applied. An update is not atomic:
    /// two concurrent updates become siblings, which the next update merges.
    pub async fn update(
        &self,
        key: impl AsRef<[u8]>,
        mut resolve: impl FnMut(Vec<C::Value>) -> C::Value,
        mut change: impl FnMut(Option<C::Value>) -> C::Value,
    ) -> Result<Updated<C::Value>, Error> {
        let key = key.as_ref();
        let mut merge = |mut values: Vec<C::Value>| {
            if values.len() > 1 { Some(resolve(values)) } else { values.pop() }
        };
        let (mut refused, mut rounds) = (None, 1..ROUNDS_MAX);
        loop {
            let error = match self.round(key, refused.take(), &mut merge, &mut change).await {
                Err(error) if !error.outcome_is_unknown() && rounds.next().is_some() => error,
                outcome => return outcome,
            };
            match error.refusal() {
                // The coordinator may have siblings that a read would miss.
                Some(RequestError::TooManySiblings { values, context, .. }) => {
                    refused = Some(self.siblings(values, context)?)
                }
                Some(RequestError::RecordTooLarge { values, context, .. }) => {
                    let TypedObject { values, context } = self.siblings(values, context)?;
                    self.put(key, &merge(values).ok_or(error)?, context).await?;
                }
                // Another client has just created the key, in a bucket that refuses conflicts.
                Some(RequestError::ContextRequired) => {}
                _ => return Err(error),
            }
        }
    }

    /// Changes the siblings of a refusal, or else the values that a read returns.
    async fn round(
        &self,
        key: &[u8],
        refused: Option<TypedObject<C::Value>>,
        merge: &mut impl FnMut(Vec<C::Value>) -> Option<C::Value>,
        change: &mut impl FnMut(Option<C::Value>) -> C::Value,
    ) -> Result<Updated<C::Value>, Error> {
        let TypedObject { values, context } = match refused {
            Some(object) => object,
            None => self.get(key).await?,
        };
        let value = change(merge(values));
        let Written { context, .. } = self.put(key, &value, context).await?;
        Ok(Updated { value, context })
    }

    fn siblings(&self, siblings: &[Sibling], context: &Bytes) -> Result<TypedObject<C::Value>, Error> {
        let values = self.decode(siblings.iter().map(|sibling| sibling.value.clone()))?;
        Ok(TypedObject { values, context: Context::from_bytes(context.clone()) })
    }

    fn decode(&self, values: impl Iterator<Item = Bytes>) -> Result<Vec<C::Value>, Error> {
        let values: Result<_, _> = values.map(|bytes| self.codec.decode(bytes)).collect();
        values.map_err(|cause| Error::Codec { cause: cause.into() })
    }
}
