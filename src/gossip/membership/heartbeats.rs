//! Heartbeats of a member, and the suspicion that it is down.
//!
//! The suspicion is the phi of Hayashibara et al.: "The φ Accrual Failure Detector" (SRDS 2004). At phi 1 the suspicion
//! is wrong one time in ten, at phi 2 one time in a hundred. Gossip delivers heartbeats at random times, so the
//! intervals are modelled by an exponential distribution instead of the paper's normal distribution.

use std::collections::VecDeque;
use std::f64::consts::LOG10_E;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::member::Life;
use crate::limits::BEAT_INTERVALS_MAX;
use crate::time::Moment;

/// A heartbeat. Nodes gossip the newest heartbeat of every member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Beat {
    /// The run of the member's process. Each new run counts its heartbeats from zero.
    pub life: Life,
    /// The number of gossip rounds in this run of the member's process.
    pub count: u64,
}

/// The heartbeats received from one member.
#[derive(Clone, Debug)]
pub struct Heartbeats {
    newest: Beat,
    /// The time of the last heartbeat. `None` while only one heartbeat is known: a peer may merely have remembered that
    /// heartbeat of a member that is down.
    heard: Option<Duration>,
    intervals: VecDeque<Duration>,
    known: Duration,
}

impl Heartbeats {
    pub fn new(first: Beat) -> Self {
        Self { newest: first, heard: None, intervals: VecDeque::new(), known: Duration::ZERO }
    }

    pub fn newest(&self) -> Beat {
        self.newest
    }

    /// Records a heartbeat. A silence longer than `outage` is not sampled as an interval: such a sample would hide the
    /// next outage.
    pub fn hear(&mut self, beat: Beat, awake: Duration, outage: Duration) {
        if beat <= self.newest {
            return;
        }
        self.newest = beat;
        let silence = self.heard.replace(awake).map(|heard| awake.saturating_sub(heard));
        if let Some(interval) = silence.filter(|silence| *silence <= outage) {
            self.intervals.push_back(interval);
            self.known += interval;
        }
        if self.intervals.len() > BEAT_INTERVALS_MAX {
            self.known -= self.intervals.pop_front().unwrap_or_default();
        }
    }

    /// The suspicion that the member is down. `expected` is the assumed heartbeat interval until enough are measured.
    pub fn phi(&self, awake: Duration, expected: Duration) -> f64 {
        let Some(heard) = self.heard else {
            return f64::INFINITY;
        };
        LOG10_E * awake.saturating_sub(heard).as_secs_f64() / self.mean(expected)
    }

    /// The silence since the last heartbeat, and the time left until the suspicion reaches `phi`. `None` if no new
    /// heartbeat has arrived yet, or the suspicion is past `phi`.
    pub fn silence_until(&self, phi: f64, awake: Duration, expected: Duration) -> Option<Silence> {
        let lasts = awake.saturating_sub(self.heard?);
        let most = Duration::from_secs_f64(phi * self.mean(expected) / LOG10_E);
        let left = most.checked_sub(lasts).filter(|left| !left.is_zero())?;
        Some(Silence { lasts, left })
    }

    /// The mean heartbeat interval in seconds, with `expected` as one extra sample.
    fn mean(&self, expected: Duration) -> f64 {
        let count = self.intervals.len() as f64 + 1.0;
        (self.known + expected).as_secs_f64() / count
    }
}

// Measures how long this node has been running, not counting pauses of its process.
//
// After a local pause, such as a suspended machine, a node has received no heartbeats for a long time although its
// peers are up. The silence of a peer is therefore measured only while this node is running.

/// A clock that does not advance while this node's process is paused.
#[derive(Clone, Debug)]
pub struct Wakefulness {
    /// The longest gap between two gossip events that does not count as a pause of this node.
    pause_min: Duration,
    input: Moment,
    awake: Duration,
}

impl Wakefulness {
    /// A clock that starts at zero. A gap longer than `pause_min` between two gossip events counts as a pause.
    pub fn new(pause_min: Duration, now: Moment) -> Self {
        Self { pause_min, input: now, awake: Duration::ZERO }
    }

    /// Records a gossip event, which shows that this node is running.
    pub fn wake(&mut self, now: Moment) {
        self.awake = self.at(now);
        self.input = now;
    }

