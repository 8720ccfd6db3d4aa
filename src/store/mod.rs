//! The interface between the core and its stores, and the stored formats.
//!
//! A store serves reads from memory synchronously, and reads from disk asynchronously. Write batches carry a ticket and
//! complete asynchronously, in submission order. After a store failure, no queued batch is reported as committed.
//!
//! ```text
//!   replica machine ── peek ──► ReplicaStore        replies now, from memory
//!                   ── load ──►              ──► Completion::Loaded | RangeLoaded
//!                   ── submit ►  committer   ──► Completion::Committed | Failed
//! ```

mod address;
mod batch;
mod dirty_slice;
mod hint_key;
mod identity;
pub mod index;
mod local_entry;
mod range;
mod replica_error;
mod stored_key;
mod unfinished;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::counters::LatencyCounters;
use crate::node::ShardId;

pub use address::Address;
pub use batch::{Batch, BatchEntry, Family};
pub use batch::{Bulk, Table};
pub use cartwheel_wire::store::{DiskPressure, DiskUsage, StoreAge};
pub use dirty_slice::DirtySlice;
pub use hint_key::{HintKey, hint_recorded, hint_value};
pub use identity::{Identity, IdentityError, OLDEST_STORE_FORMAT, STORE_FORMAT};
pub use local_entry::{LocalEntry, LocalRemoval};
pub use range::{KeyRange, Range, RangeRead, ReadPriority, Selected, Selection, successor};
pub use replica_error::ReplicaError;
pub use stored_key::{SliceId, StoredKey, StoredKeyError};
pub use unfinished::{Delivery, Loaded, Unfinished};

/// The durability at which a batch counts as committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Durability {
    /// The batch is written to the kernel. It survives a crash of the process, but may be lost in a power cut.
    Buffered,
    /// Like `Buffered`, but the next group commit syncs the batch. The completion does not wait for that sync.
    SyncLater,
    /// The batch is on the disk: the log was synced after the batch was written.
    Synced,
}

/// The id of a batch or load of one shard; never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(pub u64);

/// A batch for the committer.
#[derive(Clone, Debug)]
pub struct Submission {
    /// The shard that gets the completion.
    pub shard: ShardId,
    /// The id of the batch, which the store returns with the completion.
    pub ticket: Ticket,
    pub batch: Batch,
    pub durability: Durability,
}

/// The outcome of a submission or a load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Completion {
    /// The batch has the requested durability.
    Committed {
        ticket: Ticket,
    },
    /// The batch has failed, which fails the whole store: no later batch is committed.
    Failed {
        ticket: Ticket,
        error: StoreError,
    },
    /// A value read from disk.
    Loaded {
        ticket: Ticket,
        value: Result<Option<Bytes>, StoreError>,
    },
    RangeLoaded {
        ticket: Ticket,
        read: Result<RangeRead, StoreError>,
    },
}

/// Receives the completions of one shard, in order, on any thread.
pub trait CompletionSink: Send + Sync {
    /// Delivers the completions since the last call.
    ///
    /// The store may call `complete` within `submit`, or on the store's own thread, which every shard waits for. An
    /// implementation must only forward the completions, and must neither block nor panic.
    fn complete(&self, completions: Vec<Completion>);
}

/// The result of a read from memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Peek {
    Found(Bytes),
    Absent,
    /// The value, if any, is on disk.
    NotInMemory,
}

/// The files that one [`ReplicaStore::compact`] rewrites.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StorePart {
    /// The tables with the records of these partitions.
    Partitions(RangeInclusive<u16>),
    /// The large records, the write-ahead log, and all column families but that of the records.
    Rest,
}

/// Writes batches and completes them at the requested durability.
///
/// Batches of one shard are written and completed in submission order: a batch that waits for a sync delays later
/// batches, whatever their durability. A failed write or sync fails the store permanently: the write is never retried,
/// every later submission completes as `Failed` or not at all, and reads fail too, since memory may hold data that the
/// disk does not.
///
/// Batches of different replicas have no order among each other. A batch of any other submitter, such as the ring actor,
/// is written after all batches that were submitted before it, so it can serve as a barrier.
///
/// The queue is unbounded: the caller limits its batches in flight.
pub trait Committer: Send + Sync {
    /// Sets the sink for a shard's completions. A later call replaces the sink; completions of earlier submissions
    /// still go to the earlier sink.
    fn attach(&self, shard: ShardId, sink: Arc<dyn CompletionSink>);

    fn submit(&self, submission: Submission);
}

/// A store of records, which serves reads and commits write batches.
///
/// The contract is a test suite, `tests/store/`, which every implementation passes.
pub trait ReplicaStore: Committer {
    /// Reads from memory, without ever waiting for the disk. A peek sees written batches, synced or not, but does not
    /// see batches that are still queued. It may see only some records of a batch that is not completed yet,
    /// which [`Self::load_range`] and [`Self::scan`] never do.
    fn peek(&self, family: Family, key: &[u8]) -> Result<Peek, StoreError>;

    /// Reads a short range as [`Self::peek`] reads a value. `None` if the range is long, or not in memory, or unreadable.
    fn peek_range(&self, _range: &Range) -> Option<RangeRead> {
        None
    }

    /// Reads a value, from disk if necessary. The shard's sink gets the result as `Loaded`.
    fn load(&self, shard: ShardId, ticket: Ticket, family: Family, key: Bytes);

