//! The database: column families, reads, and the log that the commit threads write.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::{io, iter, mem};

use bytes::{Bytes, BytesMut};
use cartwheel::store::{
    Batch, BatchEntry, Bulk, Family, Peek, Range, RangeRead, ReadPriority, Selected, Selection, StoreError,
    StoreOperation, StoredKey,
};
use itertools::{Either, Itertools};
use rocksdb::properties::{LIVE_SST_FILES_SIZE, PropName};
use rocksdb::{
    ColumnFamily, DB, DBPinnableSlice, Direction, ErrorKind, Options, ReadOptions, WriteBatch, WriteOptions,
};

use crate::blobs::BlobUse;
use crate::commit::inserts::Inserts;
use crate::commit::journal::{BEYOND_ALL, Journal, SyncedMark};
use crate::commit::shared_sync::SharedSync;
use crate::compaction::cpu_yield::CpuYield;
use crate::compaction::reclaim;
use crate::compaction::throttle::CompactionThrottle;
use crate::ingestion::{StagedFile, ingest};
use crate::open::directory::Lock;
use crate::open::log_check;
use crate::packs::{self, PACKED, pack_of};
use crate::table_limits::TableLimits;
use crate::tuning::Caching;
use crate::{OpenError, tuning};

/// The most bytes that RocksDB adds to a change in a batch, the batch's header included.
const ENTRY_OVERHEAD: usize = 24;

/// The size of a buffer that the entries of a range read share.
const ARENA_LEN: usize = 16 * 1024;

/// The limits of a range read on a shard's thread, which then takes about 100 µs at most.
const PEEK_ENTRIES_MAX: usize = 128;
const PEEK_BYTES_MAX: usize = 256 * 1024;
const PEEK_PARTS_MAX: usize = 4;

pub(crate) struct Engine {
    pub(crate) db: DB,
    pub(crate) throttle: CompactionThrottle,
    pub(crate) raised_limits: TableLimits,
    pub(crate) blobs: BlobUse,
    /// The bytes of values that were removed since the last compaction of all records, or since the opening.
    pub(crate) freed_bytes: AtomicU64,
    from_memory: ReadOptions,
    from_disk: ReadOptions,
    pub(crate) uncached: ReadOptions,
    unsynced: WriteOptions,
    mark: SyncedMark,
    shared_sync: SharedSync,
    /// `None` with one writer, whose batches RocksDB shows whole.
    inserts: Option<Inserts>,
    /// Held by each write, and exclusively by one that must not overlap another.
    writing: RwLock<()>,
    /// The next commit number, which no earlier commit has had.
    commits: AtomicU64,
    /// Whether the store was opened despite lost synced writes.
    has_lost: bool,
    is_closing: AtomicBool,
    /// The directory lock is the last field, so that it is released after the database is closed.
    _lock: Lock,
}

