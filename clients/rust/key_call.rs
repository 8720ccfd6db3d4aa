//! The requests of one operation on a key, which share its options and its timeout.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{
    Condition, Delete, Expiry, Get, Got, Operation, Part, Put, QuorumOptions, RequestError,
};
use cartwheel_wire::version::{RequestId, write_id};
use tokio::time::sleep;

use crate::error::Error;
use crate::exchange::Exchange;
use crate::object::{Context, Written};
use crate::shared::Target;
use crate::time_limit::TimeLimit;

/// The longest pause of an operation that has lost a race for its key.
const PAUSE_MAX: Duration = Duration::from_millis(50);

pub(crate) struct KeyCall {
    exchange: Arc<Exchange>,
    bucket: Arc<str>,
    key: Bytes,
    pub(crate) options: QuorumOptions,
    time: TimeLimit,
    /// The caller's request id, and whether an earlier request may have used it.
    pub(crate) given: Option<(RequestId, bool)>,
    /// Whether a put goes to the next node in turn, even if the owners of the key are known.
    pub(crate) uses_any_node: bool,
    pause: Duration,
}

impl KeyCall {
    /// Starts the timeout.
    pub(crate) fn begin(target: Target, key: Bytes, options: QuorumOptions, timeout: Option<Duration>) -> Self {
        let exchange = target.exchange();
        let time = TimeLimit::start(timeout.unwrap_or(exchange.settings.timeout));
        Self {
            exchange,
            bucket: target.bucket,
            key,
            options,
            time,
            given: None,
            uses_any_node: false,
            pause: Duration::from_millis(1),
        }
    }

    pub(crate) async fn get(&self, context: Bytes, part: Option<Part>) -> Result<Got, Error> {
        self.get_with(context, part, self.options.for_read()).await
    }

    /// Reads the key before an unconditional write. The read carries the write's w, which the node uses in place of the
    /// bucket's r if too few owners are up.
    pub(crate) async fn get_before_write(&self, part: Part) -> Result<Got, Error> {
        self.get_with(Bytes::new(), Some(part), self.options).await
    }

    async fn get_with(&self, context: Bytes, part: Option<Part>, options: QuorumOptions) -> Result<Got, Error> {
        let get = Get { bucket: self.bucket.to_string(), key: self.key.clone(), context, options, part };
        let owners = self.exchange.owners(&self.bucket, &self.key);
        Ok(self.exchange.ask_with_route(&get, owners, false, self.time).await?.0)
    }

    /// Sends a put. Returns its result and, for an increment, the counter's total.
    pub(crate) async fn put(
        &self,
        operation: Operation,
        expiry: Option<Expiry>,
    ) -> Result<(Written, Option<i64>), Error> {
        let needs_register = !operation.is_idempotent();
        let mut put = Put {
            bucket: self.bucket.to_string(),
            key: self.key.clone(),
            operation,
            request: self.exchange.settings.entropy.request_id(),
            options: self.options.for_write(),
            issued: self.exchange.clock().issue(),
            expiry,
        };
        put.request = self.given.map_or(put.request, |(given, _)| write_id::of_put(given, &put));
        let owners = if self.uses_any_node { &[] } else { self.exchange.owners(&self.bucket, &self.key) };
        let (done, route) = self.exchange.write(put, owners, self.is_repeated(), self.time).await?;
        if needs_register {
            self.exchange.settings.linearizable.observe(&self.bucket, done.version);
        }
        let total = done.total;
        Ok((Written::of_put(done, route.is_in_doubt()), total))
    }

    /// Sends a delete. If the caller has given a request id, `id` derives the delete's id from it.
    pub(crate) async fn delete(
        &self,
        context: Bytes,
        condition: Option<Condition>,
        id: impl FnOnce(RequestId, &Delete) -> RequestId,
    ) -> Result<Written, Error> {
        let needs_register = condition.is_some();
        let mut delete = Delete {
            bucket: self.bucket.to_string(),
            key: self.key.clone(),
            context,
            request: self.exchange.settings.entropy.request_id(),
            options: self.options.for_write(),
            issued: self.exchange.clock().issue(),
            condition,
        };
        delete.request = self.given.map_or(delete.request, |(given, _)| id(given, &delete));
        let owners = self.exchange.owners(&self.bucket, &self.key);
        let (done, route) = self.exchange.write(delete, owners, self.is_repeated(), self.time).await?;
        if needs_register {
            self.exchange.settings.linearizable.observe(&self.bucket, done.version);
        }
        Ok(Written::of_delete(done, route.is_in_doubt()))
    }

    /// Reads a part of the key once and deletes exactly that, so that no retry removes a later write.
    pub(crate) async fn delete_part(
        &self,
        part: Part,
        condition: Option<Condition>,
        id: impl FnOnce(RequestId, &Delete) -> RequestId,
    ) -> Result<Written, Error> {
        let Got { values, context, explain, version, .. } = if condition.is_some() {
            self.get(Bytes::new(), Some(part)).await?
        } else {
            self.get_before_write(part).await?
        };
        let found = values.len();
        // With the caller's id, delete even if nothing was found, or the caller's retry could remove a later add.
        if found == 0 && self.given.is_none() {
            return Ok(Written { context: Context::from_bytes(context), explain, found, in_doubt: false, version });
        }
        let deleted = self.delete(context, condition, id).await?;
        // A linearizable bucket (it has versions) counts exactly: only one of two racing deletes finds the value.
        Ok(if version.is_some() { deleted } else { Written { found, ..deleted } })
    }

    /// Whether to read and write again: the condition failed, nothing was written, and time is left. If so, backs off.
    pub(crate) async fn starts_again(&mut self, error: &Error) -> bool {
        let has_lost = matches!(error.refusal(), Some(RequestError::ConditionFailed { .. }));
        if !has_lost || error.outcome_is_unknown() || !self.time.allows(2 * self.pause) {
            return false;
        }
        sleep(self.pause * (self.exchange.settings.entropy.seed() % 256) as u32 / 256).await;
        self.pause = PAUSE_MAX.min(2 * self.pause);
        true
    }

    fn is_repeated(&self) -> bool {
        self.given.is_some_and(|(_, is_repeated)| is_repeated)
    }
}
