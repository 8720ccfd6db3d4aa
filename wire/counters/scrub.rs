//! The counters of the scrub.

use derive_more::AddAssign;
use serde::{Deserialize, Serialize};

/// The contents of a store, counted by one pass of the scrub.
#[derive(AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ScrubCounters {
    /// Records, tombstones included.
    pub records: u64,
    /// Bytes of the records' keys and values, before compression.
    pub bytes: u64,
    pub tombstones: u64,
    /// Ids of superseded writes.
    pub dedup_ids: u64,
    pub dedup_id_bytes: u64,
}
