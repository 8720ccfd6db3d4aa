//! Two proposers, three voters and the network between them.

use std::collections::BTreeSet;

use super::super::{Ballot, Promise, Proposal, ProposalStep, Request, Vote, Voters};
use crate::node::NodeId;
use crate::ring::layout::paxos::Value;

/// A ballot older than every ballot in the model.
const OLDEST: Ballot = Ballot { round: 0, proposer: NodeId(0) };

/// The marker for a node that has learned two different chosen values.
const DISAGREED: char = '!';

/// A bug that the search must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// A proposer keeps its own value, whatever the voters have accepted.
    AcceptedValuesAreIgnored,
    /// Of several accepted values, a proposer takes the first that it hears of.
    AnyAcceptedValueIsTaken,
    /// A voter loses its promises in a crash.
    PromisesAreNotSaved,
    /// A voter promises the same ballot to more than one proposal.
    BallotsArePromisedTwice,
    /// A voter that has lost its disk keeps voting as if it had never voted.
    LostVotesCount,
    /// A majority decides a round that must be unanimous.
    MajoritiesOfAll,
    /// A proposer follows a value that a majority has chosen, although a unanimous round has begun since.
    LateMajoritiesCount,
    /// A proposer begins a lineage though it has voted again since.
    LateLineagesCount,
    /// A voter that accepts a lineage forgets the ordinary value that it has accepted.
    LineagesReplaceValues,
}

/// One state of the proposers, the voters and the network.
#[derive(Clone, Debug, Hash)]
pub struct Cluster {
    proposers: [Proposer; 2],
    voters: [Voter; 3],
    accepts: Vec<Accept>,
    /// How many disks may still be lost.
    losses: u8,
}

#[derive(Clone, Debug, Hash)]
struct Proposer {
    own: char,
    /// The value that the proposer proposes when it retries.
    next: char,
    ballot: Ballot,
    retries: u8,
    proposal: Proposal<char>,
    is_preparing: bool,
}

#[derive(Clone, Debug, Default, Hash)]
struct Voter {
    memory: Vote<char>,
    disk: Vote<char>,
    has_lost: bool,
    /// The value that the voter's node follows. A node that follows a value no longer votes.
    follows: Option<char>,
}

/// A request to accept a value. The request stays in the network for ever.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Accept {
    ballot: Ballot,
    value: char,
    proposer: usize,
    accepted_by: [bool; 3],
    is_followed: bool,
}

/// An event that can happen next. Proposers, voters and requests are named by their index.
#[derive(Clone, Copy, Debug)]
pub enum Event {
    Prepare { proposer: usize, voter: usize },
    Accept { request: usize, voter: usize },
    Hear { request: usize },
    Crash { voter: usize },
    Lose { voter: usize },
    Retry { proposer: usize, with_all: bool },
}

impl Cluster {
    /// The given nodes propose `a` and `b` in round 1. Each node may retry as often as `retries` says, and `losses`
    /// disks may be lost.
    pub fn new(nodes: [u64; 2], retries: [u8; 2], losses: u8) -> Self {
        Self::proposing([['a'; 2], ['b'; 2]], nodes, retries, losses)
    }

    /// The same cluster with other values: for each proposer, its first value and its value for a retry.
    pub fn proposing(values: [[char; 2]; 2], nodes: [u64; 2], retries: [u8; 2], losses: u8) -> Self {
        let proposer = |at: usize| {
            let (round, proposer) = (1, NodeId(nodes[at]));
            Proposer::begin(values[at], Ballot { round, proposer }, retries[at])
        };
        Self { proposers: [proposer(0), proposer(1)], voters: Default::default(), accepts: Vec::new(), losses }
    }

