//! The histories that a backup or an export holds while it copies (HISTORY.md, "Temporary histories").

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use cartwheel::bucket::{Bucket, is_of_nodes};
use cartwheel::key::BucketId;
use cartwheel::limits::HISTORY_LEASE;
use cartwheel::message::client::{HistoryLease, LeaseStep};
use cartwheel_client::{Client, Error};
use futures::FutureExt;
use tokio::time::sleep;

use crate::change_copy::Histories;

/// How long the command tries to begin. Without a majority of the members, it goes on without an instant.
const BEGIN_PATIENCE: Duration = Duration::from_secs(10);

/// A member that is down delays each of the two revisions of the metadata.
const EXTRA_TIME: Duration = Duration::from_secs(5);

pub struct TemporaryHistories<'a> {
    client: &'a Client,
    /// `None` if no bucket needs a temporary history.
    lease: Option<u64>,
    /// The buckets that have one, or why none has.
    pub buckets: Result<BTreeSet<BucketId>, Error>,
}

impl<'a> TemporaryHistories<'a> {
    /// Asks for a history for each of these buckets that is linearizable, and has none.
    pub async fn begin(client: &'a Client, buckets: &[Bucket]) -> Self {
        let mut names = Vec::new();
        for bucket in buckets {
            if bucket.is_linearizable() && !bucket.has_history() && !is_of_nodes(&bucket.name) {
                names.push(bucket.name.clone());
            }
        }
        if names.is_empty() {
            return Self { client, lease: None, buckets: Ok(BTreeSet::new()) };
        }
        let lease = u128::from_be_bytes(client.new_request_id().0) as u64;
        let (histories, step) = (Histories { client, patience: BEGIN_PATIENCE }, LeaseStep::Begin(names));
        let buckets = histories.ask_within(&HistoryLease { lease, step }, EXTRA_TIME).await.map(BTreeSet::from_iter);
        Self { client, lease: Some(lease), buckets }
    }

    /// Whether the bucket has a history of either kind.
    pub fn cover(&self, bucket: &Bucket) -> bool {
        bucket.has_history() || self.buckets.as_ref().is_ok_and(|ids| ids.contains(&bucket.id))
    }

    /// Renews the histories until the work is done, and then ends them.
    pub async fn keep_during<T>(&self, work: impl Future<Output = T>) -> T {
        let Some(lease) = self.lease else {
            return work.await;
        };
        // A lease that is not renewed or ended expires, and its reader finds that out.
        let send = async |step| drop(self.client.ask_with_extra_time(&HistoryLease { lease, step }, EXTRA_TIME).await);
        let renewals = async {
            while self.buckets.is_ok() {
                sleep(HISTORY_LEASE / 4).await;
                send(LeaseStep::Renew).await;
            }
        };
        let (mut work, mut renewals) = (pin!(work.fuse()), pin!(renewals.fuse()));
        let outcome = loop {
            futures::select_biased! {
                outcome = work => break outcome,
                () = renewals => {}
            }
        };
        send(LeaseStep::End).await;
        outcome
    }
}
