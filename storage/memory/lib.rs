//! A store in memory that crashes, fails and corrupts on demand: for the simulator and tests.
//!
//! ```text
//!   submit ──► queue ── write_queued ──► written ── sync ──► synced
//!              lost in a crash           lost from the       kept
//!                                        end, no gaps
//! ```
//!
//! In `Immediate` mode a batch is written, synced and completed within `submit`; in `Manual` mode the caller triggers
//! each step. No sink is called while the store's lock is held, so a sink may call the store.

mod disk;
mod image;
mod state;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use cartwheel::node::ShardId;
use cartwheel::store::{
    Committer, CompletionSink, Delivery, Family, Identity, IdentityError, Peek, Range, RangeRead, ReadPriority,
    ReplicaStore, StoreError, StoreOperation, Submission, Ticket,
};

use self::state::{Load, State, Wanted};

pub use image::Image;

/// When the store writes, syncs and completes batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryMode {
    /// `submit` writes, syncs and completes a batch before it returns; `load` also completes before it returns.
    Immediate,
    /// The caller drives the store with `write_queued`, `sync` and `read_queued`. Call these methods from one thread,
    /// or completions may be reordered.
    Manual,
}

/// A store in memory; it outlives the crashes of the node that uses it.
#[derive(Debug)]
pub struct MemoryStore {
    state: Mutex<State>,
}

impl MemoryStore {
    pub fn new(mode: MemoryMode) -> Self {
        let state = Mutex::new(State::new(mode));
        Self { state }
    }

    /// Opens the store as a starting node does, and returns the store's identity. An empty store gets the `wanted`
    /// identity. Any state from an earlier open, including a failure, is discarded.
    pub fn open(&self, wanted: Identity) -> Result<Identity, MemoryOpenError> {
        self.state().open(wanted)
    }

    /// Writes the queued batches, completes those that need no sync, and returns the number written.
    pub fn write_queued(&self) -> usize {
        let mut state = self.state();
        let count = state.queued();
        let deliveries = state.write_queued();
        drop(state);
        deliver(deliveries);
        count
    }

    /// Syncs the written batches, completes the batches that wait for a sync, and returns the number synced.
    pub fn sync(&self) -> usize {
        let mut state = self.state();
        let count = state.unsynced();
        let deliveries = state.sync();
        drop(state);
        deliver(deliveries);
        count
    }

    /// Completes the queued loads, and returns their number.
    pub fn read_queued(&self) -> usize {
        let deliveries = self.state().read_queued();
        let count = deliveries.len();
        deliver(deliveries);
        count
    }

    /// The written value of a key, readable even while the store has failed.
    pub fn written(&self, family: Family, key: &[u8]) -> Option<Bytes> {
        self.state().written(family, key)
    }

    pub fn count(&self, family: Family) -> usize {
        self.state().count(family)
    }

    /// The number of queued batches, which any crash loses.
    pub fn queued(&self) -> usize {
        self.state().queued()
    }

    /// The number of written but unsynced batches, of which a crash keeps a prefix.
    pub fn unsynced(&self) -> usize {
        self.state().unsynced()
    }

    /// Crashes the node: of the unsynced batches only the first `keep` survive. Pass `usize::MAX` for a killed process,
    /// and any number for a power cut. Operations in flight never complete.
    pub fn crash(&self, keep: usize) {
        self.state().crash(keep);
    }

    /// Makes the next operation of this kind fail. A failed write or sync fails the store until it is reopened; a
    /// failed read or open affects only that operation. Each call adds one failure.
    pub fn fail_next(&self, operation: StoreOperation) {
        self.state().fail_next(operation);
    }

    /// Flips a bit of a stored value in the byte at `at`, modulo its length. Returns false if the value
    /// is absent or empty.
    pub fn corrupt(&self, family: Family, key: &[u8], at: usize) -> bool {
        self.state().corrupt(family, key, at)
    }

    /// If `cold` is true, `peek` always misses, so that every read has to use `load`.
    pub fn set_cold(&self, cold: bool) {
        self.state().set_cold(cold);
    }

    /// Returns the store's contents including unsynced batches, as a copy of a store's directory would.
    pub fn snapshot(&self) -> Image {
        self.state().snapshot()
    }

    /// Crashes the node and replaces the store's contents with an image, to simulate a rollback or a clone of another
    /// store.
    pub fn restore(&self, image: Image) {
        self.state().restore(image);
    }

    /// Crashes the node and empties the disk.
    pub fn wipe(&self) {
        self.restore(Image::default());
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // Ignore a poisoned lock: the state is consistent between calls, even after a panic elsewhere.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Committer for MemoryStore {
    fn attach(&self, shard: ShardId, sink: Arc<dyn CompletionSink>) {
        self.state().attach(shard, sink);
    }

    fn submit(&self, submission: Submission) {
        let deliveries = self.state().submit(submission);
        deliver(deliveries);
    }
}

impl ReplicaStore for MemoryStore {
    fn peek(&self, family: Family, key: &[u8]) -> Result<Peek, StoreError> {
        self.state().peek(family, key)
    }

    fn peek_range(&self, range: &Range) -> Option<RangeRead> {
        self.state().peek_range(range)
    }

    fn load(&self, shard: ShardId, ticket: Ticket, family: Family, key: Bytes) {
        let what = Wanted::Value(family, key);
        let deliveries = self.state().load(shard, Load { ticket, what });
        deliver(deliveries);
    }

    fn load_range(&self, shard: ShardId, ticket: Ticket, range: Range, _: ReadPriority) {
        let what = Wanted::Range(range);
        let deliveries = self.state().load(shard, Load { ticket, what });
        deliver(deliveries);
    }

    fn scan(&self, family: Family, from: &[u8], until: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        self.state().scan(family, from, until, limit)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MemoryOpenError {
    /// An injected failure.
    #[error(transparent)]
    Failed(#[from] StoreError),
    /// The store's identity belongs to another node or cluster, or is unreadable.
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

/// Never call `deliver(self.state().…)`: the lock's guard would live until the call returns, and a sink
/// that calls the store would deadlock.
fn deliver(deliveries: Vec<Delivery>) {
    deliveries.into_iter().for_each(Delivery::deliver);
}
