//! Reads of ranges and single records of this node's store, for tasks on any thread.
//!
//! Ranges leave one of the store's reader threads to the shards, and background jobs take half of the others at most.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use cartwheel::limits::{KEYS_PER_READ_MAX, RANGE_BYTES_MAX};
use cartwheel::message::client::RequestError;
use cartwheel::node::{NodeId, ShardId};
use cartwheel::store::{
    Completion, CompletionSink, Family, Range, RangeRead, ReadPriority, ReplicaStore, StoreError, Ticket,
};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::SharedStats;

/// The shard id under which these reads use the store. No real shard has this id.
const READER_SHARD: ShardId = ShardId(u16::MAX - 1);

/// The single records that one caller reads at a time, from a disk that clients share.
const RECORDS_AT_ONCE: usize = 4;

#[derive(Clone)]
pub struct StoreReader {
    node: NodeId,
    store: Weak<dyn ReplicaStore>,
    priority: ReadPriority,
    ranges: Arc<Semaphore>,
    ranges_of_jobs: Arc<Semaphore>,
    in_flight: Arc<InFlight>,
}

#[derive(Default)]
struct InFlight(SharedStats<Reads>);

#[derive(Default)]
struct Reads {
    last_ticket: u64,
    /// A read keeps its permits until it ends, even if its caller has stopped waiting.
    by_ticket: BTreeMap<Ticket, (oneshot::Sender<Completion>, Vec<OwnedSemaphorePermit>)>,
}

impl CompletionSink for InFlight {
    fn complete(&self, completions: Vec<Completion>) {
        for completion in completions {
            if let Completion::Loaded { ticket, .. } | Completion::RangeLoaded { ticket, .. } = completion {
                let read = self.0.lock().by_ticket.remove(&ticket);
                if let Some((reply, _permits)) = read {
                    let _ = reply.send(completion);
                }
            }
        }
    }
}

impl StoreReader {
    /// A reader for background jobs. The store has a reader thread for each of the `shards`, and at least two.
    pub fn attach(node: NodeId, store: &Arc<dyn ReplicaStore>, shards: u16) -> Self {
        let (in_flight, ranges) = (Arc::<InFlight>::default(), usize::from(shards).max(2) - 1);
        store.attach(READER_SHARD, Arc::clone(&in_flight) as Arc<dyn CompletionSink>);
        Self {
            node,
            store: Arc::downgrade(store),
            priority: ReadPriority::Background,
            ranges: Arc::new(Semaphore::new(ranges)),
            ranges_of_jobs: Arc::new(Semaphore::new(ranges.div_ceil(2))),
            in_flight,
        }
    }

    /// A reader for ranges that client requests wait for.
    pub fn foreground(&self) -> Self {
        Self { priority: ReadPriority::Foreground, ..self.clone() }
    }

    pub async fn read(&self, range: Range) -> Result<RangeRead, RequestError> {
        let mut permits = Vec::with_capacity(2);
        if self.priority == ReadPriority::Background {
            permits.extend(Arc::clone(&self.ranges_of_jobs).acquire_owned().await);
        }
        permits.extend(Arc::clone(&self.ranges).acquire_owned().await);
        match self.load(permits, |store, ticket| store.load_range(READER_SHARD, ticket, range, self.priority)).await {
            Ok(Completion::RangeLoaded { read, .. }) => read.map_err(|error| self.failed(&error)),
            _ => Err(RequestError::Restarted { node: self.node }),
        }
    }

    /// Reads the record of a stored key, without checking it.
    pub async fn record(&self, key: Bytes) -> Result<Option<Bytes>, RequestError> {
        match self.load(Vec::new(), |store, ticket| store.load(READER_SHARD, ticket, Family::Objects, key)).await {
            Ok(Completion::Loaded { value, .. }) => value.map_err(|error| self.failed(&error)),
            _ => Err(RequestError::Restarted { node: self.node }),
        }
    }

    /// Begins a read. The channel closes without a completion if the store is gone.
    fn load(
        &self,
        permits: Vec<OwnedSemaphorePermit>,
        begin: impl FnOnce(&dyn ReplicaStore, Ticket),
    ) -> oneshot::Receiver<Completion> {
        let (reply, completion) = oneshot::channel();
        if let Some(store) = self.store.upgrade() {
            let mut reads = self.in_flight.0.lock();
            reads.last_ticket += 1;
            let ticket = Ticket(reads.last_ticket);
            reads.by_ticket.insert(ticket, (reply, permits));
            // The store may complete the read within the call.
            drop(reads);
            begin(&*store, ticket);
        }
        completion
    }

    fn failed(&self, error: &StoreError) -> RequestError {
        RequestError::StoreFailed { node: self.node, cause: error.to_string() }
    }

    /// Reads the records of the first keys: of at most `KEYS_PER_READ_MAX`, and until they reach `RANGE_BYTES_MAX`.
    pub async fn records(&self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>, RequestError> {
        let keys = keys.iter().take(KEYS_PER_READ_MAX).cloned();
        let mut reads = stream::iter(keys).map(|key| self.record(key)).buffered(RECORDS_AT_ONCE);
        let (mut records, mut bytes) = (Vec::new(), 0);
        while bytes < RANGE_BYTES_MAX
            && let Some(record) = reads.try_next().await?
        {
            let len = record.as_ref().map_or(0, Bytes::len);
            // A reply has room for one record of any size, but not for others beside it.
            if len > RANGE_BYTES_MAX && bytes > 0 {
                break;
            }
            bytes += len;
            records.push(record);
        }
        Ok(records)
    }
}
