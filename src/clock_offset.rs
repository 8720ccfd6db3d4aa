//! The cluster time, and the offset of the local wall clock from it (REPLICATION.md, "Last writer wins" and "Expiry").
//!
//! A peer reads its clock at some point between request and reply. Assuming the middle of the round trip is wrong by at
//! most half the round trip (Cristian: "Probabilistic Clock Synchronization", Distributed Computing 3, 1989). No single
//! clock is authoritative: a time is *verified* if the clocks of a majority of the members agree on it. From its last
//! verified time a node goes on by its monotonic clock, so neither a lost majority nor a jump of its wall clock moves it.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::failpoints::{self, PlantedBug};
use crate::message::client::RequestError;
use crate::node::NodeId;
use crate::time::{Moment, WallTime};

/// A reading with a longer round trip is ignored: its uncertainty would let a wrong clock agree with a right one.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// One clock request to a peer, and its reply.
#[derive(Clone, Copy, Debug)]
pub struct ClockExchange {
    /// Time of the request.
    pub asked: Moment,
    /// Time of the reply.
    pub answered: Moment,
    /// The peer's wall clock, read between the request and the reply.
    pub wall: WallTime,
    /// The peer's cluster time at the same instant, if the peer has ever had a verified time.
    pub verified: Option<WallTime>,
}

/// The cluster time of one node.
#[derive(Clone, Debug, Default)]
pub struct ClockOffsets {
    limit: Duration,
    /// The cluster time at a local moment; `None` if the cluster time is the local wall clock.
    anchor: Option<(Moment, WallTime)>,
    trust: Trust,
}

/// When a majority of the members has last agreed on the time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Trust {
    /// In the last round.
    #[default]
    Now,
    /// In an earlier round of this node, or of the peer from which it has taken the time.
    Earlier,
    /// Never. The time is a guess that is good only for the age of messages between the nodes that share the guess.
    Never,
}

impl ClockOffsets {
    /// The time of a node whose wall clock is right. `limit` is the largest allowed offset of the local clock.
    pub fn new(limit: Duration) -> Self {
        Self { limit, anchor: None, trust: Trust::Now }
    }

    /// The time of a node that has just started.
    pub fn unverified(limit: Duration) -> Self {
        Self { trust: Trust::Never, ..Self::new(limit) }
    }

    /// The largest allowed offset.
    pub fn limit(&self) -> Duration {
        self.limit
    }

    /// Takes the readings of one round. Returns whether a majority of the members agrees, this node included.
    pub fn round_ended(
        &mut self,
        own: NodeId,
        members: &[NodeId],
        mut readings: BTreeMap<NodeId, ClockExchange>,
        (now, wall): (Moment, WallTime),
    ) -> bool {
        readings.retain(|_, reading| reading.answered.since(reading.asked) <= ROUND_TRIP_MAX.max(2 * self.limit));
        let offset_of = |node: &NodeId| match readings.get(node) {
            Some(reading) => Some(reading.offset_ms(reading.wall, now, wall)),
            None => (*node == own).then_some(0),
        };
        let offsets = sorted(members.iter().filter_map(offset_of));
        let verified =
            sorted(readings.values().filter_map(|reading| Some(reading.offset_ms(reading.verified?, now, wall))));
        let (trust, offset_ms) = match self.agreed(&offsets, members.len() / 2 + 1) {
            Some(agreed) => (Trust::Now, median(agreed)),
            None if self.trust != Trust::Never => (Trust::Earlier, self.offset_ms(now, wall)),
            None if !verified.is_empty() => (Trust::Earlier, median(&verified)),
            None => (Trust::Never, median(&offsets)),
        };
        let is_alone = members == [own];
        if trust == Trust::Now || self.trust == Trust::Never || self.anchor.is_none() {
            self.anchor = (!is_alone).then_some((now, WallTime(wall.0.saturating_add_signed(offset_ms))));
        }
        self.trust = trust;
        trust == Trust::Now
    }

