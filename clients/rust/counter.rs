//! Handle for one key of a bucket of counters.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{
    Expiry, ItemAction, ItemFailure, Operation, QuorumOptions, RequestError, Transact, TransactItem,
};
use cartwheel_wire::version::RequestId;

use crate::error::Error;
use crate::get::Get;
use crate::key_call::KeyCall;
use crate::object::{Context, Written};
use crate::options::{awaited, expiry_options, write_options};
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
/// In a linearizable bucket the client also retries after a lost reply, which the bucket deduplicates.
#[derive(Clone, Debug)]
#[must_use = "nothing is written until it is awaited"]
pub struct Increment {
    counter: Counter,
    operation: Operation,
    expiry: Option<Expiry>,
    options: QuorumOptions,
    timeout: Option<Duration>,
    request_id: Option<RequestId>,
}

write_options!(Increment);
expiry_options!(Increment: "a new counter, which expires as a whole");
awaited!(Increment => Result<Incremented, Error>);

/// An acknowledged increment.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Incremented {
    /// The total with this increment, as a read quorum saw it, capped at the range of `i64`. Concurrent increments may
    /// get the same total, unless the bucket is linearizable.
    pub total: i64,
    /// The context and the explain events.
    pub written: Written,
}

impl Counter {
    pub(crate) fn new(target: Target, key: Bytes) -> Self {
        Self { target, key }
    }

    /// Adds a number, which may be negative.
    pub fn add(&self, delta: i64) -> Increment {
        self.increment(Operation::Increment(delta))
    }

    /// Merges the encoded increments of a lost node, as `cartwheel salvage` does. The result has no total.
    #[doc(hidden)]
    pub fn merge(&self, increments: Bytes) -> Increment {
        self.increment(Operation::MergeIncrements(increments))
    }

    fn increment(&self, operation: Operation) -> Increment {
        Increment {
            counter: self.clone(),
            operation,
            expiry: None,
            options: QuorumOptions::default(),
            timeout: None,
            request_id: None,
        }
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
    /// Refuses the increment with [`BoundExceeded`](crate::RequestError::BoundExceeded) if the total would pass this bound:
    /// a maximum, or a minimum for a negative number. The bucket must be linearizable.
    pub fn bound(mut self, bound: i64) -> Self {
        if let Operation::Increment(delta) | Operation::IncrementWithin { delta, .. } = self.operation {
            self.operation = Operation::IncrementWithin { delta, bound };
        }
        self
    }

    /// Sets the id of the increment, so that you can retry it yourself, even after your process restarts: within ten
    /// minutes it counts once, and each retry gets the same total. The bucket must be linearizable.
    ///
    /// Such an increment is a [transaction](crate::Client::transact) of one item. It takes three times as long, and its
    /// result has no context.
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.request_id = Some(id);
        self
    }

    /// Sends the increment as a transaction of one item, and reports a failed item as a plain increment would.
    async fn send_as_transaction(
        self,
        request: RequestId,
        delta: i64,
        bound: Option<i64>,
    ) -> Result<Incremented, Error> {
        let Counter { target, key } = self.counter;
        let action = ItemAction::Increment { delta, bound };
        let item =
            TransactItem { bucket: target.bucket.to_string(), key, condition: None, action, expiry: self.expiry };
        let mut outcome =
            target.shared.transact(Transact { items: vec![item], request }, target.time(self.timeout)).await;
        if let Err(Error::Refused { refusal, .. }) = &mut outcome {
            match *refusal {
                RequestError::TransactionFailed { failure: ItemFailure::BoundExceeded { total }, .. } => {
                    let bound = bound.unwrap_or(if delta < 0 { i64::MIN } else { i64::MAX });
                    *refusal = RequestError::BoundExceeded { total, delta, bound };
                }
                RequestError::TransactionFailed { .. } => *refusal = RequestError::NotAnInteger,
                _ => {}
            }
        }
        let result = outcome?.pop();
        let version = result.map(|result| result.version);
        let written = Written { context: Context::default(), explain: None, found: 0, in_doubt: false, version };
        Ok(Incremented { total: result.and_then(|result| result.total).unwrap_or(0), written })
    }

    /// Sends the increment, like `.await` but without its allocation.
    pub async fn send(self) -> Result<Incremented, Error> {
        match (self.request_id, &self.operation) {
            (Some(id), &Operation::Increment(delta)) => return self.send_as_transaction(id, delta, None).await,
            (Some(id), &Operation::IncrementWithin { delta, bound }) => {
                return self.send_as_transaction(id, delta, Some(bound)).await;
            }
            _ => {}
        }
        let call = KeyCall::begin(self.counter.target, self.counter.key, self.options, self.timeout);
        let (written, total) = call.put(self.operation, self.expiry).await?;
        Ok(Incremented { total: total.unwrap_or(0), written })
    }
}
