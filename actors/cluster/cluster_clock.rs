//! The time of the cluster.

use std::sync::Arc;

use cartwheel::clock_offset::ClockOffsets;
use cartwheel::time::WallTime;

use crate::runtime::{Clock, Snapshot};

/// A clock that agrees on all nodes to within half a round trip, once a majority of the wall clocks has agreed.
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

    /// The time by which values expire; `None` if this node never had a verified time.
    pub fn verified(&self) -> Option<WallTime> {
        Option::as_ref(&self.offsets.read())?.verified_time(self.clock.now(), self.clock.wall())
    }

    /// A time that has certainly passed; `None` unless a majority of the members confirms this node's clock.
    pub fn certain(&self) -> Option<WallTime> {
        let (now, wall, offsets) = (self.clock.now(), self.clock.wall(), self.offsets.read());
        let is_confirmed =
            |offsets: &&ClockOffsets| offsets.stamp_limit(now, wall).is_none() && offsets.check(now, wall).is_ok();
        let offsets = Option::as_ref(&offsets).filter(is_confirmed)?;
        Some(WallTime(offsets.cluster_time(now, wall).0.saturating_sub(offsets.limit().as_millis() as u64)))
    }
}
