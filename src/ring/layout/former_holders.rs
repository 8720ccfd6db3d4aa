//! The members that have left preference lists of a large cluster, and may still have their records (REPLICATION.md,
//! "Large clusters").

use std::collections::BTreeMap;

use super::epoch::{Epoch, FormerHolder};
use super::keyspaces::PreferenceLists;
use crate::key::PartitionId;
use crate::node::NodeId;

impl FormerHolder {
    pub fn has_left(&self, partition: PartitionId) -> bool {
        let index = usize::from(partition.0);
        self.partitions.get(index / 8).is_some_and(|byte| byte & (1 << (index % 8)) != 0)
    }
}

impl Epoch {
    /// This epoch with its former holders: those that are `carried` over, and the members that leave a preference list
    /// of the epoch `before`.
    #[must_use]
    pub(crate) fn with_former_holders<'a>(
        mut self,
        before: &Self,
        carried: impl Iterator<Item = &'a FormerHolder>,
    ) -> Self {
        self.former_holders = Vec::new();
        if !self.is_large() {
            return self;
        }
        let mut departures = Departures { partitions: self.owners.len(), nodes: BTreeMap::new() };
        for former in carried {
            for partition in (0..departures.partitions).filter(|index| former.has_left(PartitionId(*index as u16))) {
                departures.add(former.node, former.since, partition);
            }
        }
        // No entry tells what a decommissioned node holds, so one that joins again may hold any partition.
        for former in &before.decommissioned {
            (0..departures.partitions).for_each(|partition| departures.add(former.node, self.number, partition));
        }
        let (old, new) = (PreferenceLists::new(before), PreferenceLists::new(&self));
        let changed = before.keyspaces.keys().chain(self.keyspaces.keys());
        let changed = changed.map(|keyspace| (old.of_keyspace(*keyspace).0, new.of_keyspace(*keyspace).0));
        for (old_lists, new_lists) in changed.chain([(&old.shared[..], &new.shared[..])]) {
            for (partition, (old_list, new_list)) in old_lists.iter().zip(new_lists).enumerate() {
                for node in old_list.iter().filter(|node| !new_list.contains(node)) {
                    departures.add(*node, self.number, partition);
                }
            }
        }
        for member in &self.members {
            if let Some((since, bits)) = departures.nodes.remove(&member.node) {
                self.former_holders.push(FormerHolder { node: member.node, since, partitions: bits.into() });
            }
        }
        self
    }
}

struct Departures {
    partitions: usize,
    /// The last epoch in which each node has left a partition, and the bits of the partitions that it has left.
    nodes: BTreeMap<NodeId, (u64, Vec<u8>)>,
}

impl Departures {
    fn add(&mut self, node: NodeId, epoch: u64, partition: usize) {
        let (since, bits) = self.nodes.entry(node).or_insert_with(|| (epoch, vec![0; self.partitions.div_ceil(8)]));
        *since = epoch.max(*since);
        bits[partition / 8] |= 1 << (partition % 8);
    }
}
