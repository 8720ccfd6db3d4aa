//! An extension as the consumer of a change feed or a history: each share goes to one node. A share of a feed is a part of
//! the bucket's partitions, and a history is one share.
//!
//! No lease is needed. A cursor is stored only after its events are handled, so any stored cursor is safe to resume from,
//! and two nodes that both take a share only repeat events.

use std::convert::Infallible;
use std::marker::PhantomData;
use std::time::Duration;

use actix::{Actor, Context, Handler};
use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::consensus::cdc::HistoryCursor;
use cartwheel::failpoints::takeover;
use cartwheel::key::BucketId;
use cartwheel::limits::N_DEFAULT;
use cartwheel::message::client::{Event, HistoryRead, KeyChange, RequestError, Watch, WatchedKeys};
use futures::future::join_all;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::data::Data;
use super::handle::NodeHandle;
use super::mailbox_proxy::MailboxProxy;
use crate::server::KeyCall;

/// The shares of a feed, and so the most nodes that consume it. Each share reads all change logs in a catch-up.
pub const SHARES: u16 = 8;

/// The bucket of the stored cursors, with the keys `EXTENSION/BUCKET/SHARE` and `EXTENSION/BUCKET/history`.
const CURSORS: &str = "feed-cursors";

/// The time between two looks at who has a share, two attempts, and two stored cursors.
const INTERVAL: Duration = Duration::from_secs(1);

/// An idle consumer stores its cursor at least this often, or the cursor would age.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);

/// The pause between two reads of a history that has had no change.
const POLL_PAUSE: Duration = Duration::from_millis(100);

/// The most events or changes of one message.
const BATCH_LEN_MAX: u32 = 256;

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

/// Changes from the history of a consumed bucket. The next message follows once the handler has ended; after an error, or
/// on another node after a failure, the same changes come again.
#[derive(Clone, Debug, actix::Message)]
#[rtype(result = "Result<(), RequestError>")]
pub struct ConsumedHistory {
    /// The id of the history. Positions begin again in a new history, such as the one after a truncation.
    pub history: BucketId,
    /// The changes in the order of their positions, which for each key is the order in which they took effect.
    pub changes: Vec<KeyChange>,
}

/// A message for a consuming actor, with the way in which the message is read.
pub(super) trait Source: actix::Message<Result = Result<(), RequestError>> + Send + Sized + 'static {
    const SHARES: u16;
    /// Whether cursors are stored with strict quorums, because the loss of a cursor could hide missed changes.
    const IS_STRICT: bool;

    fn retention_ms(bucket: &Bucket) -> u64;

    /// The last part of the key of a share's cursor.
    fn cursor_name(share: u16) -> String;

    /// Reads the batch after a cursor, which is empty at the first start. Waits a little if there is no change.
    async fn read(share: &Share<'_>, cursor: Bytes) -> Result<Batch<Self>, RequestError>;
}

pub(super) struct Share<'a> {
    data: &'a Data,
    extension: &'static str,
    bucket: &'a str,
    index: u16,
}

pub(super) struct Batch<M> {
    message: Option<M>,
    cursor: Bytes,
    is_caught_up: bool,
}

impl Source for Consumed {
    const SHARES: u16 = SHARES;
    const IS_STRICT: bool = false;

    fn retention_ms(bucket: &Bucket) -> u64 {
        bucket.feed_retention_ms
    }

    fn cursor_name(share: u16) -> String {
        share.to_string()
    }

    async fn read(share: &Share<'_>, cursor: Bytes) -> Result<Batch<Self>, RequestError> {
        let keys = WatchedKeys { share: Some((share.index, SHARES)), ..WatchedKeys::default() };
        let bucket = share.bucket.to_owned();
        let mut watch = Watch { bucket, cursor, keys, from_now: false, limit: BATCH_LEN_MAX, wait_ms: 2000 };
        let watched = match share.data.watch(&watch).await {
            Err(error @ RequestError::StaleCursor { .. }) if !watch.cursor.is_empty() => {
                tracing::info!(extension = share.extension, share = share.index, %error, "a consumer starts over");
                watch.cursor.clear();
                share.data.watch(&watch).await?
            }
            watched => watched?,
        };
        let consumed = Self { share: share.index, starts_over: watch.cursor.is_empty(), events: watched.events };
        let message = (consumed.starts_over || !consumed.events.is_empty()).then_some(consumed);
        Ok(Batch { message, cursor: watched.cursor, is_caught_up: watched.is_caught_up })
    }
}

impl Source for ConsumedHistory {
    const SHARES: u16 = 1;
    const IS_STRICT: bool = true;

    fn retention_ms(bucket: &Bucket) -> u64 {
        bucket.history_ms
    }

    fn cursor_name(_: u16) -> String {
        "history".to_owned()
    }

