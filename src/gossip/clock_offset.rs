//! The cluster time, and the offset of the local wall clock from it (REPLICATION.md, "Last writer wins" and "Expiry").
//!
//! A peer reads its clock at some point between request and reply. Assuming the middle of the round trip is wrong by at
//! most half the round trip (Cristian: "Probabilistic Clock Synchronization", Distributed Computing 3, 1989). No single
//! clock is authoritative: a time is *verified* if the clocks of a majority of the members agree on it. From its last
//! verified time a node goes on by its monotonic clock, so neither a lost majority nor a jump of its wall clock moves it.
//!
//! The monotonic clock stands still while a machine is suspended, and a node can't tell that from a jump of its wall
//! clock. No time is therefore verified while the two local clocks disagree about how much time has passed.

use std::collections::BTreeMap;
use std::time::Duration;

use super::clock_jumps::{ClockJumps, RecentJump};
use crate::failpoints::{self, PlantedBug};
use crate::message::client::RequestError;
use crate::message::hello::VERSION_OF_2_0;
use crate::node::NodeId;
use crate::time::{Moment, WallTime};

/// A reading with a longer round trip is ignored: its uncertainty would let a wrong clock agree with a right one.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);
/// The time between two rounds of measurements. In this time a clock drifts by far less than the allowed offset.
const VERIFIED_INTERVAL: Duration = Duration::from_secs(3);
/// The interval until a majority verifies this node's clock. Until then, write timestamps are capped.
const UNVERIFIED_INTERVAL: Duration = Duration::from_millis(500);
/// The fewest peers of a sample that confirm a verified time.
const CONFIRMATIONS_MIN: usize = 3;
/// How long a node tells those that start of a jump: longer than the default window of retries.
const JUMPS_TOLD_FOR: Duration = Duration::from_secs(600);
/// Two clocks that are read one after the other, in whole milliseconds, may seem to differ by this much.
pub(crate) const ROUNDING_MS: u64 = 5;

/// One clock request to a peer, and its reply.
#[derive(Clone, Copy, Debug)]
pub struct ClockExchange {
    pub asked: Moment,
    /// The local wall clock at the request.
    pub asked_wall: WallTime,
    pub answered: Moment,
    /// The peer's wall clock, read between the request and the reply.
    pub wall: WallTime,
    /// The peer's cluster time at the same instant, if the peer has ever had a verified time.
    pub verified: Option<WallTime>,
    pub jump: Option<RecentJump>,
}

/// The cluster time of one node.
#[derive(Clone, Debug, Default)]
pub struct ClockOffsets {
    limit: Duration,
    /// `None` if the cluster time is the local wall clock.
    anchor: Option<Anchor>,
    trust: Trust,
    /// The lowest wall clock among this node and the peers that it has heard last, at a local moment.
    lowest: Option<(Moment, WallTime)>,
    jumps: ClockJumps,
    /// `None` until the first verified time.
    start: Option<Start>,
}

/// Whether a peer had a verified time before this node had its first one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    BesidePeers,
    OfAllNodes,
}

/// The cluster time at one reading of both local clocks.
#[derive(Clone, Copy, Debug)]
struct Anchor {
    moment: Moment,
    wall: WallTime,
    time: WallTime,
}

/// When a majority of the members has last agreed on the time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Trust {
    /// In the last round with all members, which samples have confirmed since.
    #[default]
    Now,
    /// In an earlier round of this node, or of the peer from which it has taken the time.
    Earlier,
    /// Never. The time is a guess that is good only for the age of messages between the nodes that share the guess.
    Never,
}

impl ClockOffsets {
    /// Starts by trusting the local wall clock. `limit` is the largest allowed offset of that clock.
    pub fn new(limit: Duration) -> Self {
        Self { limit, anchor: None, trust: Trust::Now, lowest: None, jumps: ClockJumps::default(), start: None }
    }

    /// Starts without a verified time, as a node does after its start.
    pub fn unverified(limit: Duration) -> Self {
        Self { trust: Trust::Never, ..Self::new(limit) }
    }

    pub fn start(&self) -> Option<Start> {
        self.start
    }

    pub fn limit(&self) -> Duration {
        self.limit
    }

