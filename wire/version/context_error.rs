//! Why a causal context is refused.

use serde::{Deserialize, Serialize};

use crate::limits::{CONTEXT_LEN_MAX, CONTEXT_LEN_MIN};

/// Invalid context: this cluster did not make it for this key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ContextError {
    /// Fewer bytes than format and signature take.
    #[error("a context of {len} bytes is under the minimum of {CONTEXT_LEN_MIN}")]
    TooShort { len: u64 },
    /// More bytes than the limit.
    #[error("a context of {len} bytes is over the limit of {limit}")]
    TooLong { len: u64, limit: u64 },
    /// Unsupported format.
    #[error("context format {format} is unknown")]
    UnknownFormat { format: u8 },
    /// The signature does not match, or the body is malformed.
    #[error("the signature does not match this cluster and key")]
    Seal,
    /// The context covers dots that the coordinator has not minted.
    #[error("it covers dot {claimed} of an origin that has minted only {minted}")]
    Ahead {
        /// Greatest counter in the context.
        claimed: u64,
        /// Last counter that the origin has minted.
        minted: u64,
    },
}

impl ContextError {
    pub fn too_long(len: usize) -> Self {
        Self::TooLong {
            len: len as u64,
            limit: CONTEXT_LEN_MAX as u64,
        }
    }
}
