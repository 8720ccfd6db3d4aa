//! Why a causal context is refused.

use serde::{Deserialize, Serialize};

use crate::limits::{CONTEXT_LEN_MAX, CONTEXT_LEN_MIN};

/// An invalid context: this cluster did not issue the context for this key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ContextError {
    /// The context is too short to hold the format byte and the signature.
    #[error("a context of {len} bytes is under the minimum of {CONTEXT_LEN_MIN}")]
    TooShort { len: u64 },
    /// The context is longer than the limit.
    #[error("a context of {len} bytes is over the limit of {limit}")]
    TooLong { len: u64, limit: u64 },
    /// Unsupported format.
    #[error("context format {format} is unknown")]
    UnknownFormat { format: u8 },
    /// The signature does not match, or the body is malformed.
    #[error("the signature does not match this cluster and key")]
    Seal,
    /// The context covers dots that the coordinator has not issued yet.
    #[error("it covers dot {claimed} of an origin that has minted only {minted}")]
    Ahead {
        /// Greatest counter in the context.
        claimed: u64,
        /// Last counter that the origin has issued.
        minted: u64,
    },
    /// The increments that the context has observed can't be told from later ones any more.
    #[error("the counter's old increments were folded after this context was read: read the key again")]
    Folded,
}

impl ContextError {
    pub fn too_long(len: usize) -> Self {
        Self::TooLong { len: len as u64, limit: CONTEXT_LEN_MAX as u64 }
    }
}
