//! Anti-entropy: owners compare their trees, and pull the records that they lack (REPLICATION.md, section 6).
//!
//! ```text
//!   owner ── TreeRoots ───► another owner      which slices differ
//!         ── TreeChildren ►                    … which quarter of them, down to the leaves
//!         ── RecordsPull ─►                    the records there that this node lacks
//!   replica ◄── merges ──
//! ```
//!
//! Each node pulls from every peer in turn, so each direction of a pair is an exchange of its own. A restart
//! loses the one in progress, which is repeated in the next turn of its peer.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message, MessageResult,
    SpawnHandle, Supervised, WrapFuture,
};
use cartwheel::counters::ScrubCounters;
use cartwheel::gc::{Closing, Forgetting, SliceClocks};
use cartwheel::layout::{Phase, View};
use cartwheel::message::client::{Repair, RepairChange, RepairDescription, RequestError};
use cartwheel::node::NodeId;
use cartwheel::repair::{Compared, Comparisons, Exchanged, Proofs};
use cartwheel::ring::Ring;
use cartwheel::store::ReplicaStore;
use cartwheel::time::Moment;
use cartwheel::transfer::{SliceState, Takeover};
use cartwheel::version::Origin;

use super::comparison::ComparisonError;
use crate::bridge::{Peers, Router};
use crate::cluster::{Members, RingActor, SaveMark};
use crate::runtime::{Board, RangeReader, Snapshot, StoreRebuild};
use crate::shard::ShardDispatcher;

/// The longest time until the actor looks whether its store is to be rebuilt.
const WAIT_STEP: Duration = Duration::from_secs(1);

/// The time between two comparisons while this node copies slices that it takes over.
const COPY_PAUSE: Duration = Duration::from_millis(100);

/// The dependencies of anti-entropy.
#[derive(Clone)]
pub struct AntiEntropyParts {
    /// This node.
    pub node: NodeId,
    /// The time between two comparisons.
    pub round: Duration,
    /// The longest life of an attempt of a write.
    pub write_life: Duration,
    /// The rate at which all records are read again.
    pub scrub_bytes_per_second: u64,
    /// The rests of a planned move, against those of a rebuild.
    pub move_rest_factor: u32,
    /// What may be forgotten: written here, read by the scrub.
    pub forgettable: Snapshot<SliceClocks>,
    /// The origins that records wait for: written by the scrub, and taken here.
    pub awaited: Arc<Board<BTreeSet<Origin>>>,
    /// The partitions that the scrub could not read in this pass or the last one.
    pub unreadable: Arc<Board<BTreeSet<u16>>>,
    /// The last complete pass of the scrub.
    pub scrubbed: Arc<Board<Option<ScrubCounters>>>,
    /// Whether the store is new, and may lack acknowledged writes.
    pub rebuild: Arc<StoreRebuild>,
    /// What it has copied of the slices that it takes over.
    pub takeover: Arc<Board<Takeover>>,
    /// Marks the store once it has them.
    pub ring_actor: Addr<RingActor>,
    /// The other owners.
    pub peers: Peers,
    /// What the members have published.
    pub members: Members,
    /// Those that deliver what this node has missed: a comparison would bring the same records again.
    pub delivering: Arc<Board<BTreeSet<NodeId>>>,
    /// The replicas, which have the trees.
    pub shards: Arc<ShardDispatcher>,
    /// Reads the records that differ.
    pub ranges: Addr<RangeReader>,
    /// Tells the disk usage.
    pub store: Weak<dyn ReplicaStore>,
}

/// Compares the trees of this node with those of its peers.
pub struct AntiEntropyActor {
    pub(super) parts: AntiEntropyParts,
    comparisons: Comparisons,
    pub(super) forgetting: Forgetting,
    closing: Closing,
    proofs: Proofs,
    /// The view of the layout and the peers with which the last three began.
    following: (View, Vec<NodeId>),
    step: Step,
}

enum Step {
    Comparing,
    /// Until the next comparison begins.
    Waiting(SpawnHandle),
    Paused,
}

impl AntiEntropyActor {
    /// Anti-entropy that has compared nothing yet.
    pub fn new(parts: AntiEntropyParts) -> Self {
        let ring = parts.shards.ring.current();
        let others = parts.others(&ring);
        Self {
            comparisons: Comparisons::new(parts.node, parts.round, others.clone()),
            forgetting: Forgetting::new(parts.write_life, others.clone()),
            closing: Closing::default(),
            proofs: Proofs::default(),
            following: (ring.layout().view(), others),
            parts,
            step: Step::Paused,
        }
    }

