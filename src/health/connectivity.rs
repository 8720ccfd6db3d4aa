//! Running nodes that their peers can't connect to.

use super::observations::Observations;
use crate::failure::PeerState;
use crate::message::client::StatusDescription;
use crate::node::NodeId;

/// For this long after a node starts, links to and from the node may be down without counting as a fault.
const GRACE_MS: u64 = 5000;

/// The nodes that can't connect to a running target. An isolated node is listed only if the target is isolated too.
pub(super) fn unreachable_from(seen: &Observations<'_>, target: &StatusDescription) -> Vec<NodeId> {
    let counts = |peer: &StatusDescription| !is_cut_off(seen, peer) || is_cut_off(seen, target);
    let peers = seen.statuses.iter();
    let peers = peers.filter(|peer| misses(peer, target) && counts(peer));
    peers.map(|peer| peer.node).collect()
}

/// Whether other nodes are up, and none of them can connect to the target.
pub(super) fn is_cut_off(seen: &Observations<'_>, target: &StatusDescription) -> bool {
    let mut others = seen.statuses.iter().filter(|peer| peer.node != target.node);
    seen.statuses.len() > 1 && others.all(|peer| misses(peer, target))
}

fn misses(observer: &StatusDescription, target: &StatusDescription) -> bool {
    let both_up_ms = observer.uptime_ms.min(target.uptime_ms);
    observer.peers.iter().any(|peer| {
        let is_down = peer.node == target.node && peer.state == PeerState::Down;
        is_down && peer.state_ms.min(both_up_ms) >= GRACE_MS
    })
}
