//! The job `repair`: owners compare their Merkle trees, and pull missing records (REPLICATION.md, "The Merkle tree").
//!
//! A node runs one exchange at a time, round-robin over its peers, and passes the result to `GcActor`. An exchange
//! pulls in one direction only. While a large partition key may hold an exchange up, further exchanges repair the other
//! keys. A restart of the actor loses the exchange in progress.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt, Addr, AsyncContext, Context, Handler, SpawnHandle, Supervised, WrapFuture};
use cartwheel::anti_entropy::repair::{ExchangeStats, Exchanged, Proofs, RepairSchedule};
use cartwheel::anti_entropy::transfer::SliceState;
use cartwheel::message::client::{JobKind, Repair, RepairDescription, RepairNow, RequestError};
use cartwheel::node::NodeId;
use cartwheel::ring::layout::View;
use cartwheel::store::SliceId;
use cartwheel::time::Moment;

use super::exchange::Exchanges;
use super::gc::{ExchangeEnded, GcActor};
use crate::background::context::NodeContext;
use crate::background::exchange_error::ExchangeError;
use crate::background::scheduler::RESUME_POLL;
use crate::bridge::Call;
use crate::runtime::post;

/// A crash leaves a gap of at most this time in a key log, and of at most one block.
const KEY_LOG_INTERVAL: Duration = Duration::from_secs(5);

pub struct AntiEntropyActor {
    node: Arc<NodeContext>,
    gc: Addr<GcActor>,
    schedule: RepairSchedule,
    proofs: Proofs,
    /// The layout view and the peers for which the results of past exchanges are valid.
    following: Option<(View, Vec<NodeId>)>,
    /// The timer that starts the next exchange; `None` during an exchange.
    timer: Option<SpawnHandle>,
    /// The start of the last exchange.
    began: Moment,
    /// The number of announcements of the store's age.
    announced: usize,
    /// The number of exchanges beside an overdue one, and whether the last of them still runs.
    side_exchanges: usize,
    has_side_exchange: bool,
}

impl AntiEntropyActor {
    pub fn new(node: Arc<NodeContext>, gc: Addr<GcActor>) -> Self {
        Self {
            schedule: RepairSchedule::new(node.node, node.repair_interval(), []),
            proofs: Proofs::default(),
            following: None,
            timer: None,
            began: node.now(),
            announced: 0,
            side_exchanges: 0,
            has_side_exchange: false,
            node,
            gc,
        }
    }

    fn exchange_later(&mut self, context: &mut Context<Self>) {
        self.timer = Some(context.run_later(self.schedule.wait(), Self::exchange));
    }

    fn exchange(&mut self, context: &mut Context<Self>) {
        self.follow();
        // Skip repair during a rebuild, because the rebuild pulls the same records.
        let is_rebuilding = self.node.rebuild.count(SliceState::Missing) > 0;
        let waits_for = is_rebuilding.then(|| "the rebuild of this store".to_owned());
        self.node.scheduler.set_wait(JobKind::Repair, waits_for);
        if is_rebuilding || self.node.is_paused(JobKind::Repair) {
            let wait = RESUME_POLL.min(self.node.repair_interval());
            self.timer = Some(context.run_later(wait, Self::exchange));
            return;
        }
        // A new bucket may add co-owners without a layout change.
        self.schedule.co_owners_are(self.node.ring().co_owners(self.node.node));
        // A node without peers runs the exchange with itself, so that tombstone GC still advances.
        let peer = self.schedule.next_peer().unwrap_or(self.node.node);
        // The hints that the peer is delivering also bring the same records.
        let is_throttled = self.node.ring().job_settings().of(JobKind::Hints).limit.is_some();
        if !is_throttled && self.node.published.delivering.read().contains(&peer) {
            return self.exchange_later(context);
        }
        let (node, began) = (Arc::clone(&self.node), self.node.now());
        let complete_as_of = self.schedule.complete_as_of(peer);
        let exchange = async move { Exchanges(&node).run_exchange(JobKind::Repair, peer, complete_as_of).await };
        (self.timer, self.began) = (None, began);
        context.spawn(exchange.into_actor(self).map(move |outcome, actor, context| {
            actor.ended(peer, began, outcome);
            actor.exchange_later(context);
        }));
    }

    /// Sends the store's age to the next peer if no exchange has begun for two intervals (repair is paused or slow).
    /// Peers need the age to detect a restored backup.
    fn announce_age(&mut self, context: &mut Context<Self>) {
        let is_overdue = self.node.now().since(self.began) > self.node.repair_interval() * 2;
        if !is_overdue || self.node.rebuild.is_rebuilding() {
            return;
        }
        let peers = self.node.exchange_peers(&self.node.ring());
        if peers.is_empty() {
            return;
        }
        self.announced += 1;
        let (node, peer) = (Arc::clone(&self.node), peers[self.announced % peers.len()]);
        context.spawn(async move { Exchanges(&node).announce_age(peer).await }.into_actor(self));
    }

