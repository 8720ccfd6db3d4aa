//! Get request.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::QuorumOptions;

use crate::error::Error;
use crate::hook::{self, Call, Reply, Request};
use crate::key_call::KeyCall;
use crate::object::{Context, Object};
use crate::options::{awaited, read_options};
use crate::shared::Target;

/// A read request. Await it, or call [`send`](Self::send).
#[derive(Clone, Debug)]
#[must_use = "nothing is read until it is awaited"]
pub struct Get {
    target: Target,
    key: Bytes,
    context: Context,
    options: QuorumOptions,
    timeout: Option<Duration>,
}

read_options!(Get);
awaited!(Get => Result<Object, Error>);

impl Get {
    pub(crate) fn new(target: Target, key: Bytes) -> Self {
        Self { target, key, context: Context::default(), options: QuorumOptions::default(), timeout: None }
    }

    /// Sets the context of an earlier read or write. The reply's context then also covers that earlier context.
    pub fn context(mut self, context: impl Into<Context>) -> Self {
        self.context = context.into();
        self
    }

    /// Sends the read, like `.await` but without its allocation.
    pub async fn send(mut self) -> Result<Object, Error> {
        let ending = self.target.hook.as_ref().map(|hook| {
            let requests = vec![Request::Get { key: &self.key, context: &self.context }];
            hook.begin(Call { requests, is_batch: false, options: &mut self.options, timeout: &mut self.timeout })
        });
        let call = KeyCall::begin(self.target, self.key, self.options, self.timeout);
        let mut object = call.get(self.context.to_bytes(), None).await.map(Object::from);
        hook::end(ending, std::slice::from_mut(&mut object), Reply::Object);
        object
    }
}
