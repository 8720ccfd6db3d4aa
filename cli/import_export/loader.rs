//! The import of a file or a tree into an empty bucket, as a bulk load.

use std::cell::RefCell;
use std::hash::{Hash, Hasher};
use std::path::Path;

use cartwheel::bucket::{Bucket as Policy, ValueType};
use cartwheel::message::client::RequestError;
use cartwheel_backup::{Load, LoadSink, fits_one_request};
use cartwheel_client::{Client, Error};
use futures::{StreamExt, TryStreamExt};

use super::writer::{checked, refused_by_node};
use super::{Outcome, Progress, Reading, Readings, Summary};
use crate::error::failure::Failure;
use crate::output;

pub struct Loader<'a> {
    client: &'a Client,
    policy: &'a Policy,
    load: Load<'a>,
}

/// Why the items were not all stored.
enum Stop {
    TooManyFailures,
    /// The siblings of a key don't fit into one request.
    LargeItem,
    Request(Error),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Request(error)
    }
}

impl<'a> Loader<'a> {
    /// `None` if the import has to write the keys one by one. `options` are all that shapes the items besides the file.
    pub async fn begin(client: &'a Client, policy: &'a Policy, path: &Path, options: impl Hash) -> Option<Self> {
        // A pipe may never end, and can't be read again if the load fails.
        let file = std::fs::metadata(path).ok().filter(|file| file.is_file() || file.is_dir())?;
        // A time to live would count from the start of the load, and might end before it.
        if policy.has_feed() || policy.quota_bytes > 0 || policy.rate_limit > 0 || policy.ttl_ms > 0 {
            return None;
        }
        if client.bucket(&policy.name).keys().boxed_local().try_next().await.ok()?.is_some() {
            return None;
        }
        let mut source = std::hash::DefaultHasher::new();
        (std::fs::canonicalize(path).ok()?, file.len(), file.modified().ok()?, options).hash(&mut source);
        // The times of a directory don't show that its files have changed.
        let load = Load::begin(client, &policy.name, (source.finish(), file.is_file()), None).await.ok()?;
        if load.state.progress > 0 {
            output::note(&format!("resuming an interrupted import, which has stored {} items", load.state.progress));
        }
        Some(Self { client, policy, load })
    }

    /// Returns `None` if the bucket can't be replaced, as when a client has written to it: nothing is imported then.
    pub async fn run(self, mut readings: Readings, progress: Progress) -> Result<Option<Summary>, Failure> {
        let progress = RefCell::new(progress);
        let count = |outcome| if progress.borrow_mut().count(outcome) { Ok(()) } else { Err(Stop::TooManyFailures) };
        let fill = async |sink: &mut LoadSink<(String, u64)>| {
            let map = (self.policy.value_type == ValueType::Map).then(|| self.client.bucket(&self.policy.name).map(""));
            while let Some(Reading { item, .. }) = readings.next().await {
                // A resumed load must leave out the same values.
                match item.and_then(|item| checked(item, self.policy, map.as_ref(), self.load.state.began_ms)) {
                    Ok(item) if !fits_one_request(&item.values) => return Err(Stop::LargeItem),
                    Ok(item) => {
                        let len = item.len();
                        sink.push(item.key, item.values, (item.name, len)).await;
                    }
                    // The items before the last failure are imported, as into any other bucket.
                    Err(outcome) => {
                        if count(outcome).is_err() {
                            break;
                        }
                    }
                }
            }
            Ok(())
        };
        let stored = |(name, bytes), refusal: Option<RequestError>| match refusal {
            Some(refusal) => count(refused_by_node(name, &refusal)),
            None => count(Outcome::Transferred { bytes }).or(Ok(())),
        };
        match self.load.write(fill, stored).await {
            Ok(()) => {}
            Err(Stop::Request(error)) => return Err(Failure::NotLoaded(Box::new(error))),
            Err(Stop::LargeItem) => return Ok(self.give_up("a key has large siblings").await),
            Err(Stop::TooManyFailures) => {
                self.load.abort().await;
                let summary = progress.into_inner().finish();
                return Ok(Some(Summary { transferred: 0, bytes: 0, ..summary }));
            }
        }
        let summary = progress.into_inner().finish();
        if summary.transferred == 0 {
            self.load.abort().await;
            return Ok(Some(summary));
        }
        Ok(match self.load.commit().await {
            Ok(()) => Some(summary),
            Err(error) if matches!(error.refusal(), Some(RequestError::ConditionFailed { .. })) => {
                self.give_up("a client has written to the bucket").await
            }
            Err(error) => self.give_up(&error.to_string()).await,
        })
    }

    async fn give_up(&self, cause: &str) -> Option<Summary> {
        output::note(&format!("{cause}, so the import begins again, and writes its keys one by one"));
        self.load.abort().await;
        None
    }
}
