//! The failure detector's observations of one peer, and the peer's state.

use std::time::Duration;

use super::state::{Cause, Health};
use super::{Latencies, Latency, PeerState};
use crate::time::Moment;

/// The interval at which a slow peer gets a read, to test whether the peer has recovered.
const READ_EVERY: Duration = Duration::from_millis(500);

/// The shortest time that a peer counts as slow, so that a peer at the threshold does not flap.
const SLOW_MIN: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Peer {
    pub(super) linked: bool,
    pub(super) health: Health,
    /// Whether the state has changed since it was last reported.
    pub(super) changed: bool,
    /// The time since which the peer has had replica requests in flight without replying to any.
    pub(super) replica_since: Option<Moment>,
    /// The time since which the peer has had forwarded requests in flight without replying to any.
    pub(super) forward_since: Option<Moment>,
    pub(super) latency: Latency,
    /// Whether the last read stopped waiting for the peer.
    late: bool,
    /// The time at which a late or slow peer gets its next read.
    reads_again_at: Moment,
    outages: Outages,
    pub(super) probes: Probes,
}

impl Peer {
    /// A peer whose link is up for the first time.
    pub(super) fn new(now: Moment) -> Self {
        Self {
            linked: true,
            health: Health { state: PeerState::Up, cause: Cause::Replies, since: now, outages: 0 },
            changed: true,
            replica_since: None,
            forward_since: None,
            latency: Latency::default(),
            late: false,
            reads_again_at: now,
            outages: Outages::default(),
            probes: Probes::default(),
        }
    }

    /// Ends an outage. After several recent outages, the peer counts as slow for a while (flap damping).
    pub(super) fn recover(&mut self, now: Moment) {
        if self.health.state != PeerState::Down {
            return;
        }
        match self.outages.wait() {
            Duration::ZERO => self.change(PeerState::Up, Cause::Replies, now),
            wait => self.change(PeerState::Slow, Cause::Unsettled { wait }, now),
        }
    }

    /// Begins an outage, or updates the cause of the current outage.
    pub(super) fn fail(&mut self, cause: Cause, now: Moment) {
        if self.health.state != PeerState::Down {
            self.outages.count(now);
            self.health.outages = self.outages.total;
            self.change(PeerState::Down, cause, now);
        }
        self.health.cause = cause;
        self.changed = true;
    }

    /// Resets the peer when its link closes: requests in flight get no reply, and a restarted peer may be faster.
    pub(super) fn unlink(&mut self, now: Moment) {
        self.linked = false;
        self.replica_since = None;
        self.forward_since = None;
        self.late = false;
        self.latency = Latency::default();
        self.fail(Cause::LinkDown, now);
    }

    /// Handles a reply to a replica request. `waiting` tells whether more requests are in flight.
    pub(super) fn replied(&mut self, waiting: bool, now: Moment) {
        if self.linked {
            self.replica_since = waiting.then_some(now);
            self.recover(now);
        }
    }

    /// The time for which replica requests have been in flight without any reply.
    pub(super) fn silence(&self, now: Moment) -> Duration {
        self.replica_since.map_or(Duration::ZERO, |since| now.since(since))
    }

    /// Whether a request may be sent to this silent peer as a probe.
    pub(super) fn take_probe(&mut self, now: Moment) -> bool {
        self.linked && self.probes.take(now)
    }

    /// Restarts the peer's silence timer.
    pub(super) fn forgive(&mut self, now: Moment) {
        let since = [&mut self.replica_since, &mut self.forward_since];
        since.into_iter().flatten().for_each(|since| *since = now);
    }

    /// Ends flap damping once the peer has stayed up long enough.
    pub(super) fn settle(&mut self, now: Moment) {
        if let Cause::Unsettled { wait } = self.health.cause
            && now.since(self.health.since) >= wait
        {
            self.change(PeerState::Up, Cause::Replies, now);
        }
    }

    /// Marks the peer as slow if its latency is far above the others', and as up again once it is not, after
    /// `SLOW_MIN`.
    pub(super) fn compare(&mut self, all: &Latencies, now: Moment) {
        let was_slower = matches!(self.health.cause, Cause::Slower { .. });
        let own = self.latency.micros(now);
        let others = own.and_then(|own| all.exceeded_by(own, was_slower));
        let micros = |micros: u32| Duration::from_micros(micros.into());
        match (self.health.state, own.zip(others)) {
            (PeerState::Up, Some((own, others))) => {
                let (latency, others) = (micros(own), micros(others));
                self.change(PeerState::Slow, Cause::Slower { latency, others }, now);
            }
            (PeerState::Slow, None) if was_slower && now.since(self.health.since) >= SLOW_MIN => {
                self.change(PeerState::Up, Cause::Replies, now);
            }
            _ => {}
        }
    }

