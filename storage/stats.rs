//! RocksDB's internals, for metrics.

use cartwheel::store::{CommitStats, StoreStats};
use rocksdb::properties::{
    ACTUAL_DELAYED_WRITE_RATE, BLOCK_CACHE_USAGE, ESTIMATE_PENDING_COMPACTION_BYTES,
    ESTIMATE_TABLE_READERS_MEM, IS_WRITE_STOPPED, SIZE_ALL_MEM_TABLES, num_files_at_level,
};

use crate::engine::Engine;

pub(crate) fn of(engine: &Engine, commits: CommitStats) -> StoreStats {
    let sum = |name| engine.property(name).sum::<u64>();
    let first = |name| engine.property(name).next().unwrap_or(0);
    StoreStats {
        commits,
        is_stalled: first(IS_WRITE_STOPPED) > 0 || first(ACTUAL_DELAYED_WRITE_RATE) > 0,
        level_files: std::array::from_fn(|level| engine.property(&num_files_at_level(level)).sum()),
        pending_compaction_bytes: sum(ESTIMATE_PENDING_COMPACTION_BYTES),
        memtable_bytes: sum(SIZE_ALL_MEM_TABLES),
        // All families share one block cache.
        block_cache_bytes: first(BLOCK_CACHE_USAGE),
        table_reader_bytes: sum(ESTIMATE_TABLE_READERS_MEM),
    }
}
