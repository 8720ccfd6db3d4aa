//! Keyspace notifications, from the change feeds of the databases. No other channel exists.
//!
//! As in Redis, each event has two *publications*: the event's name on the channel `__keyspace@DB__:KEY`, and the key
//! on the channel `__keyevent@DB__:EVENT`.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::key::BucketId;
use cartwheel::message::client::{EventKind, RequestError, Watch};
use cartwheel_actors::{Caller, Gateway};
use cartwheel_redis::{Failure, Glob, Reply, printable};
use futures::stream::{self, LocalBoxStream, StreamExt};
use tokio::time::{Instant, sleep};

use crate::shared::Shared;
use cartwheel_redis::errors;

/// The maximum number of subscriptions per connection. Each event is compared with every subscription.
const SUBSCRIPTIONS_MAX: usize = 128;

/// A connection ends with an error if a feed is unavailable for this long.
const OUTAGE_MAX: Duration = Duration::from_secs(30);

/// Events are matched with subscriptions in *pieces* of about this many bytes. Other connections run between pieces.
const PIECE_LEN: usize = 32 * 1024;

/// How long one long poll of a feed waits for an event.
const WAIT_MS: u32 = 5000;

/// The time limit of the request that gets a feed's first cursor.
const START_TIMEOUT_MS: u32 = 3000;

const EVENTS_PER_POLL: u32 = 100;
const RETRY_PAUSE: Duration = Duration::from_millis(250);
const EVENTS: [&str; 3] = ["set", "del", "expired"];

/// A changed key, without its value.
struct Event {
    database: u8,
    key: Bytes,
    kind: EventKind,
}

/// A message on a channel.
struct Publication {
    channel: Bytes,
    message: Bytes,
}

/// Whether a subscription names one channel, or a glob pattern of channels.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Matching {
    Channel,
    Pattern,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct SubscriptionId {
    matching: Matching,
    name: Bytes,
}

/// The point at which the matching of an event with the subscriptions was paused, and will resume.
#[derive(Default)]
struct Position {
    /// 0 for the event's keyspace channel, and 1 for its keyevent channel.
    publication: usize,
    /// The last subscription that was compared with that publication.
    after: Option<SubscriptionId>,
}

/// The subscriptions of one connection, and the change feeds of their databases.
#[derive(Default)]
pub struct Subscriptions<'a> {
    all: BTreeMap<SubscriptionId, Subscription>,
    feeds: BTreeMap<u8, LocalBoxStream<'a, Result<Vec<Event>, RequestError>>>,
    /// The events that are not yet sent to all subscriptions.
    pending: VecDeque<Event>,
    /// The position in the first pending event.
    position: Position,
}

struct Subscription {
    pattern: Option<Glob>,
    databases: Vec<u8>,
}

impl<'a> Subscriptions<'a> {
    pub fn len(&self) -> usize {
        self.all.len()
    }

    /// Adds a subscription, and returns its confirmation. The feeds of its databases are being watched by then, so no
    /// later change is missed. Fails if `name` can match no channel, or if a feed can't be watched.
    pub async fn add(
        &mut self,
        shared: &'a Shared,
        caller: &Caller,
        name: &Bytes,
        matching: Matching,
    ) -> Result<Reply, Failure> {
        if self.len() >= SUBSCRIPTIONS_MAX {
            return Err(format!("ERR a connection has at most {SUBSCRIPTIONS_MAX} subscriptions: use a pattern").into());
        }
        // Parse even a plain channel name as a glob, so that the size limits of `Glob::new` apply to the name.
        let glob = Glob::new(name)?;
        let pattern = if matching == Matching::Pattern { Some(glob) } else { None };
        let mut databases = shared.gateway.databases();
        databases.retain(|database, _| matches_database(name, pattern.as_ref(), *database));
        if databases.is_empty() {
            return Err(format!("ERR no message would come on '{}': the only channels are __keyspace@DB__:KEY, and __keyevent@DB__: with set, del or expired, for a database DB that has a bucket", printable(name)).into());
        }
        let mut feeds = BTreeMap::new();
        for (&database, bucket) in &databases {
            if !self.feeds.contains_key(&database) {
                let follower = Follower::start(&shared.gateway, caller.clone(), database, bucket)
                    .await
                    .map_err(errors::of_read)?;
                feeds.insert(database, follower.into_stream());
            }
        }
        self.feeds.append(&mut feeds);
        let databases = databases.into_keys().collect();
        let id = SubscriptionId { matching, name: Bytes::copy_from_slice(name) };
        self.all.insert(id, Subscription { pattern, databases });
        let command = if matching == Matching::Pattern { "psubscribe" } else { "subscribe" };
        Ok(self.confirmation(command, Some(name.clone())))
    }

