//! Keyspace notifications, from the change feeds of the databases. No other channel exists.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::message::client::{EventKind, RequestError, Watch};
use cartwheel::redis::{Failure, Glob, Reply, printable};
use cartwheel_actors::{Caller, Gateway};
use futures::stream::{self, LocalBoxStream, StreamExt};
use tokio::time::{Instant, sleep};

use crate::errors;
use crate::shared::Shared;

/// Each event is compared with each subscription of its connection.
const SUBSCRIPTIONS_MAX: usize = 128;

/// After this time without a batch, the connection ends with an error.
const OUTAGE_MAX: Duration = Duration::from_secs(30);

/// The bytes of channels and messages that a connection compares with its subscriptions before other connections run.
const PIECE_LEN: usize = 32 * 1024;

const WAIT_MS: u32 = 5000;
const EVENTS: [&str; 3] = ["set", "del", "expired"];

/// A changed key, without its value.
type Event = (Bytes, EventKind);

#[derive(Default)]
pub struct Subscriptions<'a> {
    /// By whether it is a pattern, and its text.
    all: BTreeMap<(bool, Bytes), Subscription>,
    feeds: BTreeMap<u8, LocalBoxStream<'a, Result<Vec<Event>, RequestError>>>,
    /// The events that are not yet sent to all subscriptions, each with its database.
    pending: VecDeque<(u8, Event)>,
    /// Which of the first pending event's two channels is being sent, and the last subscription that has had it.
    position: (usize, Option<(bool, Bytes)>),
}

struct Subscription {
    pattern: Option<Glob>,
    databases: Vec<u8>,
}

impl<'a> Subscriptions<'a> {
    pub fn len(&self) -> usize {
        self.all.len()
    }

    /// Returns once every later write will be notified.
    pub async fn add(
        &mut self,
        shared: &'a Shared,
        caller: &Caller,
        name: &Bytes,
        is_pattern: bool,
    ) -> Result<Reply, Failure> {
        if self.len() >= SUBSCRIPTIONS_MAX {
            return Err(format!("ERR a connection has at most {SUBSCRIPTIONS_MAX} subscriptions: use a pattern").into());
        }
        let pattern = Some(Glob::new(name)?).filter(|_| is_pattern);
        let reaches = |database: &u8| {
            let space = format!("__keyspace@{database}__:");
            let mut events = EVENTS.iter().map(|event| format!("__keyevent@{database}__:{event}"));
            match &pattern {
                Some(pattern) => {
                    pattern.allows_prefix(space.as_bytes()) || events.any(|own| pattern.matches(own.as_bytes()))
                }
                None => name.starts_with(space.as_bytes()) || events.any(|own| own == *name),
            }
        };
        let mut databases = shared.gateway.databases();
        databases.retain(|database, _| reaches(database));
        if databases.is_empty() {
            return Err(format!("ERR no message would come on '{}': the only channels are __keyspace@DB__:KEY, and __keyevent@DB__: with set, del or expired, for a database DB that has a bucket", printable(name)).into());
        }
        let mut feeds = BTreeMap::new();
        for (database, bucket) in databases.iter().filter(|(database, _)| !self.feeds.contains_key(*database)) {
            feeds.insert(
                *database,
                follow(&shared.gateway, caller.clone(), *database, bucket).await.map_err(errors::of_read)?,
            );
        }
        self.feeds.append(&mut feeds);
        let databases = databases.into_keys().collect();
        self.all.insert((is_pattern, Bytes::copy_from_slice(name)), Subscription { pattern, databases });
        Ok(self.confirmation(if is_pattern { "psubscribe" } else { "subscribe" }, Some(name.clone())))
    }

    /// Without names, removes all channels or all patterns.
    pub fn remove(&mut self, mut names: Vec<Bytes>, is_pattern: bool) -> Vec<Reply> {
        let command = if is_pattern { "punsubscribe" } else { "unsubscribe" };
        if names.is_empty() {
            names.extend(self.all.keys().filter(|(own, _)| *own == is_pattern).map(|(_, name)| name.clone()));
        }
        let mut replies = Vec::from_iter(names.is_empty().then(|| self.confirmation(command, None)));
        for name in names {
            self.all.remove(&(is_pattern, name.clone()));
            replies.push(self.confirmation(command, Some(name)));
        }
        self.feeds.retain(|database, _| self.all.values().any(|own| own.databases.contains(database)));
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
        let names = self.all.keys().map(|(_, name)| name.len());
        names.chain(self.pending.iter().map(|(_, (key, _))| key.len())).sum()
    }