impl Engine {
    pub(crate) fn open(
        path: &Path,
        resources: tuning::Resources,
        extensions: &[&'static str],
        lock: Lock,
        accept_lost_writes: bool,
    ) -> Result<Self, OpenError> {
        let io = |source| OpenError::Io { path: path.to_owned(), source };
        log_check::check(path)?;
        let throttle = CompactionThrottle::default();
        if log_check::lacks_logs(path).map_err(io)? {
            check_without_logs(path, accept_lost_writes)?;
            // RocksDB refuses to chain logs if no log exists, as after a crash during the first open. Opening without
            // chaining creates a log; the synced mark still shows whether a write was lost.
            drop(database(path, resources, extensions, &throttle, false)?);
        }
        let (mark, synced) = SyncedMark::open(path).map_err(io)?;
        let db = database(path, resources, extensions, &throttle, true)?;
        log_check::check_tables(&db, path)?;
        let found = db.latest_sequence_number();
        let lost = synced.filter(|synced| *synced > found).map(|synced| loss_of(path, synced, found));
        let lost = lost.or_else(|| {
            let path = path.to_owned();
            families_differ(&db).then_some(OpenError::FamiliesDiffer { path })
        });
        let has_lost = lost.is_some();
        match lost {
            Some(lost) if !accept_lost_writes => return Err(lost),
            Some(lost) => tracing::warn!(error = %lost, "store opened despite lost writes"),
            None => {}
        }
        let blobs = BlobUse::default();
        if has_tables(&db, Family::Blobs) {
            blobs.set_used();
        }
        Ok(Self {
            db,
            blobs,
            throttle,
            freed_bytes: AtomicU64::new(0),
            raised_limits: TableLimits::raised(resources.open_files_max.map(tuning::open_tables_max)),
            from_memory: tuning::from_memory(),
            from_disk: ReadOptions::default(),
            uncached: tuning::uncached(),
            unsynced: tuning::unsynced(),
            mark,
            shared_sync: SharedSync::default(),
            inserts: (resources.threads.writers > 1).then(Inserts::default),
            writing: RwLock::default(),
            commits: AtomicU64::new(found),
            has_lost,
            is_closing: AtomicBool::new(false),
            _lock: lock,
        })
    }

    /// Whether the store has lost synced writes. The next sync erases the evidence on disk.
    pub(crate) fn has_lost(&self) -> bool {
        self.has_lost
    }

    pub(crate) fn sync_mark(&self) -> Result<(), StoreError> {
        self.mark.sync().map_err(unmarked)
    }

    /// Whether the database has never been written to.
    pub(crate) fn is_new(&self) -> bool {
        self.db.latest_sequence_number() == 0
    }

    /// Reads a value from the memtables and the block cache only, so that the call never waits for the disk.
    pub(crate) fn peek(&self, family: Family, key: &[u8]) -> Result<Peek, StoreError> {
        if family == PACKED {
            return Ok(Peek::NotInMemory);
        }
        match self.value(family, key, &self.from_memory)? {
            // A replica knows its own batches in flight. An extension must not see one key of a batch without the others.
            _ if matches!(family, Family::Extension(_)) && !self.has_whole_batches() => Ok(Peek::NotInMemory),
            Ok(Some(stub)) if stub.is_empty() && family == Family::Objects => Ok(self.peek_blob(key)),
            Ok(Some(value)) => Ok(Peek::Found(copied(&value))),
            Ok(None) => Ok(Peek::Absent),
            Err(error) if error.kind() == ErrorKind::Incomplete => Ok(Peek::NotInMemory),
            Err(error) => Err(failed(StoreOperation::Read, error)),
        }
    }

    pub(crate) fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if family == PACKED {
            let mut found = self.scan(family, key, &[key, &[0]].concat(), 1)?;
            return Ok(found.pop().map(|(_, value)| value));
        }
        match self.stored_value(family, key)? {
            Some(stub) if stub.is_empty() && family == Family::Objects => self.read_blob(key),
            value if matches!(family, Family::Extension(_)) => {
                self.await_whole_batches();
                Ok(value)
            }
            value => Ok(value),
        }
    }

    fn has_whole_batches(&self) -> bool {
        self.inserts.as_ref().is_none_or(|inserts| inserts.are_whole(|| self.db.latest_sequence_number()))
    }

    fn await_whole_batches(&self) {
        if let Some(inserts) = &self.inserts {
            inserts.wait(|| self.db.latest_sequence_number());
        }
    }

    /// A value as RocksDB stores it: a stub is not replaced by its blob, and a pack is not split.
    pub(crate) fn stored_value(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let options = match family {
            // A scan gets the keys of a partition key one after the other, and would decompress their block for each.
            Family::Objects if StoredKey::partition_prefix_of(key).is_none() => &self.uncached,
            _ => &self.from_disk,
        };
        let value = self.value(family, key, options)?.map_err(|error| failed(StoreOperation::Read, error))?;
        Ok(value.as_ref().map(copied))
    }

    /// Reads a short range from the memtables and the block cache only.
    pub(crate) fn peek_range(&self, range: &Range) -> Option<RangeRead> {
        if range.family == PACKED || range.selection.is_some() || range.skipped.len() >= PEEK_PARTS_MAX {
            return None;
        }
        let (mut count, mut bytes) = (0, 0);
        let entries = self.parts(range, Caching::MemoryOnly).map(|entry| {
            let (key, value) = entry.map_err(drop)?;
            (count, bytes) = (count + 1, bytes + value.len());
            // An empty record is the stub of a blob.
            let is_stub = value.is_empty() && range.family == Family::Objects;
            if is_stub || count > PEEK_ENTRIES_MAX || bytes > PEEK_BYTES_MAX { Err(()) } else { Ok((key, value)) }
        });
        range.read(entries).ok()
    }

