//! The thread that writes table files, so that neither a shard nor the commit thread waits for them.

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use cartwheel::store::{Table, successor};

use crate::engine::Engine;
use crate::ingestion::StagedFile;
use crate::level_0::{Limits, QUIET};
use crate::table_compression::TableCompression;

/// A table with fewer bytes of keys and records goes through the log: an ingestion costs four syncs and often a flush,
/// and leaves a file.
pub const STAGED_BYTES_MIN: usize = 512 * 1024;

/// The tables that may wait for the thread. Further tables go through the log.
pub(crate) const STAGING_QUEUE_MAX: usize = 16;

/// The interval at which a flush is checked, and the most checks: commands for the table's keys wait meanwhile.
const FLUSH_POLL: Duration = Duration::from_millis(2);
const FLUSH_POLLS_MAX: usize = 250;

/// A table and its receiver; `None` ends the thread.
pub(crate) type Request = Option<(Table, Box<dyn FnOnce(Table) + Send>)>;

pub(crate) fn run(engine: &Engine, mut limits: Limits, requests: &Receiver<Request>) {
    let mut compression = TableCompression::default();
    for number in 0.. {
        match requests.recv_timeout(QUIET) {
            Ok(Some((mut table, staged))) => {
                if is_in_memtable(engine, &table) {
                    limits = limits.raise(engine);
                    // A failed flush fails the store, which the next write reports.
                    let _ = engine.flush_soon();
                }
                stage(engine, &mut table, number, &mut compression);
                staged(table);
            }
            Err(RecvTimeoutError::Timeout) => limits = limits.lower(engine),
            Ok(None) | Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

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
    bounds.is_some_and(|((first, _), (last, _))| {
        engine.has_unflushed(first.as_bytes(), &successor(last.as_bytes()))
    })
}
