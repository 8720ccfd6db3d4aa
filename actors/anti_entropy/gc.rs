//! The job `gc`: turns the results of anti-entropy into the GC watermark, and purges the tombstones that the scrub
//! finds below the watermark. The logic is in `src/anti_entropy/gc/`. A restart of the actor begins a new GC round.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::{
    Actor, ActorFutureExt, AsyncContext, Context, Handler, Message, ResponseActFuture, ResponseFuture, Supervised,
    WrapFuture,
};
use cartwheel::anti_entropy::gc::{Collector, KeptTombstone};
use cartwheel::anti_entropy::repair::Exchanged;
use cartwheel::background::{Delivered, StepReport};
use cartwheel::feed::tombstone_wait;
use cartwheel::message::client::{JobKind, RequestError, Tombstone, TombstoneDescription, TombstoneWait};
use cartwheel::node::NodeId;
use cartwheel::replica::Action;
use cartwheel::ring::Ring;
use cartwheel::store::{SliceId, StoredKey};
use cartwheel::time::Moment;
use cartwheel::version::{Origin, Record};

use super::exchange::Exchanges;
use crate::background::context::NodeContext;
use crate::background::local_records::LocalRecords;
use crate::bridge::Call;
use crate::ring::SaveStoreState;
use crate::runtime::post;

/// The scrub waits for each purge, and a throttled GC must not stop it.
const ADMISSION_TIMEOUT: Duration = Duration::from_millis(500);

/// The longest time for which the watermark outlives a layout change.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

pub struct GcActor {
    node: Arc<NodeContext>,
    collector: Collector,
}

/// The result of an anti-entropy exchange. `AntiEntropyActor` runs one exchange at a time.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct ExchangeEnded {
    pub(super) peer: NodeId,
    pub(super) began: Moment,
    pub(super) exchanged: Exchanged,
}

/// The GC candidates that the scrub has found in a range.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct Collect {
    /// Records with a tombstone or superseded write ids below the watermark.
    pub(super) keys: Vec<StoredKey>,
    /// The origins that must close before other records can be pruned.
    pub(super) awaited: BTreeSet<(SliceId, Origin)>,
}

impl GcActor {
    pub fn new(node: Arc<NodeContext>) -> Self {
        let grace = Duration::from_millis(node.config.max_write_age_ms.into());
        let collector = Collector::new(node.node, grace, node.config.generation_origins);
        Self { node, collector }
    }

    fn follow(&mut self) -> Arc<Ring> {
        let ring = self.node.ring();
        if self.collector.follow(&ring, self.node.members.current().list()) {
            self.node.published.gc_watermark.replace(self.collector.watermark().clone());
            self.node.published.gc_passed.replace(self.collector.rounds.passed());
        }
        ring
    }

    fn report_wait(&self) {
        let waits_for = self.collector.rounds.main_wait(self.node.now()).map(|wait| match wait {
            TombstoneWait::Exchange { peer } => format!("a repair exchange with {peer}"),
            _ => "the GC grace period".to_owned(),
        });
        let restore =
            self.node.ring().restoring().map(|backup| format!("the end of the restore of the backup {backup}"));
        self.node.scheduler.set_wait(JobKind::Gc, restore.or(waits_for));
    }
}

impl Actor for GcActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        let mut was_restoring = false;
        context.run_interval(FOLLOW_INTERVAL, move |actor, _| {
            let is_restoring = actor.follow().restoring().is_some();
            // Report during a restore, and once more after its end.
            if std::mem::replace(&mut was_restoring, is_restoring) || is_restoring {
                actor.report_wait();
            }
        });
    }
}

impl Supervised for GcActor {
    fn restarting(&mut self, _: &mut Self::Context) {
        *self = Self::new(Arc::clone(&self.node));
    }
}

impl Handler<ExchangeEnded> for GcActor {
    type Result = ();

