//! Settings that are fixed when a cluster is created, and the same on every node.
//!
//! The fixed settings decide the partition and the owners of a key. A node with other values would look for its records
//! in the wrong places, and lose the records without an error. Therefore each new store saves the settings, and nodes
//! compare the settings in the handshake. Member addresses are not fixed, and may change.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::message::{DecodeError, decode_value, encode};
use crate::node::NodeId;
use crate::version::SecretDigest;

/// The fixed settings of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FixedSettings {
    /// `ring.partitions`.
    pub partitions: u32,
    /// The ids in `cluster.members`, in ascending order.
    pub members: Vec<NodeId>,
    /// Digest of `cluster.secret`; the secret itself never leaves a node.
    pub secret: SecretDigest,
    /// Digest of the secret that the node also accepts while the cluster changes its secret.
    #[serde(default)]
    pub second_secret: Option<SecretDigest>,
    /// `cluster.founding_version`; `None` for version 1, so that release 1.0 can read the settings of its clusters.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
    pub founding_version: Option<u16>,
}

impl FixedSettings {
    /// Key of the stored settings, in the family of node metadata.
    pub const KEY: &'static [u8] = b"fixed-settings";

    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    pub fn decode(stored: &[u8]) -> Result<Self, DecodeError> {
        decode_value(stored)
    }

    /// Whether the node accepts the contexts that this secret has signed.
    pub fn accepts(&self, secret: SecretDigest) -> bool {
        self.secret == secret || self.second_secret == Some(secret)
    }

    /// Checks stored settings against the configured ones. One shared secret is enough: the node may have missed a step
    /// of a secret's rotation.
    pub fn check_stored(&self, wanted: &Self) -> Result<(), SettingConflict> {
        let shares_a_secret =
            [wanted.secret].into_iter().chain(wanted.second_secret).any(|secret| self.accepts(secret));
        let secret = if shares_a_secret { self.secret } else { wanted.secret };
        self.check(&Self { secret, ..wanted.clone() })
    }

    /// Compares this node's settings with those of a peer. Each must accept the contexts that the other signs.
    pub fn check(&self, wanted: &Self) -> Result<(), SettingConflict> {
        if self.partitions != wanted.partitions {
            let (found, wanted) = (self.partitions, wanted.partitions);
            return Err(SettingConflict::Partitions { found, wanted });
        }
        if self.members != wanted.members {
            let (found, wanted) = (self.members.clone(), wanted.members.clone());
            return Err(SettingConflict::Members { found, wanted });
        }
        if !self.accepts(wanted.secret) || !wanted.accepts(self.secret) {
            let (found, wanted) = (self.secret, wanted.secret);
            return Err(SettingConflict::Secret { found, wanted });
        }
        let (found, wanted) = (self.founding_version.unwrap_or(1), wanted.founding_version.unwrap_or(1));
        if found != wanted {
            return Err(SettingConflict::FoundingVersion { found, wanted });
        }
        Ok(())
    }
}

/// A fixed setting with two different values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum SettingConflict {
    /// The number of partitions.
    #[error("ring.partitions = {found}, not {wanted}")]
    Partitions {
        /// The value that the store or the cluster has.
        found: u32,
        /// The value that this node has.
        wanted: u32,
    },
    /// The ids of the members.
    #[error("cluster.members with the ids {}, not {}", Ids(found), Ids(wanted))]
    Members {
        /// The value that the store or the cluster has.
        found: Vec<NodeId>,
        /// The value that this node has.
        wanted: Vec<NodeId>,
    },
    /// The secret, as digests.
    #[error("a cluster.secret with the digest {found}, not {wanted}")]
    Secret {
        /// The value that the store or the cluster has.
        found: SecretDigest,
        /// The value that this node has.
        wanted: SecretDigest,
    },
    /// The cluster version of the first layout.
    #[error("cluster.founding_version = {found}, not {wanted}")]
    FoundingVersion {
        /// The value that the store or the cluster has.
        found: u16,
        /// The value that this node has.
        wanted: u16,
    },
}

/// Ids as in the configuration: `1, 2, 3`.
struct Ids<'a>(&'a [NodeId]);

impl fmt::Display for Ids<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ids: Vec<String> = self.0.iter().map(|node| node.0.to_string()).collect();
        out.write_str(&ids.join(", "))
    }
}
