//! The failure detector of one coordinator, which derives the state of each peer from observations.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::peer::{Peer, Probes};
use super::ranking::{Concern, LATE_AFTER, Ranking};
use super::state::{Cause, Health};
use super::{Latencies, PeerState};
use crate::node::NodeId;
use crate::time::Moment;

/// The phi (accrual suspicion level) at which heartbeats count as stopped: one false positive in ten thousand.
const PHI_STOPPED: f64 = 4.0;

/// The interval at which the detector compares the latencies of the peers.
const COMPARE_EVERY: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug)]
pub struct DetectorOptions {
    /// The time without a reply to replica requests after which a peer is down. Half of this time is enough if the
    /// peer's heartbeats have stopped.
    pub silent_after: Duration,
    /// If a peer replies to no forwarded request for this long, requests are forwarded to other peers. Late replies to
    /// forwarded requests don't prove an outage: the peer may be waiting for its own peers.
    pub forwards_late_after: Duration,
}

/// The class of a request. Replies in one class say nothing about the other class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// A read or write of one replica.
    Replica,
    /// A client request that is forwarded to the peer, which coordinates the request.
    Forward,
}

/// The reason why a peer gets no requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Away {
    /// The link to the peer is down: nothing can be sent.
    Unlinked,
    /// The link is up, but the peer does not reply. A request may still go to the peer if the quorum needs the peer.
    Silent,
}

/// The state of each peer, from one coordinator's own observations.
#[derive(Debug)]
pub struct Detector {
    options: DetectorOptions,
    peers: BTreeMap<NodeId, Peer>,
    ticked: Moment,
    /// The time at which this node last resumed after a pause of its process.
    woke: Moment,
    compared: Moment,
    /// The ranking of the node's monitor. The caller keeps the ranking up to date.
    pub ranking: Arc<Ranking>,
    /// The nodes that the monitor should probe.
    concerns: BTreeMap<NodeId, Concern>,
}

impl Detector {
    pub fn new(options: DetectorOptions) -> Self {
        Self {
            options,
            peers: BTreeMap::new(),
            ticked: Moment::default(),
            woke: Moment::default(),
            compared: Moment::default(),
            ranking: Arc::default(),
            concerns: BTreeMap::new(),
        }
    }

    /// Asks the node's monitor to probe a node.
    pub fn watch(&mut self, node: NodeId, concern: Concern) {
        let noted = self.concerns.entry(node).or_insert(concern);
        *noted = concern.max(*noted);
    }

    /// The concerns since the last call.
    pub fn take_concerns(&mut self) -> BTreeMap<NodeId, Concern> {
        std::mem::take(&mut self.concerns)
    }

    /// Notes that the link to a peer is up, as of the last tick.
    pub fn link_up(&mut self, node: NodeId) {
        let now = self.ticked;
        let peer = self.peers.entry(node).or_insert_with(|| Peer::new(now));
        peer.linked = true;
        peer.recover(now);
    }

