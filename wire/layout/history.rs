//! The record of a committed layout.

use serde::{Deserialize, Serialize};

use crate::node::NodeId;

/// The commit of an epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochRecord {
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
    Joined { node: NodeId },
    /// It is no member any more.
    Left { node: NodeId },
    /// The members went on without it, since it was lost for good.
    Lost { node: NodeId },
    /// The change to an epoch was cancelled, and the members before it own the data again.
    Cancelled { epoch: u64 },
    /// It got another capacity.
    Capacity { node: NodeId, capacity: u32 },
    /// It got another zone.
    Zone { node: NodeId, zone: String },
}
