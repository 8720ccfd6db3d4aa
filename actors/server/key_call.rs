//! One operation on a key through the gateway. The node acts as a client library here: it stamps writes, derives their
//! request ids, and sends further rounds, but only while the real client waits.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::{Bucket, ValueType};
use cartwheel::coordination::KeyRequest;
use cartwheel::coordination::retries::{Idempotency, RetryOverride, RetryPolicy};
use cartwheel::failpoints::{self, PlantedBug, takeover};
use cartwheel::message::client::{
    ClientReply, Condition, Delete, Deleted, ErrorKind, Expiry, Get, Got, MapUpdate, Operation, Part, Put, PutDone,
    QuorumOptions, RequestError, Sibling, Store,
};
use cartwheel::node::NodeId;
use cartwheel::time::WallTime;
use cartwheel::version::ConflictRule;
use cartwheel::version::{Attributes, Issued, RequestId, Stamp, write_id};
use tokio::time::Instant;

use super::Gateway;
use crate::auth::Caller;
use crate::runtime::{Reservation, retry};

/// The most rounds of an operation whose key others keep changing.
const ROUNDS_MAX: usize = 8;

const BACKOFF_MAX: Duration = Duration::from_millis(20);

/// An operation on a key, from [`Gateway::key`]. All its requests share one timeout.
pub struct KeyCall<'a> {
    /// Overrides of the bucket's quorums.
    pub options: QuorumOptions,
    /// The client's timestamp of a write, which the node never changes. With `None`, the node stamps the write.
    pub time: Option<WallTime>,
    /// An id that the client repeats with its retries. A node can't tell the first attempt, so each counts as a retry.
    pub idempotency_key: Option<RequestId>,
    /// Whether a remote client has stopped waiting, and may have written a later value since.
    pub has_left: Option<&'a dyn Fn() -> bool>,
    /// Whether the operation has passed the rate limit. It takes one token, or its read could starve its write.
    pub has_token: bool,
    /// The memory to which the replies are added; by default, the call's own.
    pub held: Arc<Reservation>,
    /// Whether the simulator's takeover may stall the call's write, as it does those of extensions.
    pub(crate) may_stall: bool,
    gateway: &'a Gateway,
    caller: &'a Caller,
    bucket: String,
    key: Bytes,
    /// Only the waits for the cluster count, so a slow upload does not shorten the timeout.
    remaining: Duration,
}

/// Why an operation on a key has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The error of the last request. Its kind says whether a write may have been applied.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The error of a second round, after a first round that may have been applied.
    #[error(transparent)]
    InDoubt(RequestError),
    /// Nothing was written, since the client has left.
    #[error("the client has closed the connection: keep it open until the response")]
    ClientLeft,
    /// An expiry can't be changed, since the key has several values.
    #[error("the key has {0} siblings: merge them first")]
    Siblings(usize),
    /// An operation that acts on what each attempt finds has an idempotency key.
    #[error("this operation has no idempotency key, since a retry would be applied again")]
    NotIdempotent,
}

impl KeyError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Request(error) => error.kind(),
            Self::InDoubt(_) => ErrorKind::OutcomeUnknown,
            Self::Siblings(_) => ErrorKind::Conflict,
            Self::ClientLeft | Self::NotIdempotent => ErrorKind::FixRequest,
        }
    }
}

impl From<KeyError> for RequestError {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Request(error) => error,
            error => Self::Other { kind: error.kind(), message: error.to_string() },
        }
    }
}

impl<'a> KeyCall<'a> {
    pub(super) fn new(gateway: &'a Gateway, caller: &'a Caller, bucket: String, key: Bytes, timeout: Duration) -> Self {
        let options = QuorumOptions::default();
        Self {
            options,
            time: None,
            idempotency_key: None,
            has_left: None,
            has_token: false,
            held: Arc::new(caller.account().hold(0)),
            may_stall: false,
            gateway,
            caller,
            bucket,
            key,
            remaining: timeout,
        }
    }

    pub fn key(&self) -> &Bytes {
        &self.key
    }

    /// The policy of the key's bucket.
    pub async fn bucket(&mut self) -> Result<Arc<Bucket>, RequestError> {
        let began = Instant::now();
        let bucket = self.gateway.bucket(&self.bucket, self.remaining_ms()).await;
        self.remaining = self.remaining.saturating_sub(began.elapsed());
        bucket
    }

    /// Reads the key, or a part of it. The reply covers `context`, which may be empty.
    pub async fn get(&mut self, context: Bytes, part: Option<Part>) -> Result<Got, RequestError> {
        self.get_with(context, part, self.options.for_read()).await
    }

    /// Reads the key before an unconditional write. The read carries the write's w, which the coordinator uses if too
    /// few owners are up for the bucket's r.
    async fn get_before_write(&mut self, part: Part) -> Result<Got, RequestError> {
        self.get_with(Bytes::new(), Some(part), self.options).await
    }

