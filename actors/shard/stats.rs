//! The stats of one shard. The shard's actors publish the stats, so that readers never wait for a busy actor.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use cartwheel::coordination::Coordinator;
use cartwheel::counters::{CoordinatorCounters, ReplicaCounters};
use cartwheel::gossip::failure::{Health, Overview};
use cartwheel::node::{NodeId, ShardId};
use cartwheel::replica::Replica;
use cartwheel::time::Moment;
use cartwheel::version::Origin;

/// The latest stats of a shard. The coordinator reports at each sweep, and the replica reports after each burst.
#[derive(Clone, Debug, Default)]
pub struct ShardStats {
    /// The time of the coordinator's report.
    pub reported: Moment,
    pub coordinator: CoordinatorCounters,
    /// Operations in flight.
    pub operations: usize,
    /// Requests in flight to each peer.
    pub in_flight: Vec<(NodeId, u32)>,
    pub replica: ReplicaCounters,
    /// Records that wait for the committer.
    pub unwritten: usize,
    /// The memory of the record cache.
    pub cached_bytes: usize,
    pub dedup_bytes: usize,
    /// The origin of the next dot.
    pub origin: Option<Origin>,
}

impl ShardStats {
    pub fn report_coordinator<C>(&mut self, machine: &Coordinator<C>, now: Moment) {
        self.reported = now;
        self.coordinator = machine.counters();
        self.operations = machine.operations();
        let peers = machine.peers();
        self.in_flight.clear();
        self.in_flight.extend(peers.map(|(peer, credits)| (peer, credits.in_flight())));
    }

    pub fn report_replica<A: Clone>(&mut self, machine: &Replica<A>) {
        self.replica = machine.counters();
        self.unwritten = machine.unwritten();
        self.cached_bytes = machine.cached_bytes();
        self.dedup_bytes = machine.dedup_bytes();
        self.origin = Some(machine.origin());
    }
}
/// Collects the reports of the failure detectors of all shards.
#[derive(Debug, Default)]
pub struct PeerStates(Mutex<Overview>);

impl PeerStates {
    /// Records a peer's state as one shard sees it, and logs any change of the peer's node-wide state.
    pub fn report(&self, shard: ShardId, peer: NodeId, health: Health) {
        let mut overview = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let news = overview.take(shard, peer, health);
        drop(overview);
        if let Some(Health { state, cause, outages, .. }) = news {
            tracing::info!(%peer, %state, %cause, outages, "a peer's state has changed");
        }
    }

    /// The worst state of a peer among all shards.
    pub fn of(&self, peer: NodeId) -> Health {
        let overview = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        overview.of(peer).unwrap_or(Health::NEVER_UP)
    }
}

/// The replica state on which the safety of anti-entropy depends. Unlike the stats, this state must be published before
/// each batch goes to the store.
#[derive(Debug, Default)]
pub struct ReplicaState {
    origin: AtomicU64,
    has_unwritten: AtomicBool,
    /// Backpressure for the coordinator, on which no safety depends.
    pub(crate) is_saturated: AtomicBool,
    pub(crate) completed_loads: AtomicU64,
}

impl ReplicaState {
    pub(crate) fn publish(&self, origin: Origin, has_unwritten: bool) {
        self.origin.store(origin.0, Ordering::SeqCst);
        self.has_unwritten.store(has_unwritten, Ordering::SeqCst);
    }

    /// The origin of the next dot, whose nonce changes whenever the replica may have lost a record.
    pub fn origin(&self) -> Origin {
        Origin(self.origin.load(Ordering::SeqCst))
    }

    /// Whether records are queued for the store. Range reads don't see queued records.
    pub fn has_unwritten(&self) -> bool {
        self.has_unwritten.load(Ordering::SeqCst)
    }
}
