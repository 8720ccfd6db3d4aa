//! The stats of one shard. The shard's actors publish the stats, so that readers never wait for a busy actor.

use cartwheel::coordination::Coordinator;
use cartwheel::counters::{CoordinatorCounters, ReplicaCounters};
use cartwheel::node::NodeId;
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
    /// The origin of the next dot.
    pub origin: Option<Origin>,
}

impl ShardStats {
    /// Copies the stats of the coordinator.
    pub fn report_coordinator<C>(&mut self, machine: &Coordinator<C>, now: Moment) {
        self.reported = now;
        self.coordinator = machine.counters();
        self.operations = machine.operations();
        let peers = machine.peers();
        self.in_flight.clear();
        self.in_flight.extend(peers.map(|(peer, credits)| (peer, credits.in_flight())));
    }

    /// Copies the stats of the replica.
    pub fn report_replica<A: Clone>(&mut self, machine: &Replica<A>) {
        self.replica = machine.counters();
        self.unwritten = machine.unwritten();
        self.cached_bytes = machine.cached_bytes();
        self.origin = Some(machine.origin());
    }
}
