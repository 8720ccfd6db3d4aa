//! Runs the calls of a batch on a bucket.
//!
//! The calls on one key form a *group*, which runs as one operation. A *piece* is as many groups as may run
//! concurrently within the limits on keys and memory. Database 0 is *unwritten* until its first write creates its
//! bucket.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::cluster::{RedisDatabase, first_database};
use cartwheel::coordination::KeyRequest;
use cartwheel::limits::{MEMORY_UNIT, SESSION_ANSWER_BYTES_MAX, SESSION_READ_BYTES_MAX};
use cartwheel::message::client::{Expiry, Get, Put, QuorumOptions, RequestError};
use cartwheel::message::{Access, Message};
use cartwheel::redis::{
    Call, Environment, Failure, Group, GroupOutcome, GroupReplies, Key, LastWriterRun, LastWriterWrite, Reply, Watched,
    retries,
};
use cartwheel::usage::{ExpectedLen, Piece, Pieces};
use cartwheel::version::{Issued, Stamp};
use cartwheel_actors::runtime::Reservation;
use cartwheel_actors::{Caller, Gateway};
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use crate::errors;

/// The most keys that one connection has in flight.
const KEYS_AT_ONCE: usize = 256;

const TOO_LATE: &str = "TRYAGAIN earlier keys of this pipeline or command have taken all its time";

pub const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// How long a node may ask its peers about a database number that it does not know.
pub const LOOKUP_TIMEOUT_MS: u32 = 1000;

/// How long the first write to an unwritten database waits for the new bucket.
const CREATE_TIMEOUT_MS: u32 = 2500;

/// The bucket of a Redis database, opened for one batch of one client.
#[derive(Clone)]
pub struct Database<'a> {
    pub gateway: &'a Gateway,
    pub caller: &'a Caller,
    pub bucket: Arc<Bucket>,
    /// The client's memory for the replies of the batch, until the connection has queued them.
    pub held: Arc<Reservation>,
    /// False for a database whose bucket the first write will create. `bucket` is then the policy of that bucket.
    pub exists: bool,
    pub deadline: Instant,
    pub is_transaction: bool,
    /// Whether the calls are exempt from the rate limit. They are if they check the keys of a listing, as for `SCAN`,
    /// since the listing has already taken a token from the rate limiter.
    pub has_token: bool,
}

/// The replies of a batch, by the indexes of their calls.
struct Replies {
    all: Vec<Reply>,
    /// The size of the replies so far.
    bytes: usize,
}

impl Replies {
    fn insert(&mut self, group: &Group, replies: impl IntoIterator<Item = Reply>) {
        for (call, reply) in group.calls.iter().zip(replies) {
            self.bytes += reply.size();
            self.all[call.index] = reply;
        }
    }
}

impl<'a> Database<'a> {
    /// Opens the database `number` for one batch. Fails if there is no such database, or if the caller may not read it.
    /// With `Access::Write`, creates the bucket of an unwritten database if the caller may write.
    pub async fn open(
        gateway: &'a Gateway,
        caller: &'a Caller,
        number: u8,
        access: Access,
        deadline: Instant,
    ) -> Result<Self, Failure> {
        let mut exists = true;
        let bucket = match gateway.database(number, LOOKUP_TIMEOUT_MS).await.map_err(errors::of_read)? {
            RedisDatabase::Bucket(bucket) => bucket,
            RedisDatabase::Missing => return Err(errors::no_database(number)),
            RedisDatabase::Unwritten => {
                let policy = first_database();
                if access == Access::Write && gateway.authorize(caller, Put::KIND, Some(&policy.name)).is_ok() {
                    Box::pin(gateway.provide(policy, CREATE_TIMEOUT_MS)).await.map_err(errors::of_read)?
                } else {
                    exists = false;
                    Arc::new(policy)
                }
            }
        };
        // An operator may have created another bucket of that name meanwhile.
        if bucket.redis_database != Some(number) {
            return Err(errors::no_database(number));
        }
        gateway.authorize(caller, Get::KIND, Some(&bucket.name)).map_err(errors::of_read)?;
        let held = Arc::new(caller.account().hold(0));
        Ok(Self { gateway, caller, bucket, held, exists, deadline, is_transaction: false, has_token: false })
    }

    /// The milliseconds until the deadline of the batch, at least 1.
    pub fn remaining_ms(&self) -> u32 {
        (self.deadline.saturating_duration_since(Instant::now()).as_millis() as u32).max(1)
    }

