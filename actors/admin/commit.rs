//! Commits or cancels a layout change, by Paxos among the members of the current layout (`src/ring/layout/paxos/`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::cluster::{CancelError, CommandId, check_readiness, check_staying_owners};
use cartwheel::gossip::membership::PHI_DOWN;
use cartwheel::gossip::membership::check_force_removal;
use cartwheel::gossip::messages::clock::ClockQuery;
use cartwheel::message::client::{ClusterDescription, LayoutCommit, PlannedLayout, RequestError};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::Epoch;
use cartwheel::ring::messages::{CancelVote, LayoutPropose, LayoutPull, Readiness, ReadinessQuery};
use futures::future::join_all;
use futures::stream::{FuturesUnordered, StreamExt};

use super::layout::{refused, undecided};
use super::metadata::MetadataAdmin;
use super::{LayoutAdmin, flatten};
use crate::bridge::CallError;
use crate::ring::{Follow, FollowChosen, Proposer, VOTE_TIMEOUT};

/// The error for a commit that another proposal has superseded. The winning epoch may still include `lost` nodes.
fn overtaken(epoch: &Epoch, lost: &[NodeId]) -> RequestError {
    let members = epoch.members.iter().map(|member| member.node);
    let lost: Vec<String> = members.filter(|node| lost.contains(node)).map(|node| node.to_string()).collect();
    let force_remove = |are: &str, them: &str| {
        let names = lost.join(", ");
        format!(
            "{names} {are} there, so force-remove {them} with `cluster remove` (if that is refused, join a new node first); "
        )
    };
    let advice = match lost.len() {
        0 => String::new(),
        1 => force_remove("is still a member", "it"),
        _ => force_remove("are still members", "them"),
    };
    let number = epoch.number;
    let cause = format!(
        "commit superseded by another commit (perhaps an earlier one that seemed to fail), which is now epoch {number}: {advice}commit again once that epoch is stable"
    );
    RequestError::LayoutRefused { cause }
}

/// How long this node waits for a member that proposes a layout on this node's behalf.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

impl LayoutAdmin {
    /// Commits the next layout: with the staged changes, or without permanently lost members.
    pub(super) async fn commit(self, commit: LayoutCommit) -> Result<PlannedLayout, RequestError> {
        let LayoutCommit { without: lost, force } = commit;
        let (ring, next) = if lost.is_empty() { self.plan().await? } else { self.plan_without(&lost).await? };
        if !force && lost.is_empty() {
            self.check_plan(&mut ring.describe_plan(&next)).await?;
        }
        self.authorize(&ring)?;
        let moved = ring.describe_plan(&next).moved;
        let by = (self.node, self.clock.wall());
        let next = next.committed(&ring.layout().state().epoch, moved, by);
        let epoch = self.agree(&ring, &next, VOTE_TIMEOUT, 0).await?;
        let planned = ring.describe_plan(&epoch);
        match epoch.is_like(&next) {
            true => Ok(planned),
            false if epoch.number < next.number => Err(RequestError::LayoutRefused {
                cause: "the cluster metadata changed during the commit: commit again".to_owned(),
            }),
            false => Err(overtaken(&epoch, &lost)),
        }
    }

    /// Runs Paxos, then adopts and returns the chosen epoch, which may differ from `next`. `timeout` applies to each
    /// vote.
    pub(super) async fn agree(
        &self,
        ring: &Ring,
        next: &Epoch,
        timeout: Duration,
        lost_races: u64,
    ) -> Result<Epoch, RequestError> {
        let epoch = if ring.may_propose(self.node, next) {
            self.clone().propose(next.clone(), timeout, lost_races).await?
        } else {
            self.propose_through_a_member(ring, next).await?
        };
        let state = ring.layout().state().next(epoch.clone());
        flatten(self.node, self.ring_actor.send(Follow(state)).await).map_err(undecided)?;
        Ok(epoch)
    }

