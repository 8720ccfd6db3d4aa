//! Request id: a client's id for a write, stored with its version.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Random id, the same for every attempt of one write. A client may save the id's bytes, to retry the write after a
/// restart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId(#[serde(with = "serde_bytes")] pub [u8; 16]);

impl RequestId {
    /// The id with these bits.
    pub fn new(bits: u128) -> Self {
        Self(bits.to_be_bytes())
    }
}

impl fmt::Debug for RequestId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:032x}", u128::from_be_bytes(self.0))
    }
}
