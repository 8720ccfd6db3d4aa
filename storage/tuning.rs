//! The options of RocksDB, for point reads and writes of small records.

use cartwheel::config::StoreThreads;

use cartwheel::store::{Family, StoredKey};
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, BottommostLevelCompaction, Cache, ColumnFamilyDescriptor, CompactOptions,
    DBCompressionType, DBRecoveryMode, DataBlockIndexType, MemtableFactory, Options, ReadOptions, ReadTier,
    SliceTransform, WriteOptions,
};

use crate::compaction::throttle::CompactionThrottle;
use crate::packs;
use crate::table_limits::TableLimits;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Resources {
    pub(crate) block_cache_bytes: usize,
    pub(crate) memtable_bytes: usize,
    pub(crate) open_files_max: Option<u32>,
    pub(crate) threads: StoreThreads,
    /// Whether to preallocate files. Not on a full disk, where a log or manifest would take the first table's space.
    pub(crate) preallocates: bool,
}

const MIB: usize = 1024 * 1024;

/// Before a new key is written, it is looked up in the Bloom filters of up to ten tables. With the usual ten bits per
/// key, one new key in twenty caused a needless block read; with 14 bits, one in a hundred does.
const BLOOM_BITS_PER_KEY: f64 = 14.0;

/// The share of a memtable used for its Bloom filter. Most keys read before a write are in no memtable: without the
/// filter each such read searches every skip list.
const MEMTABLE_FILTER_SHARE: f64 = 0.02;

/// The load factor of a block's hash table, which finds a key in its block without a search.
const BLOCK_HASH_RATIO: f64 = 0.75;

/// The uncompressed size of a block of records. With twice RocksDB's default, zstd saves 5 % more, and compactions and
/// scans take a fifth less time; a read from the disk takes up to 4 µs more.
const BLOCK_BYTES: usize = 8 * 1024;

/// The size of a partition of a table's index. Only the index of the partitions stays in memory, so a read from the
/// disk first reads one partition.
const INDEX_PARTITION_BYTES: usize = 2 * 1024;

/// Each read from the disk would otherwise decompress a partition of the index, whose hashes hardly shrink.
const UNCOMPRESSED_INDEX: &str = "block_based_table_factory={enable_index_compression=false}";

/// The first level with Ribbon filters, which take 30 % less memory than Bloom filters, and thrice the time to build.
const RIBBON_FROM_LEVEL: i32 = 5;

/// The compression of the last level: zstd, with a dictionary of samples from the first 2 MB
/// of each table. A trained dictionary saves 3 % more, and makes each read from the disk 5 µs slower.
///
/// With a dictionary, RocksDB 11.8.1 creates a zstd context for each block, which takes an eighth of a compaction's CPU
/// on a virtual machine. zstd in the upper levels too would cost each write a sixth more CPU.
const LAST_LEVEL_WITH_ZSTD: &str = "bottommost_compression=kZSTD;\
    bottommost_compression_opts={enabled=true;level=1;max_dict_bytes=16384;max_dict_buffer_bytes=2000000}";

/// The memtable size of a column family. All other families are small compared with those of the records.
fn memtable_bytes(family: Family, objects: usize) -> usize {
    match family {
        Family::Objects | Family::Blobs => objects,
        // A Merkle leaf is rewritten often, so a larger memtable keeps more of its versions from reaching a table.
        Family::Trees => 8 * MIB,
        Family::Hints | Family::Index | Family::Extension(_) => 8 * MIB,
        Family::KeyLog => 2 * MIB,
        Family::Meta => MIB,
    }
}

/// The level-0 trigger for packs is lower than for records: a compaction holds one pack per table in memory.
const WAITING_PACK_TABLES: i32 = 4;

/// One memtable is filled while two are flushed, so that one slow flush does not stall writes.
const MEMTABLES_MAX: i32 = 3;

