//! Notices that the cluster time has fallen, also while no history has a later timestamp (HISTORY.md, rule 23).

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::failpoints::{self, PlantedBug};
use crate::gossip::clock_jumps::Reading;
use crate::gossip::clock_offset::Start;
use crate::message::{DecodeError, decode_stored, encode_stored};
use crate::time::{Moment, WallTime};

/// How long a jump ahead must last before a fall from it counts: otherwise the fall only corrects the jump.
const PROBATION: Duration = Duration::from_secs(600);

/// How long a node tries to store a fall in the histories.
const REMEMBERED_FOR: Duration = Duration::from_secs(60);

/// How often a node saves its time, with and without histories. A restart hides a fall of this length plus the downtime.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
const SAVE_INTERVAL_WITHOUT_HISTORIES: Duration = Duration::from_secs(600);

/// A fall that lasts this long has set the clocks right, and no later jump corrects it.
const CORRECTION_EXPECTED_MS: u64 = 7 * 24 * 3_600_000;

/// A fall that the clocks have not made up for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Fall {
    size_ms: u64,
    /// The time to which the clocks fell.
    lowest_ms: u64,
    /// The time after which no correction is expected.
    until_ms: u64,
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
    pub fn note(&mut self, now: Moment, time: WallTime, tolerance_ms: u64, start: Start) {
        self.noticed.retain(|(since, _)| now.since(*since) < REMEMBERED_FOR);
        let expected_ms = match (self.trusted, self.saved) {
            (Some(trusted), _) => trusted.advanced_to(now),
            (None, Some(saved)) => saved.time_ms,
            (None, None) => time.0,
        };
        self.fall.take_if(|fall| fall.until_ms < expected_ms);
        let (from_ms, jump_ms) = (time.0.saturating_sub(tolerance_ms), time.0.saturating_sub(expected_ms));
        if time.0.saturating_add(tolerance_ms) < expected_ms {
            self.noticed.push_back((now, (from_ms, expected_ms)));
            let (size_ms, lowest_ms) = self.fall.map_or((0, from_ms), |fall| (fall.size_ms, fall.lowest_ms));
            self.fall = Some(Fall {
                size_ms: size_ms.saturating_add(expected_ms - time.0),
                lowest_ms: lowest_ms.min(from_ms),
                until_ms: time.0.saturating_add(CORRECTION_EXPECTED_MS),
            });
        } else if self.trusted.is_none() {
            // The clocks may have been corrected during the downtime, unseen if all nodes were down; or they may still be
            // behind, so the fall stays open.
            if let Some(fall) = self.fall
                && start == Start::OfAllNodes
                && jump_ms.saturating_add(tolerance_ms) >= fall.size_ms
            {
                self.noticed.push_back((now, (fall.lowest_ms, time.0)));
            }
        } else if jump_ms > tolerance_ms {
            if let Some(fall) = self.fall.take() {
                // The changes of this long were stamped too early.
                self.noticed.push_back((now, (fall.lowest_ms, time.0)));
                let size_ms = fall.size_ms.saturating_sub(jump_ms);
                if size_ms > tolerance_ms {
                    self.fall = Some(Fall { size_ms, until_ms: fall.until_ms.saturating_add(jump_ms), ..fall });
                }
            } else if now.since(*self.ahead_since.get_or_insert(now)) < PROBATION {
                return;
            }
        }
        (self.trusted, self.ahead_since) = (Some(Reading(now, time)), None);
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

    /// The same for the readings of each life of a node, between which all nodes were down.
    fn ranges_after_restarts(lives: &[&[(u64, i64)]]) -> Vec<(u64, u64)> {
        ranges_after(Start::OfAllNodes, lives)
    }

    fn ranges_after(start: Start, lives: &[&[(u64, i64)]]) -> Vec<(u64, u64)> {
        let (mut falls, mut saved) = (ClockFalls::default(), None);
        for readings in lives {
            falls = ClockFalls::after_start(saved.as_ref().map(|bytes| SavedTime::parse(bytes).unwrap()));
            for (seconds, offset) in *readings {
                let now = Moment::default().after(Duration::from_secs(*seconds));
                falls.note(now, WallTime((10_000 + seconds).saturating_add_signed(*offset) * 1_000), 2_000, start);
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
    fn each_step_of_a_correction_extends_the_range() {
        let steps = [(0, 0), (5, -3_600), (7_200, -1_200), (7_230, 0), (7_240, 3_600)];
        assert_eq!(ranges(&steps), [(6_403, 16_000), (6_403, 17_230)]);
    }

    #[test]
    fn downtime_may_be_a_correction_only_if_all_nodes_were_down() {
        let lives: [&[_]; 2] = [&[(0, 0), (5, -60), (250_000, -60)], &[(250_100, 0)]];
        assert_eq!(ranges_after(Start::OfAllNodes, &lives), [(9_943, 260_100)]);
        assert_eq!(ranges_after(Start::BesidePeers, &lives), []);
    }

    #[test]
    fn a_fall_that_has_lasted_for_a_week_neither_spoils_times_nor_hides_a_correction() {
        let lasting = [(0, 0), (5, -60), (700_000, -60)];
        assert_eq!(ranges_after_restarts(&[&lasting, &[(700_100, -60), (700_101, 3_600)]]), []);
        let again = [(700_100, -60), (700_101, -3_660), (710_000, -60)];
        assert_eq!(ranges_after_restarts(&[&lasting, &again]), [(706_439, 719_940)]);
    }
}