    /// Each part of a range has an iterator with its own bounds, or a step would cross RocksDB's tombstones beyond it.
    fn parts<'a>(
        &'a self,
        range: &'a Range,
        caching: Caching,
    ) -> impl Iterator<Item = Result<(Bytes, Bytes), StoreError>> + 'a {
        let direction = if range.is_reversed { Direction::Reverse } else { Direction::Forward };
        let read = move |part| self.stored(range.family, part, direction, range.selection.as_ref(), caching);
        range.parts().into_iter().map(read).flatten_ok().map(Result::flatten)
    }

    pub(crate) fn range(&self, range: &Range, priority: ReadPriority) -> Result<RangeRead, StoreError> {
        let entries = match (range.family, priority) {
            (PACKED, _) => Either::Left(self.entries(PACKED, &range.from, &range.until)?),
            (_, ReadPriority::Foreground) => Either::Right(self.parts(range, Caching::ForClients)),
            (_, ReadPriority::Background) => Either::Right(self.parts(range, Caching::None)),
        };
        let mut cpu_yield = (priority == ReadPriority::Background).then(CpuYield::begin);
        range.read(entries.inspect(|entry| {
            if let (Some(cpu_yield), Ok((key, value))) = (&mut cpu_yield, entry) {
                cpu_yield.after(key, value);
            }
        }))
    }

    pub(crate) fn scan(
        &self,
        family: Family,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        self.entries(family, from, until)?.take(limit).collect()
    }

    /// Iterates over a snapshot of the database. A large record may be newer than the snapshot.
    pub(crate) fn entries(
        &self,
        family: Family,
        from: &[u8],
        until: &[u8],
    ) -> Result<impl Iterator<Item = Result<(Bytes, Bytes), StoreError>>, StoreError> {
        if family != PACKED {
            return self.stored(family, (from, until), Direction::Forward, None, Caching::None).map(Either::Left);
        }
        let [high, low] = pack_of(until);
        let stored = self.stored(family, (&pack_of(from), &[high, low, 0]), Direction::Forward, None, Caching::None)?;
        let entries = stored.map(|pack| packs::decode(&pack?.1)).flatten_ok();
        Ok(Either::Right(entries.filter_ok(move |(key, _)| (from..until).contains(&&key[..]))))
    }

    /// Iterates over the selected entries of a range. Stubs are replaced by their blobs, except in a read from memory.
    /// Packs are not split.
    fn stored<'a>(
        &'a self,
        family: Family,
        (from, until): (&[u8], &[u8]),
        direction: Direction,
        selection: Option<&'a Selection>,
        caching: Caching,
    ) -> Result<impl Iterator<Item = Result<(Bytes, Bytes), StoreError>> + use<'a>, StoreError> {
        let handle = self.handle(family, StoreOperation::Read)?;
        // RocksDB fails on inverted bounds; the store's contract treats them as an empty range.
        let until = until.max(from);
        let is_reversed = matches!(direction, Direction::Reverse);
        let mut entries = self.db.raw_iterator_cf_opt(handle, tuning::bounded_range(family, from, until, caching));
        if caching != Caching::MemoryOnly {
            self.await_whole_batches();
        } else if family != Family::Objects && !self.has_whole_batches() {
            return Err(StoreError { operation: StoreOperation::Read, cause: "a batch is being inserted".to_owned() });
        }
        if is_reversed {
            entries.seek_to_last()
        } else {
            entries.seek(from)
        }
        let (mut arena, mut is_first, mut has_ended) = (BytesMut::new(), true, false);
        let reads_blobs = family == Family::Objects && caching != Caching::MemoryOnly;
        let mut select = selection.map(Selection::selector);
        Ok(iter::from_fn(move || {
            if !mem::take(&mut is_first) && !has_ended {
                if is_reversed { entries.prev() } else { entries.next() }
            }
            while let Some((key, value)) = entries.item() {
                match select.as_mut().map_or(Selected::Take, |select| select(key)) {
                    Selected::Take if value.is_empty() && reads_blobs => match self.read_blob(key).transpose() {
                        Some(record) => return Some(record.map(|record| (copied_into(&mut arena, key), record))),
                        None if is_reversed => entries.prev(),
                        None => entries.next(),
                    },
                    Selected::Take => return Some(Ok((copied_into(&mut arena, key), copied_into(&mut arena, value)))),
                    Selected::Skip => entries.next(),
                    Selected::Seek(key) => entries.seek(key),
                    Selected::End => break,
                }
            }
            // The range has ended. Report the iterator's error, if any, only once.
            let error = entries.status().err().filter(|_| !has_ended);
            has_ended = true;
            error.map(|error| Err(failed(StoreOperation::Read, error)))
        }))
    }

    pub(crate) fn path(&self) -> &Path {
        self.db.path()
    }

    /// A numeric property of each of the node's column families.
    pub(crate) fn property(&self, name: &PropName) -> impl Iterator<Item = u64> {
        let handles = Family::OURS.into_iter().filter_map(|family| self.db.cf_handle(&family.name()));
        handles.filter_map(move |handle| self.db.property_int_value_cf(handle, name).ok()?)
    }

    /// Stops RocksDB's own threads, so that the process can exit while the database is open.
    pub(crate) fn end_background_work(&self) {
        self.is_closing.store(true, Ordering::SeqCst);
        self.db.cancel_all_background_work(true);
    }

    /// Whether compactions are cancelled. The bindings report neither the error nor the success of a compaction.
    pub(crate) fn is_closing(&self) -> bool {
        self.is_closing.load(Ordering::SeqCst)
    }

    /// A point read. The outer error is a missing family; the inner error is RocksDB's.
    fn value(
        &self,
        family: Family,
        key: &[u8],
        options: &ReadOptions,
    ) -> Result<Result<Option<DBPinnableSlice<'_>>, rocksdb::Error>, StoreError> {
        let handle = self.handle(family, StoreOperation::Read)?;
        Ok(self.db.get_pinned_cf_opt(handle, key, options))
    }

    pub(crate) fn handle(&self, family: Family, operation: StoreOperation) -> Result<&ColumnFamily, StoreError> {
        self.db
            .cf_handle(&family.name())
            .ok_or_else(|| StoreError { operation, cause: format!("the family {} is missing", family.name()) })
    }
}

