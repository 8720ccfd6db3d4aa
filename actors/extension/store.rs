//! The store of an extension: a column family in the node's store, which shares the node's write-ahead log.
//!
//! The store is an ordered map of keys and values. A write is synced or buffered, as requested: a power cut may lose
//! the newest buffered writes, but never an older write without the newer ones. No call blocks an event loop: the
//! committer thread writes the batches, and reader threads do the reads from disk.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use cartwheel::limits::{EXTENSION_BATCH_BYTES_MAX, EXTENSION_WRITE_BYTES_MAX, EXTENSION_WRITES_MAX, RANGE_BYTES_MAX};
use cartwheel::node::ShardId;
use cartwheel::store::{
    Batch, Completion, CompletionSink, Durability, Family, Peek, Range, RangeRead, ReadPriority, ReplicaStore,
    StoreError, Submission, Ticket,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// The column family of one extension; cheap to clone.
#[derive(Clone)]
pub struct ExtensionStore {
    family: Family,
    /// The shard id under which the extension uses the store. No real shard has this id.
    shard: ShardId,
    store: Arc<dyn ReplicaStore>,
    in_flight: Arc<InFlight>,
    writes: Arc<Semaphore>,
    /// One credit per byte in the committer's queue.
    written_bytes: Arc<Semaphore>,
    reads: Arc<Semaphore>,
}

/// A batch of changes, written atomically.
#[derive(Clone, Debug, Default)]
pub struct Changes(Vec<(Bytes, Option<Bytes>)>);

impl Changes {
    /// An empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets a key.
    pub fn put(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> &mut Self {
        self.0.push((key.into(), Some(value.into())));
        self
    }

    /// Removes a key.
    pub fn delete(&mut self, key: impl Into<Bytes>) -> &mut Self {
        self.0.push((key.into(), None));
        self
    }

    fn batch(self, family: Family) -> Batch {
        let mut batch = Batch::new();
        for (key, value) in self.0 {
            match value {
                Some(value) => batch.put(family, key, value),
                None => batch.delete(family, key),
            }
        }
        batch
    }
}

/// An error of reading or writing an extension's store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExtensionStoreError {
    /// The store has failed. After a failed write, all further requests fail.
    #[error(transparent)]
    Failed(#[from] StoreError),
    /// The changes exceed the size limit of one batch.
    #[error("changes of {len} bytes exceed the limit of {limit}; write them in several batches")]
    ChangesTooLarge {
        /// The total size of the keys and values, in bytes.
        len: usize,
        /// The limit of one batch, in bytes.
        limit: usize,
    },
    /// The store is closed.
    #[error("the store is closed")]
    Closed,
}

impl ExtensionStore {
    pub(super) fn open(
        name: &'static str,
        index: usize,
        store: &Arc<dyn ReplicaStore>,
        reads: &Arc<Semaphore>,
    ) -> Self {
        let index = u16::try_from(index).unwrap_or(u16::MAX / 2);
        let shard = ShardId(FIRST_OF_EXTENSIONS - index);
        let in_flight = Arc::<InFlight>::default();
        store.attach(shard, in_flight.clone());
        Self {
            family: Family::Extension(name),
            shard,
            store: Arc::clone(store),
            in_flight,
            writes: Arc::new(Semaphore::new(EXTENSION_WRITES_MAX)),
            written_bytes: Arc::new(Semaphore::new(EXTENSION_WRITE_BYTES_MAX)),
            reads: Arc::clone(reads),
        }
    }

    /// Reads a key. The read sees every completed write.
    pub async fn get(&self, key: impl Into<Bytes>) -> Result<Option<Bytes>, ExtensionStoreError> {
        let key = key.into();
        match self.store.peek(self.family, &key)? {
            Peek::Found(value) => return Ok(Some(value)),
            Peek::Absent => return Ok(None),
            Peek::NotInMemory => {}
        }
        let credit = Credit::of(&self.reads, 1).await?;
        let (reply, received) = oneshot::channel();
        let ticket = self.in_flight.add(Reply::Value(reply), credit);
        self.store.load(self.shard, ticket, self.family, key);
        Ok(received.await.map_err(|_| ExtensionStoreError::Closed)??)
    }

    /// Reads from `from` (inclusive) to `until` (exclusive) in key order, up to `entries_max` entries or
    /// a mebibyte.
    pub async fn range(
        &self,
        from: impl Into<Bytes>,
        until: impl Into<Bytes>,
        entries_max: usize,
    ) -> Result<RangeRead, ExtensionStoreError> {
        let range = Range {
            family: self.family,
            from: from.into(),
            until: until.into(),
            entries_max,
            bytes_max: RANGE_BYTES_MAX,
            is_reversed: false,
            selection: None,
            skipped: Vec::new(),
        };
        let credit = Credit::of(&self.reads, 1).await?;
        let (reply, received) = oneshot::channel();
        let ticket = self.in_flight.add(Reply::Range(reply), credit);
        self.store.load_range(self.shard, ticket, range, ReadPriority::Foreground);
        Ok(received.await.map_err(|_| ExtensionStoreError::Closed)??)
    }

    /// Writes changes and waits until the changes have the requested durability.
    pub async fn write(&self, changes: Changes, durability: Durability) -> Result<(), ExtensionStoreError> {
        let batch = changes.batch(self.family);
        let (len, limit) = (batch.bytes(), EXTENSION_BATCH_BYTES_MAX);
        if len > limit {
            return Err(ExtensionStoreError::ChangesTooLarge { len, limit });
        }
        let mut credit = Credit::of(&self.writes, 1).await?;
        credit.join(Credit::of(&self.written_bytes, len).await?);
        let (reply, received) = oneshot::channel();
        let ticket = self.in_flight.add(Reply::Commit(reply), credit);
        self.store.submit(Submission { shard: self.shard, ticket, batch, durability });
        Ok(received.await.map_err(|_| ExtensionStoreError::Closed)??)
    }
}

/// The credits of a request, held until the store has completed the request.
struct Credit(Vec<OwnedSemaphorePermit>);

impl Credit {
    async fn of(credits: &Arc<Semaphore>, count: usize) -> Result<Self, ExtensionStoreError> {
        // The size limit of a batch is far below `u32::MAX`, so the count always fits.
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        let credits = Arc::clone(credits).acquire_many_owned(count).await.map_err(|_| ExtensionStoreError::Closed)?;
        Ok(Self(vec![credits]))
    }

    fn join(&mut self, other: Self) {
        self.0.extend(other.0);
    }
}

/// The shard id of the first extension, below the ids of the ring actor and the `StoreReader`.
const FIRST_OF_EXTENSIONS: u16 = u16::MAX - 2;

/// Requests in flight to the store.
#[derive(Default)]
struct InFlight(Mutex<Requests>);

#[derive(Default)]
struct Requests {
    last: u64,
    /// Each credit is held until the store has completed the request, even if the caller has stopped waiting.
    replies: BTreeMap<Ticket, (Reply, Credit)>,
}

enum Reply {
    Commit(oneshot::Sender<Result<(), StoreError>>),
    Value(oneshot::Sender<Result<Option<Bytes>, StoreError>>),
    Range(oneshot::Sender<Result<RangeRead, StoreError>>),
}

impl InFlight {
    fn add(&self, reply: Reply, credit: Credit) -> Ticket {
        let mut requests = self.requests();
        requests.last += 1;
        let ticket = Ticket(requests.last);
        requests.replies.insert(ticket, (reply, credit));
        ticket
    }

    fn take(&self, ticket: Ticket) -> Option<Reply> {
        let taken = self.requests().replies.remove(&ticket);
        taken.map(|(reply, _)| reply)
    }

    fn requests(&self) -> MutexGuard<'_, Requests> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CompletionSink for InFlight {
    fn complete(&self, completions: Vec<Completion>) {
        for completion in completions {
            // The caller may have stopped waiting.
            match completion {
                Completion::Committed { ticket } => {
                    if let Some(Reply::Commit(reply)) = self.take(ticket) {
                        let _ = reply.send(Ok(()));
                    }
                }
                Completion::Failed { ticket, error } => {
                    if let Some(Reply::Commit(reply)) = self.take(ticket) {
                        let _ = reply.send(Err(error));
                    }
                }
                Completion::Loaded { ticket, value } => {
                    if let Some(Reply::Value(reply)) = self.take(ticket) {
                        let _ = reply.send(value);
                    }
                }
                Completion::RangeLoaded { ticket, read } => {
                    if let Some(Reply::Range(reply)) = self.take(ticket) {
                        let _ = reply.send(read);
                    }
                }
            }
        }
    }
}

#[cfg(test)]
#[path = "store/tests.rs"]
mod tests;
