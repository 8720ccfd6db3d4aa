//! The counters of a replica.

use derive_more::AddAssign;
use serde::{Deserialize, Serialize};

/// The counters of a node's replicas.
#[derive(AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaCounters {
    /// Records whose checksum was wrong.
    pub corrupt: u64,
    /// Values that lost by last-writer-wins.
    pub lost: u64,
    /// Dedup ids evicted by newer ones: for each, a superseded value may come back.
    pub dedup_ids_dropped: u64,
    /// Tombstones purged by tombstone GC.
    pub purged: u64,
    /// Live records from which counters of old origins were pruned.
    pub pruned: u64,
    /// Origins drawn since the start.
    pub origins: u64,
    /// Hints recorded: writes that an owner has missed.
    pub hints: u64,
    /// Hints that were over the quota: their slices are dirty, and wait for anti-entropy.
    pub hints_refused: u64,
    /// Commands refused by backpressure from the disk.
    pub overloaded: u64,
}
