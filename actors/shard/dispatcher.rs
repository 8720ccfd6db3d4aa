//! Dispatch to a node's shards. Requests go to the coordinator of the key's shard, and commands go to that shard's
//! replica. Each shard gets one message per burst.

use std::sync::Arc;
use std::time::Duration;

use actix::{Addr, Recipient};
use arc_swap::Guard;
use cartwheel::admission::usage::ExpectedLen;
use cartwheel::background::ClientLoad;
use cartwheel::bucket::Bucket;
use cartwheel::coordination::{ClientRequest, KeyRequest, Missed, time_to_answer};
use cartwheel::key::KeyHash;
use cartwheel::limits::{LONG_REPLY_LEN, REQUEST_TIMEOUT_MAX};
use cartwheel::message::client::{ClientReply, RequestError};
use cartwheel::node::{NodeId, ShardId};
use cartwheel::replica::Command;
use cartwheel::ring::{Ring, Target};
use cartwheel::time::Moment;
use tokio::sync::{Semaphore, oneshot};

use super::ReplicaState;
use super::bucket_meter::BucketMeter;
use super::stats::ShardStats;
use super::unknown_buckets::UnknownBuckets;
use crate::coordination::actor::{CoordinatorActor, HandOff, RepairLocal, Requests, Resolve};
use crate::frames::{RelayStore, ReplyTo};
use crate::gossip::MonitorHandle;
use crate::replica::actor::{Commands, ReplicaActor, Requester};
use crate::replica::large_records::{LargeRecordMap, send_once_reserved};
use crate::runtime::{Clock, Reservation, SharedStats, Snapshot, post};

/// The shards of a node, as connections and extensions reach them.
pub struct ShardDispatcher {
    pub node: NodeId,
    pub ring: Snapshot<Ring>,
    /// Holds requests for buckets that this node does not know.
    pub unknown: UnknownBuckets,
    pub clock: Arc<dyn Clock>,
    /// The default timeout of a request.
    pub request_timeout: Duration,
    /// The coordinators, by shard.
    pub coordinators: Vec<Addr<CoordinatorActor>>,
    /// The replicas, by shard.
    pub replicas: Vec<Addr<ReplicaActor>>,
    /// The stats, by shard.
    pub stats: Vec<Arc<SharedStats<ShardStats>>>,
    pub replica_states: Vec<Arc<ReplicaState>>,
    pub monitor: MonitorHandle,
    pub meter: Arc<BucketMeter>,
    pub large_records: Arc<LargeRecordMap>,
    pub relayed: Arc<RelayStore>,
    pub resolver: Recipient<Resolve>,
}

impl ShardDispatcher {
    pub fn shards(&self) -> u16 {
        u16::try_from(self.replicas.len()).unwrap_or(u16::MAX)
    }

    /// The time limit for a request whose sender waits `remaining_ms`, which is 0 if the sender gave no timeout. The
    /// limit leaves time for the reply to travel to the sender.
    pub fn time_limit(&self, remaining_ms: u32) -> Duration {
        let wanted = match remaining_ms {
            0 => self.request_timeout,
            remaining => time_to_answer(Duration::from_millis(u64::from(remaining))),
        };
        wanted.min(REQUEST_TIMEOUT_MAX)
    }

    /// The deadline of a request whose sender waits `remaining_ms` from now on.
    pub fn deadline(&self, remaining_ms: u32) -> Moment {
        self.clock.now().after(self.time_limit(remaining_ms))
    }

    /// Delivers a record to an owner that has missed a write. The caller's credits limit the deliveries in flight.
    pub fn hand_off(&self, reply_to: ReplyTo, missed: Missed, deadline: Moment) {
        let shard = missed.target.shard(self.shards()).index();
        let handoff = HandOff { reply_to, missed: Box::new(missed), deadline };
        post(&self.coordinators[shard], handoff);
    }

    /// The client requests that the node has answered since its start.
    pub fn client_load(&self) -> ClientLoad {
        let mut sum = ClientLoad::default();
        for stats in &self.stats {
            let counters = stats.lock().coordinator;
            sum.answered += counters.requests.all().answered();
            sum.slow += counters.slow;
        }
        sum
    }

    /// Repairs a corrupt record of this node. The caller's credits limit the repairs in flight.
    pub fn repair_local(&self, reply_to: ReplyTo, target: Target) {
        let shard = target.shard(self.shards()).index();
        post(&self.coordinators[shard], RepairLocal(reply_to, Box::new(target)));
    }

    /// What this node knows of the length of a key's values before a read.
    pub fn expected_len(&self, bucket: &Bucket, key: &[u8]) -> ExpectedLen {
        if let Some(len) = self.large_records.len_of(bucket.id, key) {
            return ExpectedLen::Large(len);
        }
        let ring = self.ring.read();
        let partition = KeyHash::of(bucket.id, key).partition(ring.layout().partition_bits());
        let is_owner = ring.layout().placement(partition, bucket.keyspace()).readers().contains(&self.node);
        if is_owner { ExpectedLen::Small } else { ExpectedLen::Unknown }
    }