/// The size of a memtable piece. Eight pieces instead of one memtable cut the commit thread's time by a quarter.
const MEMTABLE_PIECE_BYTES: usize = 4 * MIB;

/// The memtable of a budget of 512 MiB.
const SMALL_MEMTABLE_BYTES: usize = 16 * MIB;

/// The maximum size of the write-ahead log for each flush at a time, which takes about a second to replay. The limit
/// also keeps a rarely written column family from preventing the deletion of old logs.
const WAL_BYTES_MAX: u64 = 64 * MIB as u64;

/// Tables are synced in consecutive pieces of this size: a sync of the log waits for one piece, not for a whole table.
const BYTES_PER_SYNC: u64 = 128 * 1024;

/// The table size of the first two levels below level 0; it triples with each further level. Compactions delete the
/// tables of upper levels most often, and on a file system with `discard` each deletion delays all syncs.
const BASE_TABLE_BYTES: u64 = 8 * MIB as u64;

/// The size from which a record goes into a blob file. At this size a put costs about the same either way.
pub const BLOB_BYTES_MIN: usize = 4 * 1024;

/// Whether a record is stored as a blob: it is large, or it is empty and so would be mistaken for a stub.
pub(crate) fn is_blob(record: &[u8]) -> bool {
    !(1..BLOB_BYTES_MIN).contains(&record.len())
}

/// Blob GC frees whole files.
const BLOB_FILE_BYTES: u64 = 64 * MIB as u64;

/// RocksDB's default for tables of 64 MiB. The disk reserve has room for one such compaction.
const COMPACTION_BYTES_MAX: u64 = 1600 * MIB as u64;

/// A compaction begins with a read of this size from each table of level 0. With RocksDB's default of 2 MiB, syncs of
/// the log waited behind up to 200 MB of reads during a transfer.
const COMPACTION_READAHEAD_BYTES: usize = 256 * 1024;

/// The size limit of RocksDB's diagnostic log: a few megabytes suffice.
const INFO_LOG_BYTES_MAX: usize = 4 * MIB;
const INFO_LOGS_KEPT: usize = 4;

/// Open files other than tables.
const FILES_BESIDE_TABLES: u32 = 48;

/// In RocksDB 11.8.1 each shard of the table cache rounds its part of `max_open_files` up, so the default of 64 shards
/// exceeds the limit by up to 53 files.
const TABLE_CACHE_SHARD_BITS: i32 = 4;

/// The lowest limit of open tables that RocksDB accepts.
const OPEN_TABLES_MIN: u32 = 20;

/// The options of the whole database. With `chains_logs` each log records the end of the previous log, and recovery
/// stops if that end is missing. Otherwise RocksDB 11.8.1 replays the writes behind the gap, even with
/// `kAbsoluteConsistency` (facebook/rocksdb#12488), and a slice clock could survive without its records.
pub(crate) fn database(chains_logs: bool, resources: Resources) -> Result<Options, rocksdb::Error> {
    let Resources { preallocates, threads, .. } = resources;
    // The bindings have no methods for these options. With the strict option, syncing a piece of a table waits for the
    // previous piece. Writes recovered from the log are flushed at startup, as the store reports them as synced.
    let named = format!(
        "strict_bytes_per_sync=true;avoid_flush_during_recovery=false;track_and_verify_wals={chains_logs};allow_fallocate={preallocates}"
    );
    let mut options = Options::default().get_options_from_string(named)?;
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    // Recovery after a crash ends at the first damage.
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    options.set_max_total_wal_size(WAL_BYTES_MAX * u64::from(threads.flushes));
    // RocksDB gives a quarter of the jobs to flushes, and runs several compactions only while they fall behind.
    options.set_max_background_jobs((threads.flushes + threads.compactions).into());
    // Level 0 spans all keys, so only one compaction can take it. That one is divided by keys.
    options.set_max_subcompactions(threads.compactions.into());
    options.set_compaction_readahead_size(COMPACTION_READAHEAD_BYTES);
    options.set_bytes_per_sync(BYTES_PER_SYNC);
    options.set_writable_file_max_buffer_size(BYTES_PER_SYNC);
    // Free old memtables and files in the background. Otherwise their last reader, possibly a shard, would block.
    options.set_avoid_unnecessary_blocking_io(true);
    options.set_max_log_file_size(INFO_LOG_BYTES_MAX);
    options.set_keep_log_file_num(INFO_LOGS_KEPT);
    // By default RocksDB inserts a group of writes on one thread if one has a merge, as each of ours has for its Merkle
    // leaves. Unordered, each writer inserts its own batch. The log stays in order and a batch atomic in a crash, and
    // `Inserts` makes it atomic for reads.
    options.set_allow_concurrent_memtable_write(threads.writers > 1);
    options.set_unordered_write(threads.writers > 1);
    Ok(options)
}

