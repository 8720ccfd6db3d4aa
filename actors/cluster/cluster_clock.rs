//! The time of the cluster.

use std::sync::Arc;

use cartwheel::clock_offset::ClockOffsets;
use cartwheel::time::WallTime;

use crate::runtime::{Clock, Snapshot};

/// A clock that agrees on all nodes to within half a round trip, as long as most wall clocks are right.
#[derive(Clone)]
pub struct ClusterClock {
    pub clock: Arc<dyn Clock>,
    /// The offsets of the peers' clocks; `None` until the first measurement.
    pub offsets: Snapshot<Option<ClockOffsets>>,
}

impl ClusterClock {
    /// How long ago a message was sent, by the cluster time.
    pub fn age_ms(&self, sent: WallTime) -> u64 {
        self.now().0.saturating_sub(sent.0)
    }

    pub fn now(&self) -> WallTime {
        let (now, wall) = (self.clock.now(), self.clock.wall());
        match &**self.offsets.read() {
            Some(offsets) => offsets.cluster_time(now, wall),
            None => wall,
        }
    }
}
