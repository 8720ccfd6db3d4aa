//! The digest by which nodes and stores compare the cluster's secret.

use std::fmt;

use serde::{Deserialize, Serialize};

/// SipHash-2-4 (128 bits) of the cluster id, keyed with the secret.
///
/// The digest only serves to compare secrets. The digest does not prove knowledge of the secret: anyone who has seen a
/// digest can send it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SecretDigest(#[serde(with = "serde_bytes")] pub [u8; 16]);

/// Shows the first 32 bits: enough to distinguish the secrets of a few nodes.
impl fmt::Display for SecretDigest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, ..] = self.0;
        write!(out, "{a:02x}{b:02x}{c:02x}{d:02x}…")
    }
}

impl fmt::Debug for SecretDigest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{self}")
    }
}