    async fn get_with(
        &mut self,
        context: Bytes,
        part: Option<Part>,
        options: QuorumOptions,
    ) -> Result<Got, RequestError> {
        let get = Get { bucket: self.bucket.clone(), key: self.key.clone(), context, options, part };
        self.send(KeyRequest::Get(get), false).await?.into_got().map_err(RequestError::bad_reply)
    }

    /// Stores a value, adds elements, or increments. Without an expiry, the bucket's time to live applies.
    pub async fn put(&mut self, operation: Operation, expiry: Option<Expiry>) -> Result<PutDone, KeyError> {
        if matches!(operation, Operation::Increment(_)) && !self.bucket().await?.is_linearizable() {
            self.refuse_idempotency_key()?;
        }
        let (bucket, key, options) = (self.bucket.clone(), self.key.clone(), self.options.for_write());
        let mut put = Put { bucket, key, operation, request: self.gateway.request_id(), options, issued: None, expiry };
        put.request = self.idempotency_key.map_or(put.request, |given| write_id::of_put(given, &put));
        Ok(self.write(KeyRequest::Put(put)).await?.into_put().map_err(RequestError::bad_reply)?)
    }

    /// Deletes the values that a context covers.
    pub async fn delete(&mut self, context: Bytes, condition: Option<Condition>) -> Result<Deleted, KeyError> {
        self.delete_as(context, condition, write_id::of_delete).await
    }

    /// Replaces all values of the key. Only a concurrent write becomes a sibling.
    pub async fn replace(
        &mut self,
        value: Bytes,
        attributes: Option<Box<Attributes>>,
        expiry: Option<Expiry>,
    ) -> Result<PutDone, KeyError> {
        let rule = self.bucket().await?.conflict;
        if rule != ConflictRule::Linearizable {
            self.refuse_idempotency_key()?;
        }
        if rule.keeps_greatest_stamp() {
            // A context would lift the stamp of a delayed write above that of a later write.
            return self.put(Operation::Store(Store { value, attributes, ..Store::default() }), expiry).await;
        }
        self.options.notfound_ok = true;
        let mut context = self.get_before_write(Part::Head).await?.context;
        if failpoints::is_planted(PlantedBug::ReplaceWithoutContext) {
            context.clear();
        }
        self.put(Operation::Store(Store { value, attributes, context, condition: None }), expiry).await
    }

    /// Deletes all values of the key. A concurrent write survives.
    pub async fn delete_all(&mut self) -> Result<Deleted, KeyError> {
        if self.bucket().await?.is_linearizable() {
            return self.delete(Bytes::new(), None).await;
        }
        self.refuse_idempotency_key()?;
        self.delete_part(Part::Head, write_id::of_delete).await
    }

    /// Removes elements from a set, or fields from a map.
    pub async fn remove(&mut self, elements: Vec<Bytes>) -> Result<Deleted, KeyError> {
        let id = |given, delete: &Delete| write_id::of_remove(given, &delete.bucket, &delete.key, &elements);
        self.delete_part(Part::Elements(elements.clone()), id).await
    }

    /// Removes the fields of a map with these names, and then sets and increments fields, in one write.
    pub async fn update_map(
        &mut self,
        removed: Vec<Bytes>,
        mut update: MapUpdate,
        expiry: Option<Expiry>,
    ) -> Result<PutDone, KeyError> {
        if !update.increments.is_empty() {
            self.refuse_idempotency_key()?;
        }
        let mut found = 0;
        if !removed.is_empty() {
            self.idempotency_key =
                self.idempotency_key.map(|given| write_id::of_remove(given, &self.bucket, &self.key, &removed));
            let got = self.get_before_write(Part::Elements(removed)).await?;
            (found, update.removed) = (got.values.len() as u32, got.context);
        }
        Ok(PutDone { found, ..self.put(Operation::UpdateMap(update), expiry).await? })
    }

    /// Changes the expiry of the key's value, by a conditional put of that value. `None` if the key has no value.
    pub async fn expire(&mut self, expiry: Expiry) -> Result<Option<PutDone>, KeyError> {
        self.refuse_idempotency_key()?;
        self.options.strict = true;
        let mut rounds = 1..ROUNDS_MAX;
        loop {
            let Got { values, context, .. } = self.get(Bytes::new(), None).await?;
            let siblings = values.len();
            let Some(Sibling { value, attributes, .. }) = values.into_iter().next() else {
                return Ok(None);
            };
            if siblings > 1 && self.bucket().await?.value_type == ValueType::Bytes {
                return Err(KeyError::Siblings(siblings));
            }
            let store = Store { value, attributes, context, condition: Some(Condition::Unchanged) };
            match self.put(Operation::Store(store), Some(expiry)).await {
                Err(KeyError::Request(RequestError::ConditionFailed { .. })) if rounds.next().is_some() => {}
                outcome => return outcome.map(Some),
            }
        }
    }

