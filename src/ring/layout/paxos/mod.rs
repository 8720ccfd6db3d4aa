//! Paxos among the members of one epoch, to choose the next layout.
//!
//! This is the single-decree algorithm of Leslie Lamport's "Paxos Made Simple" (2001), section 2. A value is chosen
//! once a majority of the voters has accepted it at one ballot. Each proposer first asks a majority for promises. If
//! the promises show a value that may be chosen already, the proposer proposes that value.
//!
//! ```text
//!   Proposal ── Prepare(ballot) ──────► Vote::promise ─► save ─► Promise: the value accepted last
//!            ── Accept(ballot, value) ► Vote::accept ──► save ─► the ballot
//!   a majority accepted: Chosen(value), on every node that asks, for ever
//! ```
//!
//! The proposer's node asks the proposal for a [`ProposalStep`], sends the step's request to all voters at once, and
//! passes the replies back in any order. Late and duplicate replies do no harm. A reply must go to the proposal that
//! sent the request, never to another proposal of the same node, since both proposals may have the same ballot.
//!
//! A voter syncs its vote before it replies, and handles one request at a time: the next request uses the vote that
//! [`Unsaved::saved`] returned.
//!
//! A voter that has lost its disk may have lost a vote, and takes no part in majority rounds. If too many votes are
//! lost for a majority, the proposer continues with higher, *unanimous* rounds, in which all voters have to agree,
//! including voters that have lost a vote:
//!
//! - A voter that promises a unanimous round accepts nothing in a majority round any more. So a value that no majority
//!   has chosen by then is never chosen in a majority round.
//! - A chosen value is known to a voter that has accepted it, unless all such voters have lost their disks. Then only
//!   its proposer may still learn of it. The proposer is a voter too, and does not follow the value once it has
//!   promised a unanimous round ([`Vote::is_past`]).
//!
//! A value that force-removes voters begins a lineage ([`Value`] distinguishes such a value from an ordinary value),
//! and all other voters have to agree. A new lineage takes effect only when its proposer follows it, and the proposer
//! must not have promised a newer ballot ([`Vote::is_preempted`]). No ordinary proposal therefore adopts a new lineage,
//! and a failed proposal of a lineage never takes effect without the operator's knowledge.
//!
//! This module guarantees that no two nodes follow different values. The caller decides which nodes may vote, and how
//! the other nodes learn the value.
//!
//! A voter that has lost its vote can't copy one from the other voters: it would not learn of a promise that only it
//! has given, and that a proposer still counts.

mod ballot;
mod proposal;
mod tally;
mod vote;

pub use ballot::Ballot;
pub use proposal::{Proposal, ProposalStep, Request, Value, Voters};
pub use tally::VotersMissing;
pub use vote::{Accepted, Promise, Refused, Unsaved, Vote};

#[cfg(test)]
mod exploration;
