//! Paxos among the members of one epoch, to choose the next layout.
//!
//! This is the single-decree algorithm of Leslie Lamport's "Paxos Made Simple" (2001), section 2. A value is
//! chosen once a majority of the voters has accepted it at one ballot. Each proposer first asks a majority
//! for promises, and so learns of any value that may be chosen already. It then proposes that one.
//!
//! ```text
//!   Proposal ── Prepare(ballot) ──────► Vote::promise ─► save ─► Promise: the value accepted last
//!            ── Accept(ballot, value) ► Vote::accept ──► save ─► the ballot
//!   a majority accepted: Chosen(value), on every node that asks, for ever
//! ```
//!
//! The proposer's node asks for a [`ProposalStep`], sends its request to all voters at once, and hands over the
//! replies in any order; late ones and duplicates do no harm. A reply goes to the proposal that asked for it,
//! never to another one of the same node, since both may have the same ballot.
//!
//! A voter syncs its vote before it replies, and takes one request at a time: the next one gets the vote that
//! [`Unsaved::saved`] returned.
//!
//! A store that has lost its disk may have lost a vote, so it takes no part in majority rounds. If too many votes are
//! lost for a majority, the proposer continues with higher, *unanimous* rounds, in which all voters have to agree,
//! including those that have lost a vote:
//!
//! - A voter that promises a unanimous round accepts nothing in a majority round any more. So a value that no majority
//!   has chosen by then is never chosen in a majority round.
//! - A chosen value is known to a voter that has accepted it, unless all such voters have lost their disks. Then only
//!   its proposer may still learn of it. The proposer is a voter too, and does not follow the value once it has
//!   promised a unanimous round ([`Vote::is_past`]).
//!
//! A value can force-remove voters: it begins a lineage ([`Value`] distinguishes it from an ordinary value). All other
//! voters have to agree. Unlike an ordinary value, it takes effect only when its proposer follows it, and the proposer
//! must not have promised a newer ballot ([`Vote::is_preempted`]). So no ordinary proposal adopts such a value, and a
//! failed one never takes effect without its operator's knowledge.
//!
//! This module guarantees that no two nodes follow different values. The caller decides which nodes may vote, and how
//! the other nodes learn the value.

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
