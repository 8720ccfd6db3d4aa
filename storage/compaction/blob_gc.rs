//! Garbage collection of blob files.
//!
//! RocksDB's own blob GC moves the oldest quarter of all blobs in each compaction, however little of it is garbage. So
//! it is on only for the compactions that this module begins.

use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use cartwheel::store::{DiskPressure, Family, StoreOperation};

use super::reclaim::{attempt, flushing};
use crate::blob_file;
use crate::disk_watch::DiskWatch;
use crate::engine::{Engine, KEY};

/// Garbage grows as fast as the disk writes.
const SAMPLE_EVERY: Duration = Duration::from_secs(1);

/// The percentage of the blob files that may be known garbage beside writes of blobs. With uniform overwrites, GC then
/// moves under one byte for each byte written, and the files stay under twice the live data.
const BUSY_PERCENT: u64 = 30;

/// The percentage of garbage that is allowed on an idle store or a low disk.
const EAGER_PERCENT: u64 = 12;

/// A store is idle if no blob has changed, and no pass has run, for this long.
const IDLE_AFTER: Duration = Duration::from_secs(10);

/// Each flush makes a blob file, however small. Beyond this many files, their mean size must be at least this.
const SMALL_FILES_MAX: u64 = 64;
const MEAN_FILE_BYTES_MIN: u64 = 4 << 20;

/// One pass collects the oldest eighth of the blob files, within these bounds. The disk reserve has room for the largest.
const PASS_BYTES_MIN: u64 = 256 << 20;
const PASS_BYTES_MAX: u64 = 1 << 30;

/// Only a compaction of the keys reveals garbage. The next one waits this many times as long as the last one took,
/// within these bounds, and a tenth of that on a low disk.
const REST_FACTOR: u32 = 100;
const REST_MIN: Duration = Duration::from_secs(10);
const REST_MAX: Duration = Duration::from_secs(3600);

/// The most damaged blobs that the scrub gets at once.
const DAMAGED_MAX: usize = 1024;

/// The marker of an unfinished compaction, and the backoff after a failed one, during which garbage piles up.
const MARK: &str = "cartwheel.collecting";
const BACKOFF: Duration = Duration::from_secs(3600);

#[derive(Clone, Copy, Debug)]
pub(crate) struct BlobFiles {
    files: u64,
    pub(crate) bytes: u64,
    pub(crate) garbage_bytes: u64,
}

impl BlobFiles {
    pub(crate) fn of(engine: &Engine) -> Self {
        let handle = engine.handle(Family::Blobs, StoreOperation::Read).ok();
        let read = |name| handle.and_then(|handle| engine.db.property_int_value_cf(handle, name).ok()?).unwrap_or(0);
        Self {
            files: read("rocksdb.num-blob-files"),
            bytes: read("rocksdb.live-blob-file-size"),
            garbage_bytes: read("rocksdb.live-blob-file-garbage-size"),
        }
    }

    fn need_gc(self, is_eager: bool) -> bool {
        let percent = if is_eager { EAGER_PERCENT } else { BUSY_PERCENT };
        self.garbage_bytes * 100 > self.bytes * percent
            || self.files > SMALL_FILES_MAX + self.bytes / MEAN_FILE_BYTES_MIN
    }
}

/// Collects garbage until the sender of `closed` is dropped.
pub(crate) fn run(engine: &Engine, disk: &DiskWatch, closed: &Receiver<()>) {
    let now = Instant::now();
    let mut collector = Collector {
        engine,
        changes: 0,
        active: now,
        compacted_changes: None,
        compacted: now,
        rest: REST_MIN,
        damaged: Vec::new(),
    };
    let mut logged = String::new();
    while closed.recv_timeout(SAMPLE_EVERY) == Err(RecvTimeoutError::Timeout) {
        if (engine.blobs.is_used() || engine.blobs.has_requested_gc())
            && let Err(error) = collector.step(disk.usage().pressure() >= DiskPressure::Low)
        {
            engine.blobs.fail_requested_gc(error.to_string());
            // Log an error only if it differs from the last one.
            if std::mem::replace(&mut logged, error.to_string()) != logged {
                tracing::warn!(%error, "could not collect the garbage in blob files");
            }
        }
    }
}

struct Collector<'a> {
    engine: &'a Engine,
    /// The changes of blobs at the last sample.
    changes: u64,
    /// The time of the last change or pass.
    active: Instant,
    /// The changes up to the last compaction; `None` before the first, since those before the opening are unknown.
    compacted_changes: Option<u64>,
    compacted: Instant,
    rest: Duration,
    /// The keys of the damaged blobs that the last check has found.
    damaged: Vec<Bytes>,
}

