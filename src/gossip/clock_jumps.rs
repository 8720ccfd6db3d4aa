//! The jumps ahead of the cluster time, after which recent timestamps seem old.

use std::time::Duration;

use crate::time::{Moment, WallTime};

/// A reading of the cluster time.
#[derive(Clone, Copy, Debug)]
struct Reading(Moment, WallTime);

impl Reading {
    fn advanced_to(self, now: Moment) -> u64 {
        self.1.0.saturating_add(now.since(self.0).as_millis() as u64)
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ClockJumps {
    last: Option<Reading>,
    /// The lowest time without the jumps, at the moment of the last one.
    before_jumps: Option<Reading>,
}

impl ClockJumps {
    /// Takes a reading, which may differ from the last one by `tolerance` without being a jump.
    pub(super) fn note(&mut self, now: Moment, time: WallTime, tolerance: Duration) {
        let Some(last) = self.last.replace(Reading(now, time)) else { return };
        let mut lowest_ms = last.advanced_to(now);
        if time.0 > lowest_ms.saturating_add(tolerance.as_millis() as u64) {
            if let Some(earlier) = self.before_jumps {
                lowest_ms = lowest_ms.min(earlier.advanced_to(now));
            }
            self.before_jumps = Some(Reading(now, WallTime(lowest_ms)));
        }
    }

    /// A lower bound of the cluster time over the last `span`. `time` is the present one.
    pub(super) fn time_before(&self, span: Duration, now: Moment, time: WallTime) -> WallTime {
        let recent = self.before_jumps.filter(|jump| now.since(jump.0) <= span);
        let mut lowest_ms = time.0;
        for reading in [self.last, recent].into_iter().flatten() {
            lowest_ms = lowest_ms.min(reading.advanced_to(now));
        }
        WallTime(lowest_ms.saturating_sub(span.as_millis() as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_reaches_back_across_the_jumps_within_it() {
        let mut jumps = ClockJumps::default();
        // The monotonic clock, the cluster time, and the time of a minute ago, in seconds.
        for (now, time, expected) in
            [(0, 1_000, 940), (10, 4_610, 950), (20, 8_220, 960), (80, 8_280, 1_020), (81, 8_281, 8_221), (90, 90, 30)]
        {
            let (now, time) = (Moment::default().after(Duration::from_secs(now)), WallTime(time * 1_000));
            jumps.note(now, time, Duration::from_millis(500));
            assert_eq!(jumps.time_before(Duration::from_secs(60), now, time), WallTime(expected * 1_000), "{time:?}");
        }
    }
}
