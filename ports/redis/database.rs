//! Runs the calls of a batch on a bucket.
//!
//! - A *batch* is the commands of one pipeline or transaction.
//! - A *call* is the part of a command that concerns one key: `MGET a b` has two calls.
//! - A *group* is all calls of a batch on one key. A group runs as one operation.
//! - A *piece* is as many groups as may run concurrently within the limits on keys and memory.
//! - A *large* value has at least `LARGE_RECORD_LEN` bytes. Each client may use only a share of the node's memory, so
//!   the memory for a large value is reserved before the value is read.
//! - A default database is *unwritten* until its first write creates its bucket.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::admission::usage::{ExpectedLen, Piece, Pieces};
use cartwheel::bucket::Bucket;
use cartwheel::cluster::{RedisDatabase, default_database};
use cartwheel::coordination::KeyRequest;
use cartwheel::coordination::retries::Attempt;
use cartwheel::limits::{MEMORY_UNIT, SESSION_ANSWER_BYTES_MAX, SESSION_READ_BYTES_MAX};
use cartwheel::message::client::{Expiry, Get, Put, QuorumOptions, RequestError};
use cartwheel::message::{Access, Message};
use cartwheel::version::{Issued, Stamp};
use cartwheel_actors::runtime::{Reservation, retry_all};
use cartwheel_actors::{Caller, Gateway};
use cartwheel_lua::sha1_hex;
use cartwheel_redis::NotCommitted;
use cartwheel_redis::{
    Batch, Call, Environment, Failure, Group, GroupOutcome, GroupReplies, Key, LastWriterRun, LastWriterWrite, Reply,
    Script, Shape, Watched, retries,
};
use futures::future::join_all;
use tokio::time::Instant;

use crate::shared::Shared;
use cartwheel_redis::errors;

/// The most keys that one connection has in flight.
const KEYS_AT_ONCE: usize = 256;

/// How long a node may ask its peers about a database number that it does not know.
pub const LOOKUP_TIMEOUT_MS: u32 = 1000;

/// How long the first write to an unwritten database waits for the new bucket.
const CREATE_TIMEOUT_MS: u32 = 2500;

/// The bucket of a Redis database, opened for one batch of one client.
#[derive(Clone)]
pub struct Database<'a> {
    pub shared: &'a Shared,
    pub gateway: &'a Gateway,
    pub caller: &'a Caller,
    pub bucket: Arc<Bucket>,
    /// The memory that is charged to the client for the batch's replies, until they move to the connection's output.
    pub held: Arc<Reservation>,
    /// Whether the bucket exists. A default database has no bucket until its first write; until then, `bucket`
    /// holds the settings that the bucket will get.
    pub exists: bool,
    pub deadline: Instant,
    pub is_transaction: bool,
    /// Whether the command has already taken a token from the rate limiter, so that its calls need none. `SCAN`, for
    /// example, takes one token to list keys, and none to check that each listed key exists.
    pub has_token: bool,
}

/// The replies of a batch, by the indexes of their calls.
struct Replies {
    all: Vec<Reply>,
    /// The size of the replies so far.
    bytes: usize,
    /// The lookups that have found a value, and those that have not.
    hits: u64,
    misses: u64,
}

impl Replies {
    fn insert(&mut self, group: &Group, replies: impl IntoIterator<Item = Reply>) {
        for (call, reply) in group.calls.iter().zip(replies) {
            self.bytes += reply.size();
            if call.call.is_lookup() {
                self.hits += u64::from(matches!(reply, Reply::Bulk(_)));
                self.misses += u64::from(reply == Reply::Nil);
            }
            self.all[call.index] = reply;
        }
    }
}

