//! The encodings of typed values.

use std::marker::PhantomData;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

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