    pub fn events(&self) -> Vec<Event> {
        let mut events = Vec::new();
        for voter in 0..self.voters.len() {
            let preparing = (0..2).filter(|at| self.proposers[*at].is_preparing);
            events.extend(preparing.map(|proposer| Event::Prepare { proposer, voter }));
            let requests = 0..self.accepts.len();
            events.extend(requests.map(|request| Event::Accept { request, voter }));
            events.push(Event::Crash { voter });
            events.extend((self.losses > 0).then_some(Event::Lose { voter }));
        }
        events.extend((0..self.accepts.len()).map(|request| Event::Hear { request }));
        for proposer in (0..2).filter(|at| self.may_retry(&self.proposers[*at])) {
            let with_all = false;
            events.push(Event::Retry { proposer, with_all });
            let with_all = true;
            let mut voters = self.voters.iter();
            let may_need_all = voters.any(|voter| voter.has_lost || voter.memory.is_past(OLDEST));
            events.extend(may_need_all.then_some(Event::Retry { proposer, with_all }));
        }
        events
    }

    fn may_retry(&self, proposer: &Proposer) -> bool {
        proposer.retries > 0 && self.voters[proposer.place()].follows.is_none()
    }

    /// The state after an event; `None` if the event changes nothing.
    pub fn after(&self, event: Event, mistake: Option<Mistake>) -> Option<Self> {
        match event {
            Event::Prepare { proposer, voter } => self.prepared(proposer, voter, mistake),
            Event::Accept { request, voter } => self.accepted(request, voter, mistake),
            Event::Hear { request } => self.heard(request, mistake),
            Event::Crash { voter } => self.crashed(voter),
            Event::Lose { voter } => self.lost(voter),
            Event::Retry { proposer, with_all } => {
                let mut next = self.clone();
                next.proposers[proposer].retry(with_all);
                Some(next)
            }
        }
    }

    fn prepared(&self, proposer: usize, voter: usize, mistake: Option<Mistake>) -> Option<Self> {
        let ballot = self.proposers[proposer].ballot;
        let (vote, promise) = self.voters[voter].promise(ballot, mistake)?;
        let mut next = self.clone();
        if mistake != Some(Mistake::PromisesAreNotSaved) {
            next.voters[voter].disk = vote.clone();
        }
        next.voters[voter].memory = vote;
        let own = &mut next.proposers[proposer];
        own.proposal.on_promise(node(voter), Ok(promise.clone()));
        if mistake == Some(Mistake::MajoritiesOfAll) && ballot.is_of_all() {
            own.proposal.on_promise(node((voter + 1) % 3), Ok(promise));
        }
        next.send(proposer);
        Some(next)
    }

    fn accepted(&self, request: usize, voter: usize, mistake: Option<Mistake>) -> Option<Self> {
        let accept = &self.accepts[request];
        if !self.voters[voter].takes_part(accept.ballot, mistake) {
            return None;
        }
        let vote = &self.voters[voter].memory;
        let unsaved = vote.accept(accept.ballot, accept.value).ok()?;
        let mut vote = unsaved.saved().0;
        if mistake == Some(Mistake::LineagesReplaceValues) {
            let unsaved = Vote::default().accept(accept.ballot, accept.value).ok()?;
            vote = unsaved.saved().0;
        }
        if accept.accepted_by[voter] && self.voters[voter].memory == vote && self.voters[voter].disk == vote {
            return None;
        }
        let mut next = self.clone();
        next.voters[voter].disk = vote.clone();
        next.voters[voter].memory = vote;
        next.accepts[request].accepted_by[voter] = true;
        Some(next)
    }

