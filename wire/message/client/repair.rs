//! The comparisons of a node with the other owners of its keys.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::node::NodeId;

/// Requests the state of a node's anti-entropy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repair {}

/// Starts one exchange with each peer, without the interval between them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairNow {}

/// The comparisons of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairDescription {
    pub node: NodeId,
    /// Whether the job `repair` is paused.
    pub is_paused: bool,
    /// Whether the store is new and has no mark yet. Until then a slice may be missing again when another owner connects.
    pub is_rebuilding: bool,
    /// Slices that a new store is still merging from the other owners: reads of them are refused.
    pub missing_slices: u64,
    /// One entry for each other member.
    pub peers: Vec<PeerRepair>,
    /// One entry for each slice that the node owns.
    pub slices: Vec<SliceProof>,
    /// The partitions in which the scrub has met damaged files. Their slices have no proof.
    pub unreadable: Vec<u16>,
}

/// What the comparisons of one owner have proven of a slice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceProof {
    pub partition: u16,
    /// The n of its buckets.
    pub n: u8,
    /// The number of its owners: fewer than n in a small cluster, more while it moves.
    pub owners: u8,
    /// The node has everything that any other owner had so many milliseconds ago. `None` if that was not proven since
    /// the node's start, or since the layout has changed.
    pub complete_ms: Option<u64>,
}

/// The comparisons with one peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerRepair {
    pub peer: NodeId,
    /// Milliseconds since the start of the last one that was complete: the node has everything that the
    /// peer had then. `None` if there was none since the node's start.
    pub complete_ms: Option<u64>,
    /// Records received since the node's start.
    pub received: u64,
    /// Own records that were read for a comparison since the node's start.
    pub compared: u64,
    /// Why the last one was not complete.
    pub error: Option<String>,
}

impl RepairDescription {
    /// Takes back the proofs of partitions that can't be read: their trees still count the damaged records.
    #[must_use]
    pub fn with_unreadable(mut self, partitions: &BTreeSet<u16>) -> Self {
        for slice in &mut self.slices {
            slice
                .complete_ms
                .take_if(|_| partitions.contains(&slice.partition));
        }
        self.unreadable = partitions.iter().copied().collect();
        self
    }
}
