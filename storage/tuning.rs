//! The options of RocksDB, for point reads and writes of small records on a few cores.

use cartwheel::store::Family;
use rocksdb::{
    BlockBasedOptions, BottommostLevelCompaction, Cache, ColumnFamilyDescriptor, CompactOptions,
    DBCompressionType, DBRecoveryMode, DataBlockIndexType, MemtableFactory, Options, ReadOptions,
    ReadTier, WriteOptions,
};

use crate::packs;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Resources {
    pub(crate) block_cache_bytes: usize,
    pub(crate) memtable_bytes: usize,
    pub(crate) open_files_max: Option<u32>,
    /// False on a full disk, where a preallocated log or manifest would take the space of the first table.
    pub(crate) preallocates: bool,
}

const MIB: usize = 1024 * 1024;

/// A new key passes the filters of up to ten tables before it is written. With the usual ten bits, one new key in
/// twenty waited for a needless block read; with 14 bits, one in a hundred (decision 62).
const BLOOM_BITS_PER_KEY: f64 = 14.0;

/// The share of a memtable used for its Bloom filter. Most keys read before a write are in no memtable:
/// without the filter each costs a search of every skip list.
const MEMTABLE_FILTER_SHARE: f64 = 0.02;

/// The load factor of a block's hash table, which finds a key in its block without a search.
const BLOCK_HASH_RATIO: f64 = 0.75;

/// The other families are small compared with the objects.
fn memtable_bytes(family: Family, objects: usize) -> usize {
    match family {
        Family::Objects => objects,
        // A Merkle leaf is rewritten often: the fewer flushes, the fewer of its versions reach a table.
        Family::Trees => 8 * MIB,
        Family::Hints | Family::Extension(_) => 8 * MIB,
        Family::Meta => MIB,
    }
}

/// The level-0 tables that trigger a compaction. RocksDB's default of four compacts the same records twice as often,
/// which adds an eighth to the time per record written. Reads skip these tables by their Bloom filters.
const WAITING_TABLES: i32 = 8;

/// Fewer than for records: a compaction holds a pack from each level-0 table in memory.
const WAITING_PACK_TABLES: i32 = 4;

/// The level-0 table counts at which writes slow down, and stop. A restart adds up to sixteen small tables.
const SLOWING_TABLES: i32 = 32;
const STOPPING_TABLES: i32 = 48;

/// One memtable is filled while two are flushed, so that one slow flush does not stall writes.
const MEMTABLES_MAX: i32 = 3;

/// With eight such pieces in place of one memtable, the commit thread takes a quarter less time.
const MEMTABLE_PIECE_BYTES: usize = 4 * MIB;

/// The longest log to replay when opening, about a second. It also keeps a rarely written family from
/// holding back the log of the others.
const WAL_BYTES_MAX: u64 = 64 * MIB as u64;

/// One flush and one compaction: on two cores more would compete with the shards.
const BACKGROUND_JOBS: i32 = 2;

/// Tables are synced in consecutive pieces of this size: a sync of the log waits for one piece, not for a whole table
/// (decision 63).
const BYTES_PER_SYNC: u64 = 128 * 1024;

/// RocksDB's diagnostic log: a few megabytes suffice.
const INFO_LOG_BYTES_MAX: usize = 4 * MIB;
const INFO_LOGS_KEPT: usize = 4;

/// Open files other than tables.
const FILES_BESIDE_TABLES: u32 = 48;

/// RocksDB's minimum.
const OPEN_TABLES_MIN: u32 = 20;

/// The options of the whole database. With `chains_logs` each log records the end of the previous log, and recovery
/// stops if that end is missing. Otherwise it continues after the gap (`findings/rocksdb-recovers-behind-a-gap.sh`).
pub(crate) fn database(chains_logs: bool, preallocates: bool) -> Result<Options, rocksdb::Error> {
    // The bindings have no methods for these options. The strict option makes each piece of a table wait for the
    // previous piece. Writes recovered from the log are flushed at startup: replies count them as synced.
    let named = format!(
        "strict_bytes_per_sync=true;avoid_flush_during_recovery=false;track_and_verify_wals={chains_logs};allow_fallocate={preallocates}"
    );
    let mut options = Options::default().get_options_from_string(named)?;
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    // Recovery after a crash ends at the first damage.
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    options.set_max_total_wal_size(WAL_BYTES_MAX);
    options.set_max_background_jobs(BACKGROUND_JOBS);
    options.set_bytes_per_sync(BYTES_PER_SYNC);
    options.set_writable_file_max_buffer_size(BYTES_PER_SYNC);
    // Otherwise the last reader of an old memtable or file frees it, and that reader may be a shard.
    options.set_avoid_unnecessary_blocking_io(true);
    options.set_max_log_file_size(INFO_LOG_BYTES_MAX);
    options.set_keep_log_file_num(INFO_LOGS_KEPT);
    // Only the commit thread writes.
    options.set_allow_concurrent_memtable_write(false);
    Ok(options)
}