    /// Sends first attempts with one message to each shard, and returns their replies in order. The caller bounds the
    /// requests in flight. With `held`, they count as requests of that client which have passed the rate limit.
    pub async fn ask_all(
        &self,
        all: Vec<KeyRequest>,
        deadline: Moment,
        held: Option<&Arc<Reservation>>,
    ) -> Vec<Result<ClientReply, RequestError>> {
        let (node, credits) = (self.node, Arc::new(Semaphore::new(all.len())));
        let (mut requests, mut replies) = (self.requests(), Vec::with_capacity(all.len()));
        for key_request in all {
            let (sender, reply) = oneshot::channel();
            replies.push(reply);
            let Ok(credit) = Arc::clone(&credits).try_acquire_owned() else {
                continue;
            };
            let mut client = ReplyTo::local(node, sender, credit);
            if let Some(held) = held {
                client = client.metered(true, key_request.kind(), held);
            }
            let (repeated, forwarded_by, is_relayed) = (false, None, false);
            requests.push(ClientRequest { client, key_request, deadline, repeated, forwarded_by, is_relayed });
        }
        requests.send();
        let mut outcomes = Vec::with_capacity(replies.len());
        for reply in replies {
            outcomes.push(reply.await.unwrap_or(Err(RequestError::Restarted { node })));
        }
        outcomes
    }

    pub fn requests(&self) -> RequestBatch<'_> {
        RequestBatch {
            dispatcher: self,
            ring: self.ring.read(),
            by_shard: self.coordinators.iter().map(|_| Vec::new()).collect(),
            unknown: Vec::new(),
        }
    }

    pub fn commands(&self) -> CommandBatch<'_> {
        CommandBatch { dispatcher: self, by_shard: self.replicas.iter().map(|_| Vec::new()).collect() }
    }
}

/// The requests of one burst, grouped by coordinating shard.
pub struct RequestBatch<'a> {
    dispatcher: &'a ShardDispatcher,
    ring: Guard<Arc<Ring>>,
    by_shard: Vec<Vec<ClientRequest<ReplyTo>>>,
    /// Requests for buckets that this node does not know.
    unknown: Vec<ClientRequest<ReplyTo>>,
}

impl RequestBatch<'_> {
    /// Adds a request to the shard of its key. A request for a large record is sent by itself, once it has its memory.
    pub fn push(&mut self, request: ClientRequest<ReplyTo>) {
        let (key_request, shards) = (&request.key_request, self.dispatcher.shards());
        let Some(shard) = self.ring.shard_of(key_request.bucket(), key_request.key(), shards) else {
            return self.unknown.push(request);
        };
        if let Some(len) = self.large_len(key_request)
            && let Some(account) = request.client.account().cloned()
        {
            let coordinator = self.dispatcher.coordinators[shard.index()].clone();
            // A write with little time would end in doubt.
            let wait = request.deadline.since(self.dispatcher.clock.now()) * 3 / 4;
            let ring = Arc::clone(&self.ring);
            let send = move |request| post(&coordinator, Requests(vec![request], ring));
            return send_once_reserved(request, account, (len, wait), send);
        }
        self.by_shard[shard.index()].push(request);
    }

    /// The length of a request's record, if that is large and the request has to reserve it.
    fn large_len(&self, request: &KeyRequest) -> Option<usize> {
        let large_records = &self.dispatcher.large_records;
        // Of the writes, only a failed condition returns the value. A long write would wait for the memory that it holds.
        let is_like_a_read = || !request.is_write() || request.condition().is_some() && request.len() < LONG_REPLY_LEN;
        if large_records.is_empty() || !is_like_a_read() {
            return None;
        }
        large_records.len_of(self.ring.bucket(request.bucket()).ok()?.id, request.key())
    }

    /// Sends the requests to their shards. The sender's credits limit the number of requests.
    pub fn send(self) {
        for (coordinator, requests) in self.dispatcher.coordinators.iter().zip(self.by_shard) {
            if !requests.is_empty() {
                post(coordinator, Requests(requests, Arc::clone(&self.ring)));
            }
        }
        let Self { dispatcher, unknown, .. } = self;
        for request in unknown {
            let coordinators = &dispatcher.coordinators;
            dispatcher.unknown.send_later(coordinators, request);
        }
    }
}

/// The commands of one burst, grouped by the shard that holds the record.
pub struct CommandBatch<'a> {
    dispatcher: &'a ShardDispatcher,
    by_shard: Vec<Vec<Command<Requester>>>,
}

impl CommandBatch<'_> {
    pub fn push(&mut self, shard: ShardId, command: Command<Requester>) {
        self.by_shard[shard.index()].push(command);
    }

    /// Sends the commands to their shards. The peer's credits limit the number of commands.
    pub fn send(self) {
        for (replica, commands) in self.dispatcher.replicas.iter().zip(self.by_shard) {
            if !commands.is_empty() {
                post(replica, Commands(commands));
            }
        }
    }
}
