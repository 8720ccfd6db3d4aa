//! What background jobs share.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use actix::Addr;
use cartwheel::config::RepairSection;
use cartwheel::counters::ScrubCounters;
use cartwheel::gc::SliceClocks;
use cartwheel::hints::{HintQuota, HintStats};
use cartwheel::message::client::{JobKind, RequestError};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::store::ReplicaStore;
use cartwheel::time::Moment;
use cartwheel::transfer::Rebalance;

use super::scheduler::SchedulerHandle;
use crate::bridge::Peers;
use crate::cluster::{Members, RingActor, SaveStoreState};
use crate::runtime::{EntropySource, Snapshot, StoreReader, StoreRebuild};
use crate::shard::ShardDispatcher;

pub struct NodeContext {
    pub node: NodeId,
    pub config: RepairSection,
    pub shards: Arc<ShardDispatcher>,
    pub peers: Peers,
    pub members: Members,
    pub scheduler: SchedulerHandle,
    pub reader: StoreReader,
    /// Does not keep the store open: handlers outlive it at the end of the node.
    pub store: Weak<dyn ReplicaStore>,
    pub rebuild: Arc<StoreRebuild>,
    pub ring_actor: Addr<RingActor>,
    pub entropy: Arc<dyn EntropySource>,
    pub published: Published,
}

/// The state that jobs show to others. Each snapshot has one writer.
#[derive(Default)]
pub struct Published {
    /// Of `GcActor`: tombstones at or below it can be purged.
    pub gc_watermark: Snapshot<SliceClocks>,
    /// Of `TransferActor`: the old owners that this node has copied from.
    pub rebalance: Snapshot<Rebalance>,
    /// Of the cleanup: the newest stable epoch in which this node had no foreign records; 0 while it has some.
    pub drained_epoch: Snapshot<u64>,
    /// Of `HintStoreActor`.
    pub hint_stats: Snapshot<HintStats>,
    /// Of `HintStoreActor`: the bytes of hints that each shard may still write.
    pub hint_quota: Snapshot<HintQuota>,
    /// Of `HintStoreActor`: the peers that deliver hints to this node now.
    pub delivering: Snapshot<BTreeSet<NodeId>>,
    /// Of the scrub: its last complete pass.
    pub scrubbed: Snapshot<Option<ScrubCounters>>,
    /// Of the scrub: the partitions that it could not read in this pass or the last.
    pub unreadable: Snapshot<BTreeSet<u16>>,
}

impl NodeContext {
    pub(super) fn ring(&self) -> Arc<Ring> {
        self.shards.ring.current()
    }

    pub(super) fn now(&self) -> Moment {
        self.shards.clock.now()
    }

    pub(super) fn repair_interval(&self) -> Duration {
        Duration::from_millis(self.config.interval_ms.into())
    }

    pub(super) fn is_paused(&self, kind: JobKind) -> bool {
        self.shards.ring.read().job_settings().of(kind).is_paused
    }

    pub(super) fn exchange_peers(&self, ring: &Ring) -> Vec<NodeId> {
        ring.exchange_peers(self.node, self.members.current().list())
    }

    /// Saves the state of the store durably.
    pub(super) async fn save_store_state(&self) -> Result<(), RequestError> {
        let saved = self.ring_actor.send(SaveStoreState).await;
        saved.unwrap_or(Err(RequestError::Restarted { node: self.node }))
    }
}
