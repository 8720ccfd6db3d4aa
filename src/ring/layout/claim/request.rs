//! The input of a claim, and its errors.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::limits::{LAYOUT_MEMBERS_MAX, N_MAX};
use crate::node::NodeId;

/// The largest number of partitions, since a partition id has 16 bits.
const PARTITIONS_MAX: usize = 1 << 16;

/// A member that may own partitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidate {
    pub node: NodeId,
    /// The node's share of all replicas relative to other nodes, in any unit. A node with capacity 0 is being
    /// decommissioned, and owns nothing.
    pub capacity: u32,
    /// The node's failure domain: a rack, a room or a data centre.
    pub zone: String,
}

/// The input of [`claim`](super::claim).
#[derive(Clone, Copy, Debug)]
pub struct ClaimRequest<'a> {
    pub partitions: usize,
    /// Owners per partition: the largest replication factor (n) of the keyspaces, or the replicas of one zone.
    pub depth: usize,
    /// The members, in any order.
    pub candidates: &'a [Candidate],
    /// The current owners of each partition in order of preference. Empty for a new cluster; lists may have any length,
    /// and may name nodes that are not candidates.
    pub current: &'a [Vec<NodeId>],
}

/// Why the claim can't compute a layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ClaimError {
    #[error("{partitions} partitions: there must be 1 to {PARTITIONS_MAX}")]
    Partitions { partitions: usize },
    #[error("{depth} owners for each partition: there must be 1 to {N_MAX}")]
    Depth { depth: usize },
    #[error("the current layout has {current} partitions, and the new one {partitions}")]
    PartitionsDiffer { current: usize, partitions: usize },
    #[error("{node} is named twice: each node has one capacity and one zone")]
    Duplicate { node: NodeId },
    #[error("{candidates} nodes: a cluster has at most {LAYOUT_MEMBERS_MAX}")]
    TooManyNodes { candidates: usize },
    #[error("none of {candidates} nodes has a capacity above 0: give one to a node that stays")]
    NoCapacity { candidates: usize },
}

/// Rejects an input that has no solution.
pub fn check(request: &ClaimRequest<'_>) -> Result<(), ClaimError> {
    let (partitions, depth) = (request.partitions, request.depth);
    if !(1..=PARTITIONS_MAX).contains(&partitions) {
        return Err(ClaimError::Partitions { partitions });
    }
    if !(1..=usize::from(N_MAX)).contains(&depth) {
        return Err(ClaimError::Depth { depth });
    }
    let current = request.current.len();
    if current != 0 && current != partitions {
        return Err(ClaimError::PartitionsDiffer { current, partitions });
    }
    check_candidates(request.candidates)
}

fn check_candidates(all: &[Candidate]) -> Result<(), ClaimError> {
    let candidates = all.len();
    if candidates > LAYOUT_MEMBERS_MAX {
        return Err(ClaimError::TooManyNodes { candidates });
    }
    let mut seen = BTreeSet::new();
    let mut nodes = all.iter().map(|candidate| candidate.node);
    if let Some(node) = nodes.find(|node| !seen.insert(*node)) {
        return Err(ClaimError::Duplicate { node });
    }
    if all.iter().all(|one| one.capacity == 0) {
        return Err(ClaimError::NoCapacity { candidates });
    }
    Ok(())
}
/// The candidates with a capacity, sorted by id so that their order in the input does not matter.
pub struct Roster {
    /// The node ids, in ascending order.
    pub nodes: Vec<NodeId>,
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
