//! An extension as the consumer of a change feed: each share of the bucket's partitions goes to one node.
//!
//! No lease is needed. A cursor is stored only after its events are handled, so any stored cursor is safe to resume from,
//! and two nodes that both take a share only repeat events.

use std::convert::Infallible;
use std::time::Duration;

use actix::{Actor, Context, Handler};
use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::failpoints::takeover;
use cartwheel::limits::N_DEFAULT;
use cartwheel::message::client::{Event, RequestError, Watch, WatchedKeys};
use futures::future::join_all;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::handle::NodeHandle;
use super::mailbox_proxy::MailboxProxy;

/// The shares of a feed, and so the most nodes that consume it. Each share reads all change logs in a catch-up.
pub const SHARES: u16 = 8;

/// The bucket of the stored cursors, with the keys `EXTENSION/BUCKET/SHARE`.
const CURSORS: &str = "feed-cursors";

/// The time between two looks at who has a share, two attempts, and two stored cursors.
const INTERVAL: Duration = Duration::from_secs(1);

/// An idle consumer stores its cursor at least this often, or the cursor would age.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);

/// Changes of a consumed bucket. The next message follows once the handler has ended; after an error, or on another
/// node after a failure, the same keys come again.
#[derive(Clone, Debug, actix::Message)]
#[rtype(result = "Result<(), RequestError>")]
pub struct Consumed {
    /// The share of the keys, below [`SHARES`].
    pub share: u16,
    /// True if all keys of the share follow: at the first start, after a truncation, or after more than the retention.
    /// No event tells of the keys that were deleted before.
    pub starts_over: bool,
    /// The latest state of each changed key.
    pub events: Vec<Event>,
}

pub(super) struct Consumer<A: Actor> {
    node: NodeHandle,
    bucket: String,
    mailbox: MailboxProxy<A>,
    turn: Mutex<()>,
}

impl<A: Actor<Context = Context<A>> + Handler<Consumed>> Consumer<A> {
    pub(super) async fn run(node: NodeHandle, bucket: String, mailbox: MailboxProxy<A>) -> Infallible {
        let consumer = Self { node, bucket, mailbox, turn: Mutex::new(()) };
        join_all((0..SHARES).map(|share| consumer.keep(share))).await.remove(0)
    }

    async fn keep(&self, share: u16) -> Infallible {
        let state = &self.mailbox.state;
        state.progressed(share, true);
        loop {
            sleep(INTERVAL).await;
            match self.consume(share).await {
                Ok(()) => state.progressed(share, true),
                Err(error) => state.failed_to_consume(share, error.to_string()),
            }
        }
    }

    fn has(&self, share: u16) -> bool {
        match takeover::stalled_node() {
            Some(stalled) => stalled != self.node.id(),
            None => self.node.data().gateway.is_worker(share.into()),
        }
    }

    /// Consumes a share from its stored cursor, for as long as the share belongs to this node.
    async fn consume(&self, share: u16) -> Result<(), RequestError> {
        if !self.has(share) {
            return Ok(());
        }
        let data = self.node.data();
        // The bucket of the cursors is created only for a bucket that exists: a restore needs an empty cluster.
        let retention = Duration::from_millis(data.key(&self.bucket, Bytes::new()).bucket().await?.feed_retention_ms);
        let key = Bytes::from(format!("{}/{}/{share}", self.mailbox.state.name, self.bucket));
        let keys = WatchedKeys { share: Some((share, SHARES)), ..WatchedKeys::default() };
        let cursor = self.stored_cursor(&key).await?;
        let mut watch = Watch { bucket: self.bucket.clone(), cursor, keys, from_now: false, limit: 256, wait_ms: 2000 };
        let mut store_at = Instant::now();
        while self.has(share) {
            let watched = match data.watch(&watch).await {
                Err(error @ RequestError::StaleCursor { .. }) if !watch.cursor.is_empty() => {
                    tracing::info!(extension = self.mailbox.state.name, share, %error, "a consumer starts over");
                    watch.cursor.clear();
                    continue;
                }
                watched => watched?,
            };
            let starts_over = watch.cursor.is_empty();
            if starts_over || !watched.events.is_empty() {
                self.mailbox.state.fell_behind(share);
                let _turn = self.turn.lock().await;
                let handled = self.mailbox.send(Consumed { share, starts_over, events: watched.events }).await;
                if takeover::take_resumed(self.node.id()) {
                    // As after a crash. From its own cursor, the consumer would repeat the events that it has missed, and
                    // so hide a stale write.
                    return Ok(());
                }
                handled??;
                store_at = store_at.min(Instant::now() + INTERVAL);
            }
            watch.cursor = watched.cursor;
            if Instant::now() >= store_at {
                let mut call = data.key(CURSORS, key.clone());
                call.may_stall = false;
                call.replace(watch.cursor.clone(), None, None).await?;
                store_at = Instant::now() + IDLE_INTERVAL.min(retention / 4);
            }
            self.mailbox.state.progressed(share, watched.is_caught_up);
        }
        Ok(())
    }

    async fn stored_cursor(&self, key: &Bytes) -> Result<Bytes, RequestError> {
        let data = self.node.data();
        match data.get(CURSORS, key.clone()).await {
            Err(RequestError::UnknownBucket { .. }) => {
                let default = Bucket::default_bucket(N_DEFAULT);
                let cursors = Bucket { name: CURSORS.to_owned(), ..default };
                data.create_bucket(cursors).await.map(|_| Bytes::new())
            }
            got => Ok(got?.values.pop().map(|cursor| cursor.value).unwrap_or_default()),
        }
    }
}