    /// Runs the calls of a batch in pieces that fit the client's memory. Returns one reply for each call.
    pub async fn run(&self, calls: Vec<(Bytes, Call)>, mut watched: Option<&mut Watched>) -> Vec<Reply> {
        let mut replies = Replies { all: vec![Reply::Nil; calls.len()], bytes: 0 };
        let mut waiting = VecDeque::from(Group::of(calls));
        let guard = watched.as_deref().and_then(Watched::required_version);
        while !waiting.is_empty() {
            if let Err(failure) = self.run_piece(&mut waiting, &mut replies, guard, watched.as_deref_mut()).await {
                for group in &waiting {
                    replies.insert(group, std::iter::repeat(Reply::Error(failure.clone())));
                }
                if let Some(watched) = watched {
                    watched.observe_failure();
                }
                break;
            }
        }
        replies.all
    }

    /// Takes the next piece from `waiting`, runs it, and adds its replies. `guard` is the version of a watched key, on
    /// which writes are conditional. Fails without running any group if the batch is out of time or memory.
    async fn run_piece(
        &self,
        waiting: &mut VecDeque<Group>,
        replies: &mut Replies,
        guard: Option<u64>,
        mut watched: Option<&mut Watched>,
    ) -> Result<(), Failure> {
        let piece = self.next_piece(waiting, replies.bytes)?;
        let mut with_reservation = None;
        if piece.bytes > 0 {
            let reserved = Box::pin(self.reserve(piece.bytes, replies.bytes)).await?;
            with_reservation = Some(Self { held: Arc::new(reserved), ..self.clone() });
        }
        let mut groups: Vec<_> = waiting.drain(..piece.keys).collect();
        // A group that runs one call at a time leaves all but its first call for later pieces.
        waiting.extend(groups.iter_mut().filter_map(Group::split_off_later));
        let database = with_reservation.as_ref().unwrap_or(self);
        let outcomes = database.run_groups(&groups, guard).await;
        let mut counted = self.held.bytes();
        if let Some(database) = &with_reservation {
            counted += database.held.bytes();
        }
        for (group, outcome) in groups.into_iter().zip(outcomes) {
            // One call may have caused the refusal of its whole group, so the calls are retried one at a time.
            if retries::must_run_singly(&group, &outcome, self.is_transaction) {
                waiting.push_back(Group { runs_singly: true, ..group });
                continue;
            }
            if let Some(watched) = &mut watched {
                watched.observe(&group, &outcome);
            }
            self.add_replies(&group, outcome, replies, counted);
        }
        self.held.set(replies.bytes);
        Ok(())
    }

    /// Adds the replies of a group. A read-only group gets errors instead if its replies don't fit into the client's
    /// memory. `counted` is the bytes that the client was already charged for this batch.
    fn add_replies(&self, group: &Group, outcome: GroupOutcome, replies: &mut Replies, counted: usize) {
        let mut added = match outcome {
            Ok(done) => done.replies,
            Err(error) if group.writes() => vec![Reply::Error(errors::of_write(error)); group.calls.len()],
            Err(error) => vec![Reply::Error(errors::of_read(error)); group.calls.len()],
        };
        if !group.writes() {
            // The key's value was charged once, but each call of the group may return that value.
            let added_bytes: usize = added.iter().map(Reply::size).sum();
            let uncounted = (replies.bytes + added_bytes).saturating_sub(counted);
            if uncounted > SESSION_ANSWER_BYTES_MAX || self.caller.account().reserve(uncounted).is_err() {
                added.fill(Reply::Error(errors::OVER_SHARE.into()));
            }
        }
        replies.insert(group, added);
    }

    /// The number of groups to run next, and the bytes of their large values. Fails if the batch is out of time, or if
    /// its replies so far, of `reply_bytes`, exceed their limit.
    fn next_piece(&self, waiting: &VecDeque<Group>, reply_bytes: usize) -> Result<Piece, Failure> {
        if !retries::has_time_to_start(self.remaining_ms()) {
            return Err(TOO_LATE.into());
        }
        if reply_bytes > SESSION_ANSWER_BYTES_MAX {
            let limit = SESSION_ANSWER_BYTES_MAX as u64;
            return Err(errors::of_read(RequestError::AnswerTooLarge { len: reply_bytes as u64, limit }));
        }
        let lens = waiting.iter().take(KEYS_AT_ONCE).map(|group| ExpectedLen::Large(self.large_len(group)));
        Ok(Pieces::default().next(lens, SESSION_READ_BYTES_MAX))
    }

    /// The length of the large value that a group will read. Small values need no reservation, and count as zero.
    fn large_len(&self, group: &Group) -> usize {
        if !group.calls().any(Call::holds_value) {
            return 0;
        }
        self.gateway.large_len(self.bucket.redis_database.unwrap_or(0), &group.key)
    }