    /// Plans a layout of the surviving members. Fails if a `lost` node replies.
    async fn plan_without(&self, lost: &[NodeId]) -> Result<(Arc<Ring>, Epoch), RequestError> {
        self.exchange_members().await?;
        for node in lost {
            let checked = check_force_removal(*node, self.presence(*node).await);
            checked.map_err(|error| refused(&error))?;
        }
        let (ring, gossip) = (self.ring.current(), self.members.current());
        let is_lost = |node: &NodeId| lost.contains(node) || gossip.list().is_lost(*node);
        let members = ring.layout().members().iter().map(|member| member.node);
        let down = self.without_reply(members.filter(|node| !is_lost(node))).await;
        let lineage = self.entropy.fork().next_u64();
        let next = ring.plan_without(gossip.list(), (lost, &down), lineage);
        Ok((Arc::clone(&ring), next.map_err(|error| refused(&error))?))
    }

    async fn without_reply(&self, nodes: impl Iterator<Item = NodeId>) -> Vec<NodeId> {
        let asked = nodes.map(|node| async move {
            let reply = self.peers.call(node, LayoutPull {}).await;
            reply.is_err().then_some(node)
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Proposes `next` from this node, then adopts and returns the chosen epoch.
    pub(super) async fn propose(self, next: Epoch, timeout: Duration, lost_races: u64) -> Result<Epoch, RequestError> {
        let ring = self.ring.current();
        ring.check_next(&next)?;
        let voters = ring.voters(&next, self.members.current().list());
        let proposer = Proposer {
            node: self.node,
            peers: &self.peers,
            base: &ring.layout().state().epoch,
            ring: &self.ring,
            lost_races,
            entropy: self.entropy.fork(),
            timeout,
        };
        let (epoch, ballot) = proposer.propose(next, &voters).await.map_err(|error| {
            error.undecided(|voter| self.members.current().phi(voter, self.clock.now()) >= PHI_DOWN)
        })?;
        let chosen = FollowChosen(ring.layout().state().next(epoch.clone()), ballot);
        flatten(self.node, self.ring_actor.send(chosen).await).map_err(undecided)?;
        Ok(epoch)
    }

    /// Asks a member to propose `next`. Only a voter knows whether a unanimous vote has superseded an earlier choice.
    async fn propose_through_a_member(&self, ring: &Ring, next: &Epoch) -> Result<Epoch, RequestError> {
        let gossip = self.members.current();
        let members = ring.layout().state().epoch.members.iter();
        let new = next.members.iter().filter(|new| !ring.is_in_epoch(new.node));
        let members = members.chain(new).filter(|member| ring.may_propose(member.node, next));
        let is_lost = |node| next.lineage.has_lost(node) || gossip.list().is_lost(node);
        let mut may_be_proposed = false;
        for member in members.filter(|member| !is_lost(member.node)) {
            let epoch = next.clone();
            let proposed = LayoutPropose { epoch };
            let proposed = self.peers.call_within(member.node, proposed, PROPOSAL_TIMEOUT);
            match proposed.await {
                Ok(epoch) => return Ok(epoch),
                // An earlier member that did not reply may have had the layout chosen, which can cause this refusal.
                Err(CallError::Refused(error)) if may_be_proposed => return Err(undecided(error)),
                Err(CallError::Refused(error)) => return Err(error),
                Err(error) => tracing::debug!(%error, "a member could not propose a layout"),
            }
            may_be_proposed = true;
        }
        let cause = "no member replies: commit again once one is up".to_owned();
        Err(RequestError::LayoutUndecided { cause })
    }
}
impl MetadataAdmin {
    /// Cancels the layout change: the old members vote never to confirm it, and then choose the epoch that undoes it.
    pub(super) async fn cancel(self, command: CommandId, wait: Duration) -> Result<ClusterDescription, RequestError> {
        let layouts = &self.layouts;
        layouts.authorize_afresh().await?;
        layouts.exchange_members().await?;
        let ring = layouts.ring.current();
        // A late attempt must not cancel the next change.
        if ring.has_applied(command.request) {
            return Ok(layouts.describe());
        }
        ring.check_cancellable()?;
        self.vote_to_cancel(&ring).await?;
        let epoch = ring.layout().view().epoch;
        let ring = self
            .decide(self.deadlines(wait), |ring| ring.with_command(command, || Ok(ring.cancellation(epoch)?)))
            .await?;
        let unstaged = ring.unstaged(layouts.members.current().list());
        let added = layouts.members.add(unstaged).await;
        added.map_err(|_| RequestError::Restarted { node: layouts.node })?;
        Ok(layouts.describe())
    }

    async fn vote_to_cancel(&self, ring: &Ring) -> Result<(), CancelError> {
        let (layouts, epoch) = (&self.layouts, ring.layout().view().epoch);
        let voters = ring.change_voters(|node| layouts.members.current().list().is_lost(node));
        let ask = |node: &_| layouts.peers.call_within(*node, CancelVote { epoch }, VOTE_TIMEOUT);
        let mut votes: FuturesUnordered<_> = voters.iter().map(ask).collect();
        let (mut cancelled, mut confirmed) = (0, 0);
        while 2 * cancelled <= voters.len()
            && let Some(vote) = votes.next().await
        {
            match vote {
                Ok(Some(state)) => {
                    cancelled += 1;
                    // Paxos needs the newest revision. If this fails, the proposal fails too.
                    let _ = layouts.ring_actor.send(Follow(state)).await;
                }
                // The voter has refused to cancel, which counts as a vote to confirm the change.
                Ok(None) => confirmed += 1,
                Err(_) => {}
            }
        }
        ring.check_cancel_votes(cancelled, confirmed, voters.len())
    }
}

/// The timeout of a readiness query. It is short, so that an unresponsive node leaves time for the Paxos votes.
const REPLY_TIMEOUT: Duration = Duration::from_millis(500);

/// The time allowed for links to connect to a node that has just started.
const CONNECT_TIME: Duration = Duration::from_millis(1_500);
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl LayoutAdmin {
    /// Checks that the nodes of a plan are ready, and adds their disk usage to the plan.
    pub(super) async fn check_ready(&self, plan: &mut PlannedLayout) -> Result<(), RequestError> {
        let until = self.clock.now().after(CONNECT_TIME);
        loop {
            let replies = self.readiness_of(plan).await;
            for share in &mut plan.shares {
                share.disk = replies.get(&share.node).and_then(|reply| reply.disk);
            }
            match check_readiness(&plan.shares, &replies).and(check_staying_owners(plan, &replies)) {
                Err(error) if error.is_transient() && self.clock.now() < until => {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                checked => return Ok(checked?),
            }
        }
    }

    async fn readiness_of(&self, plan: &PlannedLayout) -> BTreeMap<NodeId, Readiness> {
        let nodes = plan.shares.iter().map(|share| share.node);
        let asked = nodes.map(|node| async move {
            let reply = self.peers.call_within(node, ReadinessQuery {}, REPLY_TIMEOUT);
            Some((node, reply.await.ok()?))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// This node's connected peers and disk usage. A closed on-demand link counts as connected if the peer is a member;
    /// a peer that waits to join must reply to a call.
    pub(super) async fn readiness(self) -> Readiness {
        let (ring, this) = (self.ring.current(), &self);
        let connected = self.peers.nodes().map(async |node| {
            let link = this.peers.link(node).filter(|link| link.is_up())?;
            if link.is_open() || ring.layout().member(node).is_some() {
                return Some(node);
            }
            this.peers.call_within(node, ClockQuery {}, REPLY_TIMEOUT / 2).await.ok().map(|_| node)
        });
        Readiness {
            connected: join_all(connected).await.into_iter().flatten().collect(),
            disk: self.store.upgrade().and_then(|store| store.disk_usage()),
        }
    }
}
