//! Notices that the cluster time has fallen, also while no history has a later timestamp (HISTORY.md, rule 23).

use std::collections::VecDeque;
use std::time::Duration;

use crate::gossip::clock_jumps::Reading;
use crate::time::{Moment, WallTime};

/// How long a jump ahead must last before a fall from it counts: otherwise the fall only corrects the jump.
const PROBATION: Duration = Duration::from_secs(600);

/// How long a node tries to store a fall in the histories.
const REMEMBERED_FOR: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub struct ClockFalls {
    trusted: Option<Reading>,
    last_read: Moment,
    ahead_since: Option<Moment>,
    /// The last reading before a fall, and the time to which the clocks fell, until they are back.
    fallen: Option<(Reading, u64)>,
    /// The ranges of wrong times, each with the moment at which it was noticed.
    noticed: VecDeque<(Moment, (u64, u64))>,
}

impl ClockFalls {
    /// Takes a reading of the verified time, which may be off by `tolerance_ms`.
    pub fn note(&mut self, now: Moment, time: WallTime, tolerance_ms: u64) {
        // A node reads the time only while the cluster has histories, and a fall before them has spoilt none.
        if now.since(std::mem::replace(&mut self.last_read, now)) > PROBATION {
            *self = Self { last_read: now, ..Self::default() };
        }
        self.noticed.retain(|(since, _)| now.since(*since) < REMEMBERED_FOR);
        let trusted = *self.trusted.get_or_insert(Reading(now, time));
        let (expected_ms, from_ms) = (trusted.advanced_to(now), time.0.saturating_sub(tolerance_ms));
        if let Some((before, lowest_ms)) = self.fallen
            && time.0.abs_diff(before.advanced_to(now)) <= tolerance_ms
        {
            // The changes of this long were stamped too early.
            self.noticed.push_back((now, (lowest_ms, time.0)));
            self.fallen = None;
        } else if time.0.saturating_add(tolerance_ms) < expected_ms {
            self.noticed.push_back((now, (from_ms, expected_ms)));
            let (before, lowest_ms) = self.fallen.unwrap_or((trusted, from_ms));
            self.fallen = Some((before, lowest_ms.min(from_ms)));
        } else if from_ms > expected_ms && now.since(*self.ahead_since.get_or_insert(now)) < PROBATION {
            return;
        }
        (self.trusted, self.ahead_since) = (Some(Reading(now, time)), None);
    }

    /// The ranges that were noticed in the last minute.
    pub fn recent(&self) -> Vec<(u64, u64)> {
        self.noticed.iter().map(|(_, range)| *range).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ranges in seconds after readings at these seconds, each with the offset of the clocks.
    fn ranges(readings: &[(u64, i64)]) -> Vec<(u64, u64)> {
        let mut falls = ClockFalls::default();
        for (seconds, offset) in readings {
            let time = WallTime((10_000 + seconds).saturating_add_signed(*offset) * 1_000);
            falls.note(Moment::default().after(Duration::from_secs(*seconds)), time, 2_000);
        }
        falls.recent().into_iter().map(|(from, until)| (from / 1_000, until / 1_000)).collect()
    }

    #[test]
    fn clocks_that_were_behind_spoil_the_times_until_their_correction() {
        assert_eq!(ranges(&[(0, 0), (5, -3_600), (9, -3_600)]), [(6_403, 10_005)]);
        assert_eq!(ranges(&[(0, 0), (5, -3_600), (20, 0), (25, 0)]), [(6_403, 10_005), (6_403, 10_020)]);
    }

    #[test]
    fn the_end_of_a_short_jump_ahead_is_no_fall_and_that_of_a_long_one_is() {
        assert_eq!(ranges(&[(0, 0), (1, -1), (5, 3_600), (500, 3_600), (510, 0)]), []);
        assert_eq!(ranges(&[(0, 0), (5, 3_600), (400, 3_600), (700, 3_600), (710, 0)]), [(10_708, 14_310)]);
    }

    #[test]
    fn a_fall_since_a_reading_of_long_ago_spoils_no_present_time() {
        assert_eq!(ranges(&[(0, 0), (700, -3_600), (701, -3_600)]), []);
    }
}
