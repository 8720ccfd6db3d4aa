//! Chooses the proposer of a request (CONSENSUS.md, "The proposer").
//!
//! A key's *proposer* is the owner that runs Paxos for the key, normally the first healthy owner in the preference list,
//! in which the owners of remote zones come last.
//! Paxos is safe whichever owner proposes. The routing only keeps owners from preempting each other.
//!
//! The *voters* are the key's owners, and a *place* is an index in the preference list. To prevent loops, a request is
//! relayed at most once, and after any other step down the preference list, it moves up again only to the successor of
//! a sick sender.

use super::request::Request;
use crate::consensus::register::Voters;
use crate::coordination::machine::Coordinator;
use crate::gossip::failure::{Concern, Rank};
use crate::message::client::RequestError;
use crate::node::NodeId;
use crate::time::Moment;

/// Where a request goes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// This node is the proposer.
    Propose,
    Forward(NodeId),
    /// This owner passes the request to a proposer that this node can't reach.
    Relay(NodeId),
}

impl<C> Coordinator<C> {
    /// The route to a healthy proposer if there is one, and otherwise to any owner that can propose.
    pub(super) fn route(&mut self, request: &Request<C>, voters: &Voters, now: Moment) -> Result<Route, RequestError> {
        if !self.peers.detector.ranking.is_all_healthy()
            && let Some(route) = self.healthy_route(request, voters, now)
        {
            return Ok(route);
        }
        self.any_route(request, voters, now)
    }

    /// The route to the first owner in the preference list that is healthy for this node, or for an owner that can relay.
    pub(super) fn healthy_route(&mut self, request: &Request<C>, voters: &Voters, now: Moment) -> Option<Route> {
        if request.forwarded_by.is_some() && proposer_place(voters, self.node).is_none() {
            return None;
        }
        for place in voters.proposers.iter() {
            let owner = voters.node(place);
            if request.was_refused_by(owner) || self.peers.detector.ranking.rank(owner) == Rank::Sick {
                continue;
            }
            if self.peers.detector.ranking.is_isolated(owner, voters.proposer_nodes()) {
                // Keep probing the skipped owner, or its report of bad links would expire.
                self.peers.detector.watch(owner, Concern::Relay);
                continue;
            }
            if owner == self.node {
                let round = self.linearizable.rounds.get(&request.target.stored.slice());
                let linked = voters.places(|owner| owner == self.node || self.peers.is_linked(owner));
                if round.is_none_or(|round| round.unfit_cause(now).is_none()) && voters.is_quorum(linked) {
                    return Some(Route::Propose);
                }
            } else if !self.has_good_link(owner) {
                if let Some(relay) = self.relay_to(owner, request, voters) {
                    return Some(Route::Relay(relay));
                }
            } else if !self.is_ruled_out_by_sender(request, voters, place) {
                return Some(Route::Forward(owner));
            }
        }
        None
    }

    pub(super) fn has_good_link(&self, peer: NodeId) -> bool {
        let ranking = &self.peers.detector.ranking;
        // A sick node's own stalls make its links slow. It must still forward, or it would preempt its successor.
        let worst = if ranking.sickness.is_some() { Rank::SlowLink } else { Rank::Healthy };
        self.peers.is_linked(peer) && ranking.rank(peer) <= worst
    }

    /// An owner that has reported a good link to `proposer`. Proposing here instead would preempt a healthy proposer.
    fn relay_to(&mut self, proposer: NodeId, request: &Request<C>, voters: &Voters) -> Option<NodeId> {
        // An owner that has sent the request here has already found the proposer unfit.
        let is_from_owner = request.forwarded_by.is_some_and(|sender| voters.place(sender).is_some());
        if is_from_owner || request.is_relayed {
            return None;
        }
        // The proposer's links to the sender and to this node have both stalled, so a relay's link may stall too.
        let is_new_stall =
            self.peers.is_linked(proposer) && !self.peers.detector.ranking.slow_since.contains_key(&proposer);
        if is_new_stall && request.forwarded_by.is_some() && request.operation.is_retry {
            return None;
        }
        for place in voters.proposers.iter() {
            let relay = voters.node(place);
            if self.has_good_link(relay) && !request.was_refused_by(relay) {
                self.peers.detector.watch(relay, Concern::Relay);
                if self.peers.detector.ranking.can_relay(relay, proposer) {
                    return Some(relay);
                }
            }
        }
        None
    }

    /// The first owner in the preference list that can propose, however sick it is.
    /// Fails if every owner has refused or is down, or if the request was forwarded to a node that may not propose.
    fn any_route(&self, request: &Request<C>, voters: &Voters, now: Moment) -> Result<Route, RequestError> {
        let Coordinator { node, peers, linearizable, .. } = self;
        let may_propose = proposer_place(voters, *node).is_some();
        if !may_propose && request.forwarded_by.is_some() {
            return Err(RequestError::NotServing { node: *node, cause: "it does not propose for the key".to_owned() });
        }
        let linked = voters.places(|owner| owner == *node || peers.is_linked(owner));
        let mut refusal = request.refusals.last().map(|(_, error)| error);
        for place in voters.proposers.and(linked).iter() {
            let owner = voters.node(place);
            if owner == *node {
                // This node proposes if its store has not failed recently, and if it is connected to a quorum.
                if let Some(round) = linearizable.rounds.get(&request.target.stored.slice())
                    && let Some(cause) = round.unfit_cause(now)
                {
                    refusal = Some(cause);
                } else if voters.is_quorum(linked) {
                    return Ok(Route::Propose);
                }
            } else if !request.was_refused_by(owner) && !self.is_ruled_out_by_sender(request, voters, place) {
                return Ok(Route::Forward(owner));
            }
        }
        match refusal {
            // No other owner can take the request, so propose despite the full disk: the request may need no space.
            Some(RequestError::DiskFull { .. }) if may_propose => Ok(Route::Propose),
            Some(error) => Err(error.clone()),
            None => Err(RequestError::OwnersDown {
                required: voters.required,
                up: linked.len(),
                owners: voters.all().len(),
            }),
        }
    }

    /// Whether a request that was forwarded to this node must not be forwarded on to the owner at `place`.
    ///
    /// Senders try the owners in the order of the preference list, so the sender has already skipped those that come
    /// before this node. Forwarding the request back to one of them could form a loop.
    fn is_ruled_out_by_sender(&self, request: &Request<C>, voters: &Voters, place: usize) -> bool {
        let Some(sender) = request.forwarded_by else {
            return false;
        };
        let Some(local_place) = proposer_place(voters, self.node) else {
            return false;
        };
        if place >= local_place || request.is_relayed {
            return false;
        }
        let owner = voters.node(place);
        let ranking = &self.peers.detector.ranking;
        let is_healthy = ranking.is_monitored(owner) && ranking.is_healthy(owner);
        // The sender is itself earlier in the list, and has failed to propose. The request must only move down the
        // list, unless a sick sender has skipped its own successor, whom this node would preempt.
        if let Some(sender_place) = proposer_place(voters, sender)
            && sender_place < local_place
        {
            let is_successor_of_sick_sender = is_healthy && sender_place < place && !ranking.is_healthy(sender);
            return !is_successor_of_sick_sender;
        }
        // The sender may have skipped the owner only because the link between those two is bad. Allow the owner if it
        // is healthy for this node.
        !is_healthy
    }
}

/// A node's index in the preference list; `None` if the node may not propose: it is not an owner, or is a new owner to
/// which the key is still moving.
fn proposer_place(voters: &Voters, node: NodeId) -> Option<usize> {
    voters.place(node).filter(|place| voters.proposers.contains(*place))
}
