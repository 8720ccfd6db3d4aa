//! The store handle: opening, reads, submissions, closing.

use std::path::PathBuf;
use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::thread::{self, JoinHandle};
use std::{io, mem};

use bytes::Bytes;
use cartwheel::config::StoreThreads;
use cartwheel::fixed_settings::FixedSettings;
use cartwheel::node::{ClusterId, NodeId, ShardId, StoreId};
use cartwheel::store::{
    Committer, CompletionSink, DiskUsage, Family, Identity, Peek, Range, RangeRead, ReadPriority, ReplicaStore, Sinks,
    StoreError, StoreOperation, StorePart, StoreStats, Submission, Table, Ticket,
};

use crate::commit::writers::Writers;
use crate::compaction::backlog::{self, Backlog};
use crate::compaction::level_0::Limits;
use crate::compaction::{blob_gc, reclaim, requested};
use crate::disk_watch::DiskWatch;
use crate::engine::Engine;
use crate::health::Health;
use crate::open::library::Library;
use crate::open::{directory, loss, migration};
use crate::readers::{Disk, LOADS_TOGETHER, Load, READER_LINGER, Readers, Wanted};
use crate::staging::Staging;
use crate::tuning::Resources;
use crate::{OpenError, ingestion};

#[derive(Clone, Debug)]
pub struct OpenOptions {
    /// The directory, created if missing.
    pub path: PathBuf,
    /// The node that the store must belong to.
    pub node: NodeId,
    /// The cluster that the store must belong to.
    pub cluster: ClusterId,
    /// The fixed settings, which a new store records and an existing store must match.
    pub settings: FixedSettings,
    /// The id of a new store. The id must be random: only this id distinguishes a wiped or copied store from the
    /// original.
    pub new_store_id: StoreId,
    pub block_cache_bytes: usize,
    /// The bytes of writes held in memory before a flush.
    pub memtable_bytes: usize,
    pub threads: StoreThreads,
    /// The limit of open files; `None` for no limit. With more tables than the limit, reads reopen tables.
    pub open_files_max: Option<u32>,
    /// The free bytes below which puts are refused; zero for [`DiskUsage::default_reserve`].
    pub reserve_bytes: u64,
    /// The names of the extensions with data in this store. The data of other extensions stays unchanged.
    pub extensions: Vec<&'static str>,
    /// Whether to open a store whose log has lost synced writes. The store is then set to rebuilding: use this only if
    /// other owners have the lost writes.
    pub accept_lost_writes: bool,
}

/// A store on disk. Close it before the process exits.
pub struct RocksStore {
    engine: Arc<Engine>,
    health: Arc<Health>,
    sinks: RwLock<Sinks>,
    writers: Writers,
    readers: Arc<Readers>,
    staging: Staging,
    threads: Mutex<Vec<JoinHandle<()>>>,
    /// The threads that reclaim and sample disk space, and throttle compactions. Each ends when its sender is dropped.
    background: Mutex<Vec<(SyncSender<()>, JoinHandle<()>)>>,
    /// The queue and the thread of requested compactions; `None` once the store is closed.
    compactions: Mutex<Option<(SyncSender<requested::Request>, JoinHandle<()>)>>,
    disk: Arc<DiskWatch>,
    identity: Identity,
}

