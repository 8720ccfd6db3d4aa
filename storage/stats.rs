//! RocksDB's internals, for metrics and throttles.

use cartwheel::store::{CommitStats, StoreStats};
use rocksdb::properties::{
    ACTUAL_DELAYED_WRITE_RATE, BLOCK_CACHE_USAGE, ESTIMATE_PENDING_COMPACTION_BYTES, ESTIMATE_TABLE_READERS_MEM,
    IS_WRITE_STOPPED, PropName, SIZE_ALL_MEM_TABLES, num_files_at_level,
};

use crate::compaction::blob_gc::BlobFiles;
use crate::engine::Engine;

pub(crate) fn of(engine: &Engine, commits: CommitStats) -> StoreStats {
    let sum = |name| engine.property(name).sum::<u64>();
    let blobs = BlobFiles::of(engine);
    StoreStats {
        commits,
        blob_bytes: blobs.bytes,
        blob_garbage_bytes: blobs.garbage_bytes,
        is_stalled: is_stalled(engine),
        level_files: std::array::from_fn(|level| tables_in(engine, level)),
        pending_compaction_bytes: sum(ESTIMATE_PENDING_COMPACTION_BYTES),
        memtable_bytes: sum(SIZE_ALL_MEM_TABLES),
        // All families share one block cache.
        block_cache_bytes: first(engine, BLOCK_CACHE_USAGE),
        table_reader_bytes: sum(ESTIMATE_TABLE_READERS_MEM),
    }
}

/// The number of tables in a level, over all column families.
fn tables_in(engine: &Engine, level: usize) -> u64 {
    engine.property(&num_files_at_level(level)).sum()
}

/// Whether RocksDB delays or stops writes.
pub(crate) fn is_stalled(engine: &Engine) -> bool {
    first(engine, IS_WRITE_STOPPED) > 0 || first(engine, ACTUAL_DELAYED_WRITE_RATE) > 0
}

fn first(engine: &Engine, name: &PropName) -> u64 {
    engine.property(name).next().unwrap_or(0)
}
