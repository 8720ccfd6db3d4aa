//! The real client, with a hook that records its operations in the history.

mod bucket;
mod hook;
mod open_page;
mod open_read;
mod open_write;
mod places;
mod recorder;

use std::sync::Arc;

use cartwheel::bucket::Bucket;
use cartwheel_client::{Client, Error};

pub use bucket::RecordedBucket;
pub(super) use hook::Purpose;
pub(super) use open_read::names;
pub(crate) use recorder::Recorder;

/// A client of a simulated cluster. What it reads and writes is recorded and judged.
#[derive(Clone)]
pub struct RecordedClient {
    client: Client,
    recorder: Recorder,
}

impl RecordedClient {
    pub(crate) fn new(client: Client, recorder: Recorder) -> Self {
        Self { client, recorder }
    }

    /// The bucket `default`, which every cluster has.
    pub fn bucket(&self) -> RecordedBucket {
        self.opened(&self.recorder.policy, Purpose::Work)
    }

    /// Creates a bucket, or opens it if it exists with this very policy. All members must be up.
    pub async fn create_bucket(&self, policy: Bucket) -> Result<RecordedBucket, Error> {
        let created = Arc::new(self.client.create_bucket(policy).await?);
        let recorder = &self.recorder;
        if !recorder.history.borrow_mut().opens(&created) {
            recorder.trace.fail(format!("{created:?} was another"));
        }
        recorder.happened("a bucket that was created");
        Ok(self.opened(&created, Purpose::Work))
    }

    /// A bucket that somebody has opened.
    pub(in crate::clients) fn known(&self, name: &str, purpose: Purpose) -> Option<RecordedBucket> {
        let known = self.recorder.history.borrow().buckets.get(name).cloned();
        known.map(|policy| self.opened(&policy, purpose))
    }

    fn opened(&self, policy: &Arc<Bucket>, purpose: Purpose) -> RecordedBucket {
        RecordedBucket::new(&self.client, self.recorder.of(policy), purpose)
    }

    /// The client without the recording, for all else that it can do. A value that is put with it
    /// into a bucket that a recording client has opened looks invented to whoever judges the run.
    pub fn unrecorded(&self) -> &Client {
        &self.client
    }
}
