//! Put request.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{Condition, Expiry, Operation, QuorumOptions, Store};
use cartwheel_wire::version::{Attributes, RequestId};

use crate::error::Error;
use crate::hook::{self, Call, Reply, Request};
use crate::key_call::KeyCall;
use crate::object::{Context, Written};
use crate::options::{attribute_options, awaited, exact_conditions, expiry_options, write_options};
use crate::shared::Target;

/// A put request. Await it, or call [`send`](Self::send).
///
/// A put without a context replaces nothing: the new value becomes a sibling of the existing values. For a plain
/// overwrite, use [`Bucket::replace`](crate::Bucket::replace).
///
/// In a linearizable bucket, a put without a context overwrites, and a put with one is a compare-and-set.
#[derive(Clone, Debug)]
#[must_use = "nothing is written until it is awaited"]
pub struct Put {
    target: Target,
    key: Bytes,
    value: Bytes,
    context: Context,
    attributes: Attributes,
    request_id: Option<RequestId>,
    first_attempt: bool,
    uses_any_node: bool,
    expiry: Option<Expiry>,
    condition: Option<Condition>,
    options: QuorumOptions,
    timeout: Option<Duration>,
}

write_options!(Put);
exact_conditions!(Put);
attribute_options!(Put);
expiry_options!(Put: "the value");
awaited!(Put => Result<Written, Error>);

impl Put {
    pub(crate) fn new(target: Target, key: Bytes, value: Bytes) -> Self {
        Self {
            target,
            key,
            value,
            context: Context::default(),
            attributes: Attributes::default(),
            request_id: None,
            first_attempt: false,
            uses_any_node: false,
            expiry: None,
            condition: None,
            options: QuorumOptions::default(),
            timeout: None,
        }
    }

    /// Writes only if the key has no value; otherwise the put fails with
    /// [`ConditionFailed`](crate::RequestError::ConditionFailed).
    ///
    /// A conditional write needs a majority of the owners, and at most one of many racing puts wins. A racer whose outcome
    /// is unknown may become a sibling of the winner.
    pub fn if_absent(mut self) -> Self {
        self.condition = Some(Condition::Absent);
        self
    }

    /// Writes only if the key has a value, and the put's [`context`](Self::context) covers all its values. The promise
    /// is that of [`if_absent`](Self::if_absent).
    pub fn if_unchanged(mut self) -> Self {
        self.condition = Some(Condition::Unchanged);
        self
    }

    /// Sets the context of the values to replace, from an earlier read or write.
    pub fn context(mut self, context: impl Into<Context>) -> Self {
        self.context = context.into();
        self
    }

    /// Sets the id of the write. By default each request has a new id, shared by its retries only.
    ///
    /// To retry a write yourself, even after your process restarts, get an id from
    /// [`Client::new_request_id`](crate::Client::new_request_id) and store the id with the data. Send the same value,
    /// context and id, from any client to any node, until you get a reply. All attempts count as one write, so they
    /// create no duplicate siblings. Replacing or deleting the value of one attempt replaces or deletes it for all
    /// attempts, and a later attempt changes nothing.
    ///
    /// Retry a write within a minute of its first attempt, a third of the maximum write age
    /// (`repair.max_write_age_ms`). A retry may count as a new write if it is later, or if the value was replaced and 8
    /// further writes followed. The retried value then becomes a sibling of the newer values.
    ///
    /// In a last-writer-wins bucket, all retries of a request share one timestamp. A new request has a new timestamp,
    /// even with the same id: on another node the new request may replace the writes made in between. In a linearizable
    /// bucket, a new request with the same id is recognized until 8 further writes to the key have followed.
    ///
    /// An error describes only its own request: even if [`Error::outcome_is_unknown`](crate::Error::outcome_is_unknown)
    /// is false, an earlier request with the same id may have been applied. Use the context of the latest reply.
    ///
    /// A write with the same id but another value, key or context is a separate write.
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.request_id = Some(id);
        self
    }

    /// Declares that no earlier request has used this [`request_id`](Self::request_id). Without this declaration every
    /// attempt counts as a retry, which adds 8 bytes to the key's contexts.
    pub fn first_attempt(mut self) -> Self {
        self.first_attempt = true;
        self
    }

    pub(crate) fn through_any_node(mut self) -> Self {
        self.uses_any_node = true;
        self
    }

    /// Sends the put, like `.await` but without its allocation.
    pub async fn send(mut self) -> Result<Written, Error> {
        let ending = self.target.hook.as_ref().map(|hook| {
            let (key, context, value, attributes) = (&self.key, &self.context, &self.value, &mut self.attributes);
            let requests = vec![Request::Put { key, context, id: self.request_id, value, attributes }];
            hook.begin(Call { requests, is_batch: false, options: &mut self.options, timeout: &mut self.timeout })
        });
        let mut call = KeyCall::begin(self.target, self.key, self.options, self.timeout);
        call.given = self.request_id.map(|id| (id, !self.first_attempt));
        call.uses_any_node = self.uses_any_node;
        let store = Store {
            value: self.value,
            attributes: boxed(self.attributes),
            context: self.context.to_bytes(),
            condition: self.condition,
        };
        let mut written = call.put(Operation::Store(store), self.expiry).await.map(|(written, _)| written);
        hook::end(ending, std::slice::from_mut(&mut written), Reply::Written);
        written
    }
}

pub(crate) fn boxed(attributes: Attributes) -> Option<Box<Attributes>> {
    (!attributes.is_empty()).then(|| Box::new(attributes))
}
