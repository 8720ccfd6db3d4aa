//! Runs the calls of a batch on a bucket: one request for each key, all at once.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::cluster::{RedisDatabase, first_database};
use cartwheel::coordination::KeyRequest;
use cartwheel::limits::{MEMORY_UNIT, REDIS_REPLY_LEN_MAX, SESSION_ANSWER_BYTES_MAX, SESSION_READ_BYTES_MAX};
use cartwheel::message::client::{ClientReply, Expiry, Get, Got, Operation, Put, QuorumOptions, RequestError};
use cartwheel::message::{Access, Message, decode};
use cartwheel::redis::{Call, Effect, Environment, Failure, Key, Reply};
use cartwheel::version::{Issued, Stamp};
use cartwheel_actors::runtime::Reservation;
use cartwheel_actors::{Caller, Gateway};
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use crate::batch::{Group, holds_value};
use crate::errors;
use crate::output::SHARED_LEN;

/// The keys of one connection in flight.
const KEYS_AT_ONCE: usize = 256;

const TOO_LATE: &str = "TRYAGAIN earlier keys of this pipeline or command have taken all its time";

pub const RETRY_PAUSE: Duration = Duration::from_millis(20);

#[derive(Clone)]
pub struct Database<'a> {
    pub gateway: &'a Gateway,
    pub caller: &'a Caller,
    pub bucket: Arc<Bucket>,
    /// The replies of the batch, until the connection has queued them.
    pub held: Arc<Reservation>,
    /// False for an unwritten database, which has no keys, and whose `bucket` is only a policy.
    pub exists: bool,
    pub deadline: Instant,
    pub is_transaction: bool,
    /// Whether a listing has taken the token of the rate limit for these calls.
    pub has_token: bool,
}

/// The key of a `WATCH`.
#[derive(Debug)]
pub struct Watched {
    pub key: Bytes,
    /// `None` before the first read.
    pub version: Option<u64>,
    /// A missing key has no version, so a value that came and went counts only if this connection has seen it.
    pub is_touched: bool,
    /// Whether the calls run only if the key still has the version.
    pub guards: bool,
}

/// The replies to the calls of a group, and the version of its key afterwards.
type Ran = Result<(Vec<Reply>, Option<u64>), RequestError>;

