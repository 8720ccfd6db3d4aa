//! The observations from which the health verdict is computed.

use crate::bucket::Bucket;
use crate::gossip::failure::{PeerState, Sickness};
use crate::gossip::membership::MemberState;
use crate::message::client::{ClusterDescription, RingDescription, StatusDescription};
use crate::node::NodeId;

/// The cluster as one node describes it, and the status that each member reports.
#[derive(Clone, Copy, Debug)]
pub struct Observations<'a> {
    /// The members, and the open layout change.
    pub cluster: &'a ClusterDescription,
    pub ring: &'a RingDescription,
    /// The bucket policies, whose consistency levels decide whether keys are available.
    pub buckets: &'a [Bucket],
    /// The status of each member that has replied.
    pub statuses: &'a [StatusDescription],
}

impl Observations<'_> {
    pub(super) fn status(&self, node: NodeId) -> Option<&StatusDescription> {
        self.statuses.iter().find(|status| status.node == node)
    }

    pub(super) fn is_up(&self, node: NodeId) -> bool {
        self.status(node).is_some()
    }

    /// The nodes that the cluster needs: all except drained nodes, force-removed nodes and nodes that wait to join.
    pub(super) fn data_nodes(&self) -> Vec<NodeId> {
        let needed = self.cluster.members.iter().filter(|own| own.has_data && own.state != MemberState::Removed);
        needed.map(|member| member.node).collect()
    }
}
/// For this long after a node starts, links to and from the node may be down without counting as a fault.
const GRACE_MS: u64 = 5000;

/// The sickness that a node reports, unless its peers may be at fault.
///
/// A node also reports bad links if its peers are down, frozen or sick. The fault is the node's own only if a majority
/// of the members is healthy without it. The rule `cartwheel:sick` in `deploy/prometheus/alerts.yml` must agree.
pub(super) fn confirmed_sickness(seen: &Observations<'_>, status: &StatusDescription) -> Option<Sickness> {
    let sickness = status.sickness?;
    if sickness.is_local() {
        return Some(sickness);
    }
    // The members refuse the links of a decommissioned node.
    if !seen.data_nodes().contains(&status.node) {
        return None;
    }
    let running = seen.ring.members.iter().filter_map(|member| seen.status(member.node));
    let healthy = running.filter(|member| member.sickness.is_none() && member.uptime_ms >= GRACE_MS).count();
    (2 * healthy > seen.ring.members.len()).then_some(sickness)
}

/// The nodes that can't connect to a running target. An isolated node is listed only if the target is isolated too.
pub(super) fn unreachable_from(seen: &Observations<'_>, target: &StatusDescription) -> Vec<NodeId> {
    let is_isolated = |status: &StatusDescription| {
        is_cut_off(seen, status) || confirmed_sickness(seen, status).is_some_and(|sickness| !sickness.is_local())
    };
    let counts = |peer: &StatusDescription| !is_isolated(peer) || is_isolated(target);
    seen.statuses.iter().filter(|peer| misses(peer, target) && counts(peer)).map(|peer| peer.node).collect()
}

/// Whether other nodes are up, and none of them can connect to the target. In a large cluster only the target's
/// neighbours are sure to report on it.
pub(super) fn is_cut_off(seen: &Observations<'_>, target: &StatusDescription) -> bool {
    let is_large = seen.ring.owners.first().is_some_and(|list| list.len() < seen.ring.members.len());
    let reports = |peer: &StatusDescription| !is_large || peer.peers.iter().any(|peer| peer.node == target.node);
    let mut others = seen.statuses.iter().filter(|peer| peer.node != target.node && reports(peer)).peekable();
    others.peek().is_some() && others.all(|peer| misses(peer, target))
}

/// Whether `observer` has seen `target` as down for at least `GRACE_MS`, while both were running.
fn misses(observer: &StatusDescription, target: &StatusDescription) -> bool {
    let both_up_ms = observer.uptime_ms.min(target.uptime_ms);
    observer.peers.iter().any(|peer| {
        let is_down = peer.node == target.node && peer.state == PeerState::Down;
        is_down && peer.state_ms.min(both_up_ms) >= GRACE_MS
    })
}
