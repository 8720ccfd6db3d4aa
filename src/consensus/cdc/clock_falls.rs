//! Notices that the cluster time has fallen, also while no history has a later timestamp (HISTORY.md, rule 23).

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::failpoints::{self, PlantedBug};
use crate::gossip::clock_jumps::Reading;
use crate::message::{DecodeError, decode_stored, encode_stored};
use crate::time::{Moment, WallTime};

/// How long a jump ahead must last before a fall from it counts: otherwise the fall only corrects the jump.
const PROBATION: Duration = Duration::from_secs(600);

/// How long a node tries to store a fall in the histories.
const REMEMBERED_FOR: Duration = Duration::from_secs(60);

/// How often a node saves its time, with and without histories. A restart hides a fall of this length plus the downtime.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
const SAVE_INTERVAL_WITHOUT_HISTORIES: Duration = Duration::from_secs(600);

/// For this long after a fall, any jump or downtime of at least its size may be its correction. A fall that lasts longer
/// has probably set the clocks right.
const CORRECTION_EXPECTED_MS: u64 = 24 * 3_600_000;

/// A fall that the clocks have not made up for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Fall {
    size_ms: u64,
    /// The time to which the clocks fell.
    lowest_ms: u64,
}

/// What a node knows of the cluster time from before its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedTime {
    time_ms: u64,
    fall: Option<Fall>,
}

impl SavedTime {
    pub const KEY: &'static [u8] = b"time";

    pub fn to_bytes(self) -> Bytes {
        encode_stored(&self)
    }

    pub fn parse(stored: &Bytes) -> Result<Self, DecodeError> {
        decode_stored(stored)
    }
}

#[derive(Debug, Default)]
pub struct ClockFalls {
    /// `None` before the first reading.
    trusted: Option<Reading>,
    ahead_since: Option<Moment>,
    fall: Option<Fall>,
    /// The ranges of wrong times, each with the moment at which it was noticed.
    noticed: VecDeque<(Moment, (u64, u64))>,
    saved: Option<SavedTime>,
    /// `None` until the node saves its time after its start.
    saved_at: Option<Moment>,
}

impl ClockFalls {
    pub fn after_start(saved: Option<SavedTime>) -> Self {
        if failpoints::is_planted(PlantedBug::ForgetTheTimeAtAStart) {
            return Self::default();
        }
        Self { saved, fall: saved.and_then(|saved| saved.fall), ..Self::default() }
    }

    /// Takes a reading of the verified time, which may be off by `tolerance_ms`.
    pub fn note(&mut self, now: Moment, time: WallTime, tolerance_ms: u64) {
        self.noticed.retain(|(since, _)| now.since(*since) < REMEMBERED_FOR);
        let expected_ms = match (self.trusted, self.saved) {
            (Some(trusted), _) => trusted.advanced_to(now),
            (None, Some(saved)) => saved.time_ms,
            (None, None) => time.0,
        };
        let from_ms = time.0.saturating_sub(tolerance_ms);
        if time.0.saturating_add(tolerance_ms) < expected_ms {
            self.noticed.push_back((now, (from_ms, expected_ms)));
            let Fall { size_ms, lowest_ms } = self.fall.unwrap_or(Fall { size_ms: 0, lowest_ms: from_ms });
            let size_ms = size_ms.saturating_add(expected_ms - time.0);
            self.fall = Some(Fall { size_ms, lowest_ms: lowest_ms.min(from_ms) });
        } else if let Some(fall) = self.fall
            && self.may_correct(fall, expected_ms..time.0, tolerance_ms)
        {
            // The changes of this long were stamped too early.
            self.noticed.push_back((now, (fall.lowest_ms, time.0)));
            // The time since the saved one may have been downtime, with the correction still to come.
            if self.trusted.is_some() {
                self.fall = None;
            }
        } else if self.trusted.is_some()
            && from_ms > expected_ms
            && now.since(*self.ahead_since.get_or_insert(now)) < PROBATION
        {
            return;
        }
        (self.trusted, self.ahead_since) = (Some(Reading(now, time)), None);
    }

