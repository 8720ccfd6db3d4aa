//! How long the cluster time has run without a forward jump (TRANSACTIONS.md, "Rules", rule 9).

use std::time::Duration;

use super::LeaseClock;
use crate::time::{Moment, WallTime};

/// Compares one proposer's readings of the cluster time with its monotonic clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct SteadyTime {
    last: Option<LeaseClock>,
    since: Moment,
}

impl SteadyTime {
    /// Takes a reading of the verified time. Returns the time since the last forward jump of over `skew_ms`, or since the
    /// first reading: the clocks may have jumped while the node was down. The reading after a [`WallTime::UNKNOWN`] counts
    /// as a jump.
    pub fn observe(&mut self, now: Moment, time: WallTime, skew_ms: u64) -> Duration {
        if self.last.is_none_or(|last| time.0.saturating_sub(last.time(now).0) > skew_ms) {
            self.since = now;
        }
        self.last = Some(LeaseClock::new(now, time));
        now.since(self.since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_forward_jump_resets_the_steady_time() {
        let mut steady = SteadyTime::default();
        // The monotonic clock, the cluster time and the steady time, in seconds.
        for (now, time, expected) in [
            (5, 9_000, 0),
            (15, 9_011, 10),
            (25, 5_000, 20),
            (35, 9_030, 0),
            (700, 9_695, 665),
            (701, 0, 666),
            (702, 9_697, 0),
        ] {
            let observed = steady.observe(Moment::from_micros(now * 1_000_000), WallTime(time * 1000), 1000);
            assert_eq!(observed.as_secs(), expected, "at {now} s");
        }
    }
}
