//! The hints of a node.

use serde::{Deserialize, Serialize};

use crate::node::NodeId;

/// Requests the hints that a node keeps for others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hints {}

/// The hints that a node keeps for others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HintsDescription {
    pub node: NodeId,
    /// Milliseconds since the hints were counted; `None` until the first count after a start.
    pub counted_ms: Option<u64>,
    /// One entry for each owner with pending hints, or with deliveries since the start.
    pub owners: Vec<HintsForOwner>,
}

/// The hints for one owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HintsForOwner {
    pub owner: NodeId,
    /// Records that it has missed.
    pub hints: u64,
    /// Bytes of these hints; the records are counted elsewhere.
    pub bytes: u64,
    /// Milliseconds since the oldest of them was recorded.
    pub oldest_ms: Option<u64>,
    /// Records delivered since the start.
    pub delivered: u64,
    /// Records delivered per second, over the last ten seconds.
    pub per_second: u64,
    /// Milliseconds until all are delivered at this rate; `None` if none is.
    pub eta_ms: Option<u64>,
    /// Slices that wait for anti-entropy, since their hints would have exceeded the quota.
    pub dirty_slices: u64,
}