    /// The time for which this node has been running until `now`, not counting pauses.
    pub fn at(&self, now: Moment) -> Duration {
        self.awake + now.since(self.input).min(self.pause_min)
    }
}

/// The suspicion (phi) at which a member counts as down: the verdict is wrong one time in 100 million.
pub const PHI_DOWN: f64 = 8.0;

/// Whether a member is up, silent or down, as one node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    Up,
    /// The member does not reply to this node, but has a recent heartbeat, so it may be slow or partitioned.
    Silent(Silence),
    /// The suspicion that the member is down has reached [`PHI_DOWN`].
    Down,
}

/// The silence of a member that does not count as down yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Silence {
    /// The time since the member's last heartbeat.
    pub lasts: Duration,
    /// The time until the member counts as down.
    pub left: Duration,
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::node::IncarnationId;

    const SECOND: Duration = Duration::from_secs(1);
    const OUTAGE: Duration = Duration::from_secs(10);

    fn beat(generation: u64, count: u64) -> Beat {
        let incarnation = IncarnationId(7);
        let life = Life { generation, incarnation };
        Beat { life, count }
    }

    /// A heartbeat every second, the last after 100 seconds.
    fn heard() -> Heartbeats {
        let mut heard = Heartbeats::new(beat(1, 0));
        for count in 1..=100 {
            let awake = SECOND * u32::try_from(count).unwrap();
            heard.hear(beat(1, count), awake, OUTAGE);
        }
        heard
    }

    #[test]
    fn phi_is_the_negative_log10_of_the_probability_of_the_silence() {
        let phi = |secs| heard().phi(SECOND * secs, SECOND);
        assert!(phi(100).abs() < 0.01);
        // The chance of such a silence is 1 in e^2.3, which is 1 in 10.
        assert!((phi(100 + 23) - 10.0).abs() < 0.02);
    }

    #[test]
    fn a_silence_reports_the_time_left_until_the_phi_threshold() {
        let silence = |phi, secs| heard().silence_until(phi, SECOND * secs, SECOND);
        let Silence { lasts, left } = silence(8.0, 106).unwrap();
        assert_eq!((lasts.as_secs(), left.as_secs()), (6, 12));
        assert!(heard().phi(SECOND * 106 + left, SECOND) > 7.99);
        assert_eq!(silence(8.0, 119), None);
    }

    #[test]
    fn a_stale_gossiped_heartbeat_does_not_mark_a_member_alive() {
        let mut heard = Heartbeats::new(beat(1, 500));
        assert!(heard.phi(SECOND, SECOND).is_infinite());
        heard.hear(beat(1, 500), SECOND, OUTAGE);
        assert!(heard.phi(SECOND, SECOND).is_infinite());
        heard.hear(beat(1, 501), SECOND, OUTAGE);
        assert!(heard.phi(SECOND, SECOND).abs() < 0.01);
    }

    #[test]
    fn heartbeats_of_a_new_incarnation_supersede_those_of_the_old_one() {
        let mut heard = heard();
        heard.hear(beat(2, 0), SECOND * 105, OUTAGE);
        assert_eq!(heard.newest(), beat(2, 0));
        heard.hear(beat(1, 101), SECOND * 106, OUTAGE);
        assert_eq!(heard.newest(), beat(2, 0));
    }

    #[test]
    fn a_long_outage_does_not_desensitize_the_phi_detector() {
        let mut heard = heard();
        heard.hear(beat(1, 101), SECOND * 1000, OUTAGE);
        assert!(heard.phi(SECOND * 1023, SECOND) > 9.0);
    }

    #[test]
    fn a_local_pause_adds_only_a_bounded_time_to_the_silence_of_peers() {
        let at = |secs: u64| Moment::from_micros(secs * 1_000_000);
        let mut awake = Wakefulness::new(Duration::from_secs(3), at(10));
        awake.wake(at(11));
        awake.wake(at(12));
        assert_eq!(awake.at(at(14)), Duration::from_secs(4));
        assert_eq!(awake.at(at(3600)), Duration::from_secs(5));
        awake.wake(at(3600));
        assert_eq!(awake.at(at(3601)), Duration::from_secs(6));
    }
}
