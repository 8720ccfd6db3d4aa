//! The settings with which a cluster was created, for nodes that join it.

use serde::{Deserialize, Serialize};

use super::MemberDescription;
use crate::version::SecretDigest;

/// Requests the settings with which the cluster was created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Founding {}

/// The settings that all nodes share. The secret itself is not included.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundingDescription {
    /// The cluster, in hex.
    pub cluster: String,
    /// The number of partitions.
    pub partitions: u32,
    /// The founding members, as listed in the node's configuration. Some of these nodes may be decommissioned.
    pub members: Vec<MemberDescription>,
    /// The digest of the secret.
    pub secret: SecretDigest,
}