impl<'a> Database<'a> {
    /// Opens the database `number` for one batch. Fails if there is no such database, or if the caller may not read it.
    /// With `Access::Write`, creates the bucket of an unwritten database if the caller may write.
    pub async fn open(
        shared: &'a Shared,
        caller: &'a Caller,
        number: u8,
        access: Access,
        deadline: Instant,
    ) -> Result<Self, Failure> {
        let gateway = &shared.gateway;
        let mut exists = true;
        let bucket = match gateway.database(number, LOOKUP_TIMEOUT_MS).await.map_err(errors::of_read)? {
            RedisDatabase::Bucket(bucket) => bucket,
            RedisDatabase::Missing => return Err(errors::no_database(number)),
            RedisDatabase::Unwritten => {
                let policy = default_database(number);
                if access == Access::Write && gateway.authorize(caller, Put::KIND, Some(&policy.name)).is_ok() {
                    Box::pin(gateway.provide(policy, CREATE_TIMEOUT_MS)).await.map_err(errors::of_read)?
                } else {
                    exists = false;
                    Arc::new(policy)
                }
            }
        };
        // `provide` creates the bucket only if its name is free, and otherwise returns the existing one.
        // If an operator has just taken that name, the bucket may serve another Redis database, or no database at all.
        if bucket.redis_database != Some(number) {
            return Err(errors::no_database(number));
        }
        gateway.authorize(caller, Get::KIND, Some(&bucket.name)).map_err(errors::of_read)?;
        Ok(Self { exists, ..Self::of(shared, caller, bucket, deadline) })
    }

    /// Opens a bucket that exists.
    pub fn of(shared: &'a Shared, caller: &'a Caller, bucket: Arc<Bucket>, deadline: Instant) -> Self {
        let (gateway, held) = (&shared.gateway, Arc::new(caller.account().hold(0)));
        Self { shared, gateway, caller, bucket, held, exists: true, deadline, is_transaction: false, has_token: false }
    }

    pub fn environment(&self) -> Environment {
        let Bucket { ttl_ms, value_len_max, .. } = *self.bucket;
        // Commands such as `SRANDMEMBER` need a random seed, and a fresh request id serves as one.
        let seed = u128::from_be_bytes(self.gateway.request_id().0) as u64;
        Environment { now: self.gateway.time(), ttl_ms, value_len_max, seed }
    }

    /// Records for `cartwheel health` that a collection of `len` bytes is near its limit.
    pub fn note_large_collection(&self, key: &[u8], len: usize) {
        if let Some(number) = self.bucket.redis_database {
            let limit = self.environment().collection_len_max();
            self.gateway.redis_notices().lock().note_collection(
                (number, self.bucket.id),
                key,
                cartwheel_redis::printable(key),
                len,
                limit,
            );
        }
    }