    /// Removes subscriptions, and returns the confirmations. Empty `names` stand for all channels or all patterns.
    pub fn remove(&mut self, mut names: Vec<Bytes>, matching: Matching) -> Vec<Reply> {
        let command = if matching == Matching::Pattern { "punsubscribe" } else { "unsubscribe" };
        if names.is_empty() {
            names.extend(self.all.keys().filter(|id| id.matching == matching).map(|id| id.name.clone()));
        }
        let mut replies = Vec::new();
        if names.is_empty() {
            replies.push(self.confirmation(command, None));
        }
        for name in names {
            self.all.remove(&SubscriptionId { matching, name: name.clone() });
            replies.push(self.confirmation(command, Some(name)));
        }
        self.feeds
            .retain(|database, _| self.all.values().any(|subscription| subscription.databases.contains(database)));
        replies
    }

    fn confirmation(&self, command: &str, name: Option<Bytes>) -> Reply {
        Reply::Push(vec![Reply::text(command), name.into(), Reply::count(self.len())])
    }

    pub fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The bytes of the subscriptions and of the pending events.
    pub fn held(&self) -> usize {
        let names: usize = self.all.keys().map(|id| id.name.len()).sum();
        let keys: usize = self.pending.iter().map(|event| event.key.len()).sum();
        names + keys
    }

    /// Polls for the next messages to push to the client. The list is empty if no subscription has matched.
    ///
    /// The change feeds are read only while no event is pending, so that events don't pile up for a slow client.
    pub fn poll(&mut self, task: &mut Context<'_>) -> Poll<Result<Vec<Reply>, Failure>> {
        if self.has_pending() {
            return Poll::Ready(Ok(self.next_piece()));
        }
        let mut has_batch = false;
        for feed in self.feeds.values_mut() {
            if let Poll::Ready(Some(events)) = feed.poll_next_unpin(task) {
                has_batch = true;
                self.pending.extend(events.map_err(errors::of_read)?);
            }
        }
        if has_batch { Poll::Ready(Ok(self.next_piece())) } else { Poll::Pending }
    }

    /// Compares both publications of each pending event with every subscription, and returns a message for each match.
    ///
    /// Pauses after comparing `PIECE_LEN` bytes, so that the thread can serve other connections. The next call resumes
    /// at `self.position`, which may be in the middle of an event.
    fn next_piece(&mut self) -> Vec<Reply> {
        let mut messages = Vec::new();
        let mut compared = 0;
        while let Some(event) = self.pending.front() {
            let mut resumed = std::mem::take(&mut self.position);
            for (index, publication) in event.publications().iter().enumerate().skip(resumed.publication) {
                // Resume after the last subscription compared. `take` clears that position, so the next publication
                // starts at the first subscription.
                let start = match resumed.after.take() {
                    Some(last_compared) => Bound::Excluded(last_compared),
                    None => Bound::Unbounded,
                };
                for (id, subscription) in self.all.range((start, Bound::Unbounded)) {
                    if let Some(message) = subscription.message(&id.name, publication) {
                        messages.push(message);
                    }
                    compared += id.name.len() + publication.channel.len() + publication.message.len();
                    if compared >= PIECE_LEN {
                        self.position = Position { publication: index, after: Some(id.clone()) };
                        return messages;
                    }
                }
            }
            self.pending.pop_front();
        }
        messages
    }
}

impl Subscription {
    /// The push message for a publication; `None` if the subscription does not match its channel.
    fn message(&self, name: &Bytes, Publication { channel, message }: &Publication) -> Option<Reply> {
        let words = match &self.pattern {
            Some(pattern) if pattern.matches(channel) => {
                vec!["pmessage".into(), name.clone(), channel.clone(), message.clone()]
            }
            None if name == channel => vec!["message".into(), channel.clone(), message.clone()],
            _ => return None,
        };
        Some(Reply::Push(words.into_iter().map(Reply::Bulk).collect()))
    }
}

