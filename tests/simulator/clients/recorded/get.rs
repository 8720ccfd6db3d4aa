//! A read that is recorded.

use std::time::Duration;

use cartwheel_client::{Context, Error, Get, Object, QuorumKind};

use super::open_read::{names, without_names};
use super::places::is_enough;
use super::recorder::{Recorder, awaited};
use crate::history::BucketKey;

/// A read; await it.
#[must_use = "nothing is read until it is awaited"]
pub struct RecordedGet {
    get: Get,
    key: BucketKey,
    context: Context,
    timeout: Option<Duration>,
    strict: bool,
    /// Whether only owners count.
    of_owners: bool,
    recorder: Recorder,
}

awaited!(RecordedGet => Result<Object, Error>);

impl RecordedGet {
    pub(super) fn new(get: Get, key: BucketKey, recorder: Recorder) -> Self {
        // The checker judges a missing value by the replicas that were asked.
        let get = get.notfound_ok();
        Self {
            get: if recorder.counts { get.explain() } else { get },
            of_owners: !recorder.has_fallbacks(),
            key,
            context: Context::default(),
            timeout: None,
            strict: true,
            recorder,
        }
    }

    /// What was seen of the key before: the answer will cover it.
    pub fn context(mut self, context: impl Into<Context>) -> Self {
        self.context = context.into();
        self
    }

    /// How long it may take, all attempts together.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// How many owners must answer. Of a read that asks fewer than its bucket does nothing is
    /// expected but that it covers its own context.
    pub fn r(mut self, r: impl Into<QuorumKind>) -> Self {
        let r = r.into();
        self.strict = is_enough(r, self.recorder.policy.r);
        self.get = self.get.r(r);
        self
    }

    /// Asks owners only, and no fallbacks.
    pub fn strict(mut self) -> Self {
        self.of_owners = true;
        self
    }

    /// Reads while hints may be left: where fallbacks count, owners alone may not have every write yet.
    pub(in crate::clients) fn before_hints_are_delivered(mut self) -> Self {
        self.strict &= !self.recorder.has_fallbacks();
        self
    }

    /// Reads.
    pub async fn send(self) -> Result<Object, Error> {
        let (mut object, _) = self.found().await?;
        without_names(&mut object);
        Ok(object)
    }

    /// The names of the values that it finds.
    pub(in crate::clients) async fn names(self) -> Result<Vec<String>, Error> {
        Ok(self.found().await?.1)
    }

    async fn found(self) -> Result<(Object, Vec<String>), Error> {
        let asked = self.recorder.ask(self.timeout);
        let seen = self.recorder.seen(&self.key, &self.context);
        let strict = self.strict && self.of_owners;
        let mut read = self.recorder.read(&self.key, seen, asked, strict);
        let get = self.get.context(self.context).timeout(asked.patience);
        let get = if self.of_owners { get.strict() } else { get };
        let answer = get.send().await;
        match &answer {
            Ok(object) => read.answered(names(object), object),
            Err(error) => read.failed(error),
        }
        let object = answer?;
        let names = names(&object);
        Ok((object, names))
    }
}
