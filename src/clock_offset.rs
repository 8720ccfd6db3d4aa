//! Offset of the local wall clock, estimated from the clocks of the peers (rule 8).
//!
//! A peer reads its clock at some point between request and reply. Assuming the middle of the round trip is wrong by at
//! most half the round trip (Cristian: "Probabilistic Clock Synchronization", Distributed Computing 3, 1989). No single
//! clock is authoritative: the cluster time is the median of all clocks, including the local clock. The median is right
//! as long as most clocks are right.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::failpoints::{self, PlantedBug};
use crate::message::client::RequestError;
use crate::node::NodeId;
use crate::time::{Moment, WallTime};

/// A clock reading expires at this age, which is a few rounds of requests. The peer counts as down afterwards.
const READING_AGE_MAX: Duration = Duration::from_secs(20);

/// One clock request to a peer, and its reply.
#[derive(Clone, Copy, Debug)]
pub struct ClockExchange {
    /// Time of the request.
    pub asked: Moment,
    /// Time of the reply.
    pub answered: Moment,
    /// The peer's wall clock, read between the request and the reply.
    pub wall: WallTime,
}

/// The latest clock readings of the peers.
#[derive(Clone, Debug, Default)]
pub struct ClockOffsets {
    limit: Duration,
    peers: BTreeMap<NodeId, ClockExchange>,
    trust: Trust,
}

/// Whether a majority of the members has verified the local clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Trust {
    /// A majority has verified the clock in the last round.
    #[default]
    Now,
    /// A majority last verified the clock at this local moment and cluster time.
    Since(Moment, WallTime),
    /// No majority has verified the clock since the start of the node.
    Never,
}

impl ClockOffsets {
    /// Creates an empty set of readings. `limit` is the largest allowed offset of the local clock.
    pub fn new(limit: Duration) -> Self {
        let peers = BTreeMap::new();
        Self {
            limit,
            peers,
            trust: Trust::Now,
        }
    }

    /// Creates an empty set of readings, and distrusts the local clock until a majority has replied in one round.
    pub fn unverified(limit: Duration) -> Self {
        Self {
            trust: Trust::Never,
            ..Self::new(limit)
        }
    }

    /// The largest allowed offset.
    pub fn limit(&self) -> Duration {
        self.limit
    }

    /// Ends a round of readings. Returns whether a majority of the members, counting this node, has a recent reading.
    pub fn round_ended(
        &mut self,
        own: NodeId,
        members: &[NodeId],
        now: Moment,
        wall: WallTime,
    ) -> bool {
        let is_read = |node: &&NodeId| {
            let reading = self.peers.get(node);
            **node == own
                || reading.is_some_and(|reading| now.since(reading.answered) <= READING_AGE_MAX / 2)
        };
        let has_majority = 2 * members.iter().filter(is_read).count() > members.len();
        self.trust = match self.trust {
            _ if has_majority => Trust::Now,
            // The cluster time is still accurate here, because the readings have not expired yet.
            Trust::Now => Trust::Since(now, self.cluster_time(now, wall)),
            earlier => earlier,
        };
        has_majority
    }

    /// The upper limit of write timestamps while the local clock is unverified, since a future timestamp would win over
    /// later writes. A node that has been isolated since its start stamps writes by logical counters only.
    pub fn stamp_limit(&self, now: Moment) -> Option<WallTime> {
        match self.trust {
            _ if failpoints::is_planted(PlantedBug::TrustALoneClock) => None,
            Trust::Now => None,
            Trust::Since(then, time) => Some(WallTime(
                time.0.saturating_add_signed(millis(now.since(then))),
            )),
            Trust::Never => Some(WallTime(0)),
        }
    }

    /// Stores a peer's clock reading, replacing the peer's earlier reading.
    pub fn observe(&mut self, peer: NodeId, exchange: ClockExchange) {
        self.peers.insert(peer, exchange);
    }

    /// The local clock's offset from the median, less the measurement uncertainty, in milliseconds; positive if the
    /// local clock is behind. The readings are extrapolated to the present with the monotonic clock, so that a jump of
    /// the local wall clock shows at once.
    pub fn offset_ms(&self, now: Moment, wall: WallTime) -> i64 {
        let fresh = |exchange: &&ClockExchange| now.since(exchange.answered) <= READING_AGE_MAX;
        let peers = self.peers.values().filter(fresh);
        let mut offsets: Vec<i64> = peers.map(|peer| peer.offset_ms(now, wall)).collect();
        offsets.push(0);
        offsets.sort_unstable();
        let (lower, upper) = (offsets[(offsets.len() - 1) / 2], offsets[offsets.len() / 2]);
        lower.midpoint(upper)
    }

    /// The cluster time: the local wall clock corrected by its offset.
    pub fn cluster_time(&self, now: Moment, wall: WallTime) -> WallTime {
        WallTime(wall.0.saturating_add_signed(self.offset_ms(now, wall)))
    }