    /// The proposer gets all replies so far, and follows the value if it is chosen.
    fn heard(&self, request: usize, mistake: Option<Mistake>) -> Option<Self> {
        let accept = &self.accepts[request];
        let own = &self.proposers[accept.proposer];
        let mut proposal = own.proposal.clone();
        let agreed = accept.accepted_by.iter().filter(|accepted| **accepted);
        let is_enough = mistake == Some(Mistake::MajoritiesOfAll) && agreed.count() >= 2;
        for voter in (0..3).filter(|voter| is_enough || accept.accepted_by[*voter]) {
            proposal.on_accepted(node(voter), Ok(accept.ballot));
        }
        let ProposalStep::Chosen(value) = proposal.step() else {
            return None;
        };
        let voter = &self.voters[own.place()];
        let is_late = voter.memory.is_past(accept.ballot);
        let is_late = is_late && mistake != Some(Mistake::LateMajoritiesCount);
        if is_late || voter.follows == Some(value) || !voter.may_follow(own, accept, mistake) {
            return None;
        }
        let mut next = self.clone();
        next.accepts[request].is_followed = true;
        // Mark a violation if the node followed another value before, or if it no longer proposes a lineage.
        let is_wanted = lost(value).is_none() || lost(own.own).is_some();
        next.voters[own.place()].follows = match voter.follows {
            None if is_wanted => Some(value),
            _ => Some(DISAGREED),
        };
        Some(next)
    }

    /// A voter loses its disk, which also ends the proposals of the voter's node.
    fn lost(&self, voter: usize) -> Option<Self> {
        let own = &self.voters[voter];
        let has_voted = own.memory != Vote::default() || own.follows.is_some();
        has_voted.then(|| {
            let mut next = self.clone();
            next.losses -= 1;
            next.voters[voter] = Voter { has_lost: true, ..Voter::default() };
            let proposers = next.proposers.iter_mut();
            for proposer in proposers.filter(|proposer| proposer.place() == voter) {
                proposer.end();
            }
            next
        })
    }

    fn crashed(&self, voter: usize) -> Option<Self> {
        let Voter { memory, disk, .. } = &self.voters[voter];
        let forgets = memory != disk;
        forgets.then(|| {
            let mut next = self.clone();
            next.voters[voter].memory = disk.clone();
            next
        })
    }

    /// Sends the accept request once the proposer has enough promises.
    fn send(&mut self, proposer: usize) {
        let own = &mut self.proposers[proposer];
        if let ProposalStep::Send(Request::Accept(ballot, value), _) = own.proposal.step() {
            own.is_preparing = false;
            self.accepts.push(Accept { ballot, value, proposer, accepted_by: [false; 3], is_followed: false });
            self.accepts.sort();
        }
    }

    /// Whether all voters that follow a value follow the same value, except force-removed voters. Unless a disk was
    /// lost, also checks that at most one ordinary value is chosen, and that no lineage begins after a later choice.
    pub fn is_agreed(&self) -> bool {
        let lost: BTreeSet<usize> = self.voters.iter().filter_map(|voter| lost(voter.follows?)).collect();
        let mut followed = (0..3).filter(|voter| !lost.contains(voter)).filter_map(|voter| self.voters[voter].follows);
        let first = followed.next();
        let is_followed = first != Some(DISAGREED) && followed.all(|value| Some(value) == first);
        let has_lost = self.voters.iter().any(|voter| voter.has_lost);
        is_followed && (has_lost || self.is_chosen_once(first) && !self.has_late_lineage())
    }

    fn has_late_lineage(&self) -> bool {
        let mut accepts = self.accepts.iter();
        let begun = accepts.rfind(|accept| accept.is_followed && lost(accept.value).is_some());
        let mut accepts = self.accepts.iter();
        begun.is_some_and(|begun| accepts.any(|accept| accept.ballot > begun.ballot && accept.accepted_by == [true; 3]))
    }

    fn is_chosen_once(&self, followed: Option<char>) -> bool {
        let followed = followed.filter(|value| lost(*value).is_none());
        let has_majority = |accept: &&Accept| {
            let voters = accept.accepted_by.iter();
            let required = if accept.ballot.is_of_all() { 3 } else { 2 };
            voters.filter(|accepted| **accepted).count() >= required
        };
        let mut chosen = self.accepts.iter().filter(|accept| lost(accept.value).is_none()).filter(has_majority);
        let first = chosen.next().map(|accept| accept.value);
        chosen.all(|accept| Some(accept.value) == first) && (followed.is_none() || followed == first)
    }
}