/// Sets how many files RocksDB may keep open. Without a limit, RocksDB never closes a table, and keeps the filters and
/// indexes of all tables in memory.
pub(crate) fn bound_open_files(options: &mut Options, Resources { open_files_max, threads, .. }: Resources) {
    let Some(files) = open_files_max else {
        return;
    };
    // Each further flush, compaction and part of a compaction writes a file.
    let files = files.saturating_sub(u32::from(threads.flushes - 1) + 2 * u32::from(threads.compactions - 1));
    options.set_table_cache_num_shard_bits(TABLE_CACHE_SHARD_BITS);
    options.set_max_open_files(i32::try_from(open_tables_max(files)).unwrap_or(i32::MAX));
}

/// The open files that are left for tables, after the log, the manifest, and the files of a flush and a compaction.
pub(crate) fn open_tables_max(open_files_max: u32) -> u32 {
    let tables = open_files_max.saturating_sub(FILES_BESIDE_TABLES);
    tables.max(OPEN_TABLES_MIN)
}

/// The families with their options; they share one block cache.
pub(crate) fn families(
    families: &[Family],
    resources: Resources,
    throttle: &CompactionThrottle,
) -> Result<Vec<ColumnFamilyDescriptor>, rocksdb::Error> {
    let cache = Cache::new_hyper_clock_cache(resources.block_cache_bytes, 0);
    let descriptor = |family: &Family| {
        let memtable_bytes = memtable_bytes(*family, resources.memtable_bytes);
        let mut options = family_options(memtable_bytes, &cache);
        match family {
            // A delivered hint or a removed index entry leaves a RocksDB tombstone, which slows scans until a compaction drops it.
            Family::Hints | Family::Index => options.add_compact_on_deletion_collector_factory(128, 64, 0.5),
            Family::Trees => tune_for_leaves(&mut options, &cache),
            Family::Objects => {
                options = options.get_options_from_string(LAST_LEVEL_WITH_ZSTD)?;
                divide_memtable(&mut options, memtable_bytes, resources.threads.flushes);
                tune_for_records(&mut options, &cache);
                options = options.get_options_from_string(UNCOMPRESSED_INDEX)?;
                filter_partition_keys(&mut options);
                // The upper levels hold a tenth of the data, and are soon compacted again.
                options.set_compression_type(DBCompressionType::Lz4);
                options.set_target_file_size_base(BASE_TABLE_BYTES);
                // A table with a dictionary takes 43 kB of memory, so a large store needs large tables.
                options.set_target_file_size_multiplier(3);
                options.set_max_compaction_bytes(COMPACTION_BYTES_MAX);
                options.set_compaction_filter_factory(throttle.clone());
                // With a filter, RocksDB would by default rewrite every table after thirty days.
                options.set_periodic_compaction_seconds(0);
            }
            // No throttle: with a filter, each compaction would read every blob.
            Family::Blobs => {
                tune_for_records(&mut options, &cache);
                options.set_enable_blob_files(true);
                options.set_blob_file_size(BLOB_FILE_BYTES);
                options.set_blob_compression_type(DBCompressionType::Lz4);
                options.set_max_compaction_bytes(COMPACTION_BYTES_MAX);
            }
            _ => {}
        }
        if matches!(family, Family::Index | Family::KeyLog) {
            tune_for_scans(&mut options, &cache);
        }
        Ok(ColumnFamilyDescriptor::new(family.name(), options))
    };
    families.iter().map(descriptor).collect()
}

