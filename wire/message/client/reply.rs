//! Typed replies to gets, puts and deletes.

use bytes::Bytes;

use super::{Delete, Deleted, Get, Got, Put, PutDone};
use crate::message::{DecodeError, Message, decode, encode};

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

    /// The reply to a get.
    pub fn into_got(self) -> Result<Got, DecodeError> {
        match self {
            Self::Got(got) => Ok(got),
            other => decode(Get::KIND, &other.into_bytes()),
        }
    }

    /// The reply to a put.
    pub fn into_put(self) -> Result<PutDone, DecodeError> {
        match self {
            Self::Put(done) => Ok(done),
            other => decode(Put::KIND, &other.into_bytes()),
        }
    }

    /// The reply to a delete.
    pub fn into_deleted(self) -> Result<Deleted, DecodeError> {
        match self {
            Self::Deleted(deleted) => Ok(deleted),
            other => decode(Delete::KIND, &other.into_bytes()),
        }
    }
}
