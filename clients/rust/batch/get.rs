//! Batch of reads.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::client::{Get, GetBatch as GetBatchMessage, Got, QuorumOptions};

use super::Item;
use crate::attempts::Effect;
use crate::error::Error;
use crate::hook::{self, Call, Reply, Request};
use crate::object::{Context, Object};
use crate::options::{awaited, read_options};
use crate::shared::Target;

/// A batch of reads. Each read has its own outcome; outcomes are in the order of the keys.
#[derive(Clone, Debug)]
#[must_use = "nothing is read until it is awaited"]
pub struct GetBatch {
    target: Target,
    keys: Vec<Bytes>,
    options: QuorumOptions,
    timeout: Option<Duration>,
}

read_options!(GetBatch);
awaited!(GetBatch => Vec<Result<Object, Error>>);

impl Item for Get {
    type Batch = GetBatchMessage;
    type Done = Got;
    type Output = Object;
    const EFFECT: Effect = Effect::Read;

    fn batch(items: Vec<Self>) -> Self::Batch {
        GetBatchMessage { items }
    }

    fn output(got: Got, _: bool) -> Object {
        Object::from(got)
    }

    fn len(&self) -> usize {
        self.bucket.len() + self.key.len() + self.context.len() + size_of::<QuorumOptions>()
    }
}

impl GetBatch {
    pub(crate) fn new(target: Target, keys: Vec<Bytes>) -> Self {
        Self { target, keys, options: QuorumOptions::default(), timeout: None }
    }

    /// Sends the reads, and returns the keys that have a value, in order and with their values. Any failed read is an
    /// error.
    pub async fn entries(self) -> Result<Vec<(Bytes, Object)>, Error> {
        let keys = self.keys.clone();
        let objects = self.send().await.into_iter().collect::<Result<Vec<_>, _>>()?;
        let entries = keys.into_iter().zip(objects);
        Ok(entries.filter(|(_, object)| !object.is_absent()).collect())
    }

    /// Sends the reads, like `.await`.
    pub async fn send(mut self) -> Vec<Result<Object, Error>> {
        let ending = self.target.hook.as_ref().map(|hook| {
            let context = &Context::default();
            let requests = self.keys.iter().map(|key| Request::Get { key, context }).collect();
            hook.begin(Call { requests, is_batch: true, options: &mut self.options, timeout: &mut self.timeout })
        });
        let (name, options) = (&self.target.bucket, self.options);
        let items = self.keys.into_iter().map(|key| Get {
            bucket: name.to_string(),
            key,
            context: Bytes::new(),
            options,
            part: None,
        });
        let time = self.target.time(self.timeout);
        let mut objects = self.target.exchange().ask_batch(items.collect(), false, time).await;
        hook::end(ending, &mut objects, Reply::Object);
        objects
    }
}
