//! One attempt to have a value chosen: the proposer of Paxos.

use std::collections::BTreeSet;

use super::tally::{Outcome, Reply, Tally};
use super::{Accepted, Ballot, Promise, Refused, VotersMissing};
use crate::node::NodeId;

/// A value that can be proposed.
pub trait Value: Clone {
    /// Whether the proposer of this value must instead propose `accepted`, which a voter has accepted.
    fn must_adopt(&self, accepted: &Self) -> bool;

    /// Whether a voter that accepts this value discards `accepted`, which it has accepted earlier.
    fn replaces(&self, accepted: &Self) -> bool;
}

/// The acceptors of one Paxos instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Voters {
    pub nodes: Vec<NodeId>,
    /// A second group that has to agree too, as in the joint consensus of Raft (Ongaro and Ousterhout, 2014, section 6).
    pub former: Vec<NodeId>,
    /// The force-removed nodes, which never vote again.
    pub lost: BTreeSet<NodeId>,
    /// Whether all voters have to agree, starting with the first round.
    pub are_all_asked: bool,
}

impl Voters {
    pub fn majority(nodes: Vec<NodeId>, lost: BTreeSet<NodeId>) -> Self {
        let are_all_asked = false;
        Self { nodes, former: Vec::new(), lost, are_all_asked }
    }

    /// Voters that must be unanimous.
    pub fn all(nodes: Vec<NodeId>) -> Self {
        Self { nodes, former: Vec::new(), lost: BTreeSet::new(), are_all_asked: true }
    }

    pub fn first_round(&self) -> u64 {
        if self.are_all_asked { Ballot::FIRST_ROUND_OF_ALL } else { 1 }
    }
}

/// One proposer's attempt to have a value chosen, at one ballot.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Proposal<V> {
    ballot: Ballot,
    own: V,
    /// The value that a voter has accepted at the newest ballot. This value replaces the proposer's own value.
    adopted: Option<Accepted<V>>,
    state: ProposalState,
    voters: Voters,
    tally: Tally,
    /// The newest ballot that a voter has promised.
    newest: Ballot,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum ProposalState {
    Begun,
    Preparing,
    Accepting,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Request<V> {
    /// For [`Vote::promise`](super::Vote::promise).
    Prepare(Ballot),
    /// For [`Vote::accept`](super::Vote::accept).
    Accept(Ballot, V),
}

/// What the proposer does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProposalStep<V> {
    /// Send this request to these voters at once. Each request is returned only once.
    Send(Request<V>, Vec<NodeId>),
    Wait,
    /// This value is permanently chosen, and may be the value of another proposer.
    Chosen(V),
    /// The proposal has failed: another proposer has a newer ballot, or a unanimous round is needed. The proposer waits
    /// for a random time, so that two proposers don't preempt each other for ever, and retries with this round.
    Preempted {
        /// A round that is newer than all rounds that the voters have promised.
        round: u64,
    },
    /// The proposal has failed, since too few voters are available. A value that was sent in an accept request may
    /// still be chosen by a later proposal of any node.
    Missing(VotersMissing),
}

impl<V: Value> Proposal<V> {
    /// Begins an attempt to have `value` chosen by the voters. The first round is [`Voters::first_round`].
    pub fn begin(own: NodeId, round: u64, voters: Voters, value: V) -> Self {
        let ballot = Ballot { round, proposer: own };
        Self {
            ballot,
            own: value,
            adopted: None,
            state: ProposalState::Begun,
            tally: Tally::of(&voters, ballot),
            voters,
            newest: ballot,
        }
    }

    pub fn ballot(&self) -> Ballot {
        self.ballot
    }

    /// The proposer's next step. Call this after `begin`, and after each reply.
    pub fn step(&mut self) -> ProposalStep<V> {
        if self.state == ProposalState::Begun {
            return self.send(ProposalState::Preparing, Request::Prepare(self.ballot));
        }
        match self.tally.outcome() {
            Outcome::Open => ProposalStep::Wait,
            Outcome::Agreed if self.state == ProposalState::Preparing => {
                let request = Request::Accept(self.ballot, self.value());
                self.send(ProposalState::Accepting, request)
            }
            Outcome::Agreed => ProposalStep::Chosen(self.value()),
            Outcome::Preempted => ProposalStep::Preempted { round: self.next_round() },
            Outcome::VotesLost => ProposalStep::Preempted { round: self.next_round().max(Ballot::FIRST_ROUND_OF_ALL) },
            Outcome::Missing(missing) => ProposalStep::Missing(missing),
        }
    }

    fn value(&self) -> V {
        self.adopted.as_ref().map_or(&self.own, |own| &own.value).clone()
    }

    fn next_round(&self) -> u64 {
        self.newest.round.saturating_add(1)
    }

    fn send(&mut self, state: ProposalState, request: Request<V>) -> ProposalStep<V> {
        self.state = state;
        self.tally = Tally::of(&self.voters, self.ballot);
        ProposalStep::Send(request, self.tally.awaited())
    }

    /// Records a voter's reply to [`Request::Prepare`].
    pub fn on_promise(&mut self, voter: NodeId, reply: Result<Promise<V>, Refused>) {
        if self.state != ProposalState::Preparing {
            return;
        }
        match reply {
            Ok(promise) if promise.ballot == self.ballot => self.promised(voter, promise),
            Ok(_) => {}
            Err(refused) => self.refused(voter, refused),
        }
    }

    /// Counts a promise, and adopts the value with the newest ballot among those that must be adopted.
    fn promised(&mut self, voter: NodeId, promise: Promise<V>) {
        let accepted = promise.accepted.into_iter();
        let accepted = accepted.filter(|accepted| self.own.must_adopt(&accepted.value));
        let known = self.adopted.take().into_iter();
        self.adopted = known.chain(accepted).max_by_key(|known| known.ballot);
        self.tally.record(voter, Reply::Agreed);
    }

    /// Records a voter's reply to [`Request::Accept`].
    pub fn on_accepted(&mut self, voter: NodeId, reply: Result<Ballot, Refused>) {
        if self.state != ProposalState::Accepting {
            return;
        }
        match reply {
            Ok(ballot) if ballot == self.ballot => self.tally.record(voter, Reply::Agreed),
            Ok(_) => {}
            Err(refused) => self.refused(voter, refused),
        }
    }

    fn refused(&mut self, voter: NodeId, refused: Refused) {
        if let Refused::Preempted { promised } = refused {
            if promised < self.ballot {
                return; // A late reply to an earlier attempt.
            }
            self.newest = self.newest.max(promised);
        }
        self.tally.record(voter, Reply::Refused(refused));
    }

    /// Records that a voter does not reply to a request.
    pub fn on_silence(&mut self, voter: NodeId, request: &Request<V>) {
        let is_awaited = match request {
            Request::Prepare(ballot) => *ballot == self.ballot && self.state == ProposalState::Preparing,
            Request::Accept(ballot, _) => *ballot == self.ballot && self.state == ProposalState::Accepting,
        };
        if is_awaited {
            self.tally.record(voter, Reply::Silent);
        }
    }
}

#[cfg(test)]
mod tests;