    /// The offsets of the majority whose clocks are closest, if they are within the limit of each other.
    fn agreed<'a>(&self, offsets: &'a [i64], majority: usize) -> Option<&'a [i64]> {
        if failpoints::is_planted(PlantedBug::VerifyByTheMidpoint) {
            return (offsets.len() >= majority).then_some(offsets);
        }
        let spread = |clocks: &&[i64]| clocks[0].abs_diff(clocks[majority - 1]);
        let closest = offsets.windows(majority).min_by_key(spread);
        closest.filter(|clocks| spread(clocks) <= millis(self.limit).unsigned_abs())
    }

    /// The upper limit of write timestamps while no majority agrees, since a future timestamp would win over later
    /// writes. A node that never had a verified time stamps writes by logical counters only.
    pub fn stamp_limit(&self, now: Moment, wall: WallTime) -> Option<WallTime> {
        let is_trusted = self.trust == Trust::Now || failpoints::is_planted(PlantedBug::TrustALoneClock);
        (!is_trusted).then(|| self.verified_time(now, wall).unwrap_or(WallTime::UNKNOWN))
    }

    /// The local clock's offset from the cluster time, in milliseconds; positive if the local clock is behind. A jump of
    /// the local wall clock shows at once.
    pub fn offset_ms(&self, now: Moment, wall: WallTime) -> i64 {
        signed(self.cluster_time(now, wall).0).saturating_sub(signed(wall.0))
    }

    /// The cluster time, which may be a guess.
    pub fn cluster_time(&self, now: Moment, wall: WallTime) -> WallTime {
        let elapsed = |then| millis(now.since(then));
        self.anchor.map_or(wall, |(then, time)| WallTime(time.0.saturating_add_signed(elapsed(then))))
    }

    /// The cluster time by which values expire; `None` if this node never had a verified time.
    pub fn verified_time(&self, now: Moment, wall: WallTime) -> Option<WallTime> {
        (self.trust != Trust::Never).then(|| self.cluster_time(now, wall))
    }

    /// Refuses to stamp a write if the local clock is off by more than the limit.
    pub fn check(&self, now: Moment, wall: WallTime) -> Result<(), RequestError> {
        let offset_ms = self.offset_ms(now, wall).unsigned_abs();
        let limit_ms = millis(self.limit).unsigned_abs();
        if offset_ms > limit_ms {
            return Err(RequestError::ClockOff { offset_ms, limit_ms });
        }
        Ok(())
    }
}

impl ClockExchange {
    /// The offset of a time in the peer's reply from the local clock, less the measurement uncertainty: the offset is moved
    /// towards zero by half of the round trip.
    fn offset_ms(&self, read: WallTime, now: Moment, wall: WallTime) -> i64 {
        let half = self.answered.since(self.asked) / 2;
        let elapsed = half.saturating_add(now.since(self.answered));
        let peer = signed(read.0).saturating_add(millis(elapsed));
        let offset = peer.saturating_sub(signed(wall.0));
        offset.signum() * offset.saturating_abs().saturating_sub(millis(half)).max(0)
    }
}

fn sorted(offsets: impl Iterator<Item = i64>) -> Vec<i64> {
    let mut offsets: Vec<i64> = offsets.collect();
    offsets.sort_unstable();
    offsets
}

