//! The Paxos proposer: proposes the next epoch of the layout to the members of the current epoch.

use std::rc::Rc;
use std::time::Duration;

use cartwheel::entropy::Entropy;
use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::paxos::{Ballot, Proposal, ProposalStep, Request, Voters, VotersMissing};
use cartwheel::ring::layout::{Epoch, MetadataDelta, Revision};
use cartwheel::ring::messages::LayoutPrepare;
use futures::StreamExt;
use futures::stream::FuturesUnordered;

use super::layout_transfer::ask_to_accept;
use crate::bridge::Peers;
use crate::runtime::Snapshot;

/// The most Paxos attempts per request. Another proposer may preempt an attempt.
const ATTEMPTS: usize = 10;

/// The longest backoff between attempts.
const PAUSE_MAX_MS: u64 = 200;

/// The timeout of a vote, unless the caller needs the outcome sooner.
pub const VOTE_TIMEOUT: Duration = Duration::from_secs(2);

/// Why no epoch was chosen.
#[derive(Debug, thiserror::Error)]
pub enum ProposalError {
    /// Too few members can vote.
    #[error(transparent)]
    Missing(#[from] VotersMissing),
    /// Competing proposals preempted every Paxos attempt, or one of them was chosen.
    #[error("other proposals came first: try again")]
    Preempted,
}

impl ProposalError {
    /// Converts this error to `LayoutUndecided`, with advice. `is_down` says whether gossip shows a member as down.
    pub fn undecided(self, is_down: impl Fn(NodeId) -> bool) -> RequestError {
        let cause = match &self {
            Self::Missing(missing) => format!("{missing}: {}", missing.advice(is_down)),
            Self::Preempted => self.to_string(),
        };
        RequestError::LayoutUndecided { cause }
    }
}

pub struct Proposer<'a> {
    pub node: NodeId,
    pub peers: &'a Peers,
    /// The epoch that the proposal follows.
    pub base: &'a Epoch,
    pub ring: &'a Snapshot<Ring>,
    /// The races that the command has lost. Each raises its first round, so that no node loses all races.
    pub lost_races: u64,
    /// Jitter for the retries of competing proposers.
    pub entropy: Box<dyn Entropy + Send>,
    pub timeout: Duration,
}

impl Proposer<'_> {
    /// Runs Paxos. Returns the chosen epoch, which may come from another proposer, and the winning ballot.
    pub async fn propose(mut self, epoch: Epoch, voters: &Voters) -> Result<(Epoch, Ballot), ProposalError> {
        let mut round = voters.first_round() + self.lost_races;
        for _ in 0..ATTEMPTS {
            let proposal = Proposal::begin(self.node, round, voters.clone(), epoch.clone());
            let ballot = proposal.ballot();
            match self.attempt(epoch.after, proposal).await {
                ProposalStep::Chosen(epoch) => return Ok((epoch, ballot)),
                ProposalStep::Missing(missing) => return Err(missing.into()),
                ProposalStep::Preempted { round: next } => round = next,
                ProposalStep::Send(..) | ProposalStep::Wait => {}
            }
            let pause = self.entropy.next_u64() % PAUSE_MAX_MS;
            let changed = self.ring.changed();
            if self.ring.read().layout().state().epoch.revision() == epoch.after {
                let _ = tokio::time::timeout(Duration::from_millis(pause), changed).await;
            }
            if self.ring.read().layout().state().epoch.revision() != epoch.after {
                break;
            }
        }
        Err(ProposalError::Preempted)
    }

    /// Runs one Paxos attempt until the proposal is chosen or fails.
    async fn attempt(&self, after: Revision, mut proposal: Proposal<Epoch>) -> ProposalStep<Epoch> {
        let mut replies = FuturesUnordered::new();
        loop {
            match proposal.step() {
                ProposalStep::Send(request, voters) => {
                    let delta = match &request {
                        Request::Accept(_, epoch) => MetadataDelta::between(self.base, epoch),
                        Request::Prepare(_) => None,
                    };
                    let request = Rc::new((request, delta));
                    let asked = voters.into_iter().map(|voter| self.ask(voter, after, Rc::clone(&request)));
                    replies = asked.collect();
                }
                ProposalStep::Wait => match replies.next().await {
                    Some(reply) => reply(&mut proposal),
                    None => return ProposalStep::Wait,
                },
                end => return end,
            }
        }
    }

    /// Sends a request to a voter. Returns a closure that applies the voter's reply to the proposal.
    async fn ask(
        &self,
        voter: NodeId,
        after: Revision,
        request: Rc<(Request<Epoch>, Option<MetadataDelta>)>,
    ) -> Box<dyn FnOnce(&mut Proposal<Epoch>)> {
        match &*request {
            (Request::Prepare(ballot), _) => {
                let prepare = LayoutPrepare { after, ballot: *ballot };
                let reply = self.peers.call_within(voter, prepare, self.timeout).await;
                Box::new(move |proposal| match reply {
                    Ok(reply) => proposal.on_promise(voter, reply),
                    Err(_) => proposal.on_silence(voter, &request.0),
                })
            }
            (Request::Accept(ballot, epoch), delta) => {
                let reply = ask_to_accept(self.peers, voter, (epoch, delta.as_ref()), *ballot, self.timeout).await;
                Box::new(move |proposal| match reply {
                    Ok(reply) => proposal.on_accepted(voter, reply),
                    Err(_) => proposal.on_silence(voter, &request.0),
                })
            }
        }
    }
}
