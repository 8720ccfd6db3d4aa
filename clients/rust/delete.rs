//! Delete request.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{Condition, Part, QuorumOptions};
use cartwheel_wire::version::{RequestId, write_id};

use crate::error::Error;
use crate::hook::{self, Call, Reply, Request};
use crate::key_call::KeyCall;
use crate::object::{Context, Written};
use crate::options::{awaited, exact_conditions, write_options};
use crate::shared::Target;

/// A delete request. Await it, or call [`send`](Self::send).
///
/// Without a [context](Self::context), a delete reads the key once, and removes the values that it has found. A
/// concurrent write survives. [`Written::found`] counts the values.
#[derive(Clone, Debug)]
#[must_use = "nothing is deleted until it is awaited"]
pub struct Delete {
    target: Target,
    key: Bytes,
    context: Option<Context>,
    request_id: Option<RequestId>,
    condition: Option<Condition>,
    options: QuorumOptions,
    timeout: Option<Duration>,
}

write_options!(Delete);
exact_conditions!(Delete);
awaited!(Delete => Result<Written, Error>);

impl Delete {
    pub(crate) fn new(target: Target, key: Bytes) -> Self {
        Self {
            target,
            key,
            context: None,
            request_id: None,
            condition: None,
            options: QuorumOptions::default(),
            timeout: None,
        }
    }

    /// Removes exactly the values that this context covers, without a read. In a last-writer-wins bucket, a delete with
    /// an empty context removes the current value.
    pub fn context(mut self, context: impl Into<Context>) -> Self {
        self.context = Some(context.into());
        self
    }

    /// Sets the id of a delete with a context: see [`Put::request_id`](crate::Put::request_id). Retrying a delete with
    /// the same context is safe. Without a context the error is [`Error::IdWithoutContext`].
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.request_id = Some(id);
        self
    }

    /// Deletes only if the key has a value, and the context covers all its values: see
    /// [`Put::if_absent`](crate::Put::if_absent) for the promise.
    ///
    /// Without a context, the delete reads again until the condition holds or the key has no value. Such a delete can't be
    /// undone by a concurrent [`expire`](crate::Bucket::expire) or conditional update.
    pub fn if_unchanged(mut self) -> Self {
        self.condition = Some(Condition::Unchanged);
        self
    }

    /// Sends the delete, like `.await` but without its allocation.
    pub async fn send(mut self) -> Result<Written, Error> {
        let ending = self.target.hook.as_ref().zip(self.context.as_ref()).map(|(hook, context)| {
            let requests = vec![Request::Delete { key: &self.key, context, id: self.request_id }];
            hook.begin(Call { requests, is_batch: false, options: &mut self.options, timeout: &mut self.timeout })
        });
        let mut call = KeyCall::begin(self.target, self.key, self.options, self.timeout);
        let needs_no_read = matches!(self.condition, Some(Condition::Version(_) | Condition::Value(_)));
        if let Some(context) = self.context.or_else(|| needs_no_read.then(Context::default)) {
            // `true`: an earlier request may have used the caller's id.
            call.given = self.request_id.map(|id| (id, true));
            let mut written = call.delete(context.to_bytes(), self.condition, write_id::of_delete).await;
            hook::end(ending, std::slice::from_mut(&mut written), Reply::Written);
            return written;
        }
        if self.request_id.is_some() {
            return Err(Error::IdWithoutContext);
        }
        loop {
            match call.delete_part(Part::Head, self.condition.clone(), write_id::of_delete).await {
                Err(error) if call.starts_again(&error).await => {}
                outcome => return outcome,
            }
        }
    }
}
