//! Messages that compare the wall clocks of nodes.

use serde::{Deserialize, Serialize};

/// Requests the wall clock of a peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockQuery {}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// Milliseconds since 1970.
    pub wall_ms: u64,
    /// The node's cluster time; `None` if the node never had a verified time.
    pub verified_ms: Option<u64>,
    /// The time without its recent jumps ahead, and the age of the last one, in milliseconds. Needs cluster version 4.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub jump: Option<(u64, u64)>,
}
