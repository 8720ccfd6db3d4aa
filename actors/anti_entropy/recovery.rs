//! The fences that precede the recovery and the transfer of registers (CONSENSUS.md, "Recovery").
//!
//! The exchanges that follow a fence are those of the jobs `repair`, `rebuild` and `rebalance`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::anti_entropy::repair::Exchanged;
use cartwheel::consensus::messages::register::{PromisesRaise, PromisesRaised, RecoveredPromises, SlicesLost};
use cartwheel::consensus::register::{Fence, FencePurpose, Fenced, Recovery, Round, Stage, Voters};
use cartwheel::message::client::{RepairNow, RequestError};
use cartwheel::message::hello::VERSION_OF_2_0;
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::store::SliceId;
use cartwheel::time::Moment;
use futures::future::join_all;

use crate::background::context::NodeContext;
use crate::bridge::CallError;
use crate::replica::AtReplica;

/// The wait after a start or a change of the layout, which doubles up to the longest one.
const FIRST_WAIT: Duration = Duration::from_millis(50);
const WAIT_MAX: Duration = Duration::from_secs(1);

/// Sets the fence of each slice whose recovery is due, as soon as all its owners are up.
pub async fn recover(node: Arc<NodeContext>) {
    let mut wait = FIRST_WAIT;
    loop {
        let changed = node.shards.ring.changed();
        match Fences(&node).begin_recoveries().await {
            // Without this request, the regular exchanges end the recovery a little later.
            Ok(true) => _ = node.peers.call(node.node, RepairNow {}).await,
            Ok(false) => {}
            Err(error) => tracing::debug!(%error, "could not begin the recovery of linearizable buckets"),
        }
        wait = if tokio::time::timeout(wait, changed).await.is_ok() { FIRST_WAIT } else { WAIT_MAX.min(2 * wait) };
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Fences<'a>(pub(crate) &'a NodeContext);

impl Fences<'_> {
    /// Sets the fences of the slices whose recovery needs one. Returns whether any fence was set.
    async fn begin_recoveries(self) -> Result<bool, RequestError> {
        let ring = self.0.ring();
        let stage = Stage::of(ring.layout().view());
        let members = self.0.members.current();
        let is_due = move |recovery: &Recovery| recovery.needs_fence(stage, |node| members.list().is_lost(node));
        let slices = self.slices_where(&ring, is_due).await?;
        Ok(!self.set(FencePurpose::Recovery, &ring, slices).await?.is_empty())
    }

    /// Whether this node has recovered all its slices with registers.
    pub(super) async fn are_recovered(self) -> bool {
        let left = self.slices_where(&self.0.ring(), |recovery| *recovery != Recovery::Done).await;
        left.is_ok_and(|left| left.is_empty())
    }

    async fn slices_where(
        self,
        ring: &Ring,
        passes: impl Fn(&Recovery) -> bool + Clone + Send + 'static,
    ) -> Result<Vec<SliceId>, RequestError> {
        let slices = ring.register_slices(self.0.node);
        if slices.is_empty() {
            return Ok(slices);
        }
        let filter = move |at: AtReplica<'_>, mut slices: Vec<SliceId>| {
            slices.retain(|slice| passes(at.machine.promises().recovery(*slice)));
            slices
        };
        Ok(self.0.shards.at_replicas(slices, |slice| *slice, filter).await?.concat())
    }

    /// Sets the fences of those slices for which enough owners reply.
    pub(super) async fn set(
        self,
        purpose: FencePurpose,
        ring: &Ring,
        slices: Vec<SliceId>,
    ) -> Result<Vec<Fenced>, RequestError> {
        if slices.is_empty() {
            return Ok(Vec::new());
        }
        let origins: Vec<_> = self.0.shards.replica_states.iter().map(|state| state.origin()).collect();
        let members = self.0.members.current();
        let mut fence = Fence::new((self.0.node, purpose), ring.layout(), slices, |node| members.list().is_lost(node));
        let stage = Stage::of(ring.layout().view());
        self.step(&mut fence, stage).await;
        let lost = self.step(&mut fence, stage).await;
        let fences = fence.finish();
        if fences.is_empty() {
            return Ok(fences);
        }
        let mut slices = BTreeSet::from_iter(fences.iter().map(|fenced| fenced.slice));
        // The operator has accepted the loss of force-removed owners, but not together with a lost disk.
        let is_removed = |owner| members.list().is_lost(owner);
        slices.retain(|slice| {
            ring.loses_majority(*slice, |owner| lost.contains(&owner) || is_removed(owner))
                && !ring.loses_majority(*slice, is_removed)
        });
        if !slices.is_empty() {
            let lost = Vec::from_iter(lost.iter().map(NodeId::to_string)).join(", ");
            tracing::error!(%lost, "a majority of the owners has lost its data: linearizable buckets may lack writes");
            // The recovery waits for this record: once it has ended, no store tells of the loss.
            if ring.active_version() >= VERSION_OF_2_0 {
                self.0.peers.call(self.0.node, SlicesLost { slices }).await.map_err(CallError::into_refusal)?;
            }
        }
        let clock = Arc::clone(&self.0.shards.clock);
        let note = move |at: AtReplica<'_>, fences: Vec<Fenced>| {
            let counts =
                at.machine.fenced((origins[at.shard.index()], purpose), fences.clone(), clock.now(), at.effects);
            if counts { fences } else { Vec::new() }
        };
        let fences = self.0.shards.at_replicas(fences, |fenced| fenced.slice, note).await?.concat();
        self.sync().await?;
        Ok(fences)
    }

    /// Runs one step of a fence at the owners. Returns the owners whose stores have lost writes.
    async fn step(self, fence: &mut Fence, stage: Stage) -> Vec<NodeId> {
        let call = async |(owner, rounds)| {
            Some((owner, self.0.peers.call(owner, PromisesRaise { stage, rounds }).await.ok()?))
        };
        let mut lost = Vec::new();
        for (owner, raised) in join_all(fence.requests().into_iter().map(call)).await.into_iter().flatten() {
            fence.replied(owner, &raised.rounds);
            lost.extend(raised.has_lost.then_some(owner));
        }
        fence.end_step();
        lost
    }

    /// Serves a step of a fence or of a catch-up.
    pub(crate) async fn raise(
        self,
        PromisesRaise { stage, mut rounds }: PromisesRaise,
    ) -> Result<PromisesRaised, RequestError> {
        let only_asks = rounds.iter().all(|(_, round)| *round == Round(0));
        let ring = self.0.ring();
        let node = self.0.node;
        if self.0.rebuild.is_rebuilding() && !self.0.rebuild.has_lost() {
            rounds.retain(|(slice, _)| self.has_met_owners(&ring, *slice));
        }
        let raise = move |at: AtReplica<'_>, rounds| {
            let rounds = at.machine.raise_promises((&ring, node), PromisesRaise { stage, rounds }, at.effects);
            (at.machine.recovered_among(&rounds), rounds)
        };
        let by_shard = self.0.shards.at_replicas(rounds, |(slice, _)| *slice, raise).await?;
        let mut rounds = Vec::new();
        let mut recovered = RecoveredPromises::default();
        for (shard_recovered, shard_rounds) in by_shard {
            rounds.extend(shard_rounds);
            recovered.rounds.extend(shard_recovered.rounds);
            recovered.origins.extend(shard_recovered.origins);
        }
        if !only_asks {
            self.sync().await?;
        }
        Ok(PromisesRaised { rounds, has_lost: self.0.rebuild.has_lost(), recovered: Some(recovered) })
    }

    /// Whether this node is connected to all other owners. An empty store learns only from a peer's greeting that it has
    /// replaced another store, and must not deny a loss before that.
    fn has_met_owners(self, ring: &Ring, slice: SliceId) -> bool {
        let (voters, members) = (Voters::of(ring.layout(), slice), self.0.members.current());
        let is_met = |owner| {
            owner == self.0.node
                || members.list().is_lost(owner)
                || self.0.peers.link(owner).is_some_and(|link| link.is_up())
        };
        voters.proposer_nodes().iter().copied().all(is_met)
    }

    /// Syncs the submitted promises, and makes all earlier votes visible to an exchange. Any synced write does both,
    /// since the store writes in order.
    async fn sync(self) -> Result<(), RequestError> {
        self.0.save_store_state().await
    }

    /// Counts an exchange for the recoveries that wait for it.
    pub(super) async fn exchanged(self, peer: NodeId, began: Moment, exchanged: &Exchanged) {
        let mut slices = self.0.ring().register_slices(self.0.node);
        slices.retain(|slice| exchanged.readable.contains(slice));
        if !slices.is_empty() {
            // A replica that restarts begins its recovery again.
            let count = move |at: AtReplica<'_>, slices| at.machine.exchanged(peer, began, slices);
            let _ = self.0.shards.at_replicas(slices, |slice| *slice, count).await;
        }
    }
}
