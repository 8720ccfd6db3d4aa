//! Get request.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{Get as GetMessage, QuorumOptions};

use crate::error::Error;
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
    pub async fn send(self) -> Result<Object, Error> {
        let message = GetMessage {
            bucket: self.target.bucket.to_string(),
            key: self.key,
            context: self.context.to_bytes(),
            options: self.options,
            element: None,
        };
        let time = self.target.time(self.timeout);
        let exchange = self.target.exchange();
        let owners = exchange.owners(&message.bucket, &message.key);
        let got = exchange.ask_with_route(&message, owners, false, time);
        let (got, _) = got.await?;
        Ok(got.into())
    }
}