/// Sets the files that RocksDB may keep open. Without a limit it never closes one, and keeps the filters
/// and indexes of all in memory.
pub(crate) fn bound_open_files(options: &mut Options, open_files_max: Option<u32>) {
    let Some(files) = open_files_max else {
        return;
    };
    // The limit excludes the log, the manifest, and the files of a flush and a compaction.
    let files = files
        .saturating_sub(FILES_BESIDE_TABLES)
        .max(OPEN_TABLES_MIN);
    options.set_max_open_files(i32::try_from(files).unwrap_or(i32::MAX));
}

/// The families with their options; they share one block cache.
pub(crate) fn families(families: &[Family], resources: Resources) -> Vec<ColumnFamilyDescriptor> {
    let cache = Cache::new_hyper_clock_cache(resources.block_cache_bytes, 0);
    let descriptor = |family: &Family| {
        let memtable_bytes = memtable_bytes(*family, resources.memtable_bytes);
        let mut options = family_options(memtable_bytes, &cache);
        match family {
            // A delivered hint leaves a RocksDB tombstone, which every pull reads until a compaction drops it.
            Family::Hints => options.add_compact_on_deletion_collector_factory(128, 64, 0.5),
            Family::Trees => tune_for_leaves(&mut options, &cache),
            Family::Objects => divide_memtable(&mut options, memtable_bytes),
            _ => {}
        }
        ColumnFamilyDescriptor::new(family.name(), options)
    };
    families.iter().map(descriptor).collect()
}

fn family_options(memtable_bytes: usize, cache: &Cache) -> Options {
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    table.set_bloom_filter(BLOOM_BITS_PER_KEY, false);
    table.set_data_block_index_type(DataBlockIndexType::BinaryAndHash);
    table.set_data_block_hash_ratio(BLOCK_HASH_RATIO);
    let mut options = Options::default();
    options.set_block_based_table_factory(&table);
    options.set_write_buffer_size(memtable_bytes);
    options.set_memtable_prefix_bloom_ratio(MEMTABLE_FILTER_SHARE);
    options.set_memtable_whole_key_filtering(true);
    options.set_max_write_buffer_number(MEMTABLES_MAX);
    options.set_level_zero_file_num_compaction_trigger(WAITING_TABLES);
    options.set_level_zero_slowdown_writes_trigger(SLOWING_TABLES);
    options.set_level_zero_stop_writes_trigger(STOPPING_TABLES);
    // Nine tenths of the data are in the last level; the upper levels are soon compacted again.
    options.set_compression_type(DBCompressionType::None);
    options.set_bottommost_compression_type(DBCompressionType::Lz4);
    options
}

/// Divides the memtable into small ones that are flushed together: an insert searches a list that fits the processor's
/// cache, and the tables stay as large.
fn divide_memtable(options: &mut Options, bytes: usize) {
    let pieces = bytes.div_ceil(MEMTABLE_PIECE_BYTES).max(1);
    options.set_write_buffer_size(bytes / pieces);
    options.set_min_write_buffer_number_to_merge(pieces as i32);
    options.set_max_write_buffer_number(MEMTABLES_MAX * pieces as i32);
}

/// Every record writes a Merkle leaf, and leaves are read only at startup, so an insert only appends, and the flush
/// sorts. In a sorted memtable, inserting the leaf costs as much as inserting the record. Hashes don't compress, and
/// leaves have no point lookups.
fn tune_for_leaves(options: &mut Options, cache: &Cache) {
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    options.set_block_based_table_factory(&table);
    packs::set_merge_operator(options);
    options.set_level_zero_file_num_compaction_trigger(WAITING_PACK_TABLES);
    options.set_memtable_factory(MemtableFactory::Vector);
    options.set_memtable_prefix_bloom_ratio(0.0);
    options.set_bottommost_compression_type(DBCompressionType::None);
}

/// A compaction that drops all removals: by default a table that overlaps no other is only moved.
pub(crate) fn compaction() -> CompactOptions {
    let mut options = CompactOptions::default();
    options.set_exclusive_manual_compaction(false);
    options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
    options
}

/// Writes to the kernel, without waiting for the disk.
pub(crate) fn unsynced() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.set_sync(false);
    options
}

/// Reads only from memory: filters and indexes are always there, blocks if they are cached.
pub(crate) fn from_memory() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_read_tier(ReadTier::BlockCache);
    options
}

/// Reads without keeping the block. Replicas cache records, and clients seldom read their neighbours (decision 67).
pub(crate) fn uncached() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.fill_cache(false);
    options
}

/// Reads a range once: it must not push hot blocks out of the cache.
pub(crate) fn range(until: &[u8]) -> ReadOptions {
    let mut options = uncached();
    options.set_iterate_upper_bound(until);
    options
}