impl RocksStore {
    /// Opens the store of a node, or creates one in an empty directory.
    pub fn open(options: OpenOptions) -> Result<Self, OpenError> {
        Library::in_use().check()?;
        let wanted = Identity { store: options.new_store_id, node: options.node, cluster: options.cluster };
        let path = options.path;
        directory::check(&path)?;
        let lock = directory::take(&path)?;
        let disk = ingestion::remove_staged(&path)
            .and_then(|()| DiskWatch::open(&path, options.reserve_bytes, options.threads.compactions));
        let disk = disk.map_err(|source| OpenError::Io { path: path.clone(), source })?;
        let resources = Resources {
            preallocates: !disk.is_full(),
            block_cache_bytes: options.block_cache_bytes,
            memtable_bytes: options.memtable_bytes,
            threads: options.threads,
            open_files_max: options.open_files_max,
        };
        let (extensions, accept) = (&options.extensions, options.accept_lost_writes);
        let engine = Engine::open(&path, resources, extensions, lock, accept)?;
        let engine = Arc::new(engine);
        // Set the limits of level 0 before the first write, which a crowded level 0 would stall.
        let limits = Limits::at_opening(&engine);
        let identity = directory::identity(&engine, &path, wanted, &options.settings)?;
        directory::record(&path)?;
        let partitions = options.settings.partitions;
        let noted = if engine.has_lost() { loss::note(&engine, partitions) } else { Ok(()) };
        let migrated = noted.and_then(|()| migration::run(&engine));
        let recovered = migrated.and_then(|()| loss::recover_ingestions(&engine, partitions));
        recovered.map_err(|source| OpenError::Failed { path: path.clone(), source })?;
        Self::start(engine, limits, identity, partitions, Arc::new(disk), options.threads)
            .map_err(|source| OpenError::Io { path, source })
    }

    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// Commits the queued batches, syncs, and stops all threads; later requests fail. The directory can be reopened
    /// only after the store is also dropped.
    pub fn close(&self) {
        let threads = self.threads.lock();
        let threads = mem::take(&mut *threads.unwrap_or_else(PoisonError::into_inner));
        // The store is already closed.
        if threads.is_empty() {
            return;
        }
        self.writers.close();
        self.staging.close();
        for thread in threads {
            join(thread);
        }
        for thread in self.readers.close() {
            join(thread);
        }
        self.health.abandon("it is closed");
        // Ending RocksDB's background work also cancels any compaction that the reclaim thread waits for.
        self.engine.end_background_work();
        let compactions = self.compactions.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some((requests, thread)) = compactions {
            drop(requests);
            join(thread);
        }
        let background = self.background.lock();
        for (open, thread) in mem::take(&mut *background.unwrap_or_else(PoisonError::into_inner)) {
            drop(open);
            join(thread);
        }
    }

    fn start(
        engine: Arc<Engine>,
        limits: Limits,
        identity: Identity,
        partitions: u32,
        disk: Arc<DiskWatch>,
        counts: StoreThreads,
    ) -> io::Result<Self> {
        let health = Arc::<Health>::default();
        let (writers, mut threads) = Writers::start(&engine, &health, counts)?;
        let (staging, stage_tables) = Staging::new(Arc::clone(&engine), limits);
        threads.push(spawn("staging", stage_tables)?);
        let ((open, closed), own, watch) = (sync_channel(0), Arc::clone(&engine), Arc::clone(&disk));
        let reclaiming = spawn("reclaim", move || reclaim::run(&own, &watch, partitions, &closed))?;
        let ((collects, ended), own, watch) = (sync_channel(0), Arc::clone(&engine), Arc::clone(&disk));
        let collecting = spawn("blob-gc", move || blob_gc::run(&own, &watch, &ended))?;
        let ((watches, ended), watch) = (sync_channel(0), Arc::clone(&disk));
        let watching = spawn("disk-watch", move || watch.run(&ended))?;
        let ((throttles, ended), own, watch) = (sync_channel(0), Arc::clone(&engine), Arc::clone(&disk));
        let throttling = spawn("throttle", move || backlog::watch(&own, &watch, &ended))?;
        let ((requests, queued), own) = (sync_channel(1), Arc::clone(&engine));
        let compacting = spawn("compaction", move || requested::run(&own, &queued))?;
        let readers = Readers::start(Arc::clone(&engine) as Arc<dyn Disk>, Arc::clone(&health), counts, READER_LINGER)?;
        Ok(Self {
            background: Mutex::new(vec![
                (open, reclaiming),
                (collects, collecting),
                (watches, watching),
                (throttles, throttling),
            ]),
            compactions: Mutex::new(Some((requests, compacting))),
            disk,
            engine,
            health,
            sinks: RwLock::default(),
            writers,
            readers,
            staging,
            threads: Mutex::new(threads),
            identity,
        })
    }