    /// While an exchange is overdue, starts a second one that skips large partition keys. Comparing such a key reads
    /// all its records on both nodes, which must not delay the repair of other keys.
    fn exchange_beside_overdue(&mut self, context: &mut Context<Self>) {
        let is_overdue = self.timer.is_none() && self.node.now().since(self.began) > self.node.repair_interval();
        if !is_overdue || self.has_side_exchange || !self.node.ring().has_partitioned_buckets() {
            return;
        }
        let peers = Vec::from_iter(self.node.ring().co_owners(self.node.node));
        if peers.is_empty() {
            return;
        }
        self.side_exchanges += 1;
        self.has_side_exchange = true;
        let (node, peer) = (Arc::clone(&self.node), peers[self.side_exchanges % peers.len()]);
        let exchange = async move {
            if let Err(error) = Exchanges(&node).exchange_small_leaves(peer).await {
                tracing::debug!(%peer, %error, "an exchange beside an overdue one has failed");
            }
        };
        context.spawn(exchange.into_actor(self).map(|(), actor, _| actor.has_side_exchange = false));
    }

    fn ended(&mut self, peer: NodeId, began: Moment, outcome: Result<(ExchangeStats, Exchanged), ExchangeError>) {
        let view = self.follow();
        let outcome = outcome.map(|(found, exchanged)| {
            if exchanged.view == view {
                self.proofs.exchanged(peer, began, &exchanged);
            }
            post(&self.gc, ExchangeEnded { peer, began, exchanged });
            found
        });
        self.schedule.ended(peer, began, outcome.map_err(|error| error.to_string()));
        let mut ages = self.describe().slices.into_iter().map(|slice| slice.complete_ms);
        if let Some(oldest_ms) = ages.try_fold(0, |oldest: u64, age| Some(oldest.max(age?))) {
            let proven = self.node.now().as_micros().saturating_sub(oldest_ms * 1000);
            self.node.published.proven.replace(Some(Moment::from_micros(proven)));
        }
    }

    /// Updates the peers from the current layout, and returns the layout's epoch and phase.
    fn follow(&mut self) -> View {
        let ring = self.node.ring();
        let (view, peers) = (ring.layout().view(), self.node.exchange_peers(&ring));
        // If the view or the peers have changed, the results of past exchanges no longer count.
        if self.following.replace((view, peers.clone())) != self.following {
            self.schedule.peers_are(peers);
            self.proofs = Proofs::default();
        }
        view
    }

    fn describe(&mut self) -> RepairDescription {
        self.follow();
        let (rebuild, now) = (&self.node.rebuild, self.node.now());
        let missing = rebuild.is_rebuilding().then(|| rebuild.count(SliceState::Missing) as u64);
        let (ring, node) = (self.node.ring(), self.node.node);
        let proof = |slice: SliceId| {
            let (n, _) = ring.layout().read_and_joint_n(slice.keyspace);
            self.proofs.of(slice, n, &ring.other_owners(slice, node), now)
        };
        let slices = ring.slices_of(node, node).into_iter().map(proof).collect();
        let described = RepairDescription {
            is_paused: self.node.is_paused(JobKind::Repair),
            ..self.schedule.describe(now, missing, slices)
        };
        described.with_unreadable(&self.node.published.unreadable.read())
    }
}

impl Actor for AntiEntropyActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.run_interval(self.node.repair_interval(), Self::announce_age);
        context.run_interval(self.node.repair_interval(), Self::exchange_beside_overdue);
        context.run_interval(KEY_LOG_INTERVAL, |actor, context| {
            let shards = Arc::clone(&actor.node.shards);
            context.spawn(async move { shards.write_key_logs().await }.into_actor(actor));
        });
        self.exchange_later(context);
    }
}

impl Supervised for AntiEntropyActor {
    fn restarting(&mut self, _: &mut Self::Context) {
        self.has_side_exchange = false;
    }
}

impl Handler<Call<Repair>> for AntiEntropyActor {
    type Result = Result<RepairDescription, RequestError>;

    fn handle(&mut self, _: Call<Repair>, _: &mut Self::Context) -> Self::Result {
        Ok(self.describe())
    }
}

impl Handler<Call<RepairNow>> for AntiEntropyActor {
    type Result = Result<RepairDescription, RequestError>;

    fn handle(&mut self, _: Call<RepairNow>, context: &mut Self::Context) -> Self::Result {
        let described = self.describe();
        self.schedule.hurry();
        if let Some(timer) = self.timer.take() {
            context.cancel_future(timer);
            self.exchange_later(context);
        }
        Ok(described)
    }
}
