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
    /// The time without its recent jumps ahead, if the wall clock is ahead of that.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub unjumped_ms: Option<u64>,
}
