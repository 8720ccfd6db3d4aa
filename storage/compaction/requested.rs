//! The compactions that the job `compaction` requests: after an upgrade, and for an erasure.

use std::io;
use std::sync::mpsc::Receiver;
use std::thread;
use std::time::Duration;

use cartwheel::store::{Family, StoreError, StoreOperation, StorePart};
use rocksdb::{DB, Options};

use super::reclaim::{BACKOFF, attempt, flushing};
use crate::engine::{Engine, KEY};
use crate::{blob_file, tuning};

/// The marker of an unfinished compaction.
const MARK: &str = "cartwheel.rewriting";

/// The interval at which blob GC is checked.
const BLOB_POLL: Duration = Duration::from_millis(200);

pub(crate) type Request = (StorePart, Box<dyn FnOnce(Result<(), StoreError>) + Send>);

/// Runs the requests one after the other, until their sender is dropped.
pub(crate) fn run(engine: &Engine, requests: &Receiver<Request>) {
    for (part, ended) in requests {
        engine.throttle.set_rewriting(true);
        let compacted = compact(engine, &part);
        engine.throttle.set_rewriting(false);
        ended(compacted.map_err(|error| StoreError { operation: StoreOperation::Write, cause: error.to_string() }));
    }
}

fn compact(engine: &Engine, part: &StorePart) -> io::Result<()> {
    attempt(&engine.path().join(MARK), BACKOFF, || {
        flushing(engine, || match part {
            StorePart::Partitions(partitions) => {
                let until = [&partitions.end().to_be_bytes()[..], &KEY].concat();
                engine.compact_family(Family::Objects, Some((&partitions.start().to_be_bytes(), &until)))
            }
            StorePart::Rest => compact_other_families(engine),
        })
    })?;
    if *part == StorePart::Rest {
        replace_blob_files(engine)?;
    }
    // RocksDB reports no error for a compaction that it has cancelled.
    if engine.is_closing() { Err(io::ErrorKind::Interrupted.into()) } else { Ok(()) }
}

/// Also flushes every column family, including those of extensions, since RocksDB deletes a log only after that.
fn compact_other_families(engine: &Engine) -> bool {
    let Ok(names) = DB::list_cf(&Options::default(), engine.path()) else {
        return false;
    };
    let errors = engine.background_errors();
    for name in names {
        let Some(handle) = engine.db.cf_handle(&name) else { continue };
        if name != Family::Objects.name() {
            engine.db.compact_range_cf_opt(handle, None::<&[u8]>, None::<&[u8]>, &tuning::compaction());
        } else if engine.db.flush_cf(handle).is_err() {
            return engine.is_closing();
        }
    }
    engine.background_errors() == errors
}

/// Waits until blob GC has replaced the blob files that exist now. It does so a few files at a time.
fn replace_blob_files(engine: &Engine) -> io::Result<()> {
    let Some((newest, _)) = blob_file::list(engine.path())?.pop() else {
        return Ok(());
    };
    engine.blobs.request_gc(newest);
    while engine.blobs.has_requested_gc() && !engine.is_closing() {
        thread::park_timeout(BLOB_POLL);
    }
    match engine.blobs.take_gc_error() {
        Some(cause) => Err(io::Error::other(cause)),
        None => Ok(()),
    }
}