fn table_format() -> BlockBasedOptions {
    let mut table = BlockBasedOptions::default();
    table.set_bloom_filter(BLOOM_BITS_PER_KEY, false);
    table.set_data_block_index_type(DataBlockIndexType::BinaryAndHash);
    table.set_data_block_hash_ratio(BLOCK_HASH_RATIO);
    table
}

/// The format of the tables of records, whose number of keys has no bound but the disk.
fn record_table_format() -> BlockBasedOptions {
    let mut table = table_format();
    table.set_hybrid_ribbon_filter(BLOOM_BITS_PER_KEY, RIBBON_FROM_LEVEL);
    table.set_block_size(BLOCK_BYTES);
    // The filters stay whole: a peek for a new key must get its answer from memory.
    table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    table.set_metadata_block_size(INDEX_PARTITION_BYTES);
    table
}

fn tune_for_records(options: &mut Options, cache: &Cache) {
    let mut table = record_table_format();
    table.set_block_cache(cache);
    options.set_block_based_table_factory(&table);
}

/// The options of a table file to ingest: those of the last level, where the file belongs. The file is not synced in
/// small pieces: the writer of RocksDB 11.8.1 takes `bytes_per_sync` from its `EnvOptions`, which the crate rocksdb
/// 0.25 can't set.
pub(crate) fn table_file(compression: DBCompressionType) -> Options {
    let mut table = record_table_format();
    // The writer knows no level.
    table.set_ribbon_filter(BLOOM_BITS_PER_KEY);
    table.disable_cache();
    let mut options = Options::default();
    // No dictionary: it would take more memory than the filter of so small a table.
    options.set_compression_options(0, 1, 0, 0);
    options.set_block_based_table_factory(&table);
    options.set_compression_type(compression);
    filter_partition_keys(&mut options);
    options
}

fn family_options(memtable_bytes: usize, cache: &Cache) -> Options {
    let mut table = table_format();
    table.set_block_cache(cache);
    let mut options = Options::default();
    options.set_block_based_table_factory(&table);
    options.set_write_buffer_size(memtable_bytes);
    options.set_memtable_prefix_bloom_ratio(MEMTABLE_FILTER_SHARE);
    options.set_memtable_whole_key_filtering(true);
    options.set_max_write_buffer_number(MEMTABLES_MAX);
    options.set_level_zero_file_num_compaction_trigger(TableLimits::NORMAL.due as i32);
    options.set_level_zero_slowdown_writes_trigger(TableLimits::NORMAL.slowing as i32);
    options.set_level_zero_stop_writes_trigger(TableLimits::NORMAL.stopping as i32);
    // Upper levels are not compressed: they hold a tenth of the data, and are soon compacted again.
    options.set_compression_type(DBCompressionType::None);
    options.set_bottommost_compression_type(DBCompressionType::Lz4);
    options
}

/// Divides the memtable into small pieces that are flushed together. An insert then searches a skip list that fits the
/// CPU cache, while the flushed tables keep their size.
fn divide_memtable(options: &mut Options, bytes: usize, flushes: u16) {
    let pieces = bytes.div_ceil(MEMTABLE_PIECE_BYTES).max(1);
    // Compactions write less after larger flushes, so a small memtable is flushed at twice its size.
    let flushed_together = if bytes <= SMALL_MEMTABLE_BYTES { 2 * pieces } else { pieces };
    options.set_write_buffer_size(bytes / pieces);
    options.set_min_write_buffer_number_to_merge(flushed_together as i32);
    // Each further flush at a time has a further memtable.
    let flushing = MEMTABLES_MAX as usize - 2 + usize::from(flushes);
    options.set_max_write_buffer_number((flushed_together + flushing * pieces) as i32);
}

