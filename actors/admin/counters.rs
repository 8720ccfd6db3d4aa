//! The counters of the node.

use std::collections::BTreeMap;

use cartwheel::counters::{CoordinatorCounters, ReplicaCounters};
use cartwheel::message::client::CountersDescription;

use super::StatusAdmin;
use crate::extension::Inspection;

impl StatusAdmin {
    /// Sums the stats of the shards.
    pub(super) fn counters(&self) -> CountersDescription {
        let shards = self.shards();
        let mut coordinators = CoordinatorCounters::default();
        let mut replicas = ReplicaCounters::default();
        for shard in &shards {
            coordinators += shard.coordinator;
            replicas += shard.replica;
        }
        CountersDescription {
            node: self.identity.node,
            coordinators,
            replicas,
            scrubbed: **self.scrubbed.read(),
            disk: self.disk(),
            lists: *self.lists.lock(),
            restarts: self.restarts(),
            gossip_rounds: self.members.current().rounds(),
            hints: self.hints().owners,
            peers: self.peers(&shards),
        }
    }

    fn restarts(&self) -> Vec<(String, u64)> {
        let mut restarts: BTreeMap<_, _> = self.supervision.restarts_by_actor();
        restarts.extend(self.extensions.iter().map(Inspection::restarts));
        let named = restarts.into_iter();
        named.map(|(actor, count)| (actor.to_owned(), count)).collect()
    }
}
