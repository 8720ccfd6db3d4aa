//! Commits a layout by Paxos among the members of the current layout (`src/layout/paxos/`).

use std::sync::Arc;
use std::time::Duration;

use cartwheel::layout::Epoch;
use cartwheel::membership::check_force_removal;
use cartwheel::message::client::{LayoutCommit, PlannedLayout, RequestError};
use cartwheel::message::layout::{LayoutPropose, LayoutPull};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use futures::future::join_all;

use super::layout::refused;
use super::{LayoutAdmin, flatten};
use crate::bridge::CallError;
use crate::cluster::{Follow, FollowChosen, Proposer, VOTE_TIMEOUT};

/// The error for a commit that another proposal has superseded. The winning epoch may still include `lost` nodes.
fn overtaken(epoch: &Epoch, lost: &[NodeId]) -> RequestError {
    let members = epoch.members.iter().map(|member| member.node);
    let lost = members.filter(|node| lost.contains(node));
    let lost: Vec<String> = lost.map(|node| node.to_string()).collect();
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
        let (ring, next) = match lost.is_empty() {
            true => self.plan().await?,
            false => self.plan_without(&lost).await?,
        };
        if !force && lost.is_empty() {
            self.check_ready(&mut ring.describe_plan(&next)).await?;
        }
        self.authorize(&ring)?;
        let moved = ring.describe_plan(&next).moved;
        let by = (self.node, self.clock.wall());
        let next = next.committed(&ring.layout().state().epoch, moved, by);
        let epoch = self.agree(&ring, &next, VOTE_TIMEOUT).await?;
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
    pub(super) async fn agree(&self, ring: &Ring, next: &Epoch, timeout: Duration) -> Result<Epoch, RequestError> {
        let epoch = match ring.may_propose(self.node, next) {
            true => self.clone().propose(next.clone(), timeout).await?,
            false => self.propose_through_a_member(ring, next).await?,
        };
        let state = ring.layout().state().next(epoch.clone());
        flatten(self.node, self.ring_actor.send(Follow(state)).await)?;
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
        let down = self.without_reply(members.filter(|node| !is_lost(node)));
        let down = down.await;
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
    pub(super) async fn propose(self, next: Epoch, timeout: Duration) -> Result<Epoch, RequestError> {
        let ring = self.ring.current();
        ring.check_next(&next)?;
        let voters = ring.voters(&next, self.members.current().list());
        let proposer = Proposer { node: self.node, peers: &self.peers, entropy: self.entropy.fork(), timeout };
        let (epoch, ballot) = proposer.propose(next, &voters).await?;
        let chosen = FollowChosen(ring.layout().state().next(epoch.clone()), ballot);
        flatten(self.node, self.ring_actor.send(chosen).await)?;
        Ok(epoch)
    }

    /// Asks a member to propose `next`. Only a voter knows whether a unanimous vote has superseded an earlier choice.
    async fn propose_through_a_member(&self, ring: &Ring, next: &Epoch) -> Result<Epoch, RequestError> {
        let gossip = self.members.current();
        let members = ring.layout().state().epoch.members.iter();
        let new = next.members.iter().filter(|new| !ring.is_in_epoch(new.node));
        let members = members.chain(new).filter(|member| ring.may_propose(member.node, next));
        let is_lost = |node| next.lineage.has_lost(node) || gossip.list().is_lost(node);
        for member in members.filter(|member| !is_lost(member.node)) {
            let epoch = next.clone();
            let proposed = LayoutPropose { epoch };
            let proposed = self.peers.call_within(member.node, proposed, PROPOSAL_TIMEOUT);
            match proposed.await {
                Ok(epoch) => return Ok(epoch),
                Err(CallError::Refused(error)) => return Err(error),
                Err(error) => tracing::debug!(%error, "a member could not propose a layout"),
            }
        }
        let cause = "no member replies: commit again once one is up".to_owned();
        Err(RequestError::LayoutUndecided { cause })
    }
}