    /// Reserves the memory for large values, and waits for it for up to half of the remaining time. A batch whose
    /// replies already hold much memory does not wait, since it could be waiting for itself.
    async fn reserve(&self, large_bytes: usize, reply_bytes: usize) -> Result<Reservation, Failure> {
        let wait = Duration::from_millis(self.remaining_ms().into()) / 2;
        let may_wait = || if reply_bytes < MEMORY_UNIT { Ok(()) } else { Err(RequestError::overloaded()) };
        self.caller.account().reserve_read(large_bytes, wait, may_wait).await.map_err(|_| errors::OVER_SHARE.into())
    }

    /// Runs groups concurrently, and retries transient failures while there is time.
    async fn run_groups(&self, groups: &[Group], guard: Option<u64>) -> Vec<GroupOutcome> {
        let mut outcomes = self.attempt(groups.iter(), guard).await;
        loop {
            let failed: Vec<_> =
                (0..groups.len()).filter(|&index| retries::is_transient(&groups[index], &outcomes[index])).collect();
            if failed.is_empty() || !retries::has_time_to_retry(self.remaining_ms()) {
                return outcomes;
            }
            sleep(RETRY_PAUSE).await;
            let retried = Box::pin(self.attempt(failed.iter().map(|index| &groups[*index]), guard)).await;
            for (index, outcome) in failed.into_iter().zip(retried) {
                outcomes[index] = outcome;
            }
        }
    }

    /// Sends each group once, and returns the outcomes in the order of the groups.
    async fn attempt(&self, groups: impl Iterator<Item = &Group> + Clone, guard: Option<u64>) -> Vec<GroupOutcome> {
        let Bucket { ttl_ms, value_len_max, .. } = *self.bucket;
        let seed = u128::from_be_bytes(self.gateway.request_id().0) as u64;
        let environment = Environment { now: self.gateway.time(), ttl_ms, value_len_max, seed };
        if !self.exists {
            let mut work = 0;
            return groups.map(|group| self.run_without_bucket(group, environment, &mut work)).collect();
        }
        if !self.bucket.is_linearizable() {
            return join_all(groups.map(|group| Box::pin(self.run_on_last_writer(group, environment)))).await;
        }
        let requests = groups.clone().map(|group| self.request(group, guard, environment)).collect();
        let outcomes =
            self.gateway.send_all(self.caller, &self.held, requests, self.has_token, self.remaining_ms()).await;
        let mut work = 0;
        groups.zip(outcomes).map(|(group, outcome)| group.replies(outcome?, environment, &mut work)).collect()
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
        let issued = Some(Issued { stamp: Stamp::next(environment.now, Stamp::ZERO), is_final: false });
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

    /// Runs a group in an unwritten database: reads find no key, and writes fail.
    fn run_without_bucket(&self, group: &Group, environment: Environment, work: &mut usize) -> GroupOutcome {
        if group.writes() {
            // `open` creates the bucket for any caller who may write, so report the missing permission.
            self.gateway.authorize(self.caller, Put::KIND, Some(&self.bucket.name))?;
            return Err(RequestError::UnknownBucket { name: self.bucket.name.clone() });
        }
        Ok(GroupReplies { replies: group.run_reads(Key::new(None, environment), work), version: Some(0) })
    }

    /// Runs a group in a last-writer-wins bucket: gets the value if the calls need it, evaluates the calls at this
    /// node, and sends the put or delete that results, if any. Calls that need an atomic read-modify-write are refused.
    async fn run_on_last_writer(&self, group: &Group, environment: Environment) -> GroupOutcome {
        let mut request = self.gateway.key(self.caller, &self.bucket.name, group.key.clone(), self.remaining_ms());
        request.has_token = self.has_token;
        request.held = Arc::clone(&self.held);
        let mut value = None;
        if LastWriterRun::needs_read(group) {
            value = request.get(Bytes::new(), group.part()).await?.values.pop();
        }
        let run = LastWriterRun::of(group, Key::new(value, environment), self.is_transaction, |call| {
            self.gateway.count_refused_command(call.name());
            errors::needs_linearizable(call.name(), &self.bucket.name)
        });
        match run.write {
            LastWriterWrite::Put(value) => {
                request.replace(value.value.clone(), None, Expiry::kept([&value])).await?;
            }
            LastWriterWrite::Delete => {
                request.delete(Bytes::new(), None).await?;
            }
            LastWriterWrite::Nothing => {}
        }
        Ok(GroupReplies { replies: run.replies, version: None })
    }
}
