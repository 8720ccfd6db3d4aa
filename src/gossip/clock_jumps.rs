//! The jumps ahead of the cluster time, after which recent timestamps seem old.

use std::time::Duration;

use crate::time::{Moment, WallTime};

/// The longest span that a caller may ask about.
pub const JUMPS_KEPT_FOR: Duration = Duration::from_secs(3600);

/// A reading of the cluster time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading(pub Moment, pub WallTime);

impl Reading {
    pub(crate) fn advanced_to(self, now: Moment) -> u64 {
        self.1.0.saturating_add(now.since(self.0).as_millis() as u64)
    }
}

/// What a node tells one that starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecentJump {
    /// The time that it would be without the recent jumps.
    pub unjumped: WallTime,
    /// The age of the last of them.
    pub age: Duration,
}

#[derive(Clone, Copy, Debug)]
struct Jump {
    /// The time without the jump, at the moment when this node learnt of it, and the jump's age then.
    before: Reading,
    age_then: Duration,
}

impl Jump {
    fn age(&self, now: Moment) -> Duration {
        now.since(self.before.0).saturating_add(self.age_then)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct ClockJumps {
    /// The moment of the first reading, and the last reading.
    readings: Option<(Moment, Reading)>,
    jumps: Vec<Jump>,
}

impl ClockJumps {
    /// Takes a jump from before the first reading; does nothing after it.
    pub(super) fn begin_after(&mut self, now: Moment, RecentJump { unjumped, age }: RecentJump) {
        if self.readings.is_none() {
            self.jumps.push(Jump { before: Reading(now, unjumped), age_then: age });
        }
    }

    /// Takes a reading, which may differ from the last one by `tolerance` without being a jump.
    pub(super) fn note(&mut self, now: Moment, time: WallTime, tolerance: Duration) {
        let (_, last) = self.readings.get_or_insert((now, Reading(now, time)));
        let expected_ms = last.advanced_to(now);
        *last = Reading(now, time);
        self.jumps.retain(|jump| jump.age(now) <= JUMPS_KEPT_FOR);
        if time.0.saturating_sub(expected_ms) > tolerance.as_millis() as u64 {
            self.jumps.push(Jump { before: Reading(now, WallTime(expected_ms)), age_then: Duration::ZERO });
        }
    }

    /// The time without the jumps of the last `span`; `None` before the first reading.
    pub(super) fn without_jumps(&self, span: Duration, now: Moment) -> Option<WallTime> {
        let (_, last) = self.readings?;
        let mut lowest_ms = last.advanced_to(now);
        for jump in &self.jumps {
            if jump.age(now) <= span {
                lowest_ms = lowest_ms.min(jump.before.advanced_to(now));
            }
        }
        Some(WallTime(lowest_ms))
    }

    pub(super) fn age_of_last(&self, now: Moment) -> Option<Duration> {
        self.jumps.iter().map(|jump| jump.age(now)).min()
    }

    /// Whether this node's own readings reach back over `span`.
    pub(super) fn has_watched_for(&self, span: Duration, now: Moment) -> bool {
        self.readings.is_some_and(|(first, _)| now.since(first) >= span)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jump_ahead_counts_once_it_is_older_than_the_span_and_a_fall_at_once() {
        let (mut jumps, span) = (ClockJumps::default(), Duration::from_secs(60));
        jumps.note(Moment::default(), WallTime(1_000_000), Duration::ZERO);
        // The monotonic clock, the cluster time, and the time without the jumps of a minute, in seconds.
        for (now, time, expected) in [
            (1, 4_601, 1_001),
            (10, 4_610, 1_010),
            (20, 8_220, 1_020),
            (62, 8_262, 4_662),
            (81, 8_281, 8_281),
            (90, 90, 90),
        ] {
            let (seconds, now) = (now, Moment::default().after(Duration::from_secs(now)));
            jumps.note(now, WallTime(time * 1_000), Duration::from_millis(500));
            assert_eq!(jumps.without_jumps(span, now), Some(WallTime(expected * 1_000)), "at {seconds} s");
            assert_eq!(jumps.has_watched_for(span, now), seconds >= 60);
        }
    }
}
