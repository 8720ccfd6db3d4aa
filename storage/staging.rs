//! The thread that writes table files, so that neither a shard nor the commit thread waits for them.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::thread;
use std::time::Duration;

use cartwheel::store::{Table, successor};

use crate::compaction::level_0::{Limits, QUIET};
use crate::engine::Engine;
use crate::ingestion::StagedFile;
use crate::table_limits::TableCompression;

/// A table with fewer bytes of keys and records goes through the log: an ingestion costs four syncs and often a flush,
/// and leaves a file.
pub const STAGED_BYTES_MIN: usize = 512 * 1024;

/// Small tables are flushed after this many bytes. The flush of a full memtable would occupy the disk for a few hundred
/// milliseconds, in which every sync of the log is slow.
const LOGGED_BYTES_MAX: usize = 2 << 20;

/// The tables that may wait for the thread. Further tables go through the log.
const STAGING_QUEUE_MAX: usize = 16;

/// The interval at which a flush is checked, and the most checks: commands for the table's keys wait meanwhile.
const FLUSH_POLL: Duration = Duration::from_millis(2);
const FLUSH_POLLS_MAX: usize = 250;

enum Request {
    /// A table, and the callback that gets it back.
    Stage(Table, Box<dyn FnOnce(Table) + Send>),
    Flush,
    Close,
}

pub(crate) struct Staging {
    requests: SyncSender<Request>,
    /// The bytes of small tables since the last flush for them.
    logged_bytes: AtomicUsize,
}

impl Staging {
    /// Returns the queue, and the work of its thread.
    pub(crate) fn new(engine: Arc<Engine>, limits: Limits) -> (Self, impl FnOnce() + Send) {
        let (requests, queued) = sync_channel(STAGING_QUEUE_MAX);
        let staging = Self { requests, logged_bytes: AtomicUsize::new(0) };
        (staging, move || run(&engine, limits, &queued))
    }

    /// Has the staging thread write the table's file, and then call `staged`. If the table is small or the queue full,
    /// `staged` gets it at once without a file: commands for the table's keys wait meanwhile.
    pub(crate) fn stage(&self, table: Table, staged: Box<dyn FnOnce(Table) + Send>) {
        if table.bytes() < STAGED_BYTES_MIN {
            self.count_logged(table.bytes());
            return staged(table);
        }
        if let Err(TrySendError::Full(request) | TrySendError::Disconnected(request)) =
            self.requests.try_send(Request::Stage(table, staged))
            && let Request::Stage(table, staged) = request
        {
            staged(table);
        }
    }

    fn count_logged(&self, bytes: usize) {
        let logged_bytes = self.logged_bytes.fetch_add(bytes, Relaxed) + bytes;
        if logged_bytes >= LOGGED_BYTES_MAX && self.requests.try_send(Request::Flush).is_ok() {
            self.logged_bytes.store(0, Relaxed);
        }
    }

    pub(crate) fn close(&self) {
        // A send error means that the thread has already ended.
        let _ = self.requests.send(Request::Close);
    }
}

fn run(engine: &Engine, mut limits: Limits, requests: &Receiver<Request>) {
    let mut compression = TableCompression::default();
    for number in 0.. {
        match requests.recv_timeout(QUIET) {
            Ok(Request::Stage(mut table, staged)) => {
                if is_in_memtable(engine, &table) {
                    limits = flush(engine, limits);
                }
                stage(engine, &mut table, number, &mut compression);
                staged(table);
            }
            Ok(Request::Flush) => limits = flush(engine, limits),
            Err(RecvTimeoutError::Timeout) => limits = limits.lower(engine),
            Ok(Request::Close) | Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

/// Begins a flush, and raises the limits of level 0 for the output of the flush.
fn flush(engine: &Engine, limits: Limits) -> Limits {
    let raised = limits.raise(engine);
    // A failed flush fails the store, which the next write reports.
    let _ = engine.flush_soon();
    raised
}

/// Writes the table's file, and waits a bounded time for a flush of the memtables that overlap the table.
fn stage(engine: &Engine, table: &mut Table, number: u64, compression: &mut TableCompression) {
    match StagedFile::write(engine.path(), table, number, compression) {
        Ok(file) => table.file = Some(Box::new(file)),
        Err(error) => {
            tracing::warn!(%error, "could not write a table file: its records go through the log")
        }
    }
    for _ in (0..FLUSH_POLLS_MAX).take_while(|_| is_in_memtable(engine, table)) {
        // The bindings have no event for the end of a flush, and a flush that waits may never return.
        thread::park_timeout(FLUSH_POLL);
    }
}

/// Whether a memtable has a record within the table's bounds, which keeps RocksDB from ingesting the table.
fn is_in_memtable(engine: &Engine, table: &Table) -> bool {
    let bounds = table.records.first().zip(table.records.last());
    bounds.is_some_and(|((first, _), (last, _))| engine.has_unflushed(first.as_bytes(), &successor(last.as_bytes())))
}