/// Whether a subscription can match any channel of a database.
fn matches_database(name: &Bytes, pattern: Option<&Glob>, database: u8) -> bool {
    let keyspace = format!("__keyspace@{database}__:");
    let mut keyevents = EVENTS.iter().map(|event| format!("__keyevent@{database}__:{event}"));
    match pattern {
        Some(pattern) => {
            pattern.allows_prefix(keyspace.as_bytes()) || keyevents.any(|channel| pattern.matches(channel.as_bytes()))
        }
        None => name.starts_with(keyspace.as_bytes()) || keyevents.any(|channel| channel == *name),
    }
}

impl Event {
    /// The event on its keyspace channel, and on its keyevent channel.
    fn publications(&self) -> [Publication; 2] {
        let Self { database, key, kind } = self;
        let event = match kind {
            EventKind::Put => "set",
            EventKind::Delete => "del",
            EventKind::Expire => "expired",
        };
        let keyspace = [format!("__keyspace@{database}__:").as_bytes(), key].concat();
        let keyevent = format!("__keyevent@{database}__:{event}");
        [
            Publication { channel: keyspace.into(), message: event.into() },
            Publication { channel: keyevent.into(), message: key.clone() },
        ]
    }
}

/// A watch of the change feed of one database.
struct Follower {
    gateway: Gateway,
    caller: Caller,
    database: u8,
    bucket: BucketId,
    /// The next request, with the cursor.
    watch: Watch,
}

impl Follower {
    /// Begins a watch at the end of the feed.
    async fn start(gateway: &Gateway, caller: Caller, database: u8, bucket: &Bucket) -> Result<Self, RequestError> {
        let first = Watch { bucket: bucket.name.clone(), from_now: true, limit: EVENTS_PER_POLL, ..Watch::default() };
        let cursor = gateway.ask(&caller, &first, START_TIMEOUT_MS).await?.cursor;
        let watch = Watch { cursor, from_now: false, wait_ms: WAIT_MS, ..first };
        Ok(Self { gateway: gateway.clone(), caller, database, bucket: bucket.id, watch })
    }

    /// Turns the watch into a stream with one batch of events per long poll. The stream ends after its first error.
    fn into_stream<'a>(self) -> LocalBoxStream<'a, Result<Vec<Event>, RequestError>> {
        let batches = stream::try_unfold(self, |mut follower| async move {
            let node = follower.gateway.node();
            // Run the request in its own task, because the stream is not polled while its client is slow to read.
            // An unpolled request would not complete, and would keep counting against the limit on requests in flight.
            let task = actix_rt::spawn(async move {
                let events = follower.next_events().await?;
                Ok(Some((events, follower)))
            });
            // A task that has panicked or was cancelled is reported as `Restarted`.
            task.await.unwrap_or(Err(RequestError::Restarted { node }))
        });
        batches.boxed_local()
    }

    /// Waits for the next batch of events, and retries transient errors for up to `OUTAGE_MAX`.
    ///
    /// Fails if the database number no longer belongs to the watched bucket, or if the cursor has become stale although
    /// the bucket was not truncated.
    async fn next_events(&mut self) -> Result<Vec<Event>, RequestError> {
        let database = self.database;
        let began = Instant::now();
        loop {
            // The request's timeout must outlast the wait of the long poll.
            let timeout_ms = 2 * WAIT_MS;
            let outcome = self.gateway.ask(&self.caller, &self.watch, timeout_ms).await;
            if self.gateway.databases().get(&database).is_none_or(|bucket| bucket.name != self.watch.bucket) {
                let cause = format!("the bucket {} is no longer the Redis database {database}", self.watch.bucket);
                return Err(RequestError::NotServing { node: self.gateway.node(), cause });
            }
            match outcome {
                Ok(batch) => {
                    self.watch.cursor = batch.cursor;
                    let events =
                        batch.events.into_iter().map(|event| Event { database, key: event.key, kind: event.kind });
                    return Ok(events.collect());
                }
                Err(error @ RequestError::StaleCursor { .. }) => {
                    let default_timeout = 0;
                    let current = self.gateway.bucket(&self.watch.bucket, default_timeout).await?.id;
                    if current == self.bucket {
                        return Err(error);
                    }
                    // `FLUSHDB` has truncated the bucket, which gives it a new id. Every key in the bucket was written
                    // since then, so the watch starts over, and reports all keys.
                    self.bucket = current;
                    self.watch.cursor.clear();
                }
                Err(error) if error.is_retryable() && began.elapsed() < OUTAGE_MAX => sleep(RETRY_PAUSE).await,
                Err(error) => return Err(error),
            }
        }
    }
}