impl Journal for Arc<Engine> {
    fn write<'a>(&self, batches: impl Iterator<Item = &'a Batch>) -> Result<(), StoreError> {
        let mut bulks = Vec::new();
        let batches = batches.inspect(|batch| {
            bulks.extend(&batch.bulk);
            self.freed_bytes.fetch_add(batch.freed_bytes, Ordering::Relaxed);
        });
        let mut entries: Vec<&BatchEntry> = batches.flat_map(Batch::entries).collect();
        // Sort by key, so that each insert finds the previous insert's search path in the CPU cache. The sort is
        // stable, so the last change of a key still wins.
        entries.sort_by(|one, other| (one.family, &one.key).cmp(&(other.family, &other.key)));
        // An ingestion must follow a sync of all writes. A write that has begun before the first blob must not follow it,
        // since it leaves the commit number of the blobs' family behind.
        let is_blob = |entry: &&BatchEntry| {
            entry.family == Family::Objects && entry.value.as_deref().is_some_and(tuning::is_blob)
        };
        let _writing = if !bulks.is_empty() || !self.blobs.is_used() && entries.iter().any(is_blob) {
            Either::Left(self.writing.write().unwrap_or_else(PoisonError::into_inner))
        } else {
            Either::Right(self.writing.read().unwrap_or_else(PoisonError::into_inner))
        };
        let stub_len = |entry: &BatchEntry| if self.blobs.is_used() { entry.key.len() + ENTRY_OVERHEAD } else { 0 };
        let bytes = entries.iter().map(|entry| entry.bytes() + ENTRY_OVERHEAD + stub_len(entry));
        let numbers = (FAMILIES.len() + 1) * (KEY.len() + 2 * ENTRY_OVERHEAD);
        let mut joined = WriteBatch::with_capacity_bytes(bytes.sum::<usize>() + numbers);
        for bulk in &bulks {
            self.add_bulk(&mut joined, bulk)?;
        }
        for entries in entries.chunk_by(|one, next| one.family == next.family) {
            let handle = self.handle(entries[0].family, StoreOperation::Write)?;
            match entries[0].family {
                PACKED => add_packed(&mut joined, handle, entries),
                Family::Objects => {
                    let newest = entries.chunk_by(|one, next| one.key == next.key).filter_map(<[_]>::last);
                    self.add_records(&mut joined, newest.map(|entry| (&entry.key, entry.value.as_ref())))?;
                }
                _ => add_each(&mut joined, handle, entries),
            }
        }
        if !entries.is_empty() || !bulks.is_empty() {
            // Store the same commit number in each family, so that `families_differ` can detect a lost log.
            let number = self.commits.fetch_add(1, Ordering::Relaxed).to_be_bytes();
            for family in FAMILIES.into_iter().chain(self.blobs.is_used().then_some(Family::Blobs)) {
                let handle = self.handle(family, StoreOperation::Write)?;
                joined.put_cf(handle, KEY, number);
            }
        }
        let insert = self.inserts.as_ref().map(|all| all.begin(joined.len(), || self.db.latest_sequence_number()));
        let written = self.db.write_opt(joined, &self.unsynced);
        drop(insert);
        written.map_err(|error| failed(StoreOperation::Write, error))?;
        for bulk in bulks {
            if let Bulk::Drop(slice) = bulk {
                reclaim::note(self.path(), *slice);
                self.throttle.set_reclaiming(true);
            } else if let Some(file) = StagedFile::of(bulk) {
                self.sync()?;
                file.leaves_are_synced();
            }
        }
        Ok(())
    }

    fn sync(&self) -> Result<(), StoreError> {
        self.sync_log()
    }
}