    /// Updates the cluster time from one round of clock readings. Returns whether the clocks of a majority of the
    /// members agree, counting this node's clock.
    pub fn round_ended(
        &mut self,
        own: NodeId,
        members: &[NodeId],
        mut readings: BTreeMap<NodeId, ClockExchange>,
        (now, wall): (Moment, WallTime),
    ) -> bool {
        // A reading from before a suspend would count as current.
        readings.retain(|_, reading| self.clocks_agree((reading.asked, reading.asked_wall), now, wall));
        let heard =
            readings.values().map(|reading| reading.wall.0.saturating_add_signed(millis(now.since(reading.answered))));
        if let Some(lowest) = heard.min() {
            self.lowest = Some((now, WallTime(lowest.min(wall.0))));
        }
        readings.retain(|_, reading| reading.answered.since(reading.asked) <= ROUND_TRIP_MAX.max(2 * self.limit));
        let offset_of = |node: &NodeId| match readings.get(node) {
            Some(reading) => Some(reading.offset_ms(reading.wall, now, wall)),
            None => (*node == own).then_some(0),
        };
        let offsets = sorted(members.iter().filter_map(offset_of));
        let verified =
            sorted(readings.values().filter_map(|reading| Some(reading.offset_ms(reading.verified?, now, wall))));
        // Without a majority, keep the current time if it is still verified, or once was and no peer has a verified
        // one.
        let keeps_anchor = self.anchor.is_some()
            && (self.verified_time(now, wall).is_some() || self.trust != Trust::Never && verified.is_empty());
        let (trust, offset_ms) = match self.agreed(&offsets, members.len() / 2 + 1) {
            Some(agreed) => (Trust::Now, median(agreed)),
            None if keeps_anchor => {
                self.trust = Trust::Earlier;
                return false;
            }
            None if self.trust != Trust::Never && self.anchor.is_none() => (Trust::Earlier, 0),
            None if !verified.is_empty() => (Trust::Earlier, median(&verified)),
            None => (Trust::Never, median(&offsets)),
        };
        let time = WallTime(wall.0.saturating_add_signed(offset_ms));
        self.anchor = if members == [own] { None } else { Some(Anchor { moment: now, wall, time }) };
        self.trust = trust;
        if trust != Trust::Never {
            self.note_jumps(&readings, now, time);
        }
        trust == Trust::Now
    }

    /// A node that has just started learns from its peers whether the time has jumped.
    fn note_jumps(&mut self, readings: &BTreeMap<NodeId, ClockExchange>, now: Moment, time: WallTime) {
        for jump in readings.values().filter_map(|reading| reading.jump) {
            self.jumps.begin_after(now, jump);
        }
        let has_verified_peer = readings.values().any(|reading| reading.verified.is_some());
        let start = if has_verified_peer { Start::BesidePeers } else { Start::OfAllNodes };
        if *self.start.get_or_insert(start) == Start::OfAllNodes {
            // All nodes are starting, and none can tell their downtime from a jump of any length.
            self.jumps.begin_after(now, RecentJump { unjumped: WallTime(0), age: Duration::ZERO });
        }
        self.jumps.note(now, time, self.limit);
    }

    /// The recent jumps, with one of the wall clock that the cluster time may be about to follow.
    pub fn recent_jump(&self, cluster_version: u16, now: Moment, wall: WallTime) -> Option<RecentJump> {
        // A node of release 1.2 refuses a reply that has one.
        if cluster_version < VERSION_OF_2_0 {
            return None;
        }
        let unjumped = self.time_before_jumps(JUMPS_TOLD_FOR, now, wall)?;
        let is_followed = self.time_before_jumps(Duration::ZERO, now, wall).is_none();
        let age = if is_followed { self.jumps.age_of_last(now).unwrap_or_default() } else { Duration::ZERO };
        Some(RecentJump { unjumped, age })
    }

    /// The cluster time without the jumps ahead of the last `span`; `None` unless `time` is ahead of that by more than the
    /// limit.
    pub fn time_before_jumps(&self, span: Duration, now: Moment, time: WallTime) -> Option<WallTime> {
        let before = self.jumps.without_jumps(span, now)?;
        (time.0.saturating_sub(before.0) > self.limit.as_millis() as u64).then_some(before)
    }

    /// The cluster time without the jumps ahead of the last `span`; `None` until this node has run for that long, since
    /// its peers tell it only of recent jumps.
    pub fn steady_time(&self, span: Duration, now: Moment) -> Option<WallTime> {
        if !self.jumps.has_watched_for(span, now) {
            return None;
        }
        self.jumps.without_jumps(span, now)
    }