    /// Refuses to stamp a write if the local clock is off by more than the limit.
    pub fn check(&self, now: Moment, wall: WallTime) -> Result<(), RequestError> {
        let offset_ms = self.offset_ms(now, wall).unsigned_abs();
        let limit_ms = millis(self.limit).unsigned_abs();
        if offset_ms > limit_ms {
            return Err(RequestError::ClockOff {
                offset_ms,
                limit_ms,
            });
        }
        Ok(())
    }
}

impl ClockExchange {
    /// The offset of the peer's clock from the local clock, less the measurement uncertainty: the offset is moved
    /// towards zero by half of the round trip.
    fn offset_ms(&self, now: Moment, wall: WallTime) -> i64 {
        let half = self.answered.since(self.asked) / 2;
        let elapsed = half.saturating_add(now.since(self.answered));
        let peer = signed(self.wall.0).saturating_add(millis(elapsed));
        let offset = peer.saturating_sub(signed(wall.0));
        offset.signum() * offset.saturating_abs().saturating_sub(millis(half)).max(0)
    }
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

fn signed(millis: u64) -> i64 {
    i64::try_from(millis).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: u64 = 1_800_000_000_000;
    const LIMIT: Duration = Duration::from_millis(500);

    fn at_ms(ms: u64) -> Moment {
        Moment::from_micros(ms * 1000)
    }

    /// Peers whose clocks were ahead of the local one by these times, with this round trip. The requests
    /// were sent at 1000 ms, when the local clock showed noon.
    fn peers(ahead_ms: &[i64], round_trip_ms: u64) -> ClockOffsets {
        let mut offsets = ClockOffsets::new(LIMIT);
        for (peer, ahead) in ahead_ms.iter().enumerate() {
            let wall = (NOON + round_trip_ms / 2).saturating_add_signed(*ahead);
            let exchange = ClockExchange {
                asked: at_ms(1000),
                answered: at_ms(1000 + round_trip_ms),
                wall: WallTime(wall),
            };
            offsets.observe(NodeId(peer as u64), exchange);
        }
        offsets
    }

    fn offset(offsets: &ClockOffsets) -> i64 {
        offsets.offset_ms(at_ms(2000), WallTime(NOON + 1000))
    }

    #[test]
    fn the_time_of_the_cluster_is_that_of_most_clocks() {
        let time = |ahead| {
            let offsets = peers(ahead, 0);
            offsets.cluster_time(at_ms(2000), WallTime(NOON + 1000)).0
        };
        assert_eq!(time(&[700, 710]), NOON + 1700);
        assert_eq!(time(&[-700, -710]), NOON + 300);
        assert_eq!(time(&[0, 90_000]), NOON + 1000);
    }

    #[test]
    fn the_median_of_all_clocks_decides_the_local_one_included() {
        assert_eq!(offset(&peers(&[], 0)), 0);
        assert_eq!(offset(&peers(&[700, 710], 0)), 700);
        assert_eq!(offset(&peers(&[-700, -710], 0)), -700);
        assert_eq!(offset(&peers(&[0, 90_000], 0)), 0, "one of three is wrong");
        assert_eq!(
            offset(&peers(&[800], 0)),
            400,
            "with two clocks, either may be wrong"
        );
        assert_eq!(offset(&peers(&[600, 0, 800], 0)), 300);
    }

    #[test]
    fn a_clock_over_the_offset_limit_stamps_nothing() {
        let check = |ahead: &[i64]| peers(ahead, 0).check(at_ms(1000), WallTime(NOON));
        assert_eq!(check(&[500, 500]), Ok(()));
        let (offset_ms, limit_ms) = (501, 500);
        let off = Err(RequestError::ClockOff {
            offset_ms,
            limit_ms,
        });
        assert_eq!(check(&[501, 501]), off);
        assert_eq!(check(&[-501, -501]), off);
    }

    #[test]
    fn a_slow_reply_reduces_the_certain_offset() {
        assert_eq!(offset(&peers(&[700, 700], 300)), 550);
        assert_eq!(offset(&peers(&[-700, -700], 300)), -550);
        assert_eq!(offset(&peers(&[100, 100], 300)), 0);
    }

    #[test]
    fn a_jump_of_the_local_clock_shows_at_once() {
        let offsets = peers(&[0, 0], 0);
        let jumped = WallTime(NOON + 1000 + 60_000);
        assert_eq!(offsets.offset_ms(at_ms(2000), jumped), -60_000);
    }

    #[test]
    fn old_readings_expire() {
        let offsets = peers(&[700, 700], 0);
        let later = 1000 + 20_001;
        assert_eq!(
            offsets.offset_ms(at_ms(later), WallTime(NOON + later - 1000)),
            0
        );
    }

    #[test]
    fn extreme_readings_do_not_overflow() {
        let mut offsets = ClockOffsets::new(LIMIT);
        for (peer, wall) in [(1, u64::MAX), (2, u64::MAX)] {
            let exchange = ClockExchange {
                asked: Moment::from_micros(u64::MAX),
                answered: Moment::default(),
                wall: WallTime(wall),
            };
            offsets.observe(NodeId(peer), exchange);
        }
        assert!(offsets.check(Moment::default(), WallTime(0)).is_err());
    }
}
