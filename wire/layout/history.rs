//! The record of a committed layout.

use serde::{Deserialize, Serialize};

use crate::node::NodeId;

/// The commit of an epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct EpochRecord {
    pub epoch: u64,
    /// The time of the commit, in milliseconds since 1970, by the clock of the committing node.
    pub committed_ms: u64,
    /// The committing node.
    pub through: NodeId,
    /// The number of partition replicas that got a new owner.
    pub moved: u32,
    pub events: Vec<MemberEvent>,
}

/// The effect of a commit on a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum MemberEvent {
    /// The node became a member.
    Joined { node: NodeId },
    /// The node was decommissioned or removed.
    Left { node: NodeId },
    /// The node was force-removed by `cluster commit --without`.
    Lost { node: NodeId },
    /// The layout change to an epoch was cancelled, and the previous owners own the data again.
    Cancelled { epoch: u64 },
    /// The node's capacity changed.
    Capacity { node: NodeId, capacity: u32 },
    /// The node's zone changed.
    Zone { node: NodeId, zone: String },
}
