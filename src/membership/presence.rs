//! Whether a member is down: the precondition for force-removing it.

use std::time::Duration;

/// The suspicion (phi) at which a member counts as down: the verdict is wrong one time in 100 million.
pub const PHI_DOWN: f64 = 8.0;

/// Whether a member is up, silent or down, as one node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// The member replies to this node.
    Up,
    /// The member does not reply to this node, but has a recent heartbeat, so it may be slow or partitioned.
    Silent(Silence),
    /// The suspicion that the member is down has reached [`PHI_DOWN`].
    Down,
}

/// The silence of a member that does not count as down yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Silence {
    /// The time since the member's last heartbeat.
    pub lasts: Duration,
    /// The time until the member counts as down.
    pub left: Duration,
}
