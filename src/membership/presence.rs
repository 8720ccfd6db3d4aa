//! Whether a member is down: the precondition for force-removing it.

use std::time::Duration;

/// The suspicion from which a member counts as down: one false positive in 100 million such silences.
pub const PHI_DOWN: f64 = 8.0;

/// What a node knows of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It replies.
    Up,
    /// It does not reply to this node, but has a recent heartbeat: it may be slow or partitioned.
    Silent(Silence),
    /// Its suspicion has reached [`PHI_DOWN`].
    Down,
}

/// A silence that may still end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Silence {
    /// The time since the member's last heartbeat.
    pub lasts: Duration,
    /// The time until it counts as down.
    pub left: Duration,
}
