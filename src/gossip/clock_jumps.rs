//! The jumps ahead of the cluster time, after which recent timestamps seem old.

use std::time::Duration;

use crate::time::{Moment, WallTime};

/// How long a jump adds to the next one, and is told to the nodes that start: longer than the default window of retries.
const RECENT: Duration = Duration::from_secs(600);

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
    /// Takes another node's reading in place of a first one.
    pub(super) fn begin_at(&mut self, now: Moment, time: WallTime) {
        self.last.get_or_insert(Reading(now, time));
    }

    /// Takes a reading, which may differ from the last one by `tolerance` without being a jump.
    pub(super) fn note(&mut self, now: Moment, time: WallTime, tolerance: Duration) {
        if self.last.is_some_and(|last| time.0.saturating_sub(last.advanced_to(now)) > tolerance.as_millis() as u64) {
            self.before_jumps = self.unjumped(now).map(|time| Reading(now, time));
        }
        self.last = Some(Reading(now, time));
    }

    /// The time without the recent jumps; `None` before the first reading.
    pub(super) fn unjumped(&self, now: Moment) -> Option<WallTime> {
        self.without_jumps_within(RECENT, now)
    }

    /// A lower bound of the cluster time over the last `span`. `time` is the present one.
    pub(super) fn time_before(&self, span: Duration, now: Moment, time: WallTime) -> WallTime {
        let lowest = time.min(self.without_jumps_within(span, now).unwrap_or(time));
        WallTime(lowest.0.saturating_sub(span.as_millis() as u64))
    }

    fn without_jumps_within(&self, span: Duration, now: Moment) -> Option<WallTime> {
        let mut lowest_ms = self.last?.advanced_to(now);
        if let Some(jump) = self.before_jumps.filter(|jump| now.since(jump.0) <= span) {
            lowest_ms = lowest_ms.min(jump.advanced_to(now));
        }
        Some(WallTime(lowest_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_reaches_back_across_the_jumps_within_it() {
        let mut jumps = ClockJumps::default();
        jumps.begin_at(Moment::default(), WallTime(1_000_000));
        // The monotonic clock, the cluster time, and the time of a minute ago, in seconds.
        for (now, time, expected) in
            [(1, 4_601, 941), (10, 4_610, 950), (20, 8_220, 960), (80, 8_280, 1_020), (81, 8_281, 8_221), (90, 90, 30)]
        {
            let (now, time) = (Moment::default().after(Duration::from_secs(now)), WallTime(time * 1_000));
            jumps.note(now, time, Duration::from_millis(500));
            assert_eq!(jumps.time_before(Duration::from_secs(60), now, time), WallTime(expected * 1_000), "{time:?}");
        }
    }
}