    /// Adds the handler of requests from clients.
    pub fn routes(node: NodeId, actor: &Addr<Self>, router: &mut Router) {
        let own = actor.clone();
        router.route(move |Repair { change }: Repair| {
            let described = own.send(Change(change));
            async move {
                let described = described.await;
                described.map_err(|_| RequestError::Restarted { node })
            }
        });
    }

    fn compare_soon(&mut self, context: &mut Context<Self>) {
        let wait = self.comparisons.wait();
        self.parts.takeover.lock().transfer.is_paused = wait.is_none();
        self.parts.rebuild.transfer.lock().is_paused = wait.is_none();
        match wait {
            Some(wait) => self.wait(wait, context),
            None => self.step = Step::Paused,
        }
    }

    /// Waits for the next comparison, in steps: a store that was found to be an older copy can't wait for long.
    fn wait(&mut self, left: Duration, context: &mut Context<Self>) {
        let pause = self.parts.rebuild.pause().or(self.parts.copies());
        let left = pause.map_or(left, |pause| left.min(pause));
        let step = left.min(WAIT_STEP);
        let next = move |actor: &mut Self, context: &mut Context<Self>| match left - step {
            Duration::ZERO => actor.compare_next(context),
            left => actor.wait(left, context),
        };
        self.step = Step::Waiting(context.run_later(step, next));
    }

    fn compare_next(&mut self, context: &mut Context<Self>) {
        self.follow();
        let Some(peer) = self.comparisons.next_peer() else {
            return self.be_alone(context);
        };
        if !self.parts.rebuild.is_new() && self.parts.delivering.lock().contains(&peer) {
            return self.compare_soon(context);
        }
        self.step = Step::Comparing;
        let parts = self.parts.clone();
        let started = parts.shards.clock.now();
        let complete_as_of = self.comparisons.complete_as_of(peer);
        let comparison = async move { parts.compare(peer, complete_as_of).await };
        let ended = move |outcome, actor: &mut Self, context: &mut Context<Self>| {
            actor.compared(peer, started, outcome, context);
            actor.compare_soon(context);
        };
        context.spawn(comparison.into_actor(self).map(ended));
    }

    /// Nobody else has to see a delete on the only node.
    fn be_alone(&mut self, context: &mut Context<Self>) {
        let (parts, began) = (self.parts.clone(), self.parts.shards.clock.now());
        let alone = async move { parts.alone().await };
        let read = move |alone, actor: &mut Self, context: &mut Context<Self>| {
            if let Ok(alone) = alone {
                actor.exchanged(actor.parts.node, began, alone, context);
            }
            actor.compare_soon(context);
        };
        context.spawn(alone.into_actor(self).map(read));
    }

    /// Takes the members of each phase of a change, and leaves those that have handed everything on. Forgetting begins
    /// again: others may own the slices. Returns the view of the layout.
    fn follow(&mut self) -> View {
        let ring = self.parts.shards.ring.current();
        let (view, others) = (ring.layout().view(), self.parts.others(&ring));
        if self.following != (view, others.clone()) {
            self.comparisons.peers_are(others.clone());
            self.forgetting = Forgetting::new(self.parts.write_life, others.clone());
            self.closing = Closing::default();
            self.proofs = Proofs::default();
            self.parts.forgettable.replace(SliceClocks::new());
            self.following = (view, others);
        }
        view
    }

    fn exchanged(
        &mut self,
        peer: NodeId,
        began: Moment,
        exchanged: Exchanged,
        context: &mut Context<Self>,
    ) {
        let view = self.follow();
        self.parts.takeover.lock().exchanged(peer, view, &exchanged);
        self.parts.rebuild.exchanged(peer, &exchanged);
        let gossip = self.parts.members.current();
        self.parts.rebuild.note_removed(gossip.list());
        // Under a newer layout this node may own slices of which it does not know yet.
        let knows_all = exchanged.knows_all && exchanged.view <= view;
        if knows_all && self.parts.rebuild.is_due() {
            context.spawn(self.parts.clone().end_rebuild().into_actor(self));
        }
        if exchanged.view == view {
            // A peer that follows another layout does not know of which slices this node needs its records.
            self.proofs.exchanged(peer, began, &exchanged);
            self.forget(peer, began, exchanged);
        }
    }

    /// Takes an exchange for the steps until deletes are forgotten, and origins closed.
    fn forget(&mut self, peer: NodeId, began: Moment, exchanged: Exchanged) {
        self.closing.exchanged(&exchanged);
        let own_origins = exchanged.own_origins.clone();
        let (ring, node) = (self.parts.shards.ring.current(), self.parts.node);
        let others = |slice| ring.other_owners(slice, node);
        let forgetting = &mut self.forgetting;
        let forgettable = forgetting.exchanged(peer, began, exchanged, &others);
        if let Some(forgettable) = forgettable {
            let awaited = std::mem::take(&mut *self.parts.awaited.lock());
            let closed = self.closing.round_ended(&forgettable, &awaited);
            self.parts.join_clocks(&closed, &own_origins);
            self.parts.forgettable.replace(forgettable);
        }
    }

