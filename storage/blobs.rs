//! Key-value separation for large records (Lu et al., "WiscKey", FAST 2016, section 3.2).
//!
//! ```text
//!   objects   key → record, or an empty stub
//!   blobs     key → the record of a stub, which RocksDB keeps in a blob file
//! ```
//!
//! Compactions then rewrite keys, and no large values. Both families change in one write batch.
//!
//! Blob files in `objects` itself would need no stubs. But that family has a compaction filter, the throttle, and with
//! a filter each compaction reads every blob.

use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use cartwheel::store::{Family, Peek, StoreError, StoreOperation};
use rocksdb::WriteBatch;

use crate::engine::Engine;
use crate::tuning::is_blob;

/// How often a read looks for the record of a stub before the record counts as lost.
const READS_MAX: usize = 16;

/// Whether a read has failed on a damaged or missing blob file. RocksDB's errors name a table, but not always a blob file.
fn is_of_a_blob_file(error: &StoreError) -> bool {
    (error.is_damage() || error.cause.contains("No such file")) && !error.cause.contains(".sst")
}

#[derive(Default)]
pub(crate) struct BlobUse {
    /// Whether the store has ever had a blob. Until then, writes don't look at the family.
    is_used: AtomicBool,
    /// The puts and deletes of blobs since the opening.
    changes: AtomicU64,
    /// The keys of the damaged blobs that block blob GC, until the scrub takes them.
    damaged: Mutex<Vec<Bytes>>,
    requested_gc: Mutex<RequestedGc>,
}

/// A request to blob GC to replace some files, however little garbage they have.
#[derive(Clone, Default)]
enum RequestedGc {
    #[default]
    None,
    /// This file, and all older ones.
    Through(PathBuf),
    Failed(String),
}

impl BlobUse {
    pub(crate) fn request_gc(&self, newest: PathBuf) {
        *self.requested_gc() = RequestedGc::Through(newest);
    }

    pub(crate) fn has_requested_gc(&self) -> bool {
        matches!(*self.requested_gc(), RequestedGc::Through(_))
    }

    /// Ends the request once the oldest of `files` is newer than the requested ones.
    pub(crate) fn end_gc_if_replaced(&self, files: &[PathBuf]) {
        let mut requested = self.requested_gc();
        // The names are numbers of at least six digits.
        let number = |path: &PathBuf| (path.as_os_str().len(), path.clone());
        if let RequestedGc::Through(newest) = &*requested
            && files.iter().all(|file| number(file) > number(newest))
        {
            *requested = RequestedGc::None;
        }
    }

    pub(crate) fn fail_requested_gc(&self, cause: String) {
        let mut requested = self.requested_gc();
        if let RequestedGc::Through(_) = *requested {
            *requested = RequestedGc::Failed(cause);
        }
    }

    pub(crate) fn take_gc_error(&self) -> Option<String> {
        match std::mem::take(&mut *self.requested_gc()) {
            RequestedGc::Failed(cause) => Some(cause),
            RequestedGc::None | RequestedGc::Through(_) => None,
        }
    }

    fn requested_gc(&self) -> MutexGuard<'_, RequestedGc> {
        self.requested_gc.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn swap_damaged(&self, keys: Vec<Bytes>) -> Vec<Bytes> {
        std::mem::replace(&mut self.damaged.lock().unwrap_or_else(PoisonError::into_inner), keys)
    }

    pub(crate) fn is_used(&self) -> bool {
        self.is_used.load(Relaxed)
    }

    pub(crate) fn set_used(&self) {
        self.is_used.store(true, Relaxed);
    }

    pub(crate) fn changes(&self) -> u64 {
        self.changes.load(Relaxed)
    }
}

impl Engine {
    /// Adds the new records of some keys to a write batch, each key once. `None` removes a key.
    pub(crate) fn add_records<'a>(
        &self,
        batch: &mut WriteBatch,
        records: impl Iterator<Item = (&'a Bytes, Option<&'a Bytes>)>,
    ) -> Result<(), StoreError> {
        let objects = self.handle(Family::Objects, StoreOperation::Write)?;
        let blobs = self.handle(Family::Blobs, StoreOperation::Write)?;
        for (key, record) in records {
            match record {
                Some(record) if is_blob(record) => {
                    self.blobs.set_used();
                    self.blobs.changes.fetch_add(1, Relaxed);
                    batch.put_cf(blobs, key, record);
                    batch.put_cf(objects, key, []);
                    continue;
                }
                Some(record) => batch.put_cf(objects, key, record),
                None => batch.delete_cf(objects, key),
            }
            // Delete the blob of the key's previous record, if it may have one. The Bloom filters answer from memory.
            if self.blobs.is_used() && self.db.key_may_exist_cf_opt(blobs, key, &self.uncached) {
                self.blobs.changes.fetch_add(1, Relaxed);
                batch.delete_cf(blobs, key);
            }
        }
        Ok(())
    }

    /// The record of a stub, if it is in a memtable.
    pub(crate) fn peek_blob(&self, key: &[u8]) -> Peek {
        self.peek(Family::Blobs, key).ok().filter(|peek| *peek != Peek::Absent).unwrap_or(Peek::NotInMemory)
    }

    /// Reads the record of a key that had a stub; `None` if the key was removed since. A damaged or missing blob reads
    /// as an empty record, which the replica repairs like any corrupt record.
    pub(crate) fn read_blob(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        // A write may come between the reads of the stub and of its blob, so read both again. A snapshot would rule
        // that out, but its release makes RocksDB 11.8.1 rewrite tables of the last level.
        for _ in 0..READS_MAX {
            match self.stored_value(Family::Blobs, key) {
                Ok(None) => {}
                Err(error) if is_of_a_blob_file(&error) => {
                    tracing::debug!(%error, "a blob is damaged");
                    break;
                }
                found => return found,
            }
            match self.stored_value(Family::Objects, key)? {
                Some(stub) if stub.is_empty() => {}
                newer => return Ok(newer),
            }
        }
        Ok(Some(Bytes::new()))
    }
}
