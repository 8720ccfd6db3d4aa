//! The hints of a node.

use serde::{Deserialize, Serialize};

use crate::node::NodeId;

/// Requests the hints that a node keeps for other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hints {}

/// The hints that a node keeps for other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HintsDescription {
    pub node: NodeId,
    /// Milliseconds since the hints were counted; `None` until the first count after a start.
    pub counted_ms: Option<u64>,
    /// One entry for each owner with pending hints, or with deliveries since the start.
    pub owners: Vec<HintsForOwner>,
}

/// The hints for one owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HintsForOwner {
    pub owner: NodeId,
    /// The number of records that the owner has missed.
    pub hints: u64,
    /// The bytes of the owner's hints, not including the hinted records.
    pub bytes: u64,
    /// Milliseconds since the owner's oldest hint was recorded.
    pub oldest_ms: Option<u64>,
    /// Records delivered since the start.
    pub delivered: u64,
    /// Records delivered per second, over the last ten seconds.
    pub per_second: u64,
    /// Milliseconds until all hints are delivered at the current rate; `None` while no hints are being delivered.
    pub eta_ms: Option<u64>,
    /// Slices that wait for anti-entropy, since their hints would have exceeded the quota.
    pub dirty_slices: u64,
}
