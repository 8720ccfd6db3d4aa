//! Coordinator settings.

use std::time::Duration;

use super::latency::ObservedP95;
use crate::config::ReadFanout;
use crate::gossip::failure::DetectorOptions;

#[derive(Clone, Copy, Debug)]
pub struct CoordinatorOptions {
    /// Writes with a stamp older than this age are refused. Tombstone GC relies on this limit.
    pub attempt_age_max: Duration,
    /// How many owners a read asks at first.
    pub read_fanout: ReadFanout,
    /// The shortest time before a slow read asks other owners.
    pub hedge_min: Duration,
    pub hedge_max: Duration,
    /// The time without a reply after which a peer counts as down.
    pub silent_after: Duration,
    /// The reply latency that counts as slow.
    pub slow_after: Duration,
}

impl CoordinatorOptions {
    pub(super) fn hedge_after(&self, p95: &ObservedP95) -> Duration {
        p95.get().clamp(self.hedge_min, self.hedge_max)
    }

    /// The wait before a forwarded read is hedged. The wait gives the coordinating owner time to hedge its own reads.
    pub(super) fn forward_hedge_after(&self) -> Duration {
        2 * self.hedge_max
    }

    pub(super) fn detector(&self) -> DetectorOptions {
        DetectorOptions { silent_after: self.silent_after, forwards_late_after: self.forward_hedge_after() }
    }
}
