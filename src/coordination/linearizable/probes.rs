//! The failure detector of proposers, which suspects a frozen peer after about a tenth of a second.
//!
//! A *probe* is a ping that the peer answers without its disk. Only an unanswered probe raises suspicion, since a slow
//! reply to a write may be due to a disk or to a third node. A wrong suspicion is safe: it only makes another owner
//! prepare a new Paxos round.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::failure::{LATE_AFTER, Ranking};
use crate::node::NodeId;
use crate::time::Moment;

/// A peer is suspected after this much silence plus four round trips, so a distant or busy peer gets longer.
const SUSPECT_AFTER: Duration = Duration::from_millis(100);
/// A longer measured round trip counts as this much, which bounds the time to a suspicion.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(super) struct Probes {
    peers: BTreeMap<NodeId, Peer>,
    ticked: Moment,
}

#[derive(Debug, Default)]
struct Peer {
    /// When the peer last replied to anything.
    heard: Option<Moment>,
    /// When the last probe was sent.
    probed: Moment,
    is_probing: bool,
    is_suspected: bool,
    /// The round-trip times of the last two probes, newest first. The shorter one is used, so that one stall of the
    /// peer does not lengthen its timeout.
    round_trips: [Duration; 2],
}

impl Peer {
    /// How long the peer may leave a probe unanswered before it is suspected. `baseline` is the round trip that the
    /// node's monitor has measured, which is known before the first probe.
    fn patience(&self, baseline: Duration) -> Duration {
        let [last, previous] = self.round_trips;
        SUSPECT_AFTER + 4 * last.min(previous).max(baseline).min(ROUND_TRIP_MAX)
    }
}

impl Probes {
    pub(super) fn is_suspected(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.is_suspected)
    }

    /// Whether the peer has replied within [`SUSPECT_AFTER`], and so is up even if another node suspects it.
    pub(super) fn has_just_replied(&self, node: NodeId, now: Moment) -> bool {
        self.peers.get(&node).and_then(|peer| peer.heard).is_some_and(|heard| now.since(heard) < SUSPECT_AFTER)
    }

    /// Records a probe as sent if one is due. Returns whether the caller must send the probe.
    pub(super) fn start_if_due(&mut self, node: NodeId, now: Moment) -> bool {
        let peer = self.peers.entry(node).or_default();
        let is_due = !peer.is_probing && now.since(peer.probed) >= LATE_AFTER;
        if is_due {
            peer.is_probing = true;
            peer.probed = now;
        }
        is_due
    }

    /// Clears the suspicion of a peer after any reply. The reply to a probe also measures the round trip.
    pub(super) fn replied(&mut self, node: NodeId, is_probe: bool, now: Moment) {
        let peer = self.peers.entry(node).or_default();
        peer.heard = Some(now);
        peer.is_suspected = false;
        if is_probe && peer.is_probing {
            peer.is_probing = false;
            let [previous, _oldest] = peer.round_trips;
            peer.round_trips = [now.since(peer.probed), previous];
        }
    }

    pub(super) fn link_down(&mut self, node: NodeId) {
        self.peers.remove(&node);
    }

    /// Suspects each peer that has a probe in flight and has been silent for too long.
    pub(super) fn tick(&mut self, now: Moment, ranking: &Ranking) {
        // Silence counts only up to the previous tick: if this node was paused since, replies may be waiting unread.
        let previous_tick = std::mem::replace(&mut self.ticked, now);
        for (node, peer) in self.peers.iter_mut().filter(|(_, peer)| peer.is_probing) {
            let silent_since = peer.probed.max(peer.heard.unwrap_or_default());
            peer.is_suspected = previous_tick.since(silent_since) >= peer.patience(ranking.round_trip(*node));
        }
    }
}
