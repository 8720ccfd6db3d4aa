//! The failure detector's observations of one peer, and the peer's state.

use std::time::Duration;

use super::outages::Outages;
use super::probes::Probes;
use super::state::{Cause, Health};
use super::{Latencies, Latency, PeerState};
use crate::failpoints::{self, PlantedBug};
use crate::time::Moment;

/// The interval at which a slow peer gets a read, to test whether the peer has recovered.
const READ_EVERY: Duration = Duration::from_millis(500);

/// The shortest time that a peer counts as slow, so that a peer at the threshold does not flap.
const SLOW_MIN: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Peer {
    /// Whether the link to the peer is up.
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
        if self.health.state != PeerState::Down || failpoints::is_planted(PlantedBug::NeverMarkPeerUp) {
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
        self.linked && !failpoints::is_planted(PlantedBug::NeverMarkPeerUp) && self.probes.take(now)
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

    /// Compares the peer's latency with the latencies of the other peers.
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

    /// Records the latency of a read.
    pub(super) fn observe(&mut self, latency: Duration, now: Moment) {
        let rare = self.health.state != PeerState::Up;
        self.latency.observe(latency, rare, now);
    }

    /// Notes that a read stopped waiting for the peer.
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