    fn compared(
        &mut self,
        peer: NodeId,
        started: Moment,
        outcome: Result<(Compared, Exchanged), ComparisonError>,
        context: &mut Context<Self>,
    ) {
        let outcome = outcome.map(|(found, exchanged)| {
            self.exchanged(peer, started, exchanged, context);
            found
        });
        match &outcome {
            Ok(Compared { nodes: 0, .. }) => {}
            Ok(found) => tracing::debug!(%peer, ?found, "compared with a peer"),
            Err(error) if error.is_outage() => {}
            Err(error) => tracing::warn!(%peer, %error, "could not compare with a peer"),
        }
        let outcome = outcome.map_err(|error| error.to_string());
        let (error, view) = (outcome.as_ref().err().cloned(), self.follow());
        self.parts.rebuild.transfer.lock().end(peer, error.clone());
        let mut takeover = self.parts.takeover.lock();
        if error.is_some() {
            takeover.failed(peer, view);
        }
        takeover.transfer.end(peer, error);
        drop(takeover);
        self.comparisons.ended(peer, started, outcome);
    }

    fn change(&mut self, change: RepairChange, context: &mut Context<Self>) {
        self.comparisons.change(change);
        match self.step {
            // Its end plans the next one.
            Step::Comparing => return,
            Step::Waiting(wait) => _ = context.cancel_future(wait),
            Step::Paused => {}
        }
        self.compare_soon(context);
    }
}

impl AntiEntropyParts {
    /// The time between two comparisons while this node copies slices that it takes over.
    fn copies(&self) -> Option<Duration> {
        let ring = self.shards.ring.read();
        let is_open = ring.layout().view().phase == Phase::Copying;
        let copies = is_open && self.lacks_slices(&ring);
        copies.then_some(COPY_PAUSE)
    }

    fn lacks_slices(&self, ring: &Ring) -> bool {
        let (takeover, gossip) = (self.takeover.lock(), self.members.current());
        takeover.missing(ring, gossip.list(), self.node) > 0
    }

    /// The other members of the layout, and those that have left and may still have records. A node that waits to join
    /// has none to compare, and must neither hold up forgetting nor count for it.
    fn others(&self, ring: &Ring) -> Vec<NodeId> {
        let gossip = self.members.current();
        let members = ring.layout().members().iter().map(|member| member.node);
        let departed = ring.departed(gossip.list()).map(|former| former.node);
        let others = members.chain(departed).filter(|node| *node != self.node);
        others.collect()
    }

    /// Marks the store as one that lacks nothing. Without the mark the next comparison tries again.
    async fn end_rebuild(self) {
        if !self.rebuild.complete() {
            return;
        }
        match self.save_mark().await {
            Ok(()) => {
                tracing::info!("the store has the data of the other owners");
                self.rebuild.end();
            }
            Err(error) => tracing::warn!(%error, "could not mark the store as complete"),
        }
    }

    /// Saves the mark of the store durably.
    pub(super) async fn save_mark(&self) -> Result<(), RequestError> {
        let restarted = RequestError::Restarted { node: self.node };
        let saved = self.ring_actor.send(SaveMark).await;
        saved.unwrap_or(Err(restarted))
    }
}

impl Actor for AntiEntropyActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        self.compare_soon(context);
    }
}

impl Supervised for AntiEntropyActor {
    /// Earlier comparisons have proven what they have.
    fn restarting(&mut self, _: &mut Self::Context) {
        self.step = Step::Paused;
    }
}

/// Requests the comparisons, after a change if there is one.
#[derive(Message)]
#[rtype(result = "RepairDescription")]
struct Change(Option<RepairChange>);

impl Handler<Change> for AntiEntropyActor {
    type Result = MessageResult<Change>;

    fn handle(&mut self, Change(change): Change, context: &mut Self::Context) -> Self::Result {
        if let Some(change) = change {
            self.change(change, context);
        }
        self.follow();
        let now = self.parts.shards.clock.now();
        let rebuild = &self.parts.rebuild;
        let missing = rebuild
            .is_new()
            .then(|| rebuild.count(SliceState::Missing) as u64);
        let (ring, node) = (self.parts.shards.ring.current(), self.parts.node);
        let proof = |slice| self.proofs.of(slice, &ring.other_owners(slice, node), now);
        let slices = ring.slices_of(node, node).into_iter().map(proof).collect();
        let described = self.comparisons.describe(now, missing, slices);
        MessageResult(described.with_unreadable(&self.parts.unreadable.lock()))
    }
}
