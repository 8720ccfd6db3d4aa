//! The agreement of the stores of one epoch on the next one: of all proposed values, one is chosen.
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
//! A store that has lost its disk may have lost a vote. So it takes no part where a majority decides. Where too many
//! votes are lost for a majority, the proposer goes on with rounds of a higher order, in which *all* voters have to
//! agree, and those that have lost a vote may:
//!
//! - Each voter that promises such a round accepts nothing of a majority any more. So what a majority has not chosen
//!   by then is never chosen.
//! - What it has chosen is known to one that has accepted it, or all of these have lost their disks. Then only its
//!   proposer may still hear of it. This is a voter as well, and does not follow the value once it has promised a round
//!   of all ([`Vote::is_past`]).
//!
//! A value can leave voters out that are lost for good: it begins a lineage ([`Value`] tells it from an ordinary one). All
//! others have to agree. What they accept then is not in force, as an ordinary value would be: that begins when its
//! proposer follows it, and this must not have promised a newer ballot ([`Vote::is_preempted`]). So no ordinary proposal
//! adopts such a value, and one that has failed never takes effect behind the back of its operator.
//!
//! It promises that no two nodes follow different values. It leaves to others who may vote, and how the
//! nodes that did not propose hear of the value.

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
