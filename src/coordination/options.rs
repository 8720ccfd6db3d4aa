//! What an operator chooses for coordinators.

use std::time::Duration;

use super::latency::ObservedP95;
use crate::config::ReadFanout;
use crate::failure::DetectorOptions;

/// The settings of a coordinator.
#[derive(Clone, Copy, Debug)]
pub struct CoordinatorOptions {
    /// The age of its stamp at which an attempt of a write is refused: tombstone GC counts on that.
    pub attempt_age_max: Duration,
    /// How many owners a read asks at first.
    pub read_fanout: ReadFanout,
    /// The shortest time before a slow read asks other owners.
    pub hedge_min: Duration,
    pub hedge_max: Duration,
    /// The silence after which a peer counts as down.
    pub silent_after: Duration,
    /// The wait for a reply that counts as slow.
    pub slow_after: Duration,
}

impl CoordinatorOptions {
    pub(super) fn hedge_after(&self, p95: &ObservedP95) -> Duration {
        p95.get().clamp(self.hedge_min, self.hedge_max)
    }

    /// How long an owner that coordinates may be silent: it hedges its own reads meanwhile.
    pub(super) fn forward_hedge_after(&self) -> Duration {
        2 * self.hedge_max
    }

    pub(super) fn detector(&self) -> DetectorOptions {
        DetectorOptions {
            silent_after: self.silent_after,
            forwards_late_after: self.forward_hedge_after(),
        }
    }
}