    fn read(&self, sink: Arc<dyn CompletionSink>, what: Wanted) {
        self.readers.push(Load { what, sink });
    }

    fn sink(&self, shard: ShardId) -> Arc<dyn CompletionSink> {
        let sinks = self.sinks.read().unwrap_or_else(PoisonError::into_inner);
        sinks.of(shard)
    }
}

impl Drop for RocksStore {
    fn drop(&mut self) {
        self.close();
    }
}

impl Committer for RocksStore {
    fn attach(&self, shard: ShardId, sink: Arc<dyn CompletionSink>) {
        let mut sinks = self.sinks.write().unwrap_or_else(PoisonError::into_inner);
        sinks.attach(shard, sink);
    }

    fn submit(&self, submission: Submission) {
        let sink = self.sink(submission.shard);
        self.writers.submit(submission, sink);
    }
}

impl ReplicaStore for RocksStore {
    fn peek(&self, family: Family, key: &[u8]) -> Result<Peek, StoreError> {
        self.health.check()?;
        self.engine.peek(family, key)
    }

    fn peek_range(&self, range: &Range) -> Option<RangeRead> {
        self.health.check().ok()?;
        self.engine.peek_range(range)
    }

    fn load(&self, shard: ShardId, ticket: Ticket, family: Family, key: Bytes) {
        self.load_each(shard, family, vec![(ticket, key)]);
    }

    fn load_each(&self, shard: ShardId, family: Family, mut loads: Vec<(Ticket, Bytes)>) {
        let sink = self.sink(shard);
        while !loads.is_empty() {
            let rest = loads.split_off(loads.len().min(LOADS_TOGETHER));
            self.read(Arc::clone(&sink), Wanted::Values(family, loads));
            loads = rest;
        }
    }

    fn load_range(&self, shard: ShardId, ticket: Ticket, range: Range, priority: ReadPriority) {
        self.read(self.sink(shard), Wanted::Range(ticket, range, priority));
    }

    fn stage(&self, table: Table, staged: Box<dyn FnOnce(Table) + Send>) {
        self.staging.stage(table, staged);
    }

    fn compact(&self, part: StorePart, ended: Box<dyn FnOnce(Result<(), StoreError>) + Send>) {
        let refused = match &*self.compactions.lock().unwrap_or_else(PoisonError::into_inner) {
            Some((requests, _)) => match requests.try_send((part, ended)) {
                Ok(()) => return,
                Err(TrySendError::Full((_, ended)) | TrySendError::Disconnected((_, ended))) => ended,
            },
            None => ended,
        };
        let cause = "it is closed, or runs another compaction".to_owned();
        refused(Err(StoreError { operation: StoreOperation::Write, cause }));
    }

    fn stats(&self) -> StoreStats {
        crate::stats::of(&self.engine, self.writers.stats())
    }

    fn take_damaged(&self) -> Vec<Bytes> {
        self.engine.blobs.swap_damaged(Vec::new())
    }

    fn has_compaction_backlog(&self) -> bool {
        Backlog::of(&self.engine).pauses_transfers
    }

    fn disk_usage(&self) -> Option<DiskUsage> {
        Some(self.disk.usage())
    }

    fn scan(&self, family: Family, from: &[u8], until: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        self.health.check()?;
        self.engine.scan(family, from, until, limit)
    }
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    thread::Builder::new().name(name.to_owned()).spawn(work)
}

/// Joins a thread, unless it is the current thread: a sink may drop the last handle to the store on one of the store's
/// own threads.
fn join(thread: JoinHandle<()>) {
    if thread.thread().id() == thread::current().id() {
        return;
    }
    let name = thread.thread().name().unwrap_or("a thread").to_owned();
    if thread.join().is_err() {
        tracing::error!(name, "store thread panicked");
    }
}