    /// Whether a sample of the members confirms the time that a majority has verified, so that no round with all members
    /// is needed. A sample never changes the time: its majority may have wrong clocks, although the cluster's has not.
    pub fn is_confirmed_by(&self, sample: &[ClockExchange], (now, wall): (Moment, WallTime)) -> bool {
        if self.trust != Trust::Now || self.anchor.is_none() || self.verified_time(now, wall).is_none() {
            return false;
        }
        let own = self.offset_ms(now, wall);
        let is_close = |offset: &i64| offset.abs_diff(own) <= (millis(self.limit) / 4).unsigned_abs().max(ROUNDING_MS);
        let readings = sample.iter().filter(|reading| reading.answered.since(reading.asked) <= ROUND_TRIP_MAX);
        let close = readings.map(|reading| reading.offset_ms(reading.wall, now, wall)).filter(is_close).count();
        close >= CONFIRMATIONS_MIN && 2 * close > sample.len()
    }

    /// The time from the end of one round of measurements to the start of the next.
    pub fn round_interval(&self, now: Moment, wall: WallTime) -> Duration {
        if self.passed_time(now, wall).is_none() || self.trust == Trust::Now && self.verified_time(now, wall).is_none()
        {
            // Linearizable writes wait for the first reading of a peer, and leases for the first after a suspend.
            Duration::ZERO
        } else if self.trust == Trust::Now {
            VERIFIED_INTERVAL
        } else {
            UNVERIFIED_INTERVAL
        }
    }

    /// Whether both local clocks have advanced alike since an earlier reading, to within half the limit.
    fn clocks_agree(&self, (then, then_wall): (Moment, WallTime), now: Moment, wall: WallTime) -> bool {
        if failpoints::is_planted(PlantedBug::TrustTheTimeAfterASuspend) {
            return true;
        }
        let expected = then_wall.0.saturating_add_signed(millis(now.since(then)));
        expected.abs_diff(wall.0) <= (millis(self.limit) / 2).unsigned_abs().max(ROUNDING_MS)
    }