    async fn delete_part(
        &mut self,
        part: Part,
        id: impl FnOnce(RequestId, &Delete) -> RequestId,
    ) -> Result<Deleted, KeyError> {
        let Got { values, context, .. } = self.get_before_write(part).await?;
        let found = u32::try_from(values.len()).unwrap_or(u32::MAX);
        // With an idempotency key, send the delete even if nothing was found, or its retry could remove a later add.
        if found == 0 && self.idempotency_key.is_none() {
            return Ok(Deleted { context, explain: None, found, version: None });
        }
        Ok(Deleted { found, ..self.delete_as(context, None, id).await? })
    }

    async fn delete_as(
        &mut self,
        context: Bytes,
        condition: Option<Condition>,
        id: impl FnOnce(RequestId, &Delete) -> RequestId,
    ) -> Result<Deleted, KeyError> {
        let (bucket, key, options) = (self.bucket.clone(), self.key.clone(), self.options.for_write());
        let mut delete =
            Delete { bucket, key, context, request: self.gateway.request_id(), options, issued: None, condition };
        delete.request = self.idempotency_key.map_or(delete.request, |given| id(given, &delete));
        Ok(self.write(KeyRequest::Delete(delete)).await?.into_deleted().map_err(RequestError::bad_reply)?)
    }

    fn refuse_idempotency_key(&self) -> Result<(), KeyError> {
        self.idempotency_key.map_or(Ok(()), |_| Err(KeyError::NotIdempotent))
    }

    /// Stamps and sends a write, and sends it once more if the node's stamp has lost to a later stamp.
    async fn write(&mut self, mut request: KeyRequest) -> Result<ClientReply, KeyError> {
        if self.may_stall {
            stall_for_takeover(self.gateway.node()).await;
        }
        // The stamp must not be older than a bucket that the node has just learned of.
        self.bucket().await?;
        // The bucket was just created or truncated. A remote client may have retried the write through another node
        // meanwhile, so only that client may have it stamped again.
        let may_stamp_again = self.time.is_none() && self.has_left.is_none();
        let rule = |error: &RequestError| match error {
            RequestError::WrongStamp { .. } if may_stamp_again => (Idempotency::AtMostOnce, RetryOverride::UseDefault),
            _ => (Idempotency::AtMostOnce, RetryOverride::NeverRetry),
        };
        // The backoffs don't count towards `remaining`, so they get only a part of it.
        let policy = RetryPolicy { time_limit: self.remaining / 2, backoff_max: BACKOFF_MAX };
        let attempt = async || {
            let stamp = Stamp::next(self.time.unwrap_or_else(|| self.gateway.time()), Stamp::ZERO);
            request.issue(Issued { stamp, is_final: false }, None);
            // The stamp precedes this check, so it is older than any write that follows the client's timeout.
            if self.has_left.is_some_and(|has_left| has_left()) {
                return Ok(Err(KeyError::ClientLeft));
            }
            match self.send(request.clone(), self.idempotency_key.is_some()).await {
                Err(RequestError::Outranked { context, time_ms }) if self.time.is_none() => {
                    if self.has_left.is_some_and(|has_left| has_left()) {
                        return Ok(Err(KeyError::InDoubt(RequestError::Outranked { context, time_ms })));
                    }
                    request.issue(Issued { stamp, is_final: true }, Some(context));
                    Ok(self.send(request.clone(), true).await.map_err(KeyError::InDoubt))
                }
                outcome => outcome.map(Ok),
            }
        };
        retry(policy, rule, attempt).await?
    }

    async fn send(&mut self, request: KeyRequest, repeated: bool) -> Result<ClientReply, RequestError> {
        let began = Instant::now();
        let outcome =
            self.gateway.request(self.caller, &self.held, request, repeated, self.has_token, self.remaining_ms()).await;
        self.has_token = !matches!(outcome, Err(RequestError::RateLimited { .. }));
        self.remaining = self.remaining.saturating_sub(began.elapsed());
        outcome
    }

    /// The remaining timeout, at least 1 ms: zero would select the node's default.
    fn remaining_ms(&self) -> u32 {
        u32::try_from(self.remaining.as_micros().div_ceil(1000)).unwrap_or(u32::MAX).max(1)
    }
}

/// Stalls a write of an extension, if the simulator has armed a takeover for this node.
pub(crate) async fn stall_for_takeover(node: NodeId) {
    /// Ends the takeover also if the node crashes meanwhile.
    struct Stall;

    impl Drop for Stall {
        fn drop(&mut self) {
            takeover::end();
        }
    }

    if let Some(length) = takeover::begin(node) {
        let _stall = Stall;
        tokio::time::sleep(length).await;
    }
}