    fn handle(&mut self, ended: ExchangeEnded, _: &mut Self::Context) {
        let ring = self.follow();
        let origins = ended.exchanged.own.values().map(|clock| clock.dots().len() as u64);
        self.node.published.slice_clock_origins.replace(origins.max().unwrap_or(0));
        if self.node.is_paused(JobKind::Gc) || ring.restoring().is_some() {
            return;
        }
        let gossip = self.node.members.current();
        if let Some(round) = self.collector.exchanged((&ring, gossip.list()), ended.peer, ended.began, ended.exchanged)
        {
            Exchanges(&self.node).join_clocks(&round.closed, &round.own_origins);
            self.node.published.gc_watermark.replace(self.collector.watermark().clone());
            self.node.published.gc_passed.replace(self.collector.rounds.passed());
            self.node.shards.forget_origins(round.oldest_open);
            if let Some(generation) = round.next_generation {
                self.node.rebuild.begin_generation(generation);
                // A single node has no exchange that would save the generation.
                post(&self.node.ring_actor, SaveStoreState);
            }
        }
        self.report_wait();
    }
}

impl Handler<Collect> for GcActor {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, Collect { keys, awaited }: Collect, _: &mut Self::Context) -> Self::Result {
        self.follow();
        self.collector.await_origins(awaited);
        let node = Arc::clone(&self.node);
        Box::pin(async move { Purges(&node).purge(keys).await })
    }
}

impl Handler<Call<Tombstone>> for GcActor {
    type Result = ResponseActFuture<Self, Result<TombstoneDescription, RequestError>>;

    fn handle(&mut self, Call(request): Call<Tombstone>, _: &mut Self::Context) -> Self::Result {
        let node = Arc::clone(&self.node);
        let tombstone = async move { Purges(&node).tombstone(&request).await };
        Box::pin(tombstone.into_actor(self).map(|tombstone, actor, _| {
            actor.follow();
            let (watermark, now) = (actor.node.published.gc_watermark.current(), actor.node.now());
            let waits = |kept| actor.collector.rounds.waits_of(&kept, &watermark, now);
            Ok(TombstoneDescription { node: actor.node.node, waits_for: tombstone?.map(waits).unwrap_or_default() })
        }))
    }
}

#[derive(Clone, Copy)]
struct Purges<'a>(&'a NodeContext);

impl Purges<'_> {
    /// Purges tombstones and superseded write ids, unless their records have changed since the scrub. While GC is
    /// paused nothing is purged, and a later pass of the scrub finds the same records again.
    async fn purge(self, keys: Vec<StoredKey>) {
        if keys.is_empty() || self.0.ring().restoring().is_some() {
            return;
        }
        let admitted = tokio::time::timeout(ADMISSION_TIMEOUT, self.0.scheduler.admit(JobKind::Gc));
        let Ok(Ok(permit)) = admitted.await else {
            return;
        };
        let watermark = self.0.published.gc_watermark.current();
        let actions = keys.iter().filter_map(|key| {
            let clock = Arc::clone(watermark.get(&key.slice())?);
            Some((LocalRecords(self.0).target(key.as_bytes().clone())?, Action::Purge(clock)))
        });
        let delivered = LocalRecords(self.0).execute(actions.collect()).await;
        permit.finish(StepReport {
            outcome: Delivered { tried: delivered, delivered },
            bytes: keys.iter().map(|key| key.as_bytes().len() as u64).sum(),
            ..StepReport::default()
        });
    }

    async fn tombstone(self, Tombstone { bucket, key }: &Tombstone) -> Result<Option<KeptTombstone>, RequestError> {
        let ring = self.0.shards.unknown.buckets.ring_of(bucket).await?;
        let target = ring.locate(bucket, key)?;
        let (node, slice) = (self.0.node, target.stored.slice());
        let stored = self.0.reader.record(target.stored.as_bytes().clone()).await?.unwrap_or_default();
        let record = Record::decode(&stored).ok();
        let record = record.filter(|record| record.is_tombstone() && target.owners().contains(&node));
        let read = self.0.shards.read_slices(&[slice]).await?.into_iter();
        let clock = read.flat_map(|read| read.slices).next();
        Ok(record.zip(clock).map(|(record, (.., clock))| KeptTombstone {
            node,
            others: ring.other_owners(slice, node),
            slice,
            clock,
            history: record.history().clone(),
            retention_left_ms: tombstone_wait(&ring, &target.stored, &stored, self.0.cluster_clock.now()),
        }))
    }
}