impl Engine {
    /// Ingests the file of a bulk change, or else adds the change to a write batch.
    fn add_bulk(&self, batch: &mut WriteBatch, bulk: &Bulk) -> Result<(), StoreError> {
        if let Some(file) = StagedFile::of(bulk) {
            // An ingestion may raise the sequence number, which would hide the loss of earlier writes from the synced mark.
            self.sync_log()?;
            for (family, path) in file.begin_ingestion() {
                if family == Family::Blobs {
                    self.blobs.set_used();
                }
                if !ingest(&self.db, self.handle(family, StoreOperation::Write)?, path) {
                    break;
                }
                if family == Family::Objects {
                    return Ok(());
                }
            }
        }
        match bulk {
            Bulk::Ingest(table) => {
                self.add_records(batch, table.records.iter().map(|(key, record)| (key.as_bytes(), Some(record))))?;
            }
            Bulk::Drop(slice) => {
                let (from, until) = StoredKey::range_of(*slice);
                for family in self.record_families() {
                    batch.delete_range_cf(self.handle(family, StoreOperation::Write)?, &from, &until);
                }
            }
        }
        Ok(())
    }

    /// The families that hold records.
    pub(crate) fn record_families(&self) -> impl Iterator<Item = Family> + use<> {
        iter::once(Family::Objects).chain(self.blobs.is_used().then_some(Family::Blobs))
    }

    fn sync_log(&self) -> Result<(), StoreError> {
        self.shared_sync.through(self.db.latest_sequence_number(), || {
            // RocksDB raises this number only once the write is in the log, also with several writers.
            let written = self.db.latest_sequence_number();
            self.db.flush_wal(true).map_err(|error| failed(StoreOperation::Sync, error))?;
            self.mark.set(written).map_err(unmarked)?;
            Ok(written)
        })
    }
}

/// Whether the families' commit numbers differ. A number in a damaged block is ignored: the scrub reports the block.
fn families_differ(db: &DB) -> bool {
    let number = |family: Family| {
        let handle = db.cf_handle(&family.name())?;
        db.get_cf_opt(handle, KEY, &tuning::uncached()).ok()
    };
    // The blobs' family has no commit number before the first blob is written.
    let of_blobs = number(Family::Blobs).filter(Option::is_some);
    !FAMILIES.into_iter().filter_map(number).chain(of_blobs).all_equal()
}

/// Whether a family has ever been written to: an opening flushes the log.
fn has_tables(db: &DB, family: Family) -> bool {
    let bytes = db.cf_handle(&family.name()).map(|handle| db.property_int_value_cf(handle, LIVE_SST_FILES_SIZE));
    bytes != Some(Ok(Some(0)))
}

fn loss_of(path: &Path, synced: u64, found: u64) -> OpenError {
    let path = path.to_owned();
    match synced {
        BEYOND_ALL => OpenError::LogsMissing { path },
        synced => OpenError::LostSynced { path, synced, found },
    }
}

