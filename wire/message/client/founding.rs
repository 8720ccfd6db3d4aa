//! The settings with which a cluster was created, for nodes that join it.

use serde::{Deserialize, Serialize};

use super::MemberDescription;
use crate::version::SecretDigest;

/// Requests the settings with which the cluster was created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Founding {}

/// The settings that all nodes share, without the secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundingDescription {
    /// The cluster, in hex.
    pub cluster: String,
    /// The number of partitions.
    pub partitions: u32,
    /// The founding members, as the node's configuration has them: some may be decommissioned.
    pub members: Vec<MemberDescription>,
    /// The digest of the secret.
    pub secret: SecretDigest,
}
