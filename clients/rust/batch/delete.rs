//! Batch of deletes.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{
    Delete, DeleteBatch as DeleteBatchMessage, Deleted, QuorumOptions, RequestError,
};
use cartwheel_wire::version::RequestId;

use super::Item;
use crate::attempts::Effect;
use crate::error::Error;
use crate::object::{Context, Written};
use crate::options::{awaited, write_options};
use crate::restamping::Stamped;
use crate::shared::Target;
use crate::write_clock::WriteClock;
use crate::write_id;

/// Deletes from several keys, each with its own outcome, in the order of the items.
#[derive(Clone, Debug)]
#[must_use = "nothing is deleted until it is awaited"]
pub struct DeleteBatch {
    target: Target,
    items: Vec<DeleteItem>,
    options: QuorumOptions,
    timeout: Option<Duration>,
}

write_options!(DeleteBatch);
awaited!(DeleteBatch => Vec<Result<Written, Error>>);

/// One delete of a batch. A tuple of key and context converts to it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeleteItem {
    /// The key.
    pub key: Bytes,
    /// Context of the values to remove.
    pub context: Context,
    /// Request id; by default a new one.
    pub request_id: Option<RequestId>,
}

impl DeleteItem {
    /// Creates a delete of the values that the context covers.
    pub fn new(key: impl AsRef<[u8]>, context: impl Into<Context>) -> Self {
        Self {
            key: Bytes::copy_from_slice(key.as_ref()),
            context: context.into(),
            request_id: None,
        }
    }

    /// Sets the id of the delete: see [`Delete::request_id`](crate::Delete::request_id).
    #[must_use]
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.request_id = Some(id);
        self
    }

    fn message(self, target: &Target, options: QuorumOptions) -> Delete {
        let mut message = Delete {
            bucket: target.bucket.to_string(),
            key: self.key,
            context: self.context.to_bytes(),
            request: target.new_request_id(),
            issued: target.exchange().clock().issue(),
            options,
        };
        if let Some(given) = self.request_id {
            message.request = write_id::of_delete(given, &message);
        }
        message
    }
}

impl<K: AsRef<[u8]>, C: Into<Context>> From<(K, C)> for DeleteItem {
    fn from((key, context): (K, C)) -> Self {
        Self::new(key, context)
    }
}

impl Item for Delete {
    type Batch = DeleteBatchMessage;
    type Done = Deleted;
    type Output = Written;
    const EFFECT: Effect = Effect::Write;

    fn batch(items: Vec<Self>) -> Self::Batch {
        DeleteBatchMessage { items }
    }

    fn output(done: Deleted, in_doubt: bool) -> Written {
        Written::new(done.context, done.explain, in_doubt)
    }

    fn restamps(&mut self, refusal: &RequestError, clock: &WriteClock) -> bool {
        self.restamp(refusal, clock)
    }

    fn len(&self) -> usize {
        let data = self.bucket.len() + self.key.len() + self.context.len();
        data + size_of_val(&self.request) + size_of::<QuorumOptions>()
    }
}

impl DeleteBatch {
    pub(crate) fn new(target: Target, items: Vec<DeleteItem>) -> Self {
        Self {
            target,
            items,
            options: QuorumOptions::default(),
            timeout: None,
        }
    }

    /// Sends the deletes, like `.await`.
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
