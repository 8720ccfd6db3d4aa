//! The failure detector of proposers, which suspects a frozen peer within a tenth of a second.
//!
//! A slow reply to a write may be due to a disk or to a third node, so only an unanswered probe raises suspicion. A wrong
//! suspicion costs a round, and never safety.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::node::NodeId;
use crate::time::Moment;

/// A peer is probed once a request to it is this old, and at most this often.
pub(super) const PROBE_AFTER: Duration = Duration::from_millis(20);

/// The silence after which a peer is suspected, plus four round trips: a distant or overloaded peer gets longer.
const SUSPECT_AFTER: Duration = Duration::from_millis(100);
const ROUND_TRIP_MAX: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(super) struct Probes {
    peers: BTreeMap<NodeId, Peer>,
    ticked: Moment,
}

#[derive(Debug, Default)]
struct Peer {
    heard: Option<Moment>,
    probed: Moment,
    is_probing: bool,
    is_suspected: bool,
    /// The shorter of the last two counts, since one may span a pause.
    round_trips: [Duration; 2],
}

impl Peer {
    fn patience(&self) -> Duration {
        SUSPECT_AFTER + 4 * self.round_trips.into_iter().fold(ROUND_TRIP_MAX, Duration::min)
    }
}

impl Probes {
    pub(super) fn is_suspected(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.is_suspected)
    }

    /// Whether the peer has replied so lately that another node's suspicion must be due to its own link.
    pub(super) fn has_just_replied(&self, node: NodeId, now: Moment) -> bool {
        self.peers.get(&node).and_then(|peer| peer.heard).is_some_and(|heard| now.since(heard) < SUSPECT_AFTER)
    }

    /// Whether to send a probe now.
    pub(super) fn take(&mut self, node: NodeId, now: Moment) -> bool {
        let peer = self.peers.entry(node).or_default();
        let is_due = !peer.is_probing && now.since(peer.probed) >= PROBE_AFTER;
        if is_due {
            peer.is_probing = true;
            peer.probed = now;
        }
        is_due
    }

    pub(super) fn replied(&mut self, node: NodeId, is_probe: bool, now: Moment) {
        let peer = self.peers.entry(node).or_default();
        peer.heard = Some(now);
        peer.is_suspected = false;
        if is_probe && std::mem::take(&mut peer.is_probing) {
            peer.round_trips = [now.since(peer.probed), peer.round_trips[0]];
        }
    }

    pub(super) fn link_down(&mut self, node: NodeId) {
        self.peers.remove(&node);
    }

    pub(super) fn tick(&mut self, now: Moment) {
        // Silence counts only up to the previous tick: if this node was paused since, replies may be waiting unread.
        let ticked = std::mem::replace(&mut self.ticked, now);
        for peer in self.peers.values_mut().filter(|peer| peer.is_probing) {
            peer.is_suspected = ticked.since(peer.probed.max(peer.heard.unwrap_or_default())) >= peer.patience();
        }
    }
}
