//! What the scrub has found in a store.

use derive_more::AddAssign;
use serde::{Deserialize, Serialize};

/// The contents of a store, counted by one pass of the scrub.
#[derive(AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrubCounters {
    /// Records, tombstones included.
    pub records: u64,
    /// Bytes of their keys and values, before compression.
    pub bytes: u64,
    /// Records of deleted keys.
    pub tombstones: u64,
    /// Ids of replaced writes.
    pub dedup_ids: u64,
    /// Bytes of these ids.
    pub dedup_id_bytes: u64,
}
