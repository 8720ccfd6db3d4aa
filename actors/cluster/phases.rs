//! Advances the phases of a layout change (REPLICATION.md, "Layout epochs").
//!
//! ```text
//!   gossip: what each node has reached ─► the next phase ─► ring: saves it ─► gossip: this node has reached it
//!                                      └► a newer epoch ─► fetched from the node that has it
//! ```
//!
//! The logic is in `src/cluster/phases.rs`. If the actor restarts, the next round repeats the interrupted step.

use std::sync::Arc;
use std::time::Duration;

use actix::Addr;
use cartwheel::cluster::Rebalance;
use cartwheel::cluster::{ChangeVote, Reports};
use cartwheel::gossip::membership::Gossip;
use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::LayoutProgress;
use cartwheel::ring::layout::{LayoutState, Phase, View};
use futures::future::select_all;

use crate::bridge::Peers;
use crate::gossip::actor::Report;
use crate::gossip::members::Members;
use crate::ring::actor::{CastVote, Follow, RingActor};
use crate::ring::layout_transfer::pull_layout;
use crate::runtime::{Clock, Snapshot, post};

#[derive(Clone)]
pub struct Phases {
    pub node: NodeId,
    /// The longest time between two checks: no event tells that a silent node now counts as down.
    pub round: Duration,
    pub ring: Snapshot<Ring>,
    pub ring_actor: Addr<RingActor>,
    /// The progress that the nodes have gossiped.
    pub members: Members,
    pub peers: Peers,
    pub clock: Arc<dyn Clock>,
    /// This node's progress in transferring its new slices.
    pub rebalance: Snapshot<Rebalance>,
    /// The newest stable epoch in which this node had no records left to drain.
    pub drained_epoch: Snapshot<u64>,
}

impl Phases {
    pub(super) async fn watch_always(self) {
        let mut confirmed = 0;
        loop {
            let changed = self.changed();
            confirmed = self.confirm(confirmed).await.unwrap_or(confirmed);
            self.report(confirmed);
            match self.next().await {
                Some(state) => self.follow(state).await,
                None => _ = tokio::time::timeout(self.round, changed).await,
            }
        }
    }

    /// Resolves once the layout, a peer's progress or this node's progress has changed.
    fn changed(&self) -> impl Future + use<> {
        let changes = [
            self.ring.changed(),
            self.members.snapshot.changed(),
            self.rebalance.changed(),
            self.drained_epoch.changed(),
        ];
        select_all(changes.map(Box::pin))
    }

    /// Confirms the layout change once the new owners are ready. Returns the epoch if this call has confirmed it.
    async fn confirm(&self, confirmed: u64) -> Option<u64> {
        let ring = self.ring.current();
        let View { epoch, phase } = ring.layout().view();
        if phase != Phase::Copying || confirmed == epoch {
            return None;
        }
        let reports = Reports::of(&self.members.current(), self.clock.now());
        let is_new = ring.may_confirm(self.node, &reports.within(ring.layout().lineage()));
        let vote = ChangeVote { epoch, cancels: false };
        let voted = self.ring_actor.send(CastVote { vote, is_new }).await;
        matches!(voted, Ok(Ok(Some(_)))).then_some(epoch)
    }

    /// The layout that this node must adopt next.
    async fn next(&self) -> Option<LayoutState> {
        let ring = self.ring.current();
        let reports = Reports::of(&self.members.current(), self.clock.now());
        let state = ring.layout().state();
        let mut newer = reports.newer_than(state.epoch.revision());
        // In a large cluster, all nodes would otherwise open a link to the same node.
        newer.sort_by_key(|node| !self.peers.link(*node).is_some_and(|link| link.is_open()));
        for node in newer {
            if let Some(newer) = self.pull(node).await {
                return Some(newer);
            }
            // A push may have brought the layout meanwhile, and then none of the other nodes has news either.
            if !Arc::ptr_eq(&ring, &self.ring.current()) {
                return None;
            }
        }
        let phase = ring.phase_to_follow(&reports.within(ring.layout().lineage()))?;
        Some(state.clone().in_phase(phase))
    }

    async fn pull(&self, node: NodeId) -> Option<LayoutState> {
        match pull_layout(&self.peers, &self.ring.current(), node).await {
            Ok(None) => None,
            Ok(Some(state)) => {
                let ring = self.ring.read();
                let own = ring.layout().state();
                let next = own.leads_to(&state, self.node).then_some(state);
                next.and_then(|state| own.heard(state))
            }
            Err(error) => {
                tracing::debug!(peer = %node, %error, "could not fetch a newer layout");
                None
            }
        }
    }

    async fn follow(&self, state: LayoutState) {
        let view = state.view();
        let followed = self.ring_actor.send(Follow(state)).await;
        match followed.unwrap_or(Err(RequestError::Restarted { node: self.node })) {
            Ok(()) => {
                let View { epoch, phase } = view;
                tracing::info!(epoch, %phase, "the layout has changed");
            }
            Err(error) => {
                tracing::warn!(%error, "could not save a layout");
                tokio::time::sleep(self.round).await;
            }
        }
    }

    /// Publishes this node's saved layout and transfer progress.
    fn report(&self, confirmed: u64) {
        let ring = self.ring.current();
        let gossip = self.members.current();
        let missing = self.rebalance.read().missing(&ring, gossip.list(), self.node);
        let progress = ring.progress(missing, confirmed, **self.drained_epoch.read());
        if progress_of(&gossip, self.node) != Some(progress) {
            post(&self.members.actor, Report(progress));
        }
    }
}

fn progress_of(gossip: &Gossip, node: NodeId) -> Option<LayoutProgress> {
    let published = gossip.list().get(node)?.published.as_ref()?;
    Some(published.profile.progress)
}
