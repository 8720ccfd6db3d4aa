//! The ranking of peers, by which all requests of a node avoid a sick node or a slow link.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cartwheel_wire::failure::Sickness;

use crate::node::NodeId;
use crate::ring::layout::Layout;
use crate::time::Moment;

/// A reply that takes this long is late: the sender of the request raises [`Concern::Late`].
pub const LATE_AFTER: Duration = Duration::from_millis(20);

/// How fit a node is for requests, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    #[default]
    Healthy,
    /// The link to the node has stalled recently, in either direction.
    SlowLink,
    /// The node reports itself as sick.
    Sick,
    /// The link to the node is down, or a probe is overdue.
    Silent,
}

/// Why a request wants a peer to be probed, from the least to the most urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Concern {
    /// The peer may be able to relay requests to a proposer that this node can't reach, or is isolated.
    Relay,
    /// A reply of the peer is late.
    Late,
}

/// What one node knows of its own health and of its peers. By default all nodes are healthy.
///
/// The ranking only orders nodes. No quorum and no rule of safety depends on it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ranking {
    /// This node's sickness, from its first stall on.
    pub sickness: Option<Sickness>,
    /// This node's sickness if it has lasted for five seconds, and so needs an operator.
    pub lasting_sickness: Option<Sickness>,
    /// Whether this node's disk takes longer than requests wait.
    pub is_disk_hung: bool,
    /// Whether a peer has just reported itself as healthy.
    pub has_healthy_peer: bool,
    /// The nodes that are not healthy, including this node.
    pub ranks: BTreeMap<NodeId, Rank>,
    /// The connected peers that have not been healthy for five seconds, each with the time of its first bad rank.
    pub slow_since: BTreeMap<NodeId, Moment>,
    /// Pairs of a healthy peer, and a node that is not healthy for this node but is for that peer.
    pub relays: BTreeSet<(NodeId, NodeId)>,
    /// Pairs of a healthy peer, and a node that is healthy for this node, but to which that peer reports a bad link.
    pub bad_links: BTreeSet<(NodeId, NodeId)>,
    /// The shortest recent round trip to each peer, in whole milliseconds.
    pub round_trips_ms: BTreeMap<NodeId, u32>,
}

impl Ranking {
    pub fn rank(&self, node: NodeId) -> Rank {
        self.ranks.get(&node).copied().unwrap_or_default()
    }

    pub fn is_healthy(&self, node: NodeId) -> bool {
        !self.ranks.contains_key(&node)
    }

    /// Whether the node has answered probes since its start, so that its rank rests on evidence.
    pub fn is_monitored(&self, node: NodeId) -> bool {
        self.round_trips_ms.contains_key(&node)
    }

    /// Zero for this node, and for a peer that is not monitored.
    pub fn round_trip(&self, node: NodeId) -> Duration {
        Duration::from_millis(self.round_trips_ms.get(&node).copied().unwrap_or(0).into())
    }

    /// Whether a peer of `node` is in another zone, and at least a millisecond away. Between nearby racks, saving
    /// traffic is not worth the CPU time.
    pub fn is_remote(&self, layout: &Layout, node: NodeId, peer: NodeId) -> bool {
        !self.round_trip(peer).is_zero() && layout.are_in_different_zones(node, peer)
    }

    /// Whether an owner reports bad links to all other `owners` of a key. Such an owner is not sick while it reaches most
    /// members, but has no quorum for that key.
    pub fn is_isolated(&self, owner: NodeId, owners: &[NodeId]) -> bool {
        if self.bad_links.is_empty() {
            return false;
        }
        // With only two owners, the other one has no quorum either, so neither counts as isolated.
        owners.len() > 2 && owners.iter().all(|other| *other == owner || self.bad_links.contains(&(owner, *other)))
    }

    /// The member that does a job for the whole cluster, as the node `own` sees it: the first one from the position `start`
    /// on that is up, and has not been sick for five seconds. Nodes may disagree, so the job must bear a second worker.
    pub fn worker(&self, layout: &Layout, start: usize, own: NodeId, is_up: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let members = layout.members();
        let order = members.iter().cycle().skip(start % members.len().max(1)).take(members.len());
        let mut up = order.map(|member| member.node).filter(|node| *node == own || is_up(*node));
        let is_sick = |node: NodeId| {
            if node == own { self.lasting_sickness.is_some() } else { self.slow_since.contains_key(&node) }
        };
        // If all are sick, each node tries, since none can count on another.
        up.find(|node| !is_sick(*node)).or_else(|| layout.member(own).map(|member| member.node))
    }

    /// Whether no request needs a detour.
    pub fn is_all_healthy(&self) -> bool {
        self.ranks.is_empty() && self.bad_links.is_empty()
    }

    pub fn can_relay(&self, relay: NodeId, to: NodeId) -> bool {
        self.relays.contains(&(relay, to))
    }
}
