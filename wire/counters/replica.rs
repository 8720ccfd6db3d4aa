//! The counters of a replica.

use derive_more::AddAssign;
use serde::{Deserialize, Serialize};

/// What the replicas of a node have counted.
#[derive(AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaCounters {
    /// Records whose checksum was wrong.
    pub corrupt: u64,
    /// Values that lost by last-writer-wins.
    pub lost: u64,
    /// Ghosts that were dropped for newer ones: for each, a replaced value may come back.
    pub dedup_ids_dropped: u64,
    /// Records of deleted keys that were removed: every owner had processed the delete.
    pub purged: u64,
    /// Records with values that have lost counters of old origins.
    pub settled: u64,
    /// Origins drawn since the start.
    pub origins: u64,
    /// Hints recorded: writes that an owner has missed.
    pub hints: u64,
    /// Hints that were over the bound: their slices wait for anti-entropy.
    pub hints_refused: u64,
    /// Commands refused because too much waited for the disk.
    pub overloaded: u64,
}