impl Proposer {
    fn begin([own, next]: [char; 2], mut ballot: Ballot, retries: u8) -> Self {
        let voters = match lost(own) {
            Some(lost) => Voters::all((0..3).filter(|at| *at != lost).map(node).collect()),
            None => Voters::majority((0..3).map(node).collect(), BTreeSet::new()),
        };
        ballot.round = ballot.round.max(voters.first_round());
        let mut proposal = Proposal::begin(ballot.proposer, ballot.round, voters, own);
        std::assert_matches!(proposal.step(), ProposalStep::Send(Request::Prepare(_), _));
        Self { own, next, ballot, retries, proposal, is_preparing: true }
    }

    /// The index of the proposer's node among the voters.
    fn place(&self) -> usize {
        usize::try_from(self.ballot.proposer.0).unwrap_or(0)
    }

    fn retry(&mut self, with_all: bool) {
        self.ballot.round += 1;
        if with_all {
            self.ballot.round = self.ballot.round.max(Ballot::FIRST_ROUND_OF_ALL);
        }
        *self = Self::begin([self.next; 2], self.ballot, self.retries - 1);
    }

    /// Ends the proposer's process, so that the proposer receives no more replies.
    fn end(&mut self) {
        self.is_preparing = false;
        self.proposal = Proposal::begin(self.ballot.proposer, 0, Voters::default(), self.own);
    }
}

impl Voter {
    /// A node never leaves a new lineage, and a proposer begins a lineage only if it has promised no newer ballot.
    fn may_follow(&self, proposer: &Proposer, accept: &Accept, mistake: Option<Mistake>) -> bool {
        let is_late = self.memory.is_preempted(accept.ballot);
        let is_late = is_late && mistake != Some(Mistake::LateLineagesCount);
        match lost(accept.value) {
            Some(lost) => self.follows.is_none() && !is_late && lost != proposer.place(),
            None => self.follows.is_none_or(|value| self::lost(value).is_none()),
        }
    }

    fn takes_part(&self, ballot: Ballot, mistake: Option<Mistake>) -> bool {
        let remembers = !self.has_lost || mistake == Some(Mistake::LostVotesCount);
        self.follows.is_none() && (remembers || ballot.is_of_all())
    }

    fn promise(&self, ballot: Ballot, mistake: Option<Mistake>) -> Option<(Vote<char>, Promise<char>)> {
        if !self.takes_part(ballot, mistake) {
            return None;
        }
        let promised = self.memory.promise(ballot);
        let Ok(unsaved) = promised else {
            let twice = mistake == Some(Mistake::BallotsArePromisedTwice);
            let accepted = Vec::new();
            return twice.then(|| (self.memory.clone(), Promise { ballot, accepted }));
        };
        let (vote, mut promise) = unsaved.saved();
        match (mistake, &mut promise.accepted) {
            (Some(Mistake::AcceptedValuesAreIgnored), accepted) => accepted.clear(),
            (Some(Mistake::AnyAcceptedValueIsTaken), accepted) => {
                accepted.iter_mut().for_each(|own| own.ballot = OLDEST);
            }
            _ => {}
        }
        Some((vote, promise))
    }
}

fn node(voter: usize) -> NodeId {
    NodeId(voter as u64)
}
/// Capital letters begin a lineage: `A` without the first voter, `C` and `D` without the last.
impl Value for char {
    fn must_adopt(&self, accepted: &Self) -> bool {
        self == accepted || self.replaces(accepted) && (lost(*self) != lost(*accepted) || lost(*self).is_none())
    }

    fn replaces(&self, accepted: &Self) -> bool {
        lost(*self).is_some() == lost(*accepted).is_some()
    }
}

/// The voter that a value force-removes.
pub fn lost(value: char) -> Option<usize> {
    match value {
        'A' => Some(0),
        'C' | 'D' => Some(2),
        _ => None,
    }
}
