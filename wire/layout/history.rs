//! The record of a committed layout.

use serde::{Deserialize, Serialize};

use crate::node::NodeId;

/// The commit of an epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochRecord {
    pub epoch: u64,
    /// The time of the commit, in milliseconds since 1970, by the clock of the committing node.
    pub committed_ms: u64,
    /// The committing node.
    pub through: NodeId,
    /// The partition replicas that got a new owner.
    pub moved: u32,
    pub events: Vec<MemberEvent>,
}

/// The effect of a commit on a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberEvent {
    /// It became a member.
    Joined { node: NodeId },
    /// It was decommissioned or removed.
    Left { node: NodeId },
    /// It was force-removed by `cluster commit --without`.
    Lost { node: NodeId },
    /// The layout change to an epoch was cancelled, and the previous owners own the data again.
    Cancelled { epoch: u64 },
    /// It got another capacity.
    Capacity { node: NodeId, capacity: u32 },
    /// It got another zone.
    Zone { node: NodeId, zone: String },
}
