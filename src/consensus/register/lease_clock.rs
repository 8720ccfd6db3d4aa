//! The clock by which one round grants and ends leases (CONSENSUS.md, "Versions and expiry").

use std::time::Duration;

use crate::gossip::clock_offset::ROUNDING_MS;
use crate::time::{Moment, WallTime};

/// The cluster time at one moment of a round, continued by the monotonic clock.
///
/// The cluster time steps when another majority of the clocks decides it, which would shorten running leases.
#[derive(Clone, Copy, Debug)]
pub struct LeaseClock {
    set_at: Moment,
    set_to: WallTime,
}

impl LeaseClock {
    pub fn new(now: Moment, cluster_time: WallTime) -> Self {
        Self { set_at: now, set_to: cluster_time }
    }

    pub fn time(self, now: Moment) -> WallTime {
        WallTime(self.set_to.0.saturating_add(now.since(self.set_at).as_millis() as u64))
    }

    /// Whether the clock is within a tenth of `offset_max` of the cluster time. Otherwise its round has to end.
    pub fn follows(self, now: Moment, cluster_time: WallTime, offset_max: Duration) -> bool {
        self.time(now).0.abs_diff(cluster_time.0) <= tolerance_ms(offset_max)
    }

    /// The time from which a new lease counts. Both clocks of a paused virtual machine may stand still, which only
    /// `quorum_time` shows: the latest time that a quorum has read since the request arrived.
    pub fn lease_start(self, now: Moment, quorum_time: WallTime, offset_max: Duration) -> WallTime {
        self.time(now).max(WallTime(quorum_time.0.saturating_sub(tolerance_ms(offset_max))))
    }
}

fn tolerance_ms(offset_max: Duration) -> u64 {
    (offset_max.as_millis() as u64 / 10).max(ROUNDING_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_clock_ignores_a_small_step_of_the_cluster_time_and_reports_a_large_one() {
        let clock = LeaseClock::new(Moment::from_micros(1_000_000), WallTime(50_000));
        let now = Moment::from_micros(3_000_000);
        assert_eq!(clock.time(now), WallTime(52_000));
        let follows = |time| clock.follows(now, WallTime(time), Duration::from_millis(500));
        assert!(follows(52_050) && follows(51_950));
        assert!(!follows(52_051) && !follows(51_949));
    }
}
