//! Encoding of message bodies: compact MessagePack arrays, decoded without copying.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Kind;
use crate::message::messagepack;

/// The initial buffer fits a small value with its context. An empty buffer would be reallocated six times.
const FIRST_CAPACITY: usize = 384;

/// Encodes a body.
///
/// Messages are plain data, which MessagePack can always express. If encoding ever failed, the receiver
/// would refuse the empty body with a typed error.
pub fn encode<T: Serialize>(message: &T) -> Bytes {
    let mut body = Vec::with_capacity(FIRST_CAPACITY);
    let written = rmp_serde::encode::write(&mut body, message);
    written.map_or_else(|_| Bytes::new(), |()| body.into())
}

/// Encodes a request or a reply. Field names are included if the message kind uses named fields.
pub fn encode_as<T: Serialize>(kind: Kind, message: &T) -> Bytes {
    if !kind.has_named_fields() {
        return encode(message);
    }
    rmp_serde::to_vec_named(message).map_or_else(|_| Bytes::new(), Bytes::from)
}

/// Decodes a body. Trailing bytes are an error.
pub fn decode<'body, T: Deserialize<'body>>(kind: Kind, body: &'body [u8]) -> Result<T, DecodeError> {
    messagepack::read(body).map_err(|malformed| DecodeError { kind, len: body.len(), cause: malformed.cause })
}

/// A body that does not match its kind.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed body of kind {kind} ({len} bytes): {cause}")]
pub struct DecodeError {
    /// Kind of the frame.
    pub kind: Kind,
    /// Length of the body.
    pub len: usize,
    pub cause: String,
}
