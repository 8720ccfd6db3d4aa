//! The actor that reads ranges and single records of this node's store.
//!
//! The actor reads one range at a time, so that another reader thread stays free for the shards, except while shards
//! load their Merkle trees. Client requests have priority over background jobs. A restart fails the queued requests.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use actix::dev::ToEnvelope;
use actix::{Actor, Addr, AsyncContext, Context, Handler, Message, ResponseFuture, Supervised};
use bytes::Bytes;
use cartwheel::limits::{KEYS_PER_READ_MAX, RANGE_BYTES_MAX};
use cartwheel::message::client::RequestError;
use cartwheel::node::{NodeId, ShardId};
use cartwheel::store::{
    Completion, CompletionSink, Family, Range, RangeRead, ReadPriority, ReplicaStore, StoreError, Ticket,
};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::sync::oneshot;

use super::mailbox::post;

/// The shard id under which this actor uses the store. No real shard has this id.
const READER_SHARD: ShardId = ShardId(u16::MAX - 1);

/// The single records that one caller reads at a time, from a disk that clients share.
const RECORDS_AT_ONCE: usize = 4;

pub struct RangeReader {
    node: NodeId,
    store: Arc<dyn ReplicaStore>,
    in_flight: Option<(Ticket, Waiting)>,
    for_clients: VecDeque<Waiting>,
    for_jobs: VecDeque<Waiting>,
    /// The reads of single records in flight. Each job has only a few.
    loads: BTreeMap<Ticket, oneshot::Sender<Result<Option<Bytes>, StoreError>>>,
    next_ticket: u64,
}

struct Waiting {
    range: Range,
    priority: ReadPriority,
    reply: oneshot::Sender<Result<RangeRead, StoreError>>,
}

impl RangeReader {
    pub fn new(node: NodeId, store: Arc<dyn ReplicaStore>) -> Self {
        Self {
            node,
            store,
            in_flight: None,
            for_clients: VecDeque::new(),
            for_jobs: VecDeque::new(),
            loads: BTreeMap::new(),
            next_ticket: 1,
        }
    }

    fn read_next(&mut self) {
        while self.in_flight.is_none() {
            let next = self.for_clients.pop_front();
            let Some(next) = next.or_else(|| self.for_jobs.pop_front()) else {
                return;
            };
            // The sender has stopped waiting.
            if next.reply.is_closed() {
                continue;
            }
            let ticket = Ticket(self.next_ticket);
            self.next_ticket += 1;
            let (range, priority) = (next.range.clone(), next.priority);
            self.in_flight = Some((ticket, next));
            self.store.load_range(READER_SHARD, ticket, range, priority);
        }
    }

    fn reply(&mut self, ticket: Ticket, read: Result<RangeRead, StoreError>) {
        // Ignore the completion of a read from before a restart: such a read has a different ticket.
        let own = |(waited, _): &mut (Ticket, Waiting)| *waited == ticket;
        if let Some((_, waiting)) = self.in_flight.take_if(own) {
            // The sender may have stopped waiting.
            let _ = waiting.reply.send(read);
        }
    }
}

impl Actor for RangeReader {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        let sink = Sink(context.address());
        self.store.attach(READER_SHARD, Arc::new(sink));
    }
}

impl Supervised for RangeReader {
    fn restarting(&mut self, _: &mut Self::Context) {
        self.in_flight = None;
        self.for_clients.clear();
        self.for_jobs.clear();
        self.loads.clear();
    }
}

impl Handler<Completions> for RangeReader {
    type Result = ();

    fn handle(&mut self, Completions(completions): Completions, _: &mut Self::Context) {
        for completion in completions {
            match completion {
                Completion::RangeLoaded { ticket, read } => self.reply(ticket, read),
                Completion::Loaded { ticket, value } => {
                    if let Some(reply) = self.loads.remove(&ticket) {
                        // The sender may have stopped waiting.
                        let _ = reply.send(value);
                    }
                }
                Completion::Committed { .. } | Completion::Failed { .. } => {}
            }
        }
        self.read_next();
    }
}

/// Reads ranges of this node's store.
#[derive(Clone)]
pub struct StoreReader {
    pub node: NodeId,
    pub actor: Addr<RangeReader>,
    pub priority: ReadPriority,
}

impl StoreReader {
    /// A reader for ranges that client requests wait for.
    pub fn foreground(&self) -> Self {
        Self { priority: ReadPriority::Foreground, ..self.clone() }
    }

    pub async fn read(&self, range: Range) -> Result<RangeRead, RequestError> {
        let (node, priority) = (self.node, self.priority);
        let read = self.actor.send(ReadRange { range, priority }).await;
        read.unwrap_or(Err(RequestError::Restarted { node }))
    }

    /// Reads the record of a stored key, without checking it.
    pub async fn record(&self, key: Bytes) -> Result<Option<Bytes>, RequestError> {
        let read = self.actor.send(ReadRecord(key)).await;
        read.unwrap_or(Err(RequestError::Restarted { node: self.node }))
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

#[derive(Message)]
#[rtype(result = "Result<Option<Bytes>, RequestError>")]
struct ReadRecord(Bytes);

impl Handler<ReadRecord> for RangeReader {
    type Result = ResponseFuture<Result<Option<Bytes>, RequestError>>;

    fn handle(&mut self, ReadRecord(key): ReadRecord, _: &mut Self::Context) -> Self::Result {
        let ((reply, read), ticket) = (oneshot::channel(), Ticket(self.next_ticket));
        self.next_ticket += 1;
        self.loads.insert(ticket, reply);
        self.store.load(READER_SHARD, ticket, Family::Objects, key);
        Box::pin(outcome(self.node, read))
    }
}

async fn outcome<T>(node: NodeId, read: oneshot::Receiver<Result<T, StoreError>>) -> Result<T, RequestError> {
    let read = read.await.map_err(|_| RequestError::Restarted { node })?;
    read.map_err(|error| RequestError::StoreFailed { node, cause: error.to_string() })
}

#[derive(Message)]
#[rtype(result = "Result<RangeRead, RequestError>")]
struct ReadRange {
    range: Range,
    priority: ReadPriority,
}

impl Handler<ReadRange> for RangeReader {
    type Result = ResponseFuture<Result<RangeRead, RequestError>>;

    fn handle(&mut self, ReadRange { range, priority }: ReadRange, _: &mut Self::Context) -> Self::Result {
        let (reply, read) = oneshot::channel();
        let queue = match priority {
            ReadPriority::Foreground => &mut self.for_clients,
            ReadPriority::Background => &mut self.for_jobs,
        };
        queue.push_back(Waiting { range, priority, reply });
        self.read_next();
        Box::pin(outcome(self.node, read))
    }
}

/// Completed reads and writes, in the order in which the store has completed them.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct Completions(pub(crate) Vec<Completion>);

/// Sends store completions to an actor. Their number is bounded by the batches and loads that the actor has submitted.
pub(crate) struct Sink<A: Actor>(pub(crate) Addr<A>);

impl<A> CompletionSink for Sink<A>
where
    A: Actor + Handler<Completions>,
    A::Context: ToEnvelope<A, Completions>,
{
    fn complete(&self, completions: Vec<Completion>) {
        post(&self.0, Completions(completions));
    }
}
