//! What a history does about a cluster time that jumps, as when all clocks follow a wrong time server (HISTORY.md,
//! rules 23 and 24).

use std::time::Duration;

use bytes::Bytes;

use crate::failpoints::{self, PlantedBug};
use crate::gossip::clock_jumps::JUMPS_KEPT_FOR;
use crate::gossip::clock_offset::ClockOffsets;
use crate::message::client::{Got, RequestError};
use crate::message::{decode_value, encode};
use crate::time::{Moment, WallTime};

/// The register of [`ClockSteps`], in the bucket of the segments.
pub const CLOCK_STEPS_KEY: Bytes = Bytes::from_static(b"clock-steps");

/// With more ranges, the oldest two are joined.
const RANGES_MAX: usize = 64;

/// The ranges of time in which a timestamp does not tell when its change was made, since the clocks were set back. They
/// are in order, and exclude their bounds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClockSteps(pub Vec<(u64, u64)>);

impl ClockSteps {
    pub fn of(got: &Got) -> Result<Self, RequestError> {
        let ranges = got.values.first().map(|found| decode_value(&found.value)).transpose();
        Ok(Self(ranges.map_err(RequestError::bad_reply)?.unwrap_or_default()))
    }

    pub fn encode(&self) -> Bytes {
        encode(&self.0)
    }

    /// How far a timestamp may be ahead of another node's time, if no clock is off by more than `max_offset`.
    pub fn tolerance_ms(max_offset: Duration) -> u64 {
        if failpoints::is_planted(PlantedBug::OverlookAClockStep) {
            return u64::MAX / 2;
        }
        2 * max_offset.as_millis() as u64 + 1_000
    }

    /// The end of the range that has this time.
    pub fn end_of(&self, time_ms: u64) -> Option<u64> {
        self.0.iter().find(|(from, until)| *from < time_ms && time_ms < *until).map(|(_, until)| *until)
    }

    /// Whether a stored range includes this one.
    pub fn covers(&self, (from_ms, until_ms): (u64, u64)) -> bool {
        self.0.iter().any(|(from, until)| *from <= from_ms && until_ms <= *until)
    }

    pub fn add(&mut self, range: (u64, u64)) {
        let mut ranges = std::mem::take(&mut self.0);
        ranges.push(range);
        ranges.sort_unstable();
        for (from, until) in ranges {
            match self.0.last_mut() {
                Some((_, last)) if from < *last => *last = until.max(*last),
                _ => self.0.push((from, until)),
            }
        }
        if self.0.len() > RANGES_MAX {
            self.0[0].1 = self.0.remove(1).1;
        }
    }
}

/// The time by which the retention deletes: the cluster time, without the jumps ahead that have not lasted for a quarter
/// of the retention, or an hour. `None` until the node has run for that long.
pub fn retention_time(clocks: &ClockOffsets, retention: Duration, (now, wall): (Moment, WallTime)) -> Option<WallTime> {
    let verified = clocks.verified_time(now, wall)?;
    if failpoints::is_planted(PlantedBug::PurgeByAJumpedClock) {
        return Some(verified);
    }
    Some(verified.min(clocks.steady_time(JUMPS_KEPT_FOR.min(retention / 4), now)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_that_overlap_are_joined_and_none_is_forgotten() {
        let mut steps = ClockSteps::default();
        for range in [(50, 60), (10, 20), (15, 30), (30, 40)] {
            steps.add(range);
        }
        assert_eq!(steps.0, [(10, 30), (30, 40), (50, 60)]);
        assert_eq!([10, 11, 30, 59, 60].map(|time_ms| steps.end_of(time_ms)), [None, Some(30), None, Some(60), None]);
        for from in (100..10_000).step_by(100) {
            steps.add((from, from + 10));
        }
        assert_eq!(steps.0.len(), RANGES_MAX);
        assert!((101..10_000).step_by(100).chain([11, 55]).all(|time_ms| steps.end_of(time_ms).is_some()));
    }

    #[test]
    fn the_retention_follows_a_jump_ahead_only_after_it_has_lasted() {
        let (mut clocks, own) = (ClockOffsets::new(Duration::from_millis(500)), crate::node::NodeId(1));
        let mut at = |seconds: u64, ahead: u64| {
            let now = (Moment::default().after(Duration::from_secs(seconds)), WallTime(1_000 * (seconds + ahead)));
            clocks.round_ended(own, &[own], Default::default(), now);
            retention_time(&clocks, Duration::from_secs(400), now).map(|time| time.0 / 1_000)
        };
        assert_eq!([at(0, 0), at(50, 0), at(100, 0)], [None, None, Some(100)]);
        assert_eq!([at(150, 3_600), at(200, 0)], [Some(150), Some(200)]);
        assert_eq!([at(250, 3_600), at(300, 3_600), at(351, 3_600)], [Some(250), Some(300), Some(3_951)]);
        assert_eq!(at(400, 0), Some(400));
    }
}
