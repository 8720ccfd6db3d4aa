//! Batch of puts.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{
    Put, PutBatch as PutBatchMessage, PutDone, QuorumOptions, RequestError,
};
use cartwheel_wire::version::{Attributes, RequestId};

use super::Item;
use crate::attempts::Effect;
use crate::error::Error;
use crate::object::{Context, Written};
use crate::options::{awaited, write_options};
use crate::put::boxed;
use crate::restamping::Stamped;
use crate::shared::Target;
use crate::write_clock::WriteClock;
use crate::write_id;

/// Writes of several values, each with its own outcome, in the order of the items.
#[derive(Clone, Debug)]
#[must_use = "nothing is written until it is awaited"]
pub struct PutBatch {
    target: Target,
    items: Vec<PutItem>,
    options: QuorumOptions,
    timeout: Option<Duration>,
}

write_options!(PutBatch);
awaited!(PutBatch => Vec<Result<Written, Error>>);

/// One write of a batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PutItem {
    /// The key.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// Context of the values to replace; if empty, none.
    pub context: Context,
    /// Content type and metadata stored with the value.
    pub attributes: Attributes,
    /// Request id; by default a new one.
    pub request_id: Option<RequestId>,
}

impl PutItem {
    /// Creates a put that replaces nothing.
    pub fn new(key: impl AsRef<[u8]>, value: impl Into<Bytes>) -> Self {
        Self {
            key: Bytes::copy_from_slice(key.as_ref()),
            value: value.into(),
            ..Self::default()
        }
    }

    /// Sets the context of the values to replace, from an earlier read or write.
    #[must_use]
    pub fn context(mut self, context: impl Into<Context>) -> Self {
        self.context = context.into();
        self
    }

    /// Sets the media type stored with the value.
    #[must_use]
    pub fn content_type(mut self, content_type: impl Into<String>) -> Self {
        self.attributes.content_type = content_type.into();
        self
    }

    /// Sets the id of the write: see [`Put::request_id`](crate::Put::request_id).
    #[must_use]
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.request_id = Some(id);
        self
    }

    fn message(self, target: &Target, options: QuorumOptions) -> Put {
        let mut message = Put {
            bucket: target.bucket.to_string(),
            key: self.key,
            value: self.value,
            context: self.context.to_bytes(),
            request: target.new_request_id(),
            issued: target.exchange().clock().issue(),
            attributes: boxed(self.attributes),
            options,
        };
        if let Some(given) = self.request_id {
            message.request = write_id::of_put(given, &message);
        }
        message
    }
}

impl Item for Put {
    type Batch = PutBatchMessage;
    type Done = PutDone;
    type Output = Written;
    const EFFECT: Effect = Effect::Write;

    fn batch(items: Vec<Self>) -> Self::Batch {
        PutBatchMessage { items }
    }

    fn output(done: PutDone, in_doubt: bool) -> Written {
        Written::new(done.context, done.explain, in_doubt)
    }

    fn restamps(&mut self, refusal: &RequestError, clock: &WriteClock) -> bool {
        self.restamp(refusal, clock)
    }

    fn len(&self) -> usize {
        let attributes = self.attributes.as_ref();
        let attributes = attributes.map_or(0, |attributes| attributes.len());
        let data = self.bucket.len() + self.key.len() + self.value.len() + self.context.len();
        data + attributes + size_of_val(&self.request) + size_of::<QuorumOptions>()
    }
}

impl PutBatch {
    pub(crate) fn new(target: Target, items: Vec<PutItem>) -> Self {
        Self {
            target,
            items,
            options: QuorumOptions::default(),
            timeout: None,
        }
    }

    /// Sends the puts, like `.await`.
    pub async fn send(self) -> Vec<Result<Written, Error>> {
        let repeated = self.items.iter().any(|item| item.request_id.is_some());
        let items = self.items.into_iter();
        let items = items.map(|item| item.message(&self.target, self.options));
        let time = self.target.time(self.timeout);
        self.target
            .exchange()
            .ask_batch(items.collect(), repeated, time)
            .await
    }
}