impl<'a> Database<'a> {
    /// Only a write by a caller who may write creates the bucket of an unwritten database.
    pub async fn open(
        gateway: &'a Gateway,
        caller: &'a Caller,
        number: u8,
        access: Access,
        deadline: Instant,
    ) -> Result<Self, Failure> {
        let mut exists = true;
        let bucket = match gateway.database(number, 1000).await.map_err(errors::of_read)? {
            RedisDatabase::Bucket(bucket) => bucket,
            RedisDatabase::Missing => return Err(errors::no_database(number)),
            RedisDatabase::Unwritten => {
                let policy = first_database();
                if access == Access::Write && gateway.authorize(caller, Put::KIND, Some(&policy.name)).is_ok() {
                    Box::pin(gateway.provide(policy, 2500)).await.map_err(errors::of_read)?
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

    /// The time for a request, which is never zero.
    pub fn remaining_ms(&self) -> u32 {
        (self.deadline.saturating_duration_since(Instant::now()).as_millis() as u32).max(1)
    }

    /// A write with little time would end in doubt.
    pub fn may_retry(&self) -> bool {
        self.remaining_ms() >= 1000
    }

    /// One reply for each call.
    pub async fn run(&self, calls: Vec<(Bytes, Call)>, mut watched: Option<&mut Watched>) -> Vec<Reply> {
        let mut replies = vec![Reply::Nil; calls.len()];
        let guard = watched.as_ref().filter(|watched| watched.guards).and_then(|watched| watched.version);
        let mut bytes = 0;
        let mut waiting = VecDeque::from(Group::of(calls));
        while !waiting.is_empty() {
            let (count, reserved) = match self.next_piece(&waiting, bytes).await {
                Ok(piece) => piece,
                Err(failure) => {
                    for (index, _) in waiting.iter().flat_map(|group| &group.calls) {
                        replies[*index] = Reply::Error(failure.clone());
                    }
                    if let Some(watched) = &mut watched {
                        watched.is_touched |= watched.version.is_none();
                    }
                    break;
                }
            };
            let mut groups: Vec<_> = waiting.drain(..count).collect();
            waiting.extend(groups.iter_mut().filter_map(Group::split_off_later));
            let piece = reserved.map(|reserved| Self { held: Arc::new(reserved), ..self.clone() });
            let outcomes = piece.as_ref().unwrap_or(self).run_groups(&groups, guard).await;
            let counted = self.held.bytes() + piece.as_ref().map_or(0, |piece| piece.held.bytes());
            for (group, outcome) in groups.into_iter().zip(outcomes) {
                // The commands of a pipeline must not fail for their neighbours, which depend on how TCP splits them.
                if !self.is_transaction && group.writes() && group.calls.len() > 1 && is_refused_whole(&outcome) {
                    waiting.push_back(Group { runs_singly: true, ..group });
                    continue;
                }
                watched
                    .iter_mut()
                    .filter(|watched| watched.key == group.key)
                    .for_each(|watched| watched.observe(&group, &outcome));
                let failure = |error| if group.writes() { errors::of_write(error) } else { errors::of_read(error) };
                let mut own =
                    outcome.map_or_else(|error| vec![Reply::Error(failure(error)); group.calls.len()], |(own, _)| own);
                // Many calls on one key repeat its value, which was counted once.
                let uncounted = (bytes + own.iter().map(Reply::size).sum::<usize>()).saturating_sub(counted);
                if !group.writes()
                    && (uncounted > SESSION_ANSWER_BYTES_MAX || self.caller.account().reserve(uncounted).is_err())
                {
                    own.fill(Reply::Error(errors::OVER_SHARE.into()));
                }
                for ((index, _), reply) in group.calls.iter().zip(own) {
                    bytes += reply.size();
                    replies[*index] = reply;
                }
            }
            self.held.set(bytes);
        }
        replies
    }

    /// The number of groups to run next, after `bytes` of replies, and the memory for their large values.
    async fn next_piece(
        &self,
        waiting: &VecDeque<Group>,
        bytes: usize,
    ) -> Result<(usize, Option<Reservation>), Failure> {
        // A write with little time would end in doubt.
        if self.remaining_ms() < 250 {
            return Err(TOO_LATE.into());
        }
        if bytes > SESSION_ANSWER_BYTES_MAX {
            let limit = SESSION_ANSWER_BYTES_MAX as u64;
            return Err(errors::of_read(RequestError::AnswerTooLarge { len: bytes as u64, limit }));
        }
        let database = self.bucket.redis_database.unwrap_or(0);
        let mut count = 0;
        let mut large_bytes = 0;
        for group in waiting.iter().take(KEYS_AT_ONCE) {
            let reads = group.calls.iter().any(|(_, call)| holds_value(call));
            let len = if reads { self.gateway.large_len(database, &group.key) } else { 0 };
            if count > 0 && large_bytes + len > SESSION_READ_BYTES_MAX {
                break;
            }
            count += 1;
            large_bytes += len;
        }
        if large_bytes == 0 {
            return Ok((count, None));
        }
        let wait = Duration::from_millis(self.remaining_ms().into()) / 2;
        let may_wait = || if bytes < MEMORY_UNIT { Ok(()) } else { Err(RequestError::overloaded()) };
        let reserved = Box::pin(self.caller.account().reserve_read(large_bytes, wait, may_wait)).await;
        Ok((count, Some(reserved.map_err(|_| errors::OVER_SHARE)?)))
    }

    /// Repeats the requests that were refused for a passing reason.
    async fn run_groups(&self, groups: &[Group], guard: Option<u64>) -> Vec<Ran> {
        let mut outcomes = self.attempt(groups.iter(), guard).await;
        loop {
            let is_passing =
                |at: &usize| outcomes[*at].as_ref().is_err_and(|error| errors::is_passing(error, groups[*at].writes()));
            let again: Vec<_> = (0..groups.len()).filter(is_passing).collect();
            if again.is_empty() || !self.may_retry() {
                return outcomes;
            }
            sleep(RETRY_PAUSE).await;
            let repeated = Box::pin(self.attempt(again.iter().map(|at| &groups[*at]), guard)).await;
            again.into_iter().zip(repeated).for_each(|(at, outcome)| outcomes[at] = outcome);
        }
    }

    async fn attempt(&self, groups: impl Iterator<Item = &Group> + Clone, guard: Option<u64>) -> Vec<Ran> {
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
        groups.zip(outcomes).map(|(group, outcome)| finish(group, outcome?, environment, &mut work)).collect()
    }

    fn request(&self, group: &Group, version: Option<u64>, environment: Environment) -> KeyRequest {
        let (bucket, key, options) = (self.bucket.name.clone(), group.key.clone(), QuorumOptions::default());
        if !group.writes() {
            return KeyRequest::Get(Get { bucket, key, context: Bytes::new(), options, part: group.part() });
        }
        let operation = match group.calls[0].1.plain_value().filter(|_| group.calls.len() == 1 && version.is_none()) {
            Some(value) => Operation::store(value.clone(), Bytes::new()),
            None => Operation::Commands { calls: Call::encode_all(group.calls.iter().map(|(_, call)| call)), version },
        };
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

    fn run_without_bucket(&self, group: &Group, environment: Environment, work: &mut usize) -> Ran {
        if group.writes() {
            // The caller's role is the reason why the bucket was not created.
            self.gateway.authorize(self.caller, Put::KIND, Some(&self.bucket.name))?;
            return Err(RequestError::UnknownBucket { name: self.bucket.name.clone() });
        }
        let mut key = Key::new(None, environment);
        Ok((group.calls.iter().map(|(_, call)| run_here(call, &mut key, work)).collect(), Some(0)))
    }

    /// Runs the calls here, and writes their result. The result of the allowed calls does not depend on what they read.
    async fn run_on_last_writer(&self, group: &Group, environment: Environment) -> Ran {
        let mut request = self.gateway.key(self.caller, &self.bucket.name, group.key.clone(), self.remaining_ms());
        request.has_token = self.has_token;
        request.held = Arc::clone(&self.held);
        let has = |effect| group.calls.iter().any(|(_, call)| call.effect() == effect);
        let reads = has(Effect::Read) || has(Effect::Delete);
        let mut key = Key::new(
            if reads { request.get(Bytes::new(), group.part()).await?.values.pop() } else { None },
            environment,
        );
        let mut writes = false;
        let run = |(_, call): &(usize, Call)| {
            // A pipeline may be split between the overwrite and its expiry.
            let expires_own_value = self.is_transaction && writes && call.name().contains("expire");
            if expires_own_value || call.effect() != Effect::Update {
                let reply = call.run(&mut key);
                writes |= call.effect() != Effect::Read && !matches!(reply, Reply::Error(_));
                return reply;
            }
            self.gateway.count_refused_command(call.name());
            let (command, bucket) = (call.name(), &self.bucket.name);
            Reply::Error(format!("ERR this '{command}' reads and then writes, which the last-writer-wins bucket {bucket:?} can't do atomically: use a database with a linearizable bucket").into())
        };
        let replies = group.calls.iter().map(run).collect();
        if let (true, Err(failure)) = (writes, key.charge(0)) {
            return Ok((vec![Reply::Error(failure); group.calls.len()], None));
        }
        // The read may have missed a value, so a delete is always written.
        match writes.then(|| key.into_value()) {
            Some(Some(value)) => _ = request.replace(value.value.clone(), None, Expiry::kept([&value])).await?,
            Some(None) => _ = request.delete(Bytes::new(), None).await?,
            None => {}
        }
        Ok((replies, None))
    }
}

/// Whether no call of a group was applied, for a reason that may hold for only some of the calls.
fn is_refused_whole(outcome: &Ran) -> bool {
    use RequestError::{DiskFull, Forbidden, QuotaExceeded, TimeUnverified, VersionInactive};
    match outcome {
        Ok((replies, _)) => replies.iter().all(|reply| *reply == Reply::Error(Failure::TOO_MUCH_WORK)),
        Err(error) => {
            matches!(
                error,
                DiskFull { .. } | Forbidden { .. } | QuotaExceeded { .. } | TimeUnverified | VersionInactive { .. }
            )
        }
    }
}

/// Runs a call at this node. `work` is that of the whole batch, which may take twice the limit of one key.
fn run_here(call: &Call, key: &mut Key, work: &mut usize) -> Reply {
    let before = key.work.max(work.saturating_sub(REDIS_REPLY_LEN_MAX));
    key.work = before;
    let reply = call.run(key);
    if let Reply::Bulk(value) = &reply
        && value.len() >= SHARED_LEN
    {
        // The output shares such a value, and does not copy it.
        key.work -= value.len() / 8 * 7;
    }
    *work += key.work - before;
    reply
}

fn finish(group: &Group, reply: ClientReply, environment: Environment, work: &mut usize) -> Ran {
    if !group.writes() {
        let Got { mut values, version, .. } = reply.into_got().map_err(RequestError::bad_reply)?;
        let mut key = Key::new(values.pop(), environment);
        return Ok((group.calls.iter().map(|(_, call)| run_here(call, &mut key, work)).collect(), version));
    }
    let done = reply.into_put().map_err(RequestError::bad_reply)?;
    let replies = done.replies.map_or_else(|| Ok(vec![Reply::Ok]), |replies| decode(Put::KIND, &replies));
    Ok((replies.map_err(RequestError::bad_reply)?, done.version))
}

impl Watched {
    fn observe(&mut self, group: &Group, outcome: &Ran) {
        self.is_touched |= match outcome {
            Ok(_) if self.guards && group.writes() => false,
            Ok((_, version)) => *self.version.get_or_insert(version.unwrap_or(0)) != version.unwrap_or(0),
            Err(error) => self.version.is_none() || matches!(error, RequestError::ConditionFailed { .. }),
        };
    }
}
