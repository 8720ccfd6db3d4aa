//! The state of a node's anti-entropy, and of a tombstone.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::keyspace::Keyspace;
use crate::node::NodeId;
use crate::version::Dot;

/// Requests the state of a node's anti-entropy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repair {}

/// Starts one anti-entropy exchange with each peer, without waiting for the usual interval between exchanges.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RepairNow {}

/// The state of a node's anti-entropy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RepairDescription {
    pub node: NodeId,
    /// Whether the job `repair` is paused.
    pub is_paused: bool,
    /// Whether the store is rebuilding. During a rebuild, a slice may count as missing again when an owner connects.
    pub is_rebuilding: bool,
    /// The number of slices that a rebuilding store still has to copy. The node refuses reads of these slices.
    pub missing_slices: u64,
    /// One entry for each other member.
    pub peers: Vec<PeerRepair>,
    /// One entry for each slice that the node owns.
    pub slices: Vec<SliceProof>,
    /// The partitions in which the scrub has found damaged files. Their slices are not reported as complete.
    pub unreadable: Vec<u16>,
}

/// How recently anti-entropy has proven a slice complete on one owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SliceProof {
    pub partition: u16,
    /// The replication factor of the slice's buckets.
    pub n: u8,
    /// The number of the slice's owners: fewer than n in a small cluster, more during a rebalance.
    pub owners: u8,
    /// The node has every record of the slice that any other owner had this many milliseconds ago. `None` if
    /// anti-entropy has not proven the slice complete since the node's start, or since the last layout change.
    pub complete_ms: Option<u64>,
    /// The keyspace of the slice, if its number is not n.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub keyspace: Option<Keyspace>,
}

impl SliceProof {
    pub fn keyspace(&self) -> Keyspace {
        self.keyspace.unwrap_or(Keyspace(self.n))
    }
}

/// The exchanges with one peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PeerRepair {
    pub peer: NodeId,
    /// Milliseconds since the start of the last complete exchange: the node has every record that the peer had at that
    /// time. `None` if no exchange has completed since the node's start.
    pub complete_ms: Option<u64>,
    /// Records received since the node's start.
    pub received: u64,
    /// Local records read for exchanges since the node's start.
    pub compared: u64,
    /// Why the last exchange was not complete.
    pub error: Option<String>,
}

impl RepairDescription {
    /// Reports the slices of unreadable partitions as unproven: their Merkle trees still count the damaged records.
    #[must_use]
    pub fn with_unreadable(mut self, partitions: &BTreeSet<u16>) -> Self {
        for slice in &mut self.slices {
            slice.complete_ms.take_if(|_| partitions.contains(&slice.partition));
        }
        self.unreadable = partitions.iter().copied().collect();
        self
    }
}
/// Asks one node why tombstone GC has not yet purged the tombstone of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tombstone {
    pub bucket: String,
    pub key: Bytes,
}

/// The tombstone of a key on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TombstoneDescription {
    pub node: NodeId,
    /// The conditions that are not met yet; empty if the node has no tombstone of the key, or is not an owner.
    pub waits_for: Vec<TombstoneWait>,
}

/// One reason to keep a tombstone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TombstoneWait {
    /// The slice clock that an owner last reported does not cover a dot of the tombstone.
    Clock {
        owner: NodeId,
        /// The first dot that the owner's clock does not cover.
        dot: Dot,
        /// The owner's counter for the origin of the dot; 0 if the owner has reported none.
        counter: u64,
    },
    /// The maximum write age has not passed, so retries of older writes may still be in flight.
    GracePeriod {
        /// Milliseconds until the grace period ends. A tombstone written during this period waits for the next too.
        left_ms: u64,
    },
    /// A node holds records of the slice as a fallback.
    Fallback { node: NodeId },
    /// Tombstone GC waits for the next complete anti-entropy exchange with this peer.
    Exchange { peer: NodeId },
    /// The tombstone is at or below the GC watermark, and is purged when the scrub reaches the key.
    Scrub,
    /// The bucket's change feed keeps the tombstone for its retention.
    FeedRetention { left_ms: u64 },
}
