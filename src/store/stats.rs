//! The internals of a store, for metrics.

use std::time::Duration;

use crate::counters::LatencyCounters;

#[derive(Clone, Debug, Default)]
pub struct StoreStats {
    pub commits: CommitStats,
    /// Whether the store delays or stops writes until compactions catch up.
    pub is_stalled: bool,
    /// The number of tables on each level, over all column families.
    pub level_files: [u64; 7],
    pub pending_compaction_bytes: u64,
    pub memtable_bytes: u64,
    pub block_cache_bytes: u64,
    /// Indexes and filters outside the block cache.
    pub table_reader_bytes: u64,
}

/// The group commits since the store was opened.
#[derive(Clone, Copy, Debug, Default)]
pub struct CommitStats {
    /// Commits with up to each of [`Self::BOUNDS`] writes and more than the previous bound, and then larger commits.
    pub sizes: [u64; CommitStats::BOUNDS.len() + 1],
    /// The writes of all commits. A record takes several: itself, its Merkle leaf, and its share of a clock.
    pub writes: u64,
    pub syncs: LatencyCounters,
}

impl CommitStats {
    pub const BOUNDS: [u64; 7] = [1, 4, 16, 64, 256, 1024, 4096];

    pub fn count_commit(&mut self, writes: u64) {
        self.sizes[Self::BOUNDS.partition_point(|bound| *bound < writes)] += 1;
        self.writes += writes;
    }

    pub fn count_sync(&mut self, took: Duration) {
        self.syncs.count(took);
    }
}
