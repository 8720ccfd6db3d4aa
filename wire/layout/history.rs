//! The record of a committed layout.

use serde::{Deserialize, Serialize};

use crate::node::NodeId;

/// The commit of an epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochRecord {
    /// The epoch.
    pub epoch: u64,
    /// The time of the commit, in milliseconds since 1970, by the clock of the node that took it.
    pub committed_ms: u64,
    /// The node that took it.
    pub through: NodeId,
    /// The owners that took over a partition, each counted once a partition.
    pub moved: u32,
    /// What has changed.
    pub events: Vec<MemberEvent>,
}

/// What a commit has changed of a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberEvent {
    /// It became a member.
    Joined {
        /// The node.
        node: NodeId,
    },
    /// It is no member any more.
    Left {
        /// The node.
        node: NodeId,
    },
    /// The members went on without it, since it was lost for good.
    Lost {
        /// The node.
        node: NodeId,
    },
    /// The change to an epoch was cancelled, and the members before it own the data again.
    Cancelled {
        /// The cancelled epoch.
        epoch: u64,
    },
    /// It got another capacity.
    Capacity {
        /// The node.
        node: NodeId,
        /// The new one.
        capacity: u32,
    },
    /// It got another zone.
    Zone {
        /// The node.
        node: NodeId,
        /// The new one.
        zone: String,
    },
}
