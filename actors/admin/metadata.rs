//! Requests for the cluster metadata: buckets and job settings.

use std::sync::Arc;
use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::layout::Epoch;
use cartwheel::message::client::{
    BucketChange, BucketCreate, BucketDescription, BucketList, Jobs, JobsChange, JobsDescription,
    RequestError,
};
use cartwheel::message::layout::LayoutPush;
use cartwheel::ring::Ring;
use futures::future::join_all;

use super::LayoutAdmin;
use crate::bridge::{CallError, Router};
use crate::cluster::{LayoutSource, VOTE_TIMEOUT};

/// The timeout for pushing a new bucket to a node. A node that misses the push fetches the bucket later.
const PUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// The delay between two Paxos attempts.
const PAUSE: Duration = Duration::from_millis(50);

#[derive(Clone)]
pub struct MetadataAdmin {
    pub layouts: LayoutAdmin,

    pub source: LayoutSource,
}

impl MetadataAdmin {
    pub fn routes(self, router: &mut Router) {
        let ring = self.layouts.ring.clone();
        router.route(move |_: BucketList| {
            let buckets = list(&ring.current());
            async move { Ok(buckets) }
        });
        let own = self.clone();
        router.route_within(move |change, wait| own.clone().change_jobs(change, wait));
        let own = self.clone();
        router.route_within(move |change, wait| own.clone().change_bucket(change, wait));
        router.route_within(move |BucketCreate { bucket }, wait| {
            self.clone().create(bucket.resolved(), wait)
        });
    }

    async fn create(
        self,
        bucket: Bucket,
        wait: Duration,
    ) -> Result<BucketDescription, RequestError> {
        if self.layouts.ring.read().bucket(&bucket.name).is_ok() {
            // The bucket may have been deleted since. Without a majority, the proposal fails too.
            let _ = self.source.ask_all().await;
        }
        let next =
            |ring: &Ring| ring.with_bucket(bucket.clone(), &mut *self.layouts.entropy.fork());
        let next = |ring: &Ring| Ok(next(ring)?.into_epoch());
        let ring = self.revise(wait, next).await?;
        let bucket = Bucket::clone(ring.bucket(&bucket.name)?);
        Ok(BucketDescription { bucket })
    }

    async fn change_bucket(
        self,
        BucketChange { name, id, change }: BucketChange,
        wait: Duration,
    ) -> Result<Vec<BucketDescription>, RequestError> {
        self.refresh("changes of buckets").await?;
        let id = match id {
            Some(id) => id,
            None => self.layouts.ring.read().bucket(&name)?.id,
        };
        let next = |ring: &Ring| {
            ring.with_changed_bucket(&name, id, change, &mut *self.layouts.entropy.fork())
        };
        Ok(list(&*self.revise(wait, next).await?))
    }

    async fn change_jobs(
        self,
        change: JobsChange,
        wait: Duration,
    ) -> Result<JobsDescription, RequestError> {
        self.refresh("job settings").await?;
        self.revise(wait, |ring| Ok(ring.with_jobs(change))).await?;
        let jobs = self.layouts.peers.call(self.layouts.node, Jobs {}).await;
        jobs.map_err(CallError::into_refusal)
    }

    /// Fetches the newest layout: an outdated layout could make a change of `subject` look already applied.
    pub(super) async fn refresh(&self, subject: &str) -> Result<(), RequestError> {
        self.source.ask_all().await.map_err(|error| match error {
        RequestError::OwnersDown { required, up, owners } => RequestError::LayoutRefused {
            cause: format!("{subject} need a majority of {required} members, and {up} of {owners} are up: start more members"),
        },
        error => error,
    })
    }

    /// Proposes the layouts that `next` returns, until `next` returns `None` and a majority has saved the current
    /// layout. Proposals of other nodes may win in between.
    pub(super) async fn revise(
        &self,
        wait: Duration,
        next: impl Fn(&Ring) -> Result<Option<Epoch>, RequestError>,
    ) -> Result<Arc<Ring>, RequestError> {
        let clock = &self.layouts.clock;
        let last_attempt = clock.now().after(wait / 2);
        // Keep the vote timeout short, so that the client gets an error before the client's own timeout.
        let timeout = VOTE_TIMEOUT.min(wait * 3 / 5);
        loop {
            let ring = self.layouts.ring.current();
            let is_done = match next(&ring)? {
                Some(next) => self
                    .layouts
                    .agree(&ring, &next, timeout)
                    .await
                    .map(|_| false),
                None => self.tell_all(&ring).await.map(|()| true),
            };
            match is_done {
                Ok(true) => return Ok(ring),
                Ok(false) => {}
                Err(error) if clock.now() >= last_attempt => return Err(error),
                Err(_) => {
                    tokio::time::sleep(PAUSE).await;
                    // The peers may know a newer layout.
                    let _ = self.source.ask_all().await;
                }
            }
        }
    }

    /// Pushes the layout to all nodes. A majority must save the layout, or a node could tell clients that a new bucket
    /// does not exist.
    async fn tell_all(&self, ring: &Ring) -> Result<(), RequestError> {
        let peers = &self.layouts.peers;
        let pushes = peers.nodes().map(|node| async move {
            let state = ring.layout().state().clone();
            let push = peers.call_within(node, LayoutPush { state }, PUSH_TIMEOUT);
            push.await.is_ok().then_some(node)
        });
        let saved = join_all(pushes).await.into_iter().flatten();
        ring.check_saved(&saved.chain([self.layouts.node]).collect())
    }
}

fn list(ring: &Ring) -> Vec<BucketDescription> {
    let describe = |bucket: &Arc<Bucket>| BucketDescription {
        bucket: Bucket::clone(bucket),
    };
    ring.buckets().map(describe).collect()
}