    /// The `majority` closest of the sorted `offsets`; `None` if they are further apart than the limit.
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
        match self.trust {
            _ if is_trusted => None,
            Trust::Never => Some(WallTime::UNKNOWN),
            // After a suspend this time is too low, which is safe for a limit.
            Trust::Now | Trust::Earlier => Some(self.cluster_time(now, wall)),
        }
    }

    /// The local clock's offset from the cluster time, in milliseconds; positive if the local clock is behind. A jump of
    /// the local wall clock shows at once.
    pub fn offset_ms(&self, now: Moment, wall: WallTime) -> i64 {
        signed(self.cluster_time(now, wall).0).saturating_sub(signed(wall.0))
    }

    /// The cluster time, which may be a guess.
    pub fn cluster_time(&self, now: Moment, wall: WallTime) -> WallTime {
        match self.anchor {
            Some(Anchor { moment, time, .. }) => WallTime(time.0.saturating_add_signed(millis(now.since(moment)))),
            None => wall,
        }
    }

    /// The cluster time by which values expire; `None` if this node never had a verified time, or its two clocks disagree
    /// about the time since.
    pub fn verified_time(&self, now: Moment, wall: WallTime) -> Option<WallTime> {
        let is_steady = self.anchor.is_none_or(|anchor| self.clocks_agree((anchor.moment, anchor.wall), now, wall));
        (self.trust != Trust::Never && is_steady).then(|| self.cluster_time(now, wall))
    }

    /// A time that has passed even if one clock is wrong: the cluster time once it was verified, and before that the
    /// lowest wall clock heard. `None` until the node has heard the clock of a peer.
    pub fn passed_time(&self, now: Moment, wall: WallTime) -> Option<WallTime> {
        if self.trust != Trust::Never {
            return Some(self.cluster_time(now, wall));
        }
        let (then, lowest) = self.lowest?;
        Some(WallTime(lowest.0.saturating_add_signed(millis(now.since(then)))))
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
            let asked_wall = WallTime(NOON + 1000 - round_trip_ms);
            (
                NodeId(peer),
                ClockExchange {
                    asked,
                    asked_wall,
                    answered,
                    wall: time(*ahead),
                    verified: verified.map(time),
                    jump: None,
                },
            )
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

    /// A round of three members at 2100 ms, after a suspend of 15 s since [`peers`]. Both peers were asked at
    /// `asked_wall`, and have replied at once.
    fn round_after_a_suspend(offsets: &mut ClockOffsets, asked_wall: u64, peer_wall: u64) -> bool {
        let (moment, asked_wall, wall) = (at_ms(2100), WallTime(asked_wall), WallTime(peer_wall));
        let reading =
            ClockExchange { asked: moment, asked_wall, answered: moment, wall, verified: Some(wall), jump: None };
        let readings = BTreeMap::from([(NodeId(1), reading), (NodeId(2), reading)]);
        offsets.round_ended(NodeId(0), &[0, 1, 2].map(NodeId), readings, (moment, RESUMED))
    }

    const RESUMED: WallTime = WallTime(NOON + 1100 + 15_000);

    #[test]
    fn no_time_is_verified_after_a_suspend_until_the_clocks_are_measured_again() {
        let mut offsets = peers(&[0, 0], 0);
        assert_eq!(offsets.round_interval(at_ms(2100), WallTime(NOON + 1100)), VERIFIED_INTERVAL);
        assert_eq!(offsets.verified_time(at_ms(2100), RESUMED), None);
        assert_eq!(offsets.round_interval(at_ms(2100), RESUMED), Duration::ZERO);
        assert!(round_after_a_suspend(&mut offsets, RESUMED.0, RESUMED.0));
        assert_eq!(offsets.verified_time(at_ms(2100), RESUMED), Some(RESUMED));
    }

    #[test]
    fn readings_from_before_a_suspend_verify_no_time() {
        let mut offsets = peers(&[0, 0], 0);
        assert!(!round_after_a_suspend(&mut offsets, NOON + 1100, NOON + 1100));
        assert_eq!(offsets.verified_time(at_ms(2100), RESUMED), None);
    }

    #[test]
    fn the_passed_time_needs_one_peer_and_is_the_lowest_clock_without_a_majority() {
        let passed = |peers: &[(i64, Option<i64>)]| {
            let mut offsets = ClockOffsets::unverified(LIMIT);
            round(&mut offsets, 5, peers, 0);
            offsets.passed_time(at_ms(2000), WallTime(NOON + 1000)).map(|time| signed(time.0) - signed(NOON + 1000))
        };
        assert_eq!(passed(&[]), None);
        assert_eq!(passed(&[(0, None)]), Some(0));
        assert_eq!(passed(&[(HOURS, None)]), Some(0));
        assert_eq!(passed(&[(-HOURS, None)]), Some(-HOURS));
    }

    #[test]
    fn the_start_of_all_nodes_counts_as_a_jump_and_that_of_one_does_not() {
        let (span, now, time) = (Duration::from_secs(180), at_ms(2000), WallTime(NOON + 1000));
        let all = peers(&[0, 0], 0);
        assert_eq!(all.time_before_jumps(span, now, time), Some(WallTime(0)));
        assert_eq!(all.recent_jump(VERSION_OF_2_0 - 1, now, time), None);
        let told = all.recent_jump(VERSION_OF_2_0, at_ms(172_000), WallTime(NOON + 171_000)).unwrap();
        assert_eq!(told, RecentJump { unjumped: WallTime(170_000), age: Duration::from_secs(170) });
        assert_eq!(all.time_before_jumps(span, at_ms(183_000), WallTime(NOON + 182_000)), None);

        let mut later = ClockOffsets::unverified(LIMIT);
        later.jumps.begin_after(now, told);
        round(&mut later, 3, &[(0, Some(0)), (0, None)], 0);
        assert_eq!(later.time_before_jumps(span, now, time), Some(told.unjumped));
        assert_eq!(later.time_before_jumps(span, at_ms(13_000), WallTime(NOON + 12_000)), None);

        let mut one = ClockOffsets::unverified(LIMIT);
        round(&mut one, 3, &[(0, Some(0)), (0, None)], 0);
        assert_eq!(one.time_before_jumps(span, now, time), None);
        assert_eq!(one.steady_time(span, at_ms(181_000)), None);
        assert_eq!(one.steady_time(span, at_ms(182_000)), Some(WallTime(NOON + 181_000)));
    }

    #[test]
    fn extreme_readings_do_not_overflow() {
        let offsets = peers(&[i64::MAX, i64::MAX], 0);
        assert!(offsets.check(Moment::from_micros(u64::MAX), WallTime(0)).is_err());
    }
}
