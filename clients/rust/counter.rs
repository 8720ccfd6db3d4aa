//! Handle for one key of a bucket of counters.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use cartwheel_wire::message::client::{QuorumOptions, Update};

use crate::error::Error;
use crate::get::Get;
use crate::object::Written;
use crate::options::{awaited, write_options};
use crate::put::Put;
use crate::shared::Target;

/// A signed 64-bit counter, whose concurrent increments all count.
#[derive(Clone, Debug)]
pub struct Counter {
    target: Target,
    key: Bytes,
}

/// An increment of a counter. Await it, or call [`send`](Self::send).
///
/// An increment counts at most once: the client retries it only after a refusal that wrote nothing. After an error whose
/// [outcome is unknown](Error::outcome_is_unknown), the increment may have counted, and another one may count twice.
#[derive(Clone, Debug)]
#[must_use = "nothing is written until it is awaited"]
pub struct Increment {
    put: Put,
    options: QuorumOptions,
    timeout: Option<Duration>,
}

write_options!(Increment);
awaited!(Increment => Result<Written, Error>);

impl Counter {
    pub(crate) fn new(target: Target, key: Bytes) -> Self {
        Self { target, key }
    }

    /// Adds a number, which may be negative.
    pub fn add(&self, delta: i64) -> Increment {
        let (target, key) = (self.target.clone(), self.key.clone());
        Increment {
            put: Put::of_update(target, key, Bytes::new(), Update::Increment(delta)),
            options: QuorumOptions::default(),
            timeout: None,
        }
    }

    /// Merges the encoded increments of a lost node, as `cartwheel salvage` does.
    #[doc(hidden)]
    pub fn merge(&self, increments: Bytes) -> Put {
        Put::of_update(self.target.clone(), self.key.clone(), increments, Update::MergeIncrements)
    }

    /// Reads the total; zero if the key does not exist.
    ///
    /// Concurrent increments can take a total beyond 64 bits. The error is then [`Error::Codec`], and a
    /// [`get`](crate::Bucket::get) of the key returns the exact total as decimal text.
    pub async fn get(&self) -> Result<i64, Error> {
        let object = Get::new(self.target.clone(), self.key.clone()).send().await?;
        let Some(text) = object.value()? else {
            return Ok(0);
        };
        let total = String::from_utf8_lossy(text).parse::<i64>();
        total.map_err(|cause| Error::Codec { cause: Arc::new(cause) })
    }
}

impl Increment {
    /// Sets the time to live. A counter expires as a whole, this long after its first increment.
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.put = self.put.ttl(ttl);
        self
    }

    /// Sets the time at which a new counter expires, in place of a time to live.
    pub fn expires_at(mut self, time: SystemTime) -> Self {
        self.put = self.put.expires_at(time);
        self
    }

    /// Keeps a new counter even if its bucket has a time to live.
    pub fn no_expiry(mut self) -> Self {
        self.put = self.put.no_expiry();
        self
    }

    /// Sends the increment, like `.await` but without its allocation.
    pub async fn send(self) -> Result<Written, Error> {
        self.put.with_options(self.options, self.timeout).send().await
    }
}