/// Zero if there are no offsets.
fn median(sorted: &[i64]) -> i64 {
    let middle = sorted.get(sorted.len().saturating_sub(1) / 2).zip(sorted.get(sorted.len() / 2));
    middle.map_or(0, |(lower, upper)| lower.midpoint(*upper))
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

    const HOURS: i64 = 7_200_000;

    /// A round at 2000 ms, when the local clock showed a second past noon. Each peer that has replied was ahead by some
    /// time, and may have sent its verified time.
    fn round(offsets: &mut ClockOffsets, members: u64, peers: &[(i64, Option<i64>)], round_trip_ms: u64) -> bool {
        let time = |ahead| WallTime((NOON + 1000 - round_trip_ms / 2).saturating_add_signed(ahead));
        let readings = (1..).zip(peers).map(|(peer, (ahead, verified))| {
            let (asked, answered) = (at_ms(2000 - round_trip_ms), at_ms(2000));
            (NodeId(peer), ClockExchange { asked, answered, wall: time(*ahead), verified: verified.map(time) })
        });
        let members: Vec<_> = (0..members).map(NodeId).collect();
        offsets.round_ended(NodeId(0), &members, readings.collect(), (at_ms(2000), WallTime(NOON + 1000)))
    }

    /// A node that has started, and whose peers have all replied.
    fn peers(ahead_ms: &[i64], round_trip_ms: u64) -> ClockOffsets {
        let (mut offsets, peers) =
            (ClockOffsets::unverified(LIMIT), Vec::from_iter(ahead_ms.iter().map(|ahead| (*ahead, None))));
        round(&mut offsets, 1 + peers.len() as u64, &peers, round_trip_ms);
        offsets
    }

    /// How far the verified time is ahead of the local clock.
    fn verified(offsets: &ClockOffsets) -> Option<i64> {
        let wall = WallTime(NOON + 61_000);
        offsets.verified_time(at_ms(62_000), wall).map(|time| signed(time.0) - signed(wall.0))
    }

    #[test]
    fn cluster_time_follows_the_majority_whose_clocks_agree() {
        assert_eq!(verified(&peers(&[], 0)), Some(0));
        assert_eq!(verified(&peers(&[700, 710], 0)), Some(705));
        assert_eq!(verified(&peers(&[-700, -710], 0)), Some(-705));
        assert_eq!(verified(&peers(&[0, 90_000], 0)), Some(0));
        assert_eq!(verified(&peers(&[400], 0)), Some(200));
        assert_eq!(verified(&peers(&[800], 0)), None, "either clock may be wrong");
        assert_eq!(verified(&peers(&[0, HOURS, HOURS], 0)), None);
    }

    #[test]
    fn a_node_without_a_clock_majority_keeps_its_verified_cluster_time() {
        for (before, ahead, expected) in [([0, -HOURS], -HOURS, 0), ([HOURS, HOURS], HOURS, HOURS)] {
            let mut offsets = peers(&before, 0);
            assert!(!round(&mut offsets, 3, &[(ahead, Some(ahead))], 0));
            assert_eq!(verified(&offsets), Some(expected));
        }
    }

    #[test]
    fn a_node_that_starts_without_a_majority_takes_the_verified_time_of_a_peer() {
        let mut offsets = ClockOffsets::unverified(LIMIT);
        assert!(!round(&mut offsets, 3, &[(HOURS, None)], 0));
        assert_eq!(verified(&offsets), None);
        assert_eq!(offsets.offset_ms(at_ms(2000), WallTime(NOON + 1000)), HOURS / 2, "both nodes guess alike");
        assert!(!round(&mut offsets, 3, &[(HOURS, Some(HOURS))], 0));
        assert_eq!(verified(&offsets), Some(HOURS));
    }

    #[test]
    fn a_clock_over_the_offset_limit_fails_the_check_with_clock_off() {
        let check = |ahead: &[i64]| peers(ahead, 0).check(at_ms(2000), WallTime(NOON + 1000));
        assert_eq!(check(&[500, 500]), Ok(()));
        let off = Err(RequestError::ClockOff { offset_ms: 501, limit_ms: 500 });
        assert_eq!(check(&[501, 501]), off);
        assert_eq!(check(&[-501, -501]), off);
    }

    #[test]
    fn a_slow_reply_reduces_the_certain_offset_and_a_very_slow_one_is_ignored() {
        assert_eq!(verified(&peers(&[700, 700], 300)), Some(550));
        assert_eq!(verified(&peers(&[-700, -700], 300)), Some(-550));
        assert_eq!(verified(&peers(&[100, 100], 300)), Some(0));
        assert_eq!(verified(&peers(&[900, 900], 1800)), None);
    }

    #[test]
    fn a_local_clock_jump_changes_the_offset_but_not_cluster_time() {
        let (offsets, jumped) = (peers(&[0, 0], 0), WallTime(NOON + 1000 + 60_000));
        assert_eq!(offsets.offset_ms(at_ms(2000), jumped), -60_000);
        assert_eq!(offsets.cluster_time(at_ms(2000), jumped), WallTime(NOON + 1000));
    }

    #[test]
    fn extreme_readings_do_not_overflow() {
        let offsets = peers(&[i64::MAX, i64::MAX], 0);
        assert!(offsets.check(Moment::from_micros(u64::MAX), WallTime(0)).is_err());
    }
}
