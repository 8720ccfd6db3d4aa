//! The nodes that can own something, as numbers from zero: the solver's tables are indexed by them.

use std::collections::BTreeMap;

use super::request::{Candidate, ClaimRequest};
use crate::node::NodeId;

/// The candidates with a capacity, by id, so that their order in the input does not matter.
pub struct Roster {
    /// Their ids, in ascending order.
    pub nodes: Vec<NodeId>,
    /// The capacity of each.
    pub capacities: Vec<u32>,
    /// The zone of each, as a number from zero.
    pub zones: Vec<usize>,
    pub zone_count: usize,
}

impl Roster {
    pub fn new(candidates: &[Candidate]) -> Self {
        let mut owners: Vec<_> = candidates.iter().filter(|one| one.capacity > 0).collect();
        owners.sort_by_key(|one| one.node);
        let mut zones = BTreeMap::new();
        for owner in &owners {
            let next = zones.len();
            zones.entry(owner.zone.as_str()).or_insert(next);
        }
        Self {
            nodes: owners.iter().map(|one| one.node).collect(),
            capacities: owners.iter().map(|one| one.capacity).collect(),
            zones: owners.iter().map(|one| zones[one.zone.as_str()]).collect(),
            zone_count: zones.len(),
        }
    }

    pub fn len(&self) -> usize {
        self.nodes.len()
    }
}

/// The current owners of each partition, as numbers of the roster.
pub struct Former(Vec<Vec<Option<usize>>>);

impl Former {
    /// Nodes outside the roster keep their position in the lists, so that prefixes do not change.
    pub fn new(request: &ClaimRequest<'_>, roster: &Roster) -> Self {
        let number = |node: &NodeId| roster.nodes.binary_search(node).ok();
        let numbers = |list: &Vec<NodeId>| list.iter().map(number).collect();
        let mut lists: Vec<_> = request.current.iter().map(numbers).collect();
        lists.resize(request.partitions, Vec::new());
        Self(lists)
    }

    /// The owners of a partition for buckets with n = `depth`.
    pub fn owners(&self, partition: usize, depth: usize) -> impl Iterator<Item = usize> {
        self.0[partition].iter().take(depth).filter_map(|one| *one)
    }

    /// Whether a node was among the first `depth` owners of a partition: 1 or 0, to be summed up.
    pub fn kept(&self, partition: usize, depth: usize, node: usize) -> i64 {
        i64::from(self.owners(partition, depth).any(|owner| owner == node))
    }
}
