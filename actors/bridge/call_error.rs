//! Errors of calls to nodes.

use std::time::Duration;

use cartwheel::message::client::RequestError;
use cartwheel::message::{DecodeError, Kind};
use cartwheel::node::NodeId;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The link is down, or went down.
    #[error("the link to {peer} is down")]
    Unreachable { peer: NodeId },
    /// All credits for this class of calls (node calls or extension calls) are in use.
    #[error("too many requests in flight to {peer} (limit {limit})")]
    CreditsSpent {
        peer: NodeId,
        /// The credit limit of the call's class (node or extension calls).
        limit: u32,
    },
    /// The request is over the length limit. Nothing was sent.
    #[error("request of {len} bytes to {peer} exceeds the limit of {limit}")]
    CallTooLarge { peer: NodeId, len: usize, limit: usize },
    /// An extension tried to send a message reserved for nodes. Extensions read and write keys through
    /// `NodeHandle::data`.
    #[error("kind {kind} is reserved for nodes; use NodeHandle::data to access keys")]
    NotOfExtensions { kind: Kind },
    #[error("no reply from {peer} within {wait:?}")]
    TimedOut { peer: NodeId, wait: Duration },
    /// The peer replied with an error.
    #[error(transparent)]
    Refused(RequestError),
    /// The reply can't be decoded.
    #[error(transparent)]
    Malformed(DecodeError),
}

impl CallError {
    /// The error to return to the sender of the request that needed this call.
    pub fn into_refusal(self) -> RequestError {
        let (node, cause) = match self {
            Self::Refused(refusal) => return refusal,
            Self::CreditsSpent { .. } => return RequestError::overloaded(),
            Self::NotOfExtensions { kind: Kind(kind) } => {
                return RequestError::UnknownKind { kind };
            }
            Self::CallTooLarge { len, limit, .. } => {
                let (len, limit) = (len as u64, limit as u64);
                return RequestError::CallTooLarge { len, limit };
            }
            Self::Unreachable { peer } | Self::TimedOut { peer, .. } => (peer, self.to_string()),
            Self::Malformed(error) => return RequestError::bad_reply(error),
        };
        RequestError::NotServing { node, cause }
    }
}
