//! A node's requests for extensions, and for servers of other protocols such as HTTP: the same messages, limits and
//! permissions as on the client port, without frames.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::cluster::RedisDatabase;
use cartwheel::cluster::auth::audited;
use cartwheel::cluster::health::RedisNotices;
use cartwheel::cluster::health::reaches_tables;
use cartwheel::coordination::listing::{cursor_at, hash_after};
use cartwheel::coordination::{ClientRequest, KeyRequest};
use cartwheel::counters::LatencyCounters;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::key::KeyHash;
use cartwheel::message::client::SlowRequestsDescription;
use cartwheel::message::client::{ALL_BUCKETS, BucketCreate, ClientReply, Grant, List, Login, RequestError, Role};
use cartwheel::message::hello::VERSION_OF_2_0;
use cartwheel::message::{Kind, Message, decode, encode_as};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::Principal;
use cartwheel::ring::layout::View;
use cartwheel::store::{ReplicaStore, StoreStats};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::{ConflictRule, Context, ContextSecret, RequestId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::Services;
use super::key_call::KeyCall;
use super::readiness::check_ready;
use crate::auth::AuthStats;
use crate::auth::Caller;
use crate::bridge::CallError;
use crate::frames::ReplyTo;
use crate::runtime::tls::{Security, TlsStats};
use crate::runtime::{EntropySource, Reservation, SharedStats, Snapshot, TableStats, Trace, micros};

#[derive(Clone)]
pub struct Gateway {
    pub(super) services: Arc<Services>,
    sources: NodeStatsSources,
    /// A key request keeps its credit until it ends, even if its client has left.
    credits: Arc<Semaphore>,
    ids: Arc<RequestIds>,
}

/// Request ids that count up from a random number: the system's entropy is too slow for every write.
struct RequestIds {
    entropy: Arc<dyn EntropySource>,
    first: OnceLock<u128>,
    drawn: AtomicU64,
}

impl Gateway {
    pub(crate) fn new(
        services: Arc<Services>,
        sources: NodeStatsSources,
        entropy: Arc<dyn EntropySource>,
        credits: usize,
    ) -> Self {
        let ids = Arc::new(RequestIds { entropy, first: OnceLock::new(), drawn: AtomicU64::new(0) });
        Self { services, sources, credits: Arc::new(Semaphore::new(credits)), ids }
    }

    /// A gateway with its own credits for requests in flight.
    #[must_use]
    pub fn with_credits(&self, credits: usize) -> Self {
        Self { credits: Arc::new(Semaphore::new(credits)), ..self.clone() }
    }

    pub fn shards(&self) -> u16 {
        self.services.shards.shards()
    }

    /// Sends first attempts with one message to each shard, once there are credits for all. The caller stamps the writes.
    /// `has_token` says that an earlier request of the operation has passed the rate limit. The replies are added to
    /// `held` as they arrive.
    pub async fn send_all(
        &self,
        caller: &Caller,
        held: &Arc<Reservation>,
        all: Vec<KeyRequest>,
        has_token: bool,
        timeout_ms: u32,
    ) -> Vec<Result<ClientReply, RequestError>> {
        self.send_attempts(caller, held, all.into_iter().map(|request| (request, false)), has_token, timeout_ms).await
    }

    /// Like [`Self::send_all`]. Each request comes with whether an earlier attempt with its stamp may have been applied.
    pub async fn send_attempts(
        &self,
        caller: &Caller,
        held: &Arc<Reservation>,
        all: impl ExactSizeIterator<Item = (KeyRequest, bool)>,
        has_token: bool,
        timeout_ms: u32,
    ) -> Vec<Result<ClientReply, RequestError>> {
        let (shards, node, count) = (&self.services.shards, self.node(), all.len() as u32);
        let (began, deadline) = (shards.clock.now(), shards.deadline(timeout_ms));
        let credits = match Arc::clone(&self.credits).try_acquire_many_owned(count) {
            Ok(credits) => Some(credits),
            Err(_) => tokio::time::timeout(
                shards.time_limit(timeout_ms) / 2,
                Arc::clone(&self.credits).acquire_many_owned(count),
            )
            .await
            .ok()
            .and_then(Result::ok),
        };
        let (mut credits, mut requests) = (credits, shards.requests());
        let send = |(key_request, repeated): (KeyRequest, bool)| {
            let (kind, bucket) = key_request.needed_role();
            self.authorize(caller, kind, bucket)?;
            caller.trace.name(key_request.bucket(), Some(key_request.key()));
            let credit = credits.as_mut().and_then(|credits| credits.split(1)).ok_or_else(RequestError::overloaded)?;
            let (sender, reply) = oneshot::channel();
            requests.push(ClientRequest {
                client: ReplyTo::local(node, sender, credit).metered(has_token, kind, held),
                key_request,
                deadline,
                repeated,
                forwarded_by: None,
                is_relayed: false,
            });
            Ok(reply)
        };
        let replies: Vec<_> = all.map(send).collect();
        requests.send();
        let mut outcomes = Vec::with_capacity(replies.len());
        for reply in replies {
            outcomes.push(match reply {
                Ok(reply) => reply.await.unwrap_or(Err(RequestError::Restarted { node })),
                Err(error) => Err(error),
            });
        }
        self.count_keys(caller, count.into(), began);
        outcomes
    }

    fn count_keys(&self, caller: &Caller, keys: u64, began: Moment) {
        caller.trace.count(|costs| {
            costs.keys_us += micros(self.services.shards.clock.now().since(began));
            costs.records += keys;
        });
    }

    /// Begins a request of a port's client: all that `caller` and its clones ask until [`Self::end_trace`] counts for it.
    pub fn begin_trace(&self, caller: &mut Caller) {
        caller.trace = Trace::begin(self.services.shards.clock.now());
    }

    /// Ends a request, which goes to the slow log if it has used data and was slow.
    pub fn end_trace(&self, caller: &Caller, port: &str, operation: impl FnOnce() -> String) {
        self.services.end_trace(caller, port, operation);
    }

    /// The time after which a request is slow.
    pub fn slow_after(&self) -> Duration {
        self.services.shards.meter.log.slow_after
    }

    /// The slow log of this node, as the caller may see it.
    pub fn slow_requests(&self, caller: &Caller) -> SlowRequestsDescription {
        let mut log = self.services.shards.meter.log.describe(self.services.shards.clock.now());
        self.redact(caller, &mut log);
        log
    }

    /// Removes what the caller may not see from a reply of any node.
    pub fn redact(&self, caller: &Caller, reply: &mut dyn std::any::Any) {
        cartwheel::cluster::auth::redact(reply, &self.services.shards.ring.read(), caller.principal());
    }

    /// The most bytes of a large value in a Redis database; zero unless this node knows that the value may be large.
    pub fn large_len(&self, database: u8, key: &[u8]) -> usize {
        let shards = &self.services.shards;
        if shards.large_records.is_empty() {
            return 0;
        }
        let bucket = shards.ring.read().databases().get(&database).map(|bucket| bucket.id);
        bucket.and_then(|bucket| shards.large_records.len_of(bucket, key)).unwrap_or(0)
    }

    /// Lists up to `limit` keys from a key hash on, and returns the hash at which to go on; zero at the end.
    pub async fn list_from(
        &self,
        caller: &Caller,
        bucket: &Bucket,
        (hash, limit): (u64, u32),
        timeout_ms: u32,
    ) -> Result<(Vec<Bytes>, u64), RequestError> {
        let bits = self.services.shards.ring.read().layout().partition_bits();
        let cursor = self.secret().seal_cursor(&cursor_at(bucket, KeyHash(hash), bits));
        let listed = self.ask(caller, &List { bucket: bucket.name.clone(), cursor, limit }, timeout_ms).await?;
        let next = hash_after(&self.secret().open_cursor(&listed.next)?, bits);
        if !listed.incomplete.is_empty() || next == Some(0) {
            let cause = "too few owners have listed their keys".to_owned();
            return Err(RequestError::NotServing { node: self.node(), cause });
        }
        Ok((listed.keys, next.unwrap_or(0)))
    }

    /// Creates a bucket that the node itself needs, unless a bucket with its name exists.
    pub async fn provide(&self, bucket: Bucket, timeout_ms: u32) -> Result<Arc<Bucket>, RequestError> {
        let create = BucketCreate { bucket, request: 0 };
        let created = self.ask(&Caller::of_extension(), &create, timeout_ms).await;
        // Ignore the error if the bucket exists now: another node may have created it first.
        self.services.shards.ring.read().bucket(&create.bucket.name).cloned().or_else(|_| Ok(Arc::new(created?.bucket)))
    }

    /// Counts a Redis command that this node does not run, and logs each name once. Each name is a series of a metric that
    /// all users read, so it must come from a table, and not from the client.
    pub fn count_refused_command(&self, command: &str) {
        if self.services.redis.lock().refused.note(command, self.services.shards.clock.now()) {
            tracing::warn!(
                command,
                "a Redis command is unknown, or not supported with its arguments; later ones are only counted"
            );
        }
    }

    /// Like [`Self::count_refused_command`], for a command that runs key by key although its bucket has transactions.
    pub fn count_non_atomic_command(&self, command: &str) {
        if self.services.redis.lock().non_atomic.note(command, self.services.shards.clock.now()) {
            tracing::warn!(
                command,
                "a Redis command can't be a transaction, and runs key by key; later ones are only counted"
            );
        }
    }

    /// What the node's status says about its Redis port.
    pub fn redis_notices(&self) -> &SharedStats<RedisNotices> {
        &self.services.redis
    }

    /// The node itself as a caller, which may read and write every bucket.
    pub fn own_caller(&self) -> Caller {
        Caller::of_extension().as_node()
    }

    pub fn ring(&self) -> Arc<Ring> {
        self.services.shards.ring.current()
    }

    /// Begins an operation on a key. A timeout of zero is the node's default.
    pub fn key<'a>(&'a self, caller: &'a Caller, bucket: &str, key: Bytes, timeout_ms: u32) -> KeyCall<'a> {
        KeyCall::new(self, caller, bucket.to_owned(), key, self.services.shards.time_limit(timeout_ms))
    }

    /// An id that no other request has.
    pub fn request_id(&self) -> RequestId {
        let first = self.ids.first.get_or_init(|| self.ids.entropy.fork().next_u128());
        RequestId::new(first.wrapping_add(self.ids.drawn.fetch_add(1, Ordering::Relaxed).into()))
    }

    pub(crate) fn credit(&self) -> Result<OwnedSemaphorePermit, RequestError> {
        Arc::clone(&self.credits).try_acquire_owned().map_err(|_| RequestError::overloaded())
    }

    fn secret(&self) -> &ContextSecret {
        &self.services.secret
    }

    pub fn node(&self) -> NodeId {
        self.services.identity.node
    }

    /// The cluster time, from which writes are stamped.
    pub fn time(&self) -> WallTime {
        self.services.cluster_clock.now()
    }

    /// The policy of a bucket. A node that lacks the bucket asks its peers before it returns `UnknownBucket`, or
    /// `NotServing` after `timeout_ms` (zero is the node's default).
    pub async fn bucket(&self, name: &str, timeout_ms: u32) -> Result<Arc<Bucket>, RequestError> {
        let shards = &self.services.shards;
        if let Ok(bucket) = shards.ring.read().bucket(name) {
            return Ok(Arc::clone(bucket));
        }
        let wait = shards.time_limit(timeout_ms);
        let asked = tokio::time::timeout(wait, shards.unknown.buckets.ring_of(name)).await;
        // Not `TimedOut`, which would leave a write in doubt that was never sent.
        let silent = |_| RequestError::NotServing {
            node: self.node(),
            cause: format!(
                "it knows no bucket {name:?}, and could not check with its peers within {} ms; check the name, or retry with a longer timeout",
                wait.as_millis()
            ),
        };
        asked.map_err(silent)??.bucket(name).cloned()
    }

    /// The meaning of a Redis database number. Like [`Self::bucket`], a node that knows no such bucket asks its peers.
    pub async fn database(&self, number: u8, timeout_ms: u32) -> Result<RedisDatabase, RequestError> {
        let shards = &self.services.shards;
        if let Some(bucket) = shards.ring.read().databases().get(&number) {
            return Ok(RedisDatabase::Bucket(Arc::clone(bucket)));
        }
        let wait = shards.time_limit(timeout_ms);
        let asked = shards.unknown.buckets.ring_with(|ring| ring.databases().contains_key(&number));
        let silent = |_| RequestError::NotServing {
            node: self.node(),
            cause: format!(
                "it knows no Redis database {number}, and could not check with its peers within {} ms",
                wait.as_millis()
            ),
        };
        Ok(tokio::time::timeout(wait, asked).await.map_err(silent)??.database(number))
    }

    /// The Redis databases that this node knows, by their numbers.
    pub fn databases(&self) -> BTreeMap<u8, Arc<Bucket>> {
        self.services.shards.ring.read().databases().clone()
    }

    /// Logs a client in by its password, or else by its certificate. A wrong password takes a second.
    pub async fn login(
        &self,
        address: IpAddr,
        security: &Security,
        login: Option<Login>,
    ) -> Result<Caller, RequestError> {
        self.services.auth.login(address, security, login).await
    }

    /// Checks that the caller may send a message of this kind. The methods that send messages check this too.
    pub fn authorize(&self, caller: &Caller, kind: Kind, bucket: Option<&str>) -> Result<(), RequestError> {
        self.services.auth.authorize(caller, kind, bucket)
    }

    /// Logs a command that [`Self::authorize`] has refused, if it is an administrative one.
    pub fn audit_refusal(&self, caller: &Caller, kind: Kind, error: &RequestError) {
        let is_admin = kind.entry().is_some_and(|entry| entry.path == cartwheel::message::Path::Cold);
        if let Some(command) = audited(kind, &[]).filter(|_| is_admin) {
            caller.audit_outcome(&command, Some(error));
        }
    }

    /// The caller's name and roles. Without TLS, the caller has no name and is an admin.
    pub fn identify(&self, caller: &Caller) -> (Option<String>, Vec<Grant>) {
        let ring = self.services.shards.ring.read();
        match &caller.principal {
            Principal::Anonymous => (None, vec![Grant { bucket: ALL_BUCKETS.to_owned(), role: Role::Admin }]),
            Principal::Node(node) => (Some(node.to_string()), Vec::new()),
            Principal::User { name, .. } => {
                (Some(name.clone()), ring.users().get(name).map(|user| user.grants()).unwrap_or_default())
            }
        }
    }

    /// Sends a request off the hot path to this node. A timeout of zero is the node's default. The caller can't tell a
    /// first attempt from a retry, so a command with a request id counts as a retry.
    pub async fn ask<M: Message>(
        &self,
        caller: &Caller,
        message: &M,
        timeout_ms: u32,
    ) -> Result<M::Reply, RequestError> {
        let reply = self.services.handle_client(caller, M::KIND, encode_as(M::KIND, message), timeout_ms, true).await?;
        decode(M::KIND, &reply).map_err(RequestError::bad_reply)
    }

    /// Sends a request that nodes answer for each other, such as `Status`, to any node.
    pub async fn ask_node<M>(
        &self,
        caller: &Caller,
        node: NodeId,
        message: M,
        wait: Duration,
    ) -> Result<M::Reply, CallError>
    where
        M: Message<Reply: 'static> + 'static,
    {
        self.authorize(caller, M::KIND, None).map_err(CallError::Refused)?;
        if let Some(command) = audited(M::KIND, &encode_as(M::KIND, &message)) {
            caller.audit(&command, &format!("sent to {node}"));
        }
        self.services.peers.call_within(node, message, wait).await
    }

    /// Sends a get, put or delete to its coordinator. `repeated` says that an earlier attempt may have been applied.
    pub(super) async fn request(
        &self,
        caller: &Caller,
        held: &Arc<Reservation>,
        key_request: KeyRequest,
        repeated: bool,
        has_token: bool,
        timeout_ms: u32,
    ) -> Result<ClientReply, RequestError> {
        let (kind, bucket) = key_request.needed_role();
        self.authorize(caller, kind, bucket)?;
        // A last-writer-wins write never counts as repeated: it may be a first attempt, whose caller must see
        // `Outranked` if the write has lost. A write that takes promises is never outranked.
        let is_lww = |ring: &Ring| ring.bucket(key_request.bucket()).is_ok_and(|own| own.conflict == ConflictRule::Lww);
        let takes_promises = |ring: &Ring| key_request.condition().is_some() && ring.active_version() >= VERSION_OF_2_0;
        let ring = &self.services.shards.ring;
        let repeated = repeated && (!is_lww(&ring.read()) || takes_promises(&ring.read()));
        let credit = self.credit()?;
        let ((sender, reply), shards, node) = (oneshot::channel(), &self.services.shards, self.node());
        let (mut requests, began) = (shards.requests(), shards.clock.now());
        caller.trace.name(key_request.bucket(), Some(key_request.key()));
        requests.push(ClientRequest {
            client: ReplyTo::local(node, sender, credit).metered(has_token, kind, held),
            key_request,
            deadline: shards.deadline(timeout_ms),
            repeated,
            forwarded_by: None,
            is_relayed: false,
        });
        requests.send();
        let reply = reply.await;
        self.count_keys(caller, 1, began);
        reply.map_err(|_| RequestError::Restarted { node })?
    }

    /// Reads the published stats of the node, without a message to any actor.
    pub fn node_stats(&self) -> NodeStats {
        NodeStats::of(&self.services, &self.sources)
    }

    /// False once the node drains.
    pub fn is_serving(&self) -> bool {
        self.services.drain.is_serving()
    }

    /// Logs a failed TLS handshake; as a failed login if the client's certificate was refused.
    pub fn audit_handshake(&self, address: IpAddr, error: &std::io::Error) {
        self.services.auth.audit_handshake(address, error);
    }

    /// Opens a sealed context, applies `shorten`, and seals it again; `None` if the bucket has changed since the reply.
    pub fn shortened(
        &self,
        bucket: &str,
        key: &[u8],
        context: &[u8],
        shorten: fn(Context) -> Context,
    ) -> Option<Bytes> {
        let (secret, bucket) =
            (&self.services.secret, Arc::clone(self.services.shards.ring.read().bucket(bucket).ok()?));
        Some(shorten(Context::open_in(&bucket, context, secret, key).ok()?).seal(secret, bucket.id, key))
    }

    /// Fails with `NotServing` if this node is not ready.
    pub fn check_ready(&self) -> Result<(), RequestError> {
        check_ready(&self.services)
            .map_err(|cause| RequestError::NotServing { node: self.node(), cause: cause.to_owned() })
    }

    /// As [`Self::check_ready`], and also fails if this node reaches no quorum for any item of a DynamoDB table.
    pub fn check_ready_for_tables(&self) -> Result<(), RequestError> {
        self.check_ready()?;
        let is_up = |node| {
            if failpoints::is_planted(PlantedBug::ProbeWithoutPeers) {
                return node == self.node();
            }
            node == self.node() || self.services.peers.link(node).is_some_and(|link| link.is_up())
        };
        if reaches_tables(&self.ring(), is_up) {
            return Ok(());
        }
        let cause = "it reaches a quorum for no item: see `cartwheel health`".to_owned();
        Err(RequestError::NotServing { node: self.node(), cause })
    }
}

/// The stats of a node that no message of the protocol carries, for metrics.
#[derive(Clone, Debug)]
pub struct NodeStats {
    pub view: View,
    pub is_restoring: bool,
    pub lost_slices: usize,
    /// In milliseconds since 1970; zero before the first complete backup.
    pub last_backup_ms: u64,
    pub store: StoreStats,
    /// The node has every write that the other owners had this long ago; the uptime until anti-entropy proves that.
    pub proof_age: Duration,
    pub record_cache_bytes: u64,
    /// The dedup histories and the outcome caches of all shards.
    pub dedup_bytes: u64,
    pub client_bytes: u64,
    pub auth: AuthStats,
    pub refused_commands: BTreeMap<String, u64>,
    pub non_atomic_commands: BTreeMap<String, u64>,
    /// The Redis collections that the node knows to be near their limit.
    pub large_collections: usize,
    pub tables: TableStats,
    /// The latencies of the pages of each kind: `query`, `scan` and `list`.
    pub pages: BTreeMap<&'static str, LatencyCounters>,
    pub tls: Option<TlsStats>,
}

#[derive(Clone)]
pub struct NodeStatsSources {
    pub store: Weak<dyn ReplicaStore>,
    pub started: Moment,
    pub proven: Snapshot<Option<Moment>>,
}

impl NodeStats {
    pub(super) fn of(services: &Services, sources: &NodeStatsSources) -> Self {
        let shards = &services.shards;
        let (refused_commands, non_atomic_commands, large_collections) = {
            let notices = services.redis.lock();
            (notices.refused.totals(), notices.non_atomic.totals(), notices.collections().len())
        };
        Self {
            view: shards.ring.read().layout().view(),
            is_restoring: shards.ring.read().restoring().is_some(),
            lost_slices: shards.ring.read().lost_slices().len(),
            last_backup_ms: shards.ring.read().layout().state().epoch.metadata.last_backup_ms,
            store: sources.store.upgrade().map(|store| store.stats()).unwrap_or_default(),
            proof_age: shards.clock.now().since(sources.proven.read().unwrap_or(sources.started)),
            record_cache_bytes: shards.stats.iter().map(|stats| stats.lock().cached_bytes as u64).sum(),
            dedup_bytes: shards.stats.iter().map(|stats| stats.lock().dedup_bytes as u64).sum(),
            client_bytes: services.auth.memory.total(),
            auth: *services.auth.stats.lock(),
            refused_commands,
            non_atomic_commands,
            large_collections,
            tables: services.tables.lock().clone(),
            pages: shards.meter.log.pages.lock().clone(),
            tls: services.tls.as_ref().map(|tls| tls.stats()),
        }
    }
}