    pub(super) fn observe(&mut self, latency: Duration, now: Moment) {
        let rare = self.health.state != PeerState::Up;
        self.latency.observe(latency, rare, now);
    }

    pub(super) fn be_late(&mut self, now: Moment) {
        self.late = true;
        self.reads_again_at = now.after(READ_EVERY);
    }

    /// Notes that the peer has replied while the read was still waiting.
    pub(super) fn be_in_time(&mut self) {
        self.late = false;
    }

    /// Whether reads ask this peer first. A late or slow peer is preferred occasionally, and its reply shows whether it
    /// has recovered.
    pub(super) fn is_preferred(&mut self, now: Moment) -> bool {
        match self.health.state {
            PeerState::Up if !self.late => true,
            PeerState::Up | PeerState::Slow if self.reads_again_at <= now => {
                self.reads_again_at = now.after(READ_EVERY);
                true
            }
            _ => false,
        }
    }

    fn change(&mut self, state: PeerState, cause: Cause, now: Moment) {
        self.health.state = state;
        self.health.cause = cause;
        self.health.since = now;
        self.changed = true;
    }
}
/// The count of a peer's recent outages drops by one after each such interval.
const FORGIVEN_AFTER: Duration = Duration::from_secs(60);

/// How long a peer must stay up after its second outage to count as up; each further outage doubles the time.
const WAIT_MIN: Duration = Duration::from_secs(1);

/// The most times that `WAIT_MIN` is doubled, which caps the wait at 32 seconds.
const DOUBLINGS_MAX: u32 = 5;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Outages {
    pub(super) total: u32,
    /// Outages that have not expired.
    recent: u32,
    last: Moment,
}

impl Outages {
    pub(super) fn count(&mut self, now: Moment) {
        let forgiven = now.since(self.last).as_secs() / FORGIVEN_AFTER.as_secs();
        let forgiven = u32::try_from(forgiven).unwrap_or(u32::MAX);
        let recent = self.recent.saturating_sub(forgiven) + 1;
        // Cap the count of outages: a higher count would not lengthen the wait, and would take longer to expire.
        self.recent = recent.min(DOUBLINGS_MAX + 2);
        self.total = self.total.saturating_add(1);
        self.last = now;
    }

    /// How long the peer has to stay up before it counts as up.
    pub(super) fn wait(&self) -> Duration {
        match self.recent {
            0 | 1 => Duration::ZERO,
            recent => WAIT_MIN * (1 << (recent - 2)),
        }
    }
}

/// The longest time between two probes.
const WAIT_MAX: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Probes {
    next: Moment,
    wait: Duration,
}

impl Probes {
    /// The first probe comes after `wait`.
    pub(super) fn starting(now: Moment, wait: Duration) -> Self {
        Self { next: now.after(wait), wait }
    }

    /// Whether a request may go to the peer as a probe. Each probe doubles the wait for the next probe.
    pub(super) fn take(&mut self, now: Moment) -> bool {
        let is_due = self.next <= now;
        if is_due {
            self.wait = (self.wait * 2).min(WAIT_MAX);
            self.next = now.after(self.wait);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    fn at(secs: u64) -> Moment {
        Moment::from_micros(secs * 1_000_000)
    }

    #[test]
    fn flap_damping_doubles_with_each_outage_up_to_a_bound_and_decays() {
        let mut outages = Outages::default();
        let waits = [(); 9].map(|()| {
            outages.count(at(100));
            outages.wait().as_secs()
        });
        assert_eq!(waits, [0, 1, 2, 4, 8, 16, 32, 32, 32]);
        outages.count(at(100 + 3 * 60));
        assert_eq!(outages.wait().as_secs(), 8, "three are forgiven");
        outages.count(at(3600));
        assert_eq!((outages.wait(), outages.total), (Duration::ZERO, 11));
    }

    #[test]
    fn the_time_between_two_probes_doubles_up_to_a_bound() {
        let at = |secs: u64| Moment::from_micros(secs * 1_000_000);
        let mut probes = Probes::starting(at(10), Duration::from_secs(1));
        let taken: Vec<u64> = (10..130).filter(|secs| probes.take(at(*secs))).collect();
        assert_eq!(taken, [11, 13, 17, 25, 41, 71, 101]);
    }
}