    /// The next piece of messages, which may be empty. The feeds are read only once all earlier events are sent.
    pub fn poll(&mut self, task: &mut Context<'_>) -> Poll<Result<Vec<Reply>, Failure>> {
        if self.has_pending() {
            return Poll::Ready(Ok(self.next_piece()));
        }
        let mut has_batch = false;
        for (database, feed) in &mut self.feeds {
            if let Poll::Ready(Some(events)) = feed.poll_next_unpin(task) {
                has_batch = true;
                self.pending.extend(events.map_err(errors::of_read)?.into_iter().map(|event| (*database, event)));
            }
        }
        if has_batch { Poll::Ready(Ok(self.next_piece())) } else { Poll::Pending }
    }

    fn next_piece(&mut self) -> Vec<Reply> {
        let mut messages = Vec::new();
        let mut compared = 0;
        while let Some((database, event)) = self.pending.front() {
            let (first_channel, mut last) = std::mem::take(&mut self.position);
            for (at, (channel, message)) in published(*database, event).iter().enumerate().skip(first_channel) {
                let start = last.take().map_or(Bound::Unbounded, Bound::Excluded);
                for (id @ (_, name), subscription) in self.all.range((start, Bound::Unbounded)) {
                    messages.extend(subscription.message(name, channel, message));
                    compared += name.len() + channel.len() + message.len();
                    if compared >= PIECE_LEN {
                        self.position = (at, Some(id.clone()));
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
    fn message(&self, name: &Bytes, channel: &Bytes, message: &Bytes) -> Option<Reply> {
        let head = match &self.pattern {
            Some(pattern) => pattern.matches(channel).then(|| vec!["pmessage".into(), name.clone()])?,
            None => (name == channel).then(|| vec!["message".into()])?,
        };
        Some(Reply::Push(head.into_iter().chain([channel.clone(), message.clone()]).map(Reply::Bulk).collect()))
    }
}

/// The channels of an event, each with its message.
fn published(database: u8, (key, kind): &Event) -> [(Bytes, Bytes); 2] {
    let event = match kind {
        EventKind::Put => "set",
        EventKind::Delete => "del",
        EventKind::Expire => "expired",
    };
    let space = [format!("__keyspace@{database}__:").as_bytes(), key].concat();
    [(space.into(), event.into()), (format!("__keyevent@{database}__:{event}").into(), key.clone())]
}

async fn follow<'a>(
    gateway: &'a Gateway,
    caller: Caller,
    database: u8,
    bucket: &Bucket,
) -> Result<LocalBoxStream<'a, Result<Vec<Event>, RequestError>>, RequestError> {
    let first = Watch { bucket: bucket.name.clone(), from_now: true, limit: 100, ..Watch::default() };
    let cursor = gateway.ask(&caller, &first, 3000).await?.cursor;
    let state = (gateway.clone(), caller, bucket.id, Watch { cursor, from_now: false, wait_ms: WAIT_MS, ..first });
    let batches = stream::try_unfold(state, move |(gateway, caller, mut id, mut watch)| async move {
        // A task of its own ends the request even while the connection does not poll, so no credit waits for a slow client.
        let node = gateway.node();
        let batch = actix_rt::spawn(async move {
            let began = Instant::now();
            loop {
                let outcome = gateway.ask(&caller, &watch, 2 * WAIT_MS).await;
                if gateway.databases().get(&database).is_none_or(|bucket| bucket.name != watch.bucket) {
                    let cause = format!("the bucket {} is no longer the Redis database {database}", watch.bucket);
                    return Err(RequestError::NotServing { node, cause });
                }
                match outcome {
                    Ok(batch) => {
                        return Ok(Some((
                            batch.events.into_iter().map(|event| (event.key, event.kind)).collect(),
                            (gateway, caller, id, Watch { cursor: batch.cursor, ..watch }),
                        )));
                    }
                    // After FLUSHDB, all keys are new.
                    Err(error @ RequestError::StaleCursor { .. }) => {
                        id = Some(gateway.bucket(&watch.bucket, 0).await?.id).filter(|new| *new != id).ok_or(error)?;
                        watch.cursor.clear();
                    }
                    Err(error) if error.is_worth_a_retry() && began.elapsed() < OUTAGE_MAX => {
                        sleep(Duration::from_millis(250)).await
                    }
                    Err(error) => return Err(error),
                }
            }
        });
        batch.await.unwrap_or(Err(RequestError::Restarted { node }))
    });
    Ok(batches.boxed_local())
}
