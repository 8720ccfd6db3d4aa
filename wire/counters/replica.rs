//! The counters of a replica.

use derive_more::AddAssign;
use serde::{Deserialize, Serialize};

/// The counters of a node's replicas.
#[derive(AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicaCounters {
    /// Records whose checksum was wrong.
    pub corrupt: u64,
    /// Values that lost by last-writer-wins.
    pub lost: u64,
    /// Dedup ids that newer ids have evicted. Each eviction may let a retry bring a superseded value back.
    pub dedup_ids_dropped: u64,
    /// Tombstones purged by tombstone GC.
    pub purged: u64,
    /// Live records from which counters of old origins were pruned.
    pub pruned: u64,
    /// Origins that the shards have created since the node's start.
    pub origins: u64,
    /// Hints recorded: writes that an owner has missed.
    pub hints: u64,
    /// Hints refused by the quota: their slices are marked dirty, and wait for anti-entropy.
    pub hints_refused: u64,
    /// Commands refused by backpressure from the disk.
    pub overloaded: u64,
}
