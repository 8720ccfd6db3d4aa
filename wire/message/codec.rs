//! Encoding of message bodies: MessagePack, decoded without copying.

use std::fmt::{self, Display};

use bytes::Bytes;
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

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

/// Decodes a value that is no message, such as a stored one. Trailing bytes are an error.
pub fn decode_value<'body, T: Deserialize<'body>>(bytes: &'body [u8]) -> Result<T, DecodeError> {
    decode(Kind::NONE, bytes)
}

/// Like [`decode`], but an unknown field of a map is an error: ignoring it could change the meaning of a request, or
/// drop a part of the metadata. Structs that are arrays check their fields themselves.
pub fn decode_exact<'body, T: Deserialize<'body>>(kind: Kind, body: &'body [u8]) -> Result<T, DecodeError> {
    decode(kind, body).map(|Exact(value)| value)
}

struct Exact<T>(T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Exact<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut unknown = None;
        // The closure has another type for each `T`, which would compile the decoders of all nested types again.
        let note: &mut dyn FnMut(serde_ignored::Path<'_>) = &mut |path| {
            unknown.get_or_insert_with(|| path.to_string());
        };
        let value = serde_ignored::deserialize(deserializer, note)?;
        match unknown {
            Some(path) => Err(unknown_field(path)),
            None => Ok(Self(value)),
        }
    }
}

/// Decodes a list of at most 2048 items, since an item takes a byte or two in a body but tens of bytes in memory. The
/// cap is above each list's own limit, so that a slightly longer list still gets its typed error.
pub(crate) fn short_list<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Vec<T>, D::Error> {
    const ITEMS_MAX: usize = 2048;

    struct Items<T>(Vec<T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for Items<T> {
        type Value = Vec<T>;

        fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
            out.write_str("an array")
        }

        fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Vec<T>, A::Error> {
            while let Some(item) = items.next_element()? {
                if self.0.len() == ITEMS_MAX {
                    return Err(Error::custom(format!(
                        "over {ITEMS_MAX} elements or metadata entries: split the request"
                    )));
                }
                self.0.push(item);
            }
            Ok(self.0)
        }
    }

    deserializer.deserialize_seq(Items(Vec::new()))
}

pub(super) fn unknown_field<E: Error>(name: impl Display) -> E {
    E::custom(format!("unknown field, perhaps of a newer version than this node's: {name}"))
}

/// The first bytes of an entry of a node's metadata: a byte that MessagePack never uses, and the version of the encoding.
const STORED_MARKER: [u8; 2] = [0xc1, 1];

/// Encodes an entry of a node's metadata, such as its layout: a version marker, and maps.
pub fn encode_stored<T: Serialize>(entry: &T) -> Bytes {
    let mut bytes = STORED_MARKER.to_vec();
    rmp_serde::encode::write_named(&mut bytes, entry).map_or_else(|_| Bytes::new(), |()| bytes.into())
}

/// Decodes the result of [`encode_stored`]. Another marker or an unknown field is an error.
pub fn decode_stored<'body, T: Deserialize<'body>>(stored: &'body [u8]) -> Result<T, DecodeError> {
    let Some(body) = stored.strip_prefix(&STORED_MARKER) else {
        let cause =
            format!("its version marker is {:02x?}, not {STORED_MARKER:02x?}", stored.get(..2).unwrap_or(stored));
        return Err(DecodeError { kind: Kind::NONE, len: stored.len(), cause });
    };
    decode_exact(Kind::NONE, body)
}

/// A body that does not match its kind.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed body of kind {kind} ({len} bytes): {cause}")]
pub struct DecodeError {
    /// The kind of the frame, or [`Kind::NONE`].
    pub kind: Kind,
    /// Length of the body.
    pub len: usize,
    pub cause: String,
}
