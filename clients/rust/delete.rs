//! Delete request.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{Condition, Delete as DeleteMessage, Deleted, QuorumOptions};
use cartwheel_wire::version::{RequestId, write_id};

use crate::error::Error;
use crate::object::{Context, Written};
use crate::options::{awaited, write_options};
use crate::shared::Target;

/// A delete request. Await it, or call [`send`](Self::send).
///
/// A delete removes exactly the values that its context covers: a value written later survives. In a last-writer-wins
/// bucket, a delete with an empty context removes the current value.
#[derive(Clone, Debug)]
#[must_use = "nothing is deleted until it is awaited"]
pub struct Delete {
    target: Target,
    key: Bytes,
    context: Context,
    request_id: Option<RequestId>,
    condition: Option<Condition>,
    options: QuorumOptions,
    timeout: Option<Duration>,
}

write_options!(Delete);
awaited!(Delete => Result<Written, Error>);

impl Delete {
    pub(crate) fn new(target: Target, key: Bytes, context: Context) -> Self {
        Self {
            target,
            key,
            context,
            request_id: None,
            condition: None,
            options: QuorumOptions::default(),
            timeout: None,
        }
    }

    /// Sets the id of the delete: see [`Put::request_id`](crate::Put::request_id). Repeating a delete with the same
    /// context is safe. Without a context, a late retry also removes values written after the first attempt.
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.request_id = Some(id);
        self
    }

    /// Deletes only if the key has a value, and the context covers all its values: see
    /// [`Put::if_absent`](crate::Put::if_absent) for the promise.
    pub fn if_unchanged(mut self) -> Self {
        self.condition = Some(Condition::Unchanged);
        self
    }

    /// Sends the delete, like `.await` but without its allocation.
    pub async fn send(self) -> Result<Written, Error> {
        let repeated = self.request_id.is_some();
        let exchange = self.target.exchange();
        let mut message = DeleteMessage {
            bucket: self.target.bucket.to_string(),
            key: self.key,
            context: self.context.to_bytes(),
            request: self.target.new_request_id(),
            options: self.options,
            issued: exchange.clock().issue(),
            condition: self.condition,
        };
        if let Some(given) = self.request_id {
            message.request = write_id::of_delete(given, &message);
        }
        let time = self.target.time(self.timeout);

        let owners = exchange.owners(&message.bucket, &message.key);
        let deleted = exchange.write(message, owners, repeated, time);
        let (Deleted { context, explain }, route) = deleted.await?;
        Ok(Written::new(context, explain, route.is_in_doubt()))
    }
}