/// Adds each partition key to the Bloom filters, so that a query seeks only in the memtables and tables that have it.
/// Other buckets add nothing. A table's filter serves queries only while the extractor keeps its name.
fn filter_partition_keys(options: &mut Options) {
    options.set_prefix_extractor(SliceTransform::create(
        "cartwheel.PartitionKey",
        |key| StoredKey::partition_prefix_of(key).unwrap_or(key),
        Some(|key| StoredKey::partition_prefix_of(key).is_some()),
    ));
}

/// Tunes a family that is read by ranges. Bloom filters and the hash tables of blocks serve only point lookups, and
/// would cost time in every insert, flush and compaction.
fn tune_for_scans(options: &mut Options, cache: &Cache) {
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    options.set_block_based_table_factory(&table);
    options.set_memtable_prefix_bloom_ratio(0.0);
}

/// Tunes the Merkle leaves' family. Every record write updates a leaf, but leaves are read only at startup, so inserts
/// only append and the flush sorts; in a sorted memtable a leaf insert costs as much as the record insert. Leaves need
/// no compression (they are hashes) and no point lookups.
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

/// Options for a compaction that drops all removals. By default RocksDB only moves a table that overlaps no other.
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

/// Options to read only from memory, which holds the filters and indexes of open tables, and the cached blocks.
///
/// Use them with one Get for each key. With these options, the MultiGet of RocksDB 11.8.1 still reads from the disk,
/// and may report an intact record as found with an empty value.
pub(crate) fn from_memory() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_read_tier(ReadTier::BlockCache);
    options
}

/// Options to read without caching the block: replicas cache records, and only in a partitioned bucket are adjacent
/// keys read together.
pub(crate) fn uncached() -> ReadOptions {
    let mut options = ReadOptions::default();
    options.fill_cache(false);
    options
}

/// Options for a one-time range scan, which must not evict hot blocks from the cache.
fn range(until: &[u8]) -> ReadOptions {
    let mut options = uncached();
    options.set_iterate_upper_bound(until);
    // By default, a seek to a key of a partitioned bucket skips the tables that lack its partition key.
    options.set_total_order_seek(true);
    options
}

/// What a range read does with the block cache.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caching {
    /// The read adds no block.
    None,
    /// The read adds the blocks of an index or of one partition key, which clients read again.
    ForClients,
    /// The read fails with `Incomplete` at a block that is not cached, and at many removals that are not compacted yet.
    MemoryOnly,
}

/// The most hidden entries that a read from memory steps over: some tens of microseconds.
const MEMORY_SKIPS_MAX: u64 = 256;

/// Like [`range`], with a lower bound. A range of the records of one partition key uses the Bloom filters.
pub(crate) fn bounded_range(family: Family, from: &[u8], until: &[u8], caching: Caching) -> ReadOptions {
    let mut options = range(until);
    options.set_iterate_lower_bound(from);
    options.fill_cache(caching == Caching::ForClients && family == Family::Index);
    if caching == Caching::MemoryOnly {
        options.set_read_tier(ReadTier::BlockCache);
        options.set_max_skippable_internal_keys(MEMORY_SKIPS_MAX);
    }
    if family == Family::Objects
        && let Some(prefix) = StoredKey::partition_prefix_of(from)
        && until.starts_with(prefix)
    {
        options.set_total_order_seek(false);
        options.set_prefix_same_as_start(true);
        options.fill_cache(caching == Caching::ForClients);
    }
    options
}

/// Options for a range scan of the memtables alone.
pub(crate) fn unflushed(until: &[u8]) -> ReadOptions {
    let mut options = range(until);
    options.set_read_tier(ReadTier::Memtable);
    options
}