impl Collector<'_> {
    /// Compacts the blobs' keys to reveal garbage, if due, and collects if there is enough. `is_low`: the disk is low.
    fn step(&mut self, is_low: bool) -> io::Result<()> {
        let changes = self.engine.blobs.changes();
        if std::mem::replace(&mut self.changes, changes) != changes {
            self.active = Instant::now();
        }
        // A compaction would rewrite the tables of a transfer as blob files.
        let is_due = self.compacted_changes != Some(changes) && !self.engine.throttle.is_ingesting();
        if is_due && self.compacted.elapsed() >= self.rest / if is_low { 10 } else { 1 } {
            let began = Instant::now();
            self.compact()?;
            self.rest = (began.elapsed() * REST_FACTOR).clamp(REST_MIN, REST_MAX);
        }
        if self.engine.blobs.has_requested_gc() {
            let (files, _sizes): (Vec<_>, Vec<_>) = blob_file::list(self.engine.path())?.into_iter().unzip();
            self.engine.blobs.end_gc_if_replaced(&files);
        }
        let is_eager = is_low || self.active.elapsed() >= IDLE_AFTER;
        if self.engine.blobs.has_requested_gc() || BlobFiles::of(self.engine).need_gc(is_eager) {
            self.collect()?;
            self.active = Instant::now();
        }
        Ok(())
    }

    fn compact(&mut self) -> io::Result<()> {
        let engine = self.engine;
        attempt(&engine.path().join(MARK), BACKOFF, || {
            flushing(engine, || engine.compact_family(Family::Blobs, None))
        })?;
        (self.compacted_changes, self.compacted) = (Some(self.changes), Instant::now());
        Ok(())
    }

    /// Moves the live blobs of the oldest files into new files.
    fn collect(&mut self) -> io::Result<()> {
        let (paths, sizes): (Vec<_>, Vec<_>) = blob_file::list(self.engine.path())?.into_iter().unzip();
        let files = files_of_a_pass(&sizes);
        let live = BlobFiles::of(self.engine).files as usize;
        // A compaction that meets a damaged blob fails the store. Files beyond the live ones are still being written.
        let is_intact =
            || paths.len() >= live && paths.iter().take(files.min(live)).all(|path| blob_file::is_intact(path));
        if !self.damaged.is_empty() || !is_intact() {
            self.check_live_blobs()?;
        }
        // The cutoff is a fraction of all files. Add half a file, since RocksDB rounds the number of files down.
        let cutoff = ((files as f64 + 0.5) / sizes.len() as f64).min(1.0).to_string();
        self.set(&[("enable_blob_garbage_collection", "true"), ("blob_garbage_collection_age_cutoff", &cutoff)]);
        let compacted = self.compact();
        self.set(&[("enable_blob_garbage_collection", "false")]);
        compacted
    }

    /// Reads the live blobs, and fails if any is damaged. The scrub gets their keys; the next call resumes at the
    /// first.
    fn check_live_blobs(&mut self) -> io::Result<()> {
        let from = self.damaged.first().cloned().unwrap_or_default();
        let mut damaged = Vec::new();
        for entry in self.engine.entries(Family::Objects, &from, &KEY).map_err(io::Error::other)? {
            let (key, record) = entry.map_err(io::Error::other)?;
            // An empty record is a damaged blob. If the first known one is still damaged, reuse the last scan's list.
            if record.is_empty() && key == from {
                damaged = std::mem::take(&mut self.damaged);
                break;
            }
            damaged.extend(record.is_empty().then_some(key));
            if self.engine.is_closing() {
                return Err(io::ErrorKind::Interrupted.into());
            }
            if damaged.len() == DAMAGED_MAX {
                break;
            }
        }
        self.engine.blobs.swap_damaged(damaged.clone());
        self.damaged = damaged;
        if self.damaged.is_empty() {
            Ok(())
        } else {
            Err(io::Error::other("blobs are damaged: the scrub repairs them next"))
        }
    }

    fn set(&self, options: &[(&str, &str)]) {
        // RocksDB applies the options before it writes them to a file, which no opening reads.
        if let Ok(handle) = self.engine.handle(Family::Blobs, StoreOperation::Write)
            && let Err(error) = self.engine.db.set_options_cf(handle, options)
        {
            tracing::warn!(%error, "could not write the options file of RocksDB");
        }
    }
}

/// How many of the files with these sizes, oldest first, one pass collects.
fn files_of_a_pass(sizes: &[u64]) -> usize {
    let mut left = (sizes.iter().sum::<u64>() / 8).clamp(PASS_BYTES_MIN, PASS_BYTES_MAX);
    sizes.iter().map_while(|bytes| left.checked_sub(*bytes).map(|rest| left = rest)).count().max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_of_blob_gc_takes_at_least_one_file_and_fits_into_the_disk_reserve() {
        let collected = |files: usize, mebibytes: u64| files_of_a_pass(&vec![mebibytes << 20; files]);
        assert_eq!([collected(1, 1), collected(3, 300), collected(8, 32)], [1, 1, 8]);
        assert_eq!([collected(100, 32), collected(10_000, 64)], [12, 16]);
    }

    #[test]
    fn many_tiny_blob_files_are_merged_even_without_garbage() {
        let need_gc =
            |files, mebibytes: u64| BlobFiles { files, bytes: mebibytes << 20, garbage_bytes: 0 }.need_gc(false);
        assert_eq!([need_gc(64, 1), need_gc(1000, 100), need_gc(1000, 10_000)], [false, true, false]);
    }
}
