//! Flushes and compactions that the store asks of RocksDB.

use cartwheel::store::{Family, StoreError, StoreOperation};
use rocksdb::properties::{
    BACKGROUND_ERRORS, LIVE_SST_FILES_SIZE, NUM_DELETES_ACTIVE_MEM_TABLE, NUM_DELETES_IMM_MEM_TABLES,
    NUM_ENTRIES_ACTIVE_MEM_TABLE, NUM_ENTRIES_IMM_MEM_TABLES, NUM_RUNNING_COMPACTIONS,
};
use rocksdb::{FlushOptions, LiveFile};

use crate::compaction::level_0::LevelSize;
use crate::compaction::reclaim::Entries;
use crate::engine::{Engine, failed};
use crate::tuning;

/// The assumed size of a record, if RocksDB has counted no table of records.
const RECORD_BYTES: u128 = 1024;

impl Engine {
    /// The size of the tables of records.
    pub(crate) fn table_bytes(&self) -> u64 {
        let handle = self.handle(Family::Objects, StoreOperation::Read).ok();
        handle.and_then(|handle| self.db.property_int_value_cf(handle, LIVE_SST_FILES_SIZE).ok()?).unwrap_or(0)
    }

    /// The size of the tables of records in level 0.
    pub(crate) fn level_0_bytes(&self) -> u64 {
        LevelSize::of(self, Family::Objects, 0).bytes
    }

    /// Counts the entries from RocksDB's statistics, without reading a record.
    pub(crate) fn count_entries(&self) -> Result<Entries, StoreError> {
        let unread = |error| failed(StoreOperation::Read, error);
        let handle = self.handle(Family::Objects, StoreOperation::Read)?;
        let in_memory =
            |name| self.db.property_int_value_cf(handle, name).map(Option::unwrap_or_default).map_err(unread);
        let unflushed = Entries {
            all: in_memory(NUM_ENTRIES_ACTIVE_MEM_TABLE)? + in_memory(NUM_ENTRIES_IMM_MEM_TABLES)?,
            removals: in_memory(NUM_DELETES_ACTIVE_MEM_TABLE)? + in_memory(NUM_DELETES_IMM_MEM_TABLES)?,
        };
        let mut tables = self.db.live_files().map_err(unread)?;
        tables.retain(|table| table.column_family_name == Family::Objects.name());
        let counted = tables.iter().fold(unflushed, |sum, table| Entries {
            all: sum.all + table.num_entries,
            removals: sum.removals + table.num_deletions,
        });
        Ok(Entries { all: counted.all + uncounted_entries(&tables), ..counted })
    }

    /// Flushes and compacts the node's column families, which also frees the log. The blobs have their own schedule.
    pub(crate) fn compact(&self) -> bool {
        Family::OURS
            .into_iter()
            .filter(|family| *family != Family::Blobs)
            .all(|family| self.compact_family(family, None))
    }

    /// Flushes and compacts a column family, or a key range of it. Writes continue meanwhile. Returns false if RocksDB
    /// reports an error; a concurrent close does not count as an error.
    pub(crate) fn compact_family(&self, family: Family, range: Option<(&[u8], &[u8])>) -> bool {
        let errors = self.background_errors();
        if let Ok(handle) = self.handle(family, StoreOperation::Write) {
            let (from, until) = range.unzip();
            self.db.compact_range_cf_opt(handle, from, until, &tuning::compaction());
        }
        self.background_errors() == errors
    }

    /// The failed flushes and compactions since the store was opened. The bindings return no error of a compaction, and
    /// this count never falls, so only a rise tells of a failure.
    pub(crate) fn background_errors(&self) -> u64 {
        self.db.property_int_value(BACKGROUND_ERRORS).ok().flatten().unwrap_or(0)
    }

    /// Requests a flush of the records, unless a compaction runs.
    pub(crate) fn flush_if_idle(&self) -> Result<(), StoreError> {
        if self.db.property_int_value(NUM_RUNNING_COMPACTIONS) != Ok(Some(0)) {
            return Ok(());
        }
        self.flush_soon()
    }

    /// Requests a flush of the records, without waiting for it.
    pub(crate) fn flush_soon(&self) -> Result<(), StoreError> {
        let mut options = FlushOptions::default();
        options.set_wait(false);
        self.record_families().try_for_each(|family| {
            let requested = self.db.flush_cf_opt(self.handle(family, StoreOperation::Write)?, &options);
            requested.map_err(|error| failed(StoreOperation::Write, error))
        })
    }

    /// Compacts a key range of the records and their blobs. Returns false if RocksDB reports an error.
    pub(crate) fn compact_records(&self, from: &[u8], until: &[u8]) -> bool {
        self.record_families().all(|family| self.compact_family(family, Some((from, until))))
    }

    /// Whether a memtable has a record in a key range.
    pub(crate) fn has_unflushed(&self, from: &[u8], until: &[u8]) -> bool {
        self.record_families().filter_map(|family| self.handle(family, StoreOperation::Read).ok()).any(|handle| {
            let mut records = self.db.raw_iterator_cf_opt(handle, tuning::unflushed(until));
            records.seek(from);
            records.valid()
        })
    }
}

/// Estimates, from their sizes, the entries of the tables for which RocksDB has no count under a limit of open files.
/// An exact sum would open all these tables under RocksDB's mutex.
fn uncounted_entries(tables: &[LiveFile]) -> u64 {
    let (mut uncounted_bytes, mut counted_bytes, mut weighted) = (0, 0, 0);
    for table in tables {
        let bytes = table.size as u128;
        if table.num_entries == 0 {
            uncounted_bytes += bytes;
        } else if table.num_deletions < table.num_entries / 2 {
            // The mean is weighted by bytes, so that many small tombstones don't hide the size of the records.
            counted_bytes += bytes;
            weighted += bytes * bytes / u128::from(table.num_entries);
        }
    }
    let record_bytes = weighted.checked_div(counted_bytes).unwrap_or(RECORD_BYTES);
    (uncounted_bytes / record_bytes.max(1)) as u64
}