    pub fn link_down(&mut self, node: NodeId, now: Moment) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.unlink(now);
        }
    }

    pub fn sent(&mut self, node: NodeId, class: Class, now: Moment) {
        if let Some(peer) = self.peers.get_mut(&node) {
            let since = match class {
                Class::Replica => &mut peer.replica_since,
                Class::Forward => &mut peer.forward_since,
            };
            since.get_or_insert(now);
        }
    }

    /// Notes a reply. `waiting` tells whether further requests of its class are in flight.
    pub fn replied(&mut self, node: NodeId, class: Class, waiting: bool, now: Moment) {
        let Some(peer) = self.peers.get_mut(&node) else {
            return;
        };
        match class {
            Class::Replica => peer.replied(waiting, now),
            Class::Forward => peer.forward_since = waiting.then_some(now),
        }
    }

    /// Notes a peer's reply to a read: whether the reply came in time, and its latency if measured.
    pub fn read(&mut self, node: NodeId, latency: Option<Duration>, in_time: bool, now: Moment) {
        let latency = latency.filter(|latency| self.was_awake_for(*latency, now));
        let Some(peer) = self.peers.get_mut(&node) else {
            return;
        };
        if let Some(latency) = latency {
            peer.observe(latency, now);
        }
        if in_time {
            peer.be_in_time();
        }
    }

    /// Notes that a read stopped waiting for a peer: further reads ask other peers first.
    pub fn read_is_late(&mut self, node: NodeId, now: Moment) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.be_late(now);
        }
    }

    /// Updates the peers' states from silence and latency. Call `tick` every few milliseconds, with each peer's phi.
    pub fn tick(&mut self, now: Moment, phi: impl Fn(NodeId) -> f64) {
        self.notice_a_pause(now);
        let silent_after = self.options.silent_after;
        for (node, peer) in &mut self.peers {
            let waited = peer.silence(now);
            if waited >= LATE_AFTER {
                self.concerns.insert(*node, Concern::Late);
            }
            if waited >= silent_after / 2 && peer.health.state != PeerState::Down {
                // Phi is infinite if no heartbeat was ever received, which is no evidence of an outage.
                let phi = phi(*node);
                let unheard = phi >= PHI_STOPPED && phi.is_finite();
                if unheard || waited >= silent_after {
                    peer.probes = Probes::starting(now, silent_after);
                    peer.fail(Cause::Silent { waited, unheard }, now);
                }
            }
            peer.settle(now);
        }
        if now.since(self.compared) >= COMPARE_EVERY {
            self.compared = now;
            self.compare(now);
        }
    }

    /// The states that have changed since the last call.
    pub fn changes(&mut self) -> impl Iterator<Item = (NodeId, Health)> {
        let changed = |peer: &mut Peer| std::mem::take(&mut peer.changed);
        self.peers.iter_mut().filter_map(move |(node, peer)| changed(peer).then_some((*node, peer.health)))
    }

    /// Checks whether requests may be sent to a peer; the error gives the reason if not.
    pub fn check(&self, node: NodeId) -> Result<(), Away> {
        match self.peers.get(&node) {
            Some(peer) if !peer.linked => Err(Away::Unlinked),
            Some(peer) if peer.health.state == PeerState::Down => Err(Away::Silent),
            Some(_) => Ok(()),
            None => Err(Away::Unlinked),
        }
    }

    /// The state of a peer. A peer whose link was never up counts as down.
    pub fn state(&self, node: NodeId) -> PeerState {
        let peer = self.peers.get(&node);
        peer.map_or(PeerState::Down, |peer| peer.health.state)
    }

    /// Whether a request may go to a silent peer as a probe. Each probe lengthens the wait for the next probe.
    pub fn take_probe(&mut self, node: NodeId, now: Moment) -> bool {
        let peer = self.peers.get_mut(&node);
        peer.is_some_and(|peer| peer.take_probe(now))
    }

    /// Whether reads ask this peer before slow peers. A slow peer is also preferred for an occasional read.
    pub fn is_preferred(&mut self, node: NodeId, now: Moment) -> bool {
        let peer = self.peers.get_mut(&node);
        peer.is_some_and(|peer| peer.is_preferred(now))
    }

    /// The rank of a peer as a coordinator for forwarded requests; the lowest rank is best. Peers are ranked by state,
    /// and then by latency rounded to a power of two.
    pub fn rank(&self, node: NodeId, now: Moment) -> (PeerState, u32) {
        let Some(peer) = self.peers.get(&node) else {
            return (PeerState::Down, 0);
        };
        let since = peer.forward_since;
        let late = since.is_some_and(|since| now.since(since) >= self.options.forwards_late_after);
        let state = if late || !self.ranking.is_healthy(node) { PeerState::Down } else { peer.health.state };
        (state, peer.latency.magnitude(now))
    }

    /// Restarts the silence timers of all peers if this node was paused, since replies may be waiting unread.
    fn notice_a_pause(&mut self, now: Moment) {
        if self.is_paused(now) {
            self.woke = now;
            self.peers.values_mut().for_each(|peer| peer.forgive(now));
        }
        self.ticked = self.ticked.max(now);
    }

    /// Whether the last tick is so old that this node must have been paused.
    fn is_paused(&self, now: Moment) -> bool {
        now.since(self.ticked) >= self.options.silent_after / 2
    }

    /// Whether a latency is due to the peer, and not to a pause of this node.
    fn was_awake_for(&self, latency: Duration, now: Moment) -> bool {
        now.since(self.woke) >= latency && !self.is_paused(now)
    }

    fn compare(&mut self, now: Moment) {
        let latencies = self.peers.values().filter_map(|peer| peer.latency.micros(now));
        let all = Latencies::new(latencies.collect());
        for peer in self.peers.values_mut() {
            peer.compare(&all, now);
        }
    }
}

#[cfg(test)]
mod tests;