    /// Loads several keys; each load completes separately.
    fn load_each(&self, shard: ShardId, family: Family, loads: Vec<(Ticket, Bytes)>) {
        for (ticket, key) in loads {
            self.load(shard, ticket, family, key);
        }
    }

    /// Reads a range, from disk if necessary. The shard's sink gets the result as `RangeLoaded`.
    fn load_range(&self, shard: ShardId, ticket: Ticket, range: Range, priority: ReadPriority);

    /// Prepares a table for a cheap [`Bulk::Ingest`], and passes the table to `staged` on any thread. A table that could
    /// not be prepared can still be ingested. The caller limits its tables in flight.
    fn stage(&self, table: Table, staged: Box<dyn FnOnce(Table) + Send>) {
        staged(table);
    }

    /// Rewrites files without the values that were replaced or removed, and calls `ended` on any thread. The caller
    /// requests one compaction at a time.
    fn compact(&self, _part: StorePart, ended: Box<dyn FnOnce(Result<(), StoreError>) + Send>) {
        ended(Ok(()));
    }

    /// The last sample of the disk usage, without waiting for the disk. `None` for a store without a disk.
    fn disk_usage(&self) -> Option<DiskUsage> {
        None
    }

    /// Takes the stored keys of damaged records that the store has found by itself, and that block its own GC.
    fn take_damaged(&self) -> Vec<Bytes> {
        Vec::new()
    }

    /// Whether level 0 is full, so that transfers should pause. Cheaper than `stats`.
    fn has_compaction_backlog(&self) -> bool {
        false
    }

    /// The store's internals, read from memory. All zero for a store without a disk.
    fn stats(&self) -> StoreStats {
        StoreStats::default()
    }

    /// Reads up to `limit` entries from `from` (inclusive) to `until` (exclusive), in key order. `scan` blocks the
    /// caller's thread on the disk, so use `scan` only while opening a store.
    fn scan(&self, family: Family, from: &[u8], until: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, StoreError>;
}

/// The error of a store that can't be read or written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the store failed to {operation}: {cause}")]
pub struct StoreError {
    pub operation: StoreOperation,
    /// The storage engine's own error message, which names files and system errors.
    pub cause: String,
}

impl StoreError {
    /// The error for a stored value that can't be decoded.
    pub fn malformed(what: &str, error: impl fmt::Display) -> Self {
        Self { operation: StoreOperation::Verify, cause: format!("the {what} is malformed: {error}") }
    }

    /// Whether the store's files are damaged, so that a retry would fail too.
    pub fn is_damage(&self) -> bool {
        self.operation == StoreOperation::Verify
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreOperation {
    Open,
    Read,
    /// Verifying a checksum, or decoding a value.
    Verify,
    Write,
    /// Syncing the log.
    Sync,
}

impl fmt::Display for StoreOperation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Open => "open",
            Self::Read => "read",
            Self::Verify => "verify stored data",
            Self::Write => "write",
            Self::Sync => "sync",
        })
    }
}
#[derive(Default)]
pub struct Sinks {
    attached: BTreeMap<ShardId, Arc<dyn CompletionSink>>,
}

impl Sinks {
    /// Sets the sink for the shard's submissions from now on.
    pub fn attach(&mut self, shard: ShardId, sink: Arc<dyn CompletionSink>) {
        self.attached.insert(shard, sink);
    }

    /// The shard's current completion sink. If the shard was never attached, the sink drops all completions.
    pub fn of(&self, shard: ShardId) -> Arc<dyn CompletionSink> {
        self.attached.get(&shard).cloned().unwrap_or_else(|| Arc::new(Discard))
    }
}

struct Discard;

impl CompletionSink for Discard {
    fn complete(&self, _: Vec<Completion>) {}
}

/// The internals of a store, for metrics.
#[derive(Clone, Debug, Default)]
pub struct StoreStats {
    pub commits: CommitStats,
    /// Whether the store delays or stops writes until compactions catch up.
    pub is_stalled: bool,
    /// The number of tables on each level, over all column families.
    pub level_files: [u64; 7],
    pub pending_compaction_bytes: u64,
    /// The size of the blob files, which hold the large records.
    pub blob_bytes: u64,
    /// The part of `blob_bytes` that compactions have found overwritten or removed.
    pub blob_garbage_bytes: u64,
    pub memtable_bytes: u64,
    pub block_cache_bytes: u64,
    /// Indexes and filters outside the block cache.
    pub table_reader_bytes: u64,
}

/// The group commits since the store was opened.
#[derive(Clone, Copy, Debug, Default)]
pub struct CommitStats {
    /// Commits with up to each of [`Self::BOUNDS`] writes and more than the previous bound, and then larger commits.
    pub sizes: [u64; CommitStats::BOUNDS.len() + 1],
    /// The writes of all commits. A record takes several: itself, its Merkle leaf, and its share of a clock.
    pub writes: u64,
    pub syncs: LatencyCounters,
}

impl CommitStats {
    pub const BOUNDS: [u64; 7] = [1, 4, 16, 64, 256, 1024, 4096];

    pub fn count_commit(&mut self, writes: u64) {
        self.sizes[Self::BOUNDS.partition_point(|bound| *bound < writes)] += 1;
        self.writes += writes;
    }

    pub fn count_sync(&mut self, took: Duration) {
        self.syncs.count(took);
    }
}
