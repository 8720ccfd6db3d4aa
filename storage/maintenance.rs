//! Flushes and compactions that the store asks of RocksDB.

use cartwheel::store::{Family, StoreError, StoreOperation};
use rocksdb::properties::{
    BACKGROUND_ERRORS, NUM_DELETES_ACTIVE_MEM_TABLE, NUM_DELETES_IMM_MEM_TABLES, NUM_ENTRIES_ACTIVE_MEM_TABLE,
    NUM_ENTRIES_IMM_MEM_TABLES, NUM_RUNNING_COMPACTIONS,
};
use rocksdb::{FlushOptions, LiveFile};

use crate::engine::{Engine, Entries, failed};
use crate::tuning;

/// The assumed size of a record, if RocksDB has counted no table of records.
const RECORD_BYTES: u128 = 1024;

impl Engine {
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

    /// Flushes and compacts the node's column families, which also frees the log. Writes continue meanwhile. Returns
    /// false if RocksDB reports an error; a concurrent close does not count as an error.
    pub(crate) fn compact(&self) -> bool {
        let (options, unbounded) = (tuning::compaction(), None::<&[u8]>);
        let handles = Family::OURS.map(|family| self.db.cf_handle(&family.name()));
        for handle in handles.into_iter().flatten() {
            self.db.compact_range_cf_opt(handle, unbounded, unbounded, &options);
        }
        self.db.property_int_value(BACKGROUND_ERRORS) == Ok(Some(0))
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
        let handle = self.handle(Family::Objects, StoreOperation::Write)?;
        let requested = self.db.flush_cf_opt(handle, &options);
        requested.map_err(|error| failed(StoreOperation::Write, error))
    }

    /// Like [`Self::compact`], for a key range of the records.
    pub(crate) fn compact_records(&self, from: &[u8], until: &[u8]) -> bool {
        if let Ok(handle) = self.handle(Family::Objects, StoreOperation::Write) {
            self.db.compact_range_cf_opt(handle, Some(from), Some(until), &tuning::compaction());
        }
        self.db.property_int_value(BACKGROUND_ERRORS) == Ok(Some(0))
    }

    /// Whether a memtable has a record in a key range.
    pub(crate) fn has_unflushed(&self, from: &[u8], until: &[u8]) -> bool {
        self.handle(Family::Objects, StoreOperation::Read).is_ok_and(|handle| {
            let mut records = self.db.raw_iterator_cf_opt(handle, tuning::unflushed(until));
            records.seek(from);
            records.valid()
        })
    }
}

/// Under a limit of open files, RocksDB has the counts of only some tables. The exact sum would open all other tables
/// under RocksDB's mutex, so their entries are estimated from their sizes.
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
