//! The nodes that can own partitions, numbered from zero so that they can index the solver's tables.

use std::collections::BTreeMap;

use super::request::{Candidate, ClaimRequest};
use crate::node::NodeId;

/// The candidates with a capacity, sorted by id so that their order in the input does not matter.
pub struct Roster {
    /// The node ids, in ascending order.
    pub nodes: Vec<NodeId>,
    /// The capacity of each node.
    pub capacities: Vec<u32>,
    /// The zone of each node, as a number from zero.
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
    /// A node outside the roster leaves a gap in each owner list, so that the other owners keep their positions.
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

    /// 1 if a node was among the first `depth` owners of a partition, otherwise 0.
    pub fn kept(&self, partition: usize, depth: usize, node: usize) -> i64 {
        i64::from(self.owners(partition, depth).any(|owner| owner == node))
    }
}
