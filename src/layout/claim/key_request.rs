//! What a layout is computed from, and why there may be none.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::limits::{MEMBERS_MAX, N_MAX};
use crate::node::NodeId;

/// The most partitions: their ids have 16 bits.
const PARTITIONS_MAX: usize = 1 << 16;

/// A member that may own partitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidate {
    pub node: NodeId,
    /// Its share of all places in relation to other nodes, in any unit. One with 0 owns nothing: it is
    /// about to leave.
    pub capacity: u32,
    /// What fails together with this node: a rack, a room or a data centre.
    pub zone: String,
}

/// The input of [`claim`](super::claim).
#[derive(Clone, Copy, Debug)]
pub struct KeyRequest<'a> {
    /// How many partitions there are.
    pub partitions: usize,
    /// How many owners each gets: the largest n of all buckets.
    pub depth: usize,
    /// The members, in any order.
    pub candidates: &'a [Candidate],
    /// The owners of each partition until now, the first one first. Empty for a new cluster; lists may
    /// have any length, and may name nodes that are no candidates.
    pub current: &'a [Vec<NodeId>],
}

/// Why there is no layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ClaimError {
    /// The number of partitions is not possible.
    #[error("{partitions} partitions: there must be 1 to {PARTITIONS_MAX}")]
    Partitions {
        /// How many were asked for.
        partitions: usize,
    },
    /// The number of owners is not possible.
    #[error("{depth} owners for each partition: there must be 1 to {N_MAX}")]
    Depth {
        /// How many were asked for.
        depth: usize,
    },
    /// The current layout has another number of partitions.
    #[error("the current layout has {current} partitions, and the new one {partitions}")]
    PartitionsDiffer {
        /// How many there are.
        current: usize,
        /// How many were asked for.
        partitions: usize,
    },
    /// A node stands twice among the candidates.
    #[error("{node} is named twice: each node has one capacity and one zone")]
    Duplicate { node: NodeId },
    /// There are more candidates than a layout can have.
    #[error("{candidates} nodes: a cluster has at most {MEMBERS_MAX}")]
    TooManyNodes {
        /// How many there are.
        candidates: usize,
    },
    /// Nobody can own anything.
    #[error("none of {candidates} nodes has a capacity above 0: give one to a node that stays")]
    NoCapacity {
        /// How many nodes there are.
        candidates: usize,
    },
}

/// Refuses what has no solution.
pub fn check(key_request: &KeyRequest<'_>) -> Result<(), ClaimError> {
    let (partitions, depth) = (key_request.partitions, key_request.depth);
    if !(1..=PARTITIONS_MAX).contains(&partitions) {
        return Err(ClaimError::Partitions { partitions });
    }
    if !(1..=usize::from(N_MAX)).contains(&depth) {
        return Err(ClaimError::Depth { depth });
    }
    let current = key_request.current.len();
    if current != 0 && current != partitions {
        return Err(ClaimError::PartitionsDiffer {
            current,
            partitions,
        });
    }
    check_candidates(key_request.candidates)
}

fn check_candidates(all: &[Candidate]) -> Result<(), ClaimError> {
    let candidates = all.len();
    if candidates > MEMBERS_MAX {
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
