//! The context shared by background jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use actix::{Actor, Addr, AsyncContext, Context, Supervised};
use cartwheel::anti_entropy::gc::SliceClocks;
use cartwheel::anti_entropy::messages::SliceClocksQuery;
use cartwheel::background::delay_factor;
use cartwheel::cluster::Rebalance;
use cartwheel::config::RepairSection;
use cartwheel::counters::ScrubCounters;
use cartwheel::hints::{HintQuota, HintStats};
use cartwheel::message::Message;
use cartwheel::message::client::{JobKind, RequestError};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::store::{ReplicaStore, SliceId};
use cartwheel::time::Moment;
use futures::future::join_all;

use super::scheduler::SchedulerHandle;
use crate::bridge::Peers;
use crate::bridge::Router;
use crate::gossip::{ClusterClock, Members};
use crate::ring::{RingActor, SaveStoreState, StoreRefusal};
use crate::runtime::{EntropySource, NodeLog, Snapshot, StoreReader, StoreRebuild};
use crate::shard::ShardDispatcher;

pub struct NodeContext {
    pub node: NodeId,
    pub config: RepairSection,
    pub shards: Arc<ShardDispatcher>,
    pub peers: Peers,
    pub members: Members,
    pub scheduler: SchedulerHandle,
    pub reader: StoreReader,
    /// A weak reference, because the handlers outlive the store at shutdown.
    pub store: Weak<dyn ReplicaStore>,
    pub rebuild: Arc<StoreRebuild>,
    pub ring_actor: Addr<RingActor>,
    pub store_refusal: StoreRefusal,
    pub entropy: Arc<dyn EntropySource>,
    pub published: Published,
    pub cluster_clock: ClusterClock,
    pub log: Arc<NodeLog>,
}

/// The state that jobs publish. Each snapshot has one writer.
#[derive(Default)]
pub struct Published {
    /// From `GcActor`: the GC watermark per slice. Tombstones at or below the watermark can be purged.
    pub gc_watermark: Snapshot<SliceClocks>,
    /// From `GcActor`: the start of each slice's last GC round that has passed.
    pub gc_passed: Snapshot<BTreeMap<SliceId, Moment>>,
    /// From `GcActor`: the origins in the longest slice clock.
    pub slice_clock_origins: Snapshot<u64>,
    /// From `TransferActor`: the old owners that this node has transferred slices from.
    pub rebalance: Snapshot<Rebalance>,
    /// From cleanup: the newest stable epoch in which this node was fully drained; 0 while records remain.
    pub drained_epoch: Snapshot<u64>,
    /// From `HintStoreActor`: the stats of the stored hints.
    pub hint_stats: Snapshot<HintStats>,
    /// From `HintStoreActor`: the bytes of hints that each shard may still write.
    pub hint_quota: Snapshot<HintQuota>,
    /// From `HintStoreActor`: the peers that are delivering hints to this node.
    pub delivering: Snapshot<BTreeSet<NodeId>>,
    /// From the scrub: the counters of its last complete pass.
    pub scrubbed: Snapshot<Option<ScrubCounters>>,
    /// From the scrub: the partitions that were unreadable in the current or the previous pass.
    pub unreadable: Snapshot<BTreeSet<u16>>,
    /// The time up to which anti-entropy has proven all slices of this node complete. Written by `AntiEntropyActor`.
    pub proven: Snapshot<Option<Moment>>,
}

impl NodeContext {
    pub(crate) fn route<M, F>(
        self: &Arc<Self>,
        router: &mut Router,
        handler: impl Fn(Arc<Self>, M) -> F + Send + Sync + 'static,
    ) where
        M: Message<Reply: 'static> + 'static,
        F: Future<Output = Result<M::Reply, RequestError>> + 'static,
    {
        let node = Arc::clone(self);
        router.route(move |message| handler(Arc::clone(&node), message));
    }

    pub(crate) fn ring(&self) -> Arc<Ring> {
        self.shards.ring.current()
    }

    pub(crate) fn now(&self) -> Moment {
        self.shards.clock.now()
    }

    pub(crate) fn repair_interval(&self) -> Duration {
        Duration::from_millis(self.config.interval_ms.into())
    }

    pub(crate) fn partition_bits(&self) -> u8 {
        self.shards.ring.read().layout().partition_bits()
    }

    pub(crate) fn delay_factor(&self, kind: JobKind) -> u32 {
        let only_moves = self.shards.ring.read().only_moves();
        delay_factor(kind, only_moves, self.config.rebalance_delay_factor)
    }

    pub(crate) fn is_paused(&self, kind: JobKind) -> bool {
        self.shards.ring.read().job_settings().of(kind).is_paused
    }

    pub(crate) fn exchange_peers(&self, ring: &Ring) -> Vec<NodeId> {
        ring.exchange_peers(self.node, self.members.current().list())
    }

    /// Whether a peer is in another zone, and at least a millisecond away.
    pub(crate) fn is_remote(&self, peer: NodeId) -> bool {
        self.shards.monitor.ranking.read().is_remote(self.shards.ring.read().layout(), self.node, peer)
    }

    pub(crate) fn is_healthy(&self, peer: NodeId) -> bool {
        self.shards.monitor.ranking.read().is_healthy(peer)
    }

    /// Fetches the slice clocks of these peers. A peer that does not reply is left out.
    pub(crate) async fn clocks_of(&self, peers: BTreeSet<NodeId>) -> BTreeMap<NodeId, SliceClocks> {
        let clocks = peers.into_iter().map(async |peer| {
            let read = self.peers.call(peer, SliceClocksQuery {}).await;
            Some((peer, read.ok()?.into_clocks()))
        });
        join_all(clocks).await.into_iter().flatten().collect()
    }

    /// Waits until every write that the replicas have queued is synced. The store writes in order.
    pub(crate) async fn barrier(&self) -> Result<(), RequestError> {
        self.shards.read_slices(&[]).await?;
        self.save_store_state().await
    }

    /// Saves the store state (rebuild progress and store ages) durably.
    pub(crate) async fn save_store_state(&self) -> Result<(), RequestError> {
        let saved = self.ring_actor.send(SaveStoreState).await;
        saved.unwrap_or(Err(RequestError::Restarted { node: self.node }))
    }
}
/// Runs the future that the function `F` returns. After a panic the actor restarts, and calls `F` again.
pub struct JobActor<F>(pub F);

impl<F, Run> Actor for JobActor<F>
where
    F: Fn() -> Run + Unpin + 'static,
    Run: Future<Output = ()> + 'static,
{
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.spawn(actix::fut::wrap_future((self.0)()));
    }
}

impl<F, Run> Supervised for JobActor<F>
where
    F: Fn() -> Run + Unpin + 'static,
    Run: Future<Output = ()> + 'static,
{
}