    /// Whether a jump over these times may have made up for a fall.
    fn may_correct(&self, fall: Fall, jump: Range<u64>, tolerance_ms: u64) -> bool {
        let jump_ms = jump.end.saturating_sub(jump.start);
        if jump.start.saturating_sub(fall.lowest_ms) < CORRECTION_EXPECTED_MS {
            return jump_ms.saturating_add(tolerance_ms) >= fall.size_ms;
        }
        self.trusted.is_some() && jump_ms.abs_diff(fall.size_ms) <= tolerance_ms
    }

    /// The time to save, if that is due. Call it only while the histories have the [recent](Self::recent) ranges, so that a
    /// restart notices the others again.
    pub fn take_time_to_save(&mut self, now: Moment, has_histories: bool) -> Option<SavedTime> {
        let time = SavedTime { time_ms: self.trusted?.advanced_to(now), fall: self.fall };
        let interval = if has_histories { SAVE_INTERVAL } else { SAVE_INTERVAL_WITHOUT_HISTORIES };
        let is_recent = self.saved_at.is_some_and(|then| now.since(then) < interval);
        if is_recent && self.saved.is_some_and(|saved| saved.fall == time.fall) {
            return None;
        }
        (self.saved, self.saved_at) = (Some(time), Some(now));
        Some(time)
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
        ranges_after_restarts(&[readings])
    }

    /// The same for the readings of each life of a node.
    fn ranges_after_restarts(lives: &[&[(u64, i64)]]) -> Vec<(u64, u64)> {
        let (mut falls, mut saved) = (ClockFalls::default(), None);
        for readings in lives {
            falls = ClockFalls::after_start(saved.as_ref().map(|bytes| SavedTime::parse(bytes).unwrap()));
            for (seconds, offset) in *readings {
                let now = Moment::default().after(Duration::from_secs(*seconds));
                falls.note(now, WallTime((10_000 + seconds).saturating_add_signed(*offset) * 1_000), 2_000);
                saved = falls.take_time_to_save(now, true).map(SavedTime::to_bytes).or(saved);
            }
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
    fn a_restart_hides_neither_a_fall_nor_its_correction() {
        let before = [(0, 0), (10, 0), (15, 0)];
        assert_eq!(ranges_after_restarts(&[&before, &[(45, -3_600), (50, 0)]]), [(6_443, 10_010), (6_443, 10_050)]);
        let fallen = [(0, 0), (5, -3_600)];
        assert_eq!(ranges_after_restarts(&[&fallen, &[(45, -3_600)]]), []);
        assert_eq!(ranges_after_restarts(&[&fallen, &[(45, -3_600), (50, 0)]]), [(6_403, 10_050)]);
        assert_eq!(ranges_after_restarts(&[&fallen, &[(45, 0)]]), [(6_403, 10_045)]);
    }

    #[test]
    fn downtime_spoils_no_time_and_hides_no_later_fall() {
        assert_eq!(ranges_after_restarts(&[&[(0, 0)], &[(5_000, 0), (5_001, 0)]]), []);
        assert_eq!(ranges_after_restarts(&[&[(0, 0)], &[(5_000, 0), (5_001, -100)]]), [(14_899, 15_001)]);
    }

    #[test]
    fn only_a_jump_of_its_own_size_corrects_a_fall_of_days_ago() {
        let lasting = [(0, 0), (5, -60), (200_000, -60)];
        assert_eq!(ranges_after_restarts(&[&lasting, &[(200_060, -60), (200_061, 3_600)]]), []);
        assert_eq!(ranges_after_restarts(&[&lasting, &[(200_060, -60), (200_061, 0)]]), [(9_943, 210_061)]);
    }
}
