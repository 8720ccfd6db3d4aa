//! The history of a bucket.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use cartwheel_wire::message::client::{ChangeCause, HistoryPage, HistoryRead, KeyChange};
use tokio::time::{Instant, sleep};

use crate::error::Error;
use crate::object::Value;
use crate::shared::Target;
use crate::watch::{OUTAGE_MAX, RETRY_PAUSE};

/// The pause between two reads of a history that has had no change.
const POLL_PAUSE: Duration = Duration::from_millis(100);

/// A reader of a bucket's history, from [`Bucket::history`](crate::Bucket::history). It gets every change once, and the
/// changes of each key in order.
///
/// ```no_run
/// # async fn example(orders: cartwheel_client::Bucket) -> Result<(), cartwheel_client::Error> {
/// let mut history = orders.history().key("order:7");
/// loop {
///     for change in history.next().await?.changes {
///         println!("{:?}: {:?} became {:?}", change.time, change.old, change.new);
///     }
/// }
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "nothing is read until a batch is awaited"]
pub struct History {
    target: Target,
    message: HistoryRead,
    outage_max: Duration,
    is_idle: bool,
}

/// One batch of a history, which may be empty.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct HistoryBatch {
    /// The changes, in the order of their positions.
    pub changes: Vec<Change>,
    /// The position after these changes. Store it once they are handled, also from an empty batch.
    pub cursor: Bytes,
    /// Whether the reader has reached the end of the history, which a change joins shortly after its write.
    pub is_caught_up: bool,
}

/// One change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// Rises from change to change within a history.
    pub position: (u64, u32),
    /// The cluster time of the change. All changes of a transaction have the same time.
    pub time: SystemTime,
    /// The key.
    pub key: Bytes,
    /// A write, a transaction or an expiry.
    pub cause: ChangeCause,
    /// The value before the change.
    pub old: Option<Value>,
    /// The version of the old value; 0 without one.
    pub old_version: u64,
    /// The value after the change.
    pub new: Option<Value>,
    /// The version of the new value; 0 without one.
    pub new_version: u64,
}

impl From<KeyChange> for Change {
    fn from(change: KeyChange) -> Self {
        Self {
            position: change.position,
            time: UNIX_EPOCH.checked_add(Duration::from_millis(change.time_ms)).unwrap_or(UNIX_EPOCH),
            key: change.key,
            cause: change.cause,
            old: change.old.map(Value::from),
            old_version: change.old_version,
            new: change.new.map(Value::from),
            new_version: change.new_version,
        }
    }
}

impl History {
    pub(crate) fn new(target: Target) -> Self {
        let message = HistoryRead { bucket: target.bucket.to_string(), ..HistoryRead::default() };
        Self { target, message, outage_max: OUTAGE_MAX, is_idle: false }
    }

    /// Resumes after a batch. An empty cursor starts over.
    pub fn cursor(mut self, cursor: impl Into<Bytes>) -> Self {
        self.message.cursor = cursor.into();
        self
    }

    /// Leaves out the changes before a time. Without a cursor, a time before the retention is refused.
    pub fn since(mut self, time: SystemTime) -> Self {
        let since_1970 = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        self.message.from_ms = u64::try_from(since_1970.as_millis()).unwrap_or(u64::MAX).max(1);
        self
    }

    /// Leaves out the changes of all other keys. The nodes still read the whole history.
    pub fn key(mut self, key: impl AsRef<[u8]>) -> Self {
        self.message.key = Some(Bytes::copy_from_slice(key.as_ref()));
        self
    }

    /// Sets the most changes of a batch, up to 1000.
    pub fn limit(mut self, limit: u32) -> Self {
        self.message.limit = limit;
        self
    }

    /// Sets how long the reader retries while no node can serve it: a minute by default.
    pub fn outage_max(mut self, outage_max: Duration) -> Self {
        self.outage_max = outage_max;
        self
    }

    /// Reads the next batch from any node, after a pause if the last one was empty and caught up. After an error or a
    /// cancellation, the next call misses nothing. The refusal `NotInHistory` says that changes are missing.
    pub async fn next(&mut self) -> Result<HistoryBatch, Error> {
        if self.is_idle {
            sleep(POLL_PAUSE).await;
        }
        let began = Instant::now();
        let HistoryPage { changes, cursor, is_caught_up } = loop {
            // A read from a time searches the segments one after the other, which takes long between distant nodes.
            let time = self.target.time(None).waiting(began.elapsed().min(self.outage_max / 4));
            match self.target.exchange().ask(&self.message, time).await {
                Err(error) if error.is_transient() && began.elapsed() < self.outage_max => sleep(RETRY_PAUSE).await,
                outcome => break outcome?,
            }
        };
        self.message.cursor = cursor.clone();
        self.is_idle = is_caught_up && changes.is_empty();
        Ok(HistoryBatch { changes: changes.into_iter().map(Change::from).collect(), cursor, is_caught_up })
    }
}
