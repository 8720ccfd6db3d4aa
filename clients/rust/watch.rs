//! The change feed of a bucket.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{EventKind, Watch as WatchMessage, Watched};
use futures::stream::{BoxStream, StreamExt, try_unfold};
use tokio::time::{Instant, sleep};

use crate::error::Error;
use crate::object::Object;
use crate::shared::Target;

pub(crate) const HEARTBEAT: Duration = Duration::from_secs(5);
const HEARTBEAT_MAX: Duration = Duration::from_secs(50);
pub(crate) const OUTAGE_MAX: Duration = Duration::from_secs(60);
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A watch of a bucket with a change feed, from [`Bucket::watch`](crate::Bucket::watch). It reads all keys, and then
/// reports the latest state of each key that changes, at least once.
///
/// ```no_run
/// # async fn example(prices: cartwheel_client::Bucket) -> Result<(), cartwheel_client::Error> {
/// let mut watch = prices.watch().prefix("fruit/");
/// loop {
///     for event in watch.next().await?.events {
///         println!("{} {:?}: {:?}", event.kind, event.key, event.object.values);
///     }
/// }
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "nothing is watched until a batch is awaited"]
pub struct Watch {
    target: Target,
    pub(crate) message: WatchMessage,
    outage_max: Duration,
}

/// One batch of a watch. A batch without events is a heartbeat.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Changes {
    /// At most one event for each key.
    pub events: Vec<Event>,
    /// The position after these events. Store it once they are handled, also from a heartbeat: a cursor ages.
    pub cursor: Bytes,
    /// Whether the watch has no backlog.
    pub is_caught_up: bool,
    /// Whether the watch has yet to read keys that existed at its start.
    pub has_unread_keys: bool,
}

/// The latest state of a key.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Event {
    /// The key.
    pub key: Bytes,
    /// Whether the key has a value, and if not, why.
    pub kind: EventKind,
    /// What a get of the key has returned.
    pub object: Object,
}

impl Watch {
    pub(crate) fn new(target: Target) -> Self {
        let message = WatchMessage { bucket: target.bucket.to_string(), ..WatchMessage::default() };
        Self { target, message, outage_max: OUTAGE_MAX }.heartbeat(HEARTBEAT)
    }

    /// Watches only the keys that begin with a prefix.
    pub fn prefix(mut self, prefix: impl AsRef<[u8]>) -> Self {
        self.message.keys.prefix = Bytes::copy_from_slice(prefix.as_ref());
        self.message.keys.is_key = false;
        self
    }

    /// Watches only one key.
    pub fn key(self, key: impl AsRef<[u8]>) -> Self {
        let mut watch = self.prefix(key);
        watch.message.keys.is_key = true;
        watch
    }

    /// Divides the partitions among `count` readers, of which this is the one with `index`, from 0.
    pub fn share(mut self, index: u16, count: u16) -> Self {
        self.message.keys.share = Some((index, count));
        self
    }

    /// Resumes after a batch of a watch of the same keys. An empty cursor starts over.
    pub fn cursor(mut self, cursor: impl Into<Bytes>) -> Self {
        self.message.cursor = cursor.into();
        self
    }

    /// Leaves out the keys that exist already: only writes that begin after the first batch are certain to be reported.
    pub fn from_now(mut self) -> Self {
        self.message.from_now = true;
        self
    }

    /// Sets the most events of a batch, up to 1000.
    pub fn limit(mut self, limit: u32) -> Self {
        self.message.limit = limit;
        self
    }

    /// Sets the longest wait for a batch: 5 s by default, and at most 50 s. A node counts as failed after this wait
    /// plus the attempt timeout. With zero, a watch that is caught up has reported all acknowledged writes.
    pub fn heartbeat(mut self, heartbeat: Duration) -> Self {
        self.message.wait_ms = heartbeat.min(HEARTBEAT_MAX).as_millis() as u32;
        self
    }

    /// Sets how long the watch retries while no node can serve it: a minute by default.
    pub fn outage_max(mut self, outage_max: Duration) -> Self {
        self.outage_max = outage_max;
        self
    }

    /// Waits for the next batch, from any node. After an error or a cancellation, the next call misses nothing.
    ///
    /// After the refusal `StaleCursor`, discard what the events have built, and start over with an empty cursor.
    pub async fn next(&mut self) -> Result<Changes, Error> {
        let mut failing_since = None;
        let Watched { events, cursor, is_caught_up, has_unread_keys } = loop {
            let time = self.target.time(None).waiting(Duration::from_millis(self.message.wait_ms.into()));
            match self.target.exchange().ask(&self.message, time).await {
                Err(error)
                    if error.is_transient()
                        && failing_since.get_or_insert_with(Instant::now).elapsed() < self.outage_max =>
                {
                    sleep(RETRY_PAUSE).await;
                }
                outcome => break outcome?,
            }
        };
        self.message.cursor = cursor.clone();
        let events =
            events.into_iter().map(|event| Event { key: event.key, kind: event.kind, object: event.state.into() });
        Ok(Changes { events: events.collect(), cursor, is_caught_up, has_unread_keys: has_unread_keys == Some(true) })
    }

    /// Streams the batches of [`next`](Self::next). The stream ends only with an error.
    pub fn batches(self) -> BoxStream<'static, Result<Changes, Error>> {
        try_unfold(self, |mut watch| async move { Ok(Some((watch.next().await?, watch))) }).boxed()
    }
}