    async fn read(share: &Share<'_>, cursor: Bytes) -> Result<Batch<Self>, RequestError> {
        let (bucket, is_first) = (share.bucket.to_owned(), cursor.is_empty());
        let read = HistoryRead { bucket, cursor, limit: BATCH_LEN_MAX, ..HistoryRead::default() };
        let page = share.data.ask(read).await?;
        let history = HistoryCursor::decode(&page.cursor)?.history;
        let Some(oldest) = page.changes.first() else {
            if page.is_caught_up && !is_first {
                sleep(POLL_PAUSE).await;
            }
            return Ok(Batch { message: None, cursor: page.cursor, is_caught_up: page.is_caught_up });
        };
        if is_first {
            // The start is stored before any change is handled. Otherwise a handler that fails from the start would
            // begin each attempt at the oldest change that the retention has left.
            let cursor = HistoryCursor::at_position(history, oldest.position).encode();
            return Ok(Batch { message: None, cursor, is_caught_up: false });
        }
        let message = Some(Self { history, changes: page.changes });
        Ok(Batch { message, cursor: page.cursor, is_caught_up: page.is_caught_up })
    }
}

pub(super) struct Consumer<A: Actor, M> {
    node: NodeHandle,
    bucket: String,
    mailbox: MailboxProxy<A>,
    turn: Mutex<()>,
    source: PhantomData<M>,
}

impl<A: Actor<Context = Context<A>> + Handler<M>, M: Source> Consumer<A, M> {
    pub(super) async fn run(node: NodeHandle, bucket: String, mailbox: MailboxProxy<A>) -> Infallible {
        let consumer = Self { node, bucket, mailbox, turn: Mutex::new(()), source: PhantomData };
        join_all((0..M::SHARES).map(|share| consumer.keep(share))).await.remove(0)
    }

    async fn keep(&self, share: u16) -> Infallible {
        let state = &self.mailbox.state;
        state.progressed(share, true);
        let mut log_at = Instant::now();
        loop {
            sleep(INTERVAL).await;
            match self.consume(share).await {
                Ok(()) => state.progressed(share, true),
                Err(error @ RequestError::NotInHistory { .. }) => {
                    let key = self.cursor_key(share);
                    let cause = format!(
                        "{error}; to skip the missed changes, reset the cursor with `cartwheel delete {CURSORS} {key}`"
                    );
                    if Instant::now() >= log_at {
                        tracing::error!(extension = state.name, cause, "a consumer can't go on in its history");
                        log_at = Instant::now() + IDLE_INTERVAL;
                    }
                    state.failed_to_consume(share, cause);
                }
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
        let (data, state) = (self.node.data(), &self.mailbox.state);
        // The bucket of the cursors is created only for a bucket that exists: a restore needs an empty cluster.
        let bucket = data.key(&self.bucket, Bytes::new()).bucket().await?;
        let retention = Duration::from_millis(M::retention_ms(&bucket));
        let own = Share { data, extension: state.name, bucket: &self.bucket, index: share };
        let mut cursor = self.stored_cursor(share).await?;
        let mut store_at = Instant::now();
        while self.has(share) {
            let batch = M::read(&own, cursor).await?;
            if let Some(message) = batch.message {
                state.fell_behind(share);
                let _turn = self.turn.lock().await;
                let handled = self.mailbox.send(message).await;
                if takeover::take_resumed(self.node.id()) {
                    // As after a crash. From its own cursor, the consumer would repeat the events that it has missed, and
                    // so hide a stale write.
                    return Ok(());
                }
                handled??;
                store_at = store_at.min(Instant::now() + INTERVAL);
            }
            cursor = batch.cursor;
            if Instant::now() >= store_at {
                self.cursor_call(share).replace(cursor.clone(), None, None).await?;
                store_at = Instant::now() + IDLE_INTERVAL.min(retention / 4);
            }
            state.progressed(share, batch.is_caught_up);
        }
        Ok(())
    }

    fn cursor_key(&self, share: u16) -> String {
        format!("{}/{}/{}", self.mailbox.state.name, self.bucket, M::cursor_name(share))
    }

    fn cursor_call(&self, share: u16) -> KeyCall<'_> {
        let mut call = self.node.data().key(CURSORS, self.cursor_key(share).into());
        call.may_stall = false;
        call.options.strict = M::IS_STRICT;
        call
    }

    async fn stored_cursor(&self, share: u16) -> Result<Bytes, RequestError> {
        match self.cursor_call(share).get(Bytes::new(), None).await {
            Err(RequestError::UnknownBucket { .. }) => {
                let default = Bucket::default_bucket(N_DEFAULT);
                let cursors = Bucket { name: CURSORS.to_owned(), ..default };
                self.node.data().create_bucket(cursors).await.map(|_| Bytes::new())
            }
            got => Ok(got?.values.pop().map(|cursor| cursor.value).unwrap_or_default()),
        }
    }
}