/// Refuses a database that has tables but no logs, so that an operator can still restore the logs. The last sequence
/// number can't rule out a loss: one family may have flushed the last write while another has flushed nothing.
fn check_without_logs(path: &Path, accept_lost_writes: bool) -> Result<(), OpenError> {
    let io = |source| OpenError::Io { path: path.to_owned(), source };
    match log_check::has_tables(path).map_err(io)? {
        false => Ok(()),
        true if accept_lost_writes => SyncedMark::set_beyond_all(path).map_err(io),
        true => Err(OpenError::LogsMissing { path: path.to_owned() }),
    }
}

fn add_each(batch: &mut WriteBatch, family: &ColumnFamily, entries: &[&BatchEntry]) {
    for entry in entries {
        match &entry.value {
            Some(value) => batch.put_cf(family, &entry.key, value),
            None => batch.delete_cf(family, &entry.key),
        }
    }
}

fn add_packed(batch: &mut WriteBatch, family: &ColumnFamily, entries: &[&BatchEntry]) {
    for entries in entries.chunk_by(|one, next| pack_of(&one.key) == pack_of(&next.key)) {
        batch.merge_cf(family, pack_of(&entries[0].key), packs::encode(entries));
    }
}

fn database(
    path: &Path,
    resources: tuning::Resources,
    extensions: &[&'static str],
    throttle: &CompactionThrottle,
    chains_logs: bool,
) -> Result<DB, OpenError> {
    let extensions = extensions.iter().copied().map(Family::Extension);
    let known: Vec<Family> = Family::OURS.into_iter().chain(extensions).collect();
    let unopened = |source| OpenError::RocksDb { path: path.to_owned(), source };
    let mut families = tuning::families(&known, resources, throttle).map_err(unopened)?;
    families.extend(unknown_families(path, &known));
    let mut options = tuning::database(chains_logs, resources).map_err(unopened)?;
    tuning::bound_open_files(&mut options, resources);
    DB::open_cf_descriptors(&options, path, families).map_err(unopened)
}

/// Lists the column families of a later version, or of an extension that this binary lacks. RocksDB must open all
/// families, and the stored format can be read only from an open database.
fn unknown_families(path: &Path, known: &[Family]) -> Vec<rocksdb::ColumnFamilyDescriptor> {
    let found = DB::list_cf(&Options::default(), path).unwrap_or_default();
    let known = |name: &String| known.iter().any(|family| family.name() == *name);
    let unknown = found.into_iter().filter(|name| !known(name));
    unknown.map(|name| rocksdb::ColumnFamilyDescriptor::new(name, Options::default())).collect()
}

fn unmarked(error: io::Error) -> StoreError {
    let (operation, cause) = (StoreOperation::Sync, error.to_string());
    StoreError { operation, cause }
}

/// Copies bytes into a shared buffer: an allocation for each key and value would cost more than reading them.
fn copied_into(arena: &mut BytesMut, bytes: &[u8]) -> Bytes {
    if arena.capacity() < bytes.len() {
        *arena = BytesMut::with_capacity(bytes.len().max(ARENA_LEN));
    }
    arena.extend_from_slice(bytes);
    arena.split().freeze()
}

fn copied(value: &DBPinnableSlice<'_>) -> Bytes {
    Bytes::copy_from_slice(value)
}

/// Converts an error of RocksDB. A read that has found corruption is reported as `Verify`.
pub(crate) fn failed(operation: StoreOperation, error: rocksdb::Error) -> StoreError {
    let operation = match (operation, error.kind()) {
        (StoreOperation::Read, ErrorKind::Corruption) => StoreOperation::Verify,
        (operation, _) => operation,
    };
    let cause = error.into_string();
    StoreError { operation, cause }
}
// The number of the last group commit, stored in each column family that slice clocks depend on.
//
// RocksDB flushes each family independently, so different numbers reveal a lost log. The synced mark misses such a
// loss if one family has flushed the last synced write, or if a power cut has left an older mark.
// RocksDB's `atomic_flush` would flush the records whenever the small family of the clocks is full.

/// The families whose commit numbers must be equal.
pub(crate) const FAMILIES: [Family; 3] = [Family::Objects, Family::Trees, Family::Meta];

/// The key of the commit number. It sorts after every other key in these families, and after every range's end.
pub(crate) const KEY: [u8; 16] = [u8::MAX; 16];
