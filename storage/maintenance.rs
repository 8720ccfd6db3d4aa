//! Flushes and compactions that the store asks of RocksDB.

use cartwheel::store::{Family, StoreError, StoreOperation};
use rocksdb::FlushOptions;
use rocksdb::properties::{
    AGGREGATED_TABLE_PROPERTIES, BACKGROUND_ERRORS, NUM_DELETES_ACTIVE_MEM_TABLE,
    NUM_DELETES_IMM_MEM_TABLES, NUM_ENTRIES_ACTIVE_MEM_TABLE, NUM_ENTRIES_IMM_MEM_TABLES,
    NUM_RUNNING_COMPACTIONS,
};

use crate::engine::{Engine, Entries, failed};
use crate::tuning;

impl Engine {
    /// Counts the entries from RocksDB's statistics, without reading a record.
    pub(crate) fn count_entries(&self) -> Result<Entries, StoreError> {
        let unread = |error| failed(StoreOperation::Read, error);
        let handle = self.handle(Family::Objects, StoreOperation::Read)?;
        let in_memory = |name| {
            self.db
                .property_int_value_cf(handle, name)
                .map(Option::unwrap_or_default)
                .map_err(unread)
        };
        let unflushed = Entries {
            all: in_memory(NUM_ENTRIES_ACTIVE_MEM_TABLE)? + in_memory(NUM_ENTRIES_IMM_MEM_TABLES)?,
            removals: in_memory(NUM_DELETES_ACTIVE_MEM_TABLE)?
                + in_memory(NUM_DELETES_IMM_MEM_TABLES)?,
        };
        let (mut entries, mut is_partial) = (unflushed, false);
        let tables = self.db.live_files().map_err(unread)?.into_iter();
        for table in tables.filter(|table| table.column_family_name == Family::Objects.name()) {
            entries.all += table.num_entries;
            entries.removals += table.num_deletions;
            is_partial |= table.num_entries == 0;
        }
        if !is_partial || !entries.has_many_removals() {
            return Ok(entries);
        }
        // Under a limit of open files, RocksDB has the counts of only some tables in memory. The exact sum may have to
        // open all tables, which is still far cheaper than a needless compaction.
        let sums = self
            .db
            .property_value_cf(handle, AGGREGATED_TABLE_PROPERTIES);
        let sums = sums.map_err(unread)?.unwrap_or_default();
        Ok(Entries {
            all: unflushed.all + sum_in(&sums, "# entries="),
            removals: unflushed.removals + sum_in(&sums, "# deletions="),
        })
    }

    /// Flushes and compacts the node's column families, which also frees the log. Writes continue meanwhile. Returns
    /// false if RocksDB reports an error; a concurrent close does not count as an error.
    pub(crate) fn compact(&self) -> bool {
        let (options, unbounded) = (tuning::compaction(), None::<&[u8]>);
        let handles = Family::OURS.map(|family| self.db.cf_handle(&family.name()));
        for handle in handles.into_iter().flatten() {
            self.db
                .compact_range_cf_opt(handle, unbounded, unbounded, &options);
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
            self.db
                .compact_range_cf_opt(handle, Some(from), Some(until), &tuning::compaction());
        }
        self.db.property_int_value(BACKGROUND_ERRORS) == Ok(Some(0))
    }

    /// Whether a memtable has a record in a key range.
    pub(crate) fn has_unflushed(&self, from: &[u8], until: &[u8]) -> bool {
        self.handle(Family::Objects, StoreOperation::Read)
            .is_ok_and(|handle| {
                let mut records = self
                    .db
                    .raw_iterator_cf_opt(handle, tuning::unflushed(until));
                records.seek(from);
                records.valid()
            })
    }
}

/// A number from RocksDB's text of table properties, which has the form `# entries=3; # deletions=1; …`.
fn sum_in(properties: &str, name: &str) -> u64 {
    let mut properties = properties.split("; ");
    let sum = properties.find_map(|property| property.strip_prefix(name)?.parse().ok());
    sum.unwrap_or_default()
}