    pub fn remaining(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// The milliseconds until the deadline of the batch, at least 1.
    pub fn remaining_ms(&self) -> u32 {
        (self.remaining().as_millis() as u32).max(1)
    }

    /// Runs the calls of a batch in pieces that fit the client's memory. Returns one reply for each call.
    ///
    /// If time or memory runs out, the calls that have not run get an error. `watched` is the state of the connection's
    /// `WATCH`, and is updated if the calls show that the watched key may have changed.
    pub async fn run(&self, calls: Vec<(Bytes, Call)>, mut watched: Option<&mut Watched>) -> Vec<Reply> {
        let mut replies = Replies { all: vec![Reply::Nil; calls.len()], bytes: 0, hits: 0, misses: 0 };
        let mut waiting = VecDeque::from(Group::of(calls));
        let watched_version = watched.as_deref().and_then(Watched::required_version);
        while !waiting.is_empty() {
            if let Err(failure) =
                self.run_piece(&mut waiting, &mut replies, watched_version, watched.as_deref_mut()).await
            {
                for group in &waiting {
                    replies.insert(group, std::iter::repeat(Reply::Error(failure.clone())));
                }
                if let Some(watched) = watched {
                    watched.observe_failure();
                }
                break;
            }
        }
        if replies.hits + replies.misses > 0 && self.bucket.redis_database.is_some() {
            let mut stats = self.shared.stats.lock();
            stats.hits += replies.hits;
            stats.misses += replies.misses;
        }
        replies.all
    }

    /// Takes as many groups from `waiting` as fit in memory, runs them concurrently, and stores their replies.
    ///
    /// With a `watched_version` from `WATCH`, a write applies only if its key still has that version. Fails without
    /// running any group if the batch is out of time or memory.
    async fn run_piece(
        &self,
        waiting: &mut VecDeque<Group>,
        replies: &mut Replies,
        watched_version: Option<u64>,
        mut watched: Option<&mut Watched>,
    ) -> Result<(), Failure> {
        let piece = self.next_piece(waiting, replies.bytes)?;
        // Reserve memory for the piece's large values. A copy of `self` carries the reservation, which is released when
        // this function returns.
        let mut with_reservation = None;
        if piece.bytes > 0 {
            let reserved = Box::pin(self.reserve(piece.bytes, replies.bytes)).await?;
            with_reservation = Some(Self { held: Arc::new(reserved), ..self.clone() });
        }
        let mut groups: Vec<_> = waiting.drain(..piece.keys).collect();
        // A group that is being retried call by call (`runs_singly`) runs only its first call now. Its other calls
        // return to the queue.
        waiting.extend(groups.iter_mut().filter_map(Group::split_off_later));
        let database = with_reservation.as_ref().unwrap_or(self);
        let outcomes = database.run_groups(&groups, watched_version).await;
        let mut charged_bytes = self.held.bytes();
        if let Some(database) = &with_reservation {
            charged_bytes += database.held.bytes();
        }
        let mut scripts = Vec::new();
        for (group, outcome) in groups.into_iter().zip(outcomes) {
            if retries::needs_transaction(&group, &outcome) {
                scripts.push(group);
                continue;
            }
            // One call can make its whole group fail, as a `SET` over the quota does to a `GET` of the same key. Retry
            // the calls one at a time, so that only the call at fault fails.
            if retries::must_run_singly(&group, &outcome, self.is_transaction) {
                waiting.push_back(Group { runs_singly: true, ..group });
                continue;
            }
            if let Some(watched) = &mut watched {
                watched.observe(&group, &outcome);
            }
            self.add_replies(&group, outcome, replies, charged_bytes);
        }
        scripts.sort_by_key(|group| group.calls[0].index);
        for group in scripts {
            let reply = Box::pin(self.run_declined(&group, watched.as_deref_mut())).await;
            replies.insert(&group, [reply]);
        }
        self.held.set(replies.bytes);
        Ok(())
    }

    /// Runs the one script of a group as a transaction.
    async fn run_declined(&self, group: &Group, watched: Option<&mut Watched>) -> Reply {
        let call = &group.calls[0].call;
        let shapes = vec![Shape::Script { call: call.clone(), is_read_only: false }];
        let batch = Arc::new(Batch { shapes, ..Batch::default() });
        let outcome = self.transact(&batch, None).await;
        let has_other_keys = match &outcome {
            Ok(committed) => committed.used.iter().any(|key| *key != group.key),
            Err(error) => matches!(error, NotCommitted::TooLarge(_)),
        };
        if let Ok(script) = Script::of(call, false)
            && let Some(script) = self.shared.cached_script(&sha1_hex(script.text))
        {
            script.note_declined(has_other_keys);
        }
        match outcome {
            Ok(mut committed) => {
                if let Some(watched) = watched {
                    watched.observe_commit(&committed);
                }
                committed.replies.pop().unwrap_or_default()
            }
            Err(NotCommitted::Touched) => Reply::NilArray,
            Err(NotCommitted::Failed(failure)) => {
                if failure.is_over_a_limit() {
                    self.gateway.count_refused_command("eval");
                }
                Reply::Error(failure)
            }
            Err(NotCommitted::TooLarge(cause)) => {
                self.gateway.count_refused_command("eval");
                Reply::Error(
                    format!("CROSSSLOT the script would not be atomic, and has written nothing: {cause}").into(),
                )
            }
        }
    }

    /// Adds the replies of a group. A read-only group gets errors instead if its replies don't fit into the client's
    /// memory. `charged_bytes` is the memory that the client was already charged for this batch.
    fn add_replies(&self, group: &Group, outcome: GroupOutcome, replies: &mut Replies, charged_bytes: usize) {
        let mut added = match outcome {
            Ok(done) if self.is_transaction && group.writes() && done.are_refused_together() => {
                self.gateway.count_refused_command("exec");
                vec![Reply::Error(self.environment().refusal_of_transaction()); group.calls.len()]
            }
            Ok(done) => {
                if let Some(len) = done.len_near_limit {
                    self.note_large_collection(&group.key, len);
                }
                for (call, reply) in group.calls().zip(&done.replies) {
                    if matches!(reply, Reply::Error(failure) if failure.is_full_collection()) {
                        self.gateway.count_refused_command(call.name());
                    }
                }
                done.replies
            }
            Err(error) if group.writes() => {
                if matches!(error, RequestError::VersionInactive { .. }) {
                    self.gateway.count_refused_command(group.calls[0].call.name());
                }
                vec![Reply::Error(errors::of_write(error)); group.calls.len()]
            }
            Err(error) => vec![Reply::Error(errors::of_read(error)); group.calls.len()],
        };
        if !group.writes() {
            // Replies can outgrow the charged memory: ten `GET`s of a key read the value once, but return it ten times.
            let added_bytes: usize = added.iter().map(Reply::size).sum();
            let uncharged_bytes = (replies.bytes + added_bytes).saturating_sub(charged_bytes);
            if uncharged_bytes > SESSION_ANSWER_BYTES_MAX || self.caller.account().reserve(uncharged_bytes).is_err() {
                added.fill(Reply::Error(errors::OVER_SHARE.into()));
            }
        }
        replies.insert(group, added);
    }

    /// The number of groups to run next, and the bytes of their large values. Fails if the batch is out of time, or if
    /// its replies so far, of `reply_bytes`, exceed their limit.
    fn next_piece(&self, waiting: &VecDeque<Group>, reply_bytes: usize) -> Result<Piece, Failure> {
        if self.remaining() < retries::TIME_TO_START {
            return Err(errors::TOO_LATE.into());
        }
        if reply_bytes > SESSION_ANSWER_BYTES_MAX {
            let limit = SESSION_ANSWER_BYTES_MAX as u64;
            return Err(errors::of_read(RequestError::AnswerTooLarge { len: reply_bytes as u64, limit }));
        }
        // Take groups until their large values fill `SESSION_READ_BYTES_MAX`. A small value counts as zero bytes.
        let lens = waiting.iter().take(KEYS_AT_ONCE).map(|group| ExpectedLen::Large(self.large_len(group)));
        Ok(Pieces::default().next(lens, SESSION_READ_BYTES_MAX))
    }

    /// The bytes to reserve for a group: an upper bound on the length of its key's value. Zero if no call keeps the
    /// value in memory, or if this node does not know the value to be large.
    fn large_len(&self, group: &Group) -> usize {
        if !group.calls().any(Call::holds_value) {
            return 0;
        }
        self.gateway.large_len(self.bucket.redis_database.unwrap_or(0), &group.key)
    }

    /// Reserves the memory to read `large_bytes` of values. If the client's share of memory is used up, waits for up to
    /// half of the batch's remaining time, and then fails with `OOM`.
    ///
    /// `reply_bytes` is the size of the batch's replies so far. If that size is at least `MEMORY_UNIT`, the batch never
    /// waits: its own replies may hold the missing memory, and are freed only after the batch ends.
    async fn reserve(&self, large_bytes: usize, reply_bytes: usize) -> Result<Reservation, Failure> {
        let wait = Duration::from_millis(self.remaining_ms().into()) / 2;
        let may_wait = || if reply_bytes < MEMORY_UNIT { Ok(()) } else { Err(RequestError::overloaded()) };
        self.caller.account().reserve_read(large_bytes, wait, may_wait).await.map_err(|_| errors::OVER_SHARE.into())
    }

    /// Runs groups concurrently, and retries transient failures while there is time.
    async fn run_groups(&self, groups: &[Group], watched_version: Option<u64>) -> Vec<GroupOutcome> {
        let rule =
            |index: usize, error: &RequestError| retries::rule_of_group(&groups[index], error, self.is_transaction);
        let send = async |attempts: &[Attempt]| {
            self.attempt(attempts.iter().map(|attempt| &groups[attempt.index]), watched_version).await
        };
        retry_all(retries::policy(self.remaining()), groups.len(), rule, send).await
    }

    /// Runs each group once, without retries, and returns the outcomes in the order of the groups.
    async fn attempt(
        &self,
        groups: impl Iterator<Item = &Group> + Clone,
        watched_version: Option<u64>,
    ) -> Vec<GroupOutcome> {
        let environment = self.environment();
        // The bytes that read-only calls have processed, over all groups. Calls fail once this count is over its limit.
        let mut processed_bytes = 0;
        if !self.exists {
            return groups.map(|group| self.run_without_bucket(group, environment, &mut processed_bytes)).collect();
        }
        if !self.bucket.is_linearizable() {
            return join_all(groups.map(|group| Box::pin(self.run_on_last_writer(group, environment)))).await;
        }
        // In a linearizable bucket, each group is a single get or put.
        let requests = groups.clone().map(|group| self.request(group, watched_version, environment)).collect();
        let outcomes =
            self.gateway.send_all(self.caller, &self.held, requests, self.has_token, self.remaining_ms()).await;
        groups
            .zip(outcomes)
            .map(|(group, outcome)| group.replies(outcome?, environment, &mut processed_bytes))
            .collect()
    }

    /// The request for a group in a linearizable bucket: a get if the group only reads, and otherwise a put that
    /// carries the calls. With a `version`, the put applies only if the key still has that version.
    fn request(&self, group: &Group, version: Option<u64>, environment: Environment) -> KeyRequest {
        let bucket = self.bucket.name.clone();
        let key = group.key.clone();
        let options = QuorumOptions::default();
        if !group.writes() {
            return KeyRequest::Get(Get { bucket, key, context: Bytes::new(), options, part: group.part() });
        }
        let operation = group.operation(version);
        // The timestamp lets the proposer recognize a resent write. A Redis client sends none, so this node assigns
        // the current time. `is_final` matters only in last-writer-wins buckets.
        let stamp = Stamp::next(environment.now, Stamp::ZERO);
        let issued = Some(Issued { stamp, is_final: false });
        KeyRequest::Put(Put {
            bucket,
            key,
            operation,
            request: self.gateway.request_id(),
            options,
            issued,
            expiry: None,
        })
    }

    /// Runs a group in an unwritten database: reads find no key, and writes fail. Adds the bytes that the reads process
    /// to `processed_bytes`.
    fn run_without_bucket(&self, group: &Group, environment: Environment, processed_bytes: &mut usize) -> GroupOutcome {
        if group.writes() {
            // `open` would have created the bucket if the caller were allowed to write, so expect this check to fail.
            self.gateway.authorize(self.caller, Put::KIND, Some(&self.bucket.name))?;
            return Err(RequestError::UnknownBucket { name: self.bucket.name.clone() });
        }
        let missing_key = Key::new(None, environment);
        // Version 0 stands for a key without a value.
        Ok(GroupReplies {
            replies: group.run_reads(missing_key, processed_bytes),
            version: Some(0),
            len_near_limit: None,
        })
    }

    /// Runs a group in a last-writer-wins bucket: gets the value if the calls need it, evaluates the calls at this
    /// node, and sends the put or delete that results, if any. Calls that need an atomic read-modify-write are refused.
    async fn run_on_last_writer(&self, group: &Group, environment: Environment) -> GroupOutcome {
        let mut request = self.gateway.key(self.caller, &self.bucket.name, group.key.clone(), self.remaining_ms());
        request.has_token = self.has_token;
        request.held = Arc::clone(&self.held);
        let mut value = None;
        if LastWriterRun::needs_read(group) {
            let empty_context = Bytes::new();
            value = request.get(empty_context, group.part()).await?.values.pop();
        }
        let run = LastWriterRun::of(group, Key::new(value, environment), self.is_transaction, |call| {
            self.gateway.count_refused_command(call.name());
            errors::needs_linearizable(call.name(), &self.bucket.name)
        });
        match run.write {
            LastWriterWrite::Put(value) => {
                let attributes = None;
                let expiry = Expiry::kept([&value]);
                request.replace(value.value.clone(), attributes, expiry).await?;
            }
            LastWriterWrite::Delete => {
                let empty_context = Bytes::new();
                let condition = None;
                request.delete(empty_context, condition).await?;
            }
            LastWriterWrite::Nothing => {}
        }
        Ok(GroupReplies { replies: run.replies, version: None, len_near_limit: None })
    }
}
