//! The jobs `rebuild` and `rebalance`: this node streams the slices that it lacks, and then runs one exchange per source.
//!
//! After a restart, the Merkle trees show which records remain to be transferred.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Supervised, WrapFuture};
use cartwheel::anti_entropy::repair::Exchanged;
use cartwheel::cluster::Rebalance;
use cartwheel::consensus::register::FencePurpose;
use cartwheel::message::client::JobKind;
use cartwheel::node::NodeId;
use cartwheel::ring::layout::Phase;

use super::exchange::Exchanges;
use super::recovery::Fences;
use crate::background::context::NodeContext;
use crate::background::exchange_error::ExchangeError;

/// How often the idle actor checks for a rebuild. A change of the layout wakes the actor at once.
const IDLE_POLL: Duration = Duration::from_secs(1);

/// The time between two exchanges of a rebalance.
const REBALANCE_INTERVAL: Duration = Duration::from_millis(100);

pub struct TransferActor {
    node: Arc<NodeContext>,
    rebalance: Rebalance,
    /// The job kind and the source node of the last exchange.
    last: Option<(JobKind, NodeId)>,
}

/// The remaining transfers.
struct Task {
    kind: JobKind,
    sources: BTreeSet<NodeId>,
    interval: Duration,
}

impl TransferActor {
    pub fn new(node: Arc<NodeContext>) -> Self {
        let (rebalance, last) = (Rebalance::default(), None);
        Self { node, rebalance, last }
    }

    /// The remaining transfers, if any. A rebuild also transfers the slices that the node gains in a rebalance.
    fn task(&self) -> Option<Task> {
        let (ring, gossip) = (self.node.ring(), self.node.members.current());
        if let Some(interval) = self.node.rebuild.pause() {
            let sources = self.node.exchange_peers(&ring).into_iter().collect();
            return Some(Task { kind: JobKind::Rebuild, sources, interval });
        }
        let (list, node) = (gossip.list(), self.node.node);
        let is_due = ring.layout().view().phase >= Phase::Copying;
        (is_due && self.rebalance.missing(&ring, list, node) > 0).then(|| Task {
            kind: JobKind::Rebalance,
            sources: Rebalance::sources(&ring, list, node),
            interval: REBALANCE_INTERVAL,
        })
    }

    /// Like [`Self::task`], and reports the job of the last exchange as idle if that job has ended.
    fn next_task(&mut self) -> Option<Task> {
        let task = self.task();
        let has_ended = |(kind, _): &mut (JobKind, _)| task.as_ref().is_none_or(|task| task.kind != *kind);
        if let Some((kind, _)) = self.last.take_if(has_ended) {
            self.node.scheduler.set_idle(kind);
        }
        task
    }

    fn exchange_later(&mut self, context: &mut Context<Self>) {
        let changed = self.node.shards.ring.changed();
        let wait = self.next_task().map_or(IDLE_POLL, |task| task.interval);
        let waited = tokio::time::timeout(wait.min(self.node.repair_interval()), changed);
        context.spawn(waited.into_actor(self).map(|_, actor, context| actor.exchange(context)));
    }

    fn exchange(&mut self, context: &mut Context<Self>) {
        // The empty store of a joining node has nothing to copy, and must not wait for a paused rebuild.
        let is_free = self.node.rebuild.is_due() && !self.node.rebuild.has_lost();
        let task = self.next_task().filter(|task| is_free || !self.node.is_paused(task.kind));
        let Some(Task { kind, sources, .. }) = task else {
            return self.exchange_later(context);
        };
        let is_next = |source: &&NodeId| self.last.is_none_or(|(_, last)| **source > last);
        let source = sources.iter().find(is_next).or(sources.first()).copied().unwrap_or(self.node.node);
        self.last = Some((kind, source));
        let node = Arc::clone(&self.node);
        let ring = node.ring();
        // A fence preempts the proposers, so none is set for a source that is down.
        let is_up = source == node.node || node.peers.link(source).is_some_and(|link| link.is_up());
        let is_due = ring.layout().view().phase >= Phase::Copying && is_up;
        let unfenced = if is_due { self.rebalance.unfenced(&ring, node.node, source) } else { Vec::new() };
        let exchange = async move {
            // The exchange does not count for a slice whose fence has failed.
            let fences = Fences(&node).set(FencePurpose::Transfer, &ring, unfenced).await.unwrap_or_default();
            (fences, Exchanges(&node).run_exchange(kind, source, None).await)
        };
        context.spawn(exchange.into_actor(self).map(move |(fences, outcome), actor, context| {
            actor.rebalance.fenced(actor.node.node, fences);
            match outcome {
                Ok((_, exchanged)) => actor.exchanged(kind, source, &exchanged, context),
                Err(error) => actor.failed(kind, source, &error),
            }
            actor.node.published.rebalance.replace(actor.rebalance.clone());
            actor.exchange_later(context);
        }));
    }

    fn exchanged(&mut self, kind: JobKind, source: NodeId, exchanged: &Exchanged, context: &mut Context<Self>) {
        let (view, rebuild) = (self.node.ring().layout().view(), &self.node.rebuild);
        if kind == JobKind::Rebalance && source == self.node.node {
            if view == exchanged.view && !rebuild.is_rebuilding() {
                self.rebalance.count_own_records(&self.node.ring(), source);
            }
            return;
        }
        let mut counted = exchanged.clone();
        for slice in self.rebalance.unfenced(&self.node.ring(), self.node.node, source) {
            counted.readable.remove(&slice);
        }
        self.rebalance.exchanged(source, view, &counted);
        if kind == JobKind::Rebalance
            && let Some(cause) = Rebalance::waits_for(source, view, exchanged)
        {
            self.node.scheduler.set_wait(kind, Some(cause));
        }
        rebuild.exchanged(source, exchanged);
        rebuild.note_removed(self.node.members.current().list());
        if exchanged.has_seen_all_slices(view) && rebuild.is_due() {
            context.spawn(end_rebuild(Arc::clone(&self.node)).into_actor(self));
        }
    }

    fn failed(&mut self, kind: JobKind, source: NodeId, error: &ExchangeError) {
        // A pause or an outdated exchange is no failure of the source, which may have the only replica of a write with
        // a low consistency level (w).
        if !matches!(error, ExchangeError::Paused(_) | ExchangeError::Outdated) {
            self.rebalance.failed(source, self.node.ring().layout().view());
            self.node.scheduler.set_wait(kind, Some(format!("{source}: {error}")));
        }
    }
}

/// Saves the store state as complete. If saving fails, the next exchange retries.
async fn end_rebuild(node: Arc<NodeContext>) {
    // After a restart, only the unfinished rebuild tells that the store has lost its promises.
    if !Fences(&node).are_recovered().await {
        let cause = "all owners, for the recovery of linearizable buckets".to_owned();
        return node.scheduler.set_wait(JobKind::Rebuild, Some(cause));
    }
    if !node.rebuild.complete() {
        return;
    }
    match node.save_store_state().await {
        Ok(()) => {
            tracing::info!("rebuild complete: the store has the data of the other owners");
            node.rebuild.end();
        }
        Err(error) => tracing::warn!(%error, "could not mark the store as complete"),
    }
}

impl Actor for TransferActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        self.exchange_later(context);
    }
}

impl Supervised for TransferActor {}
