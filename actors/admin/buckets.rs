//! Requests for buckets.

use std::sync::Arc;
use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::cluster::NewBucket;
use cartwheel::message::client::{BucketCreate, BucketDescription, BucketList, RequestError};
use cartwheel::message::layout::LayoutPush;
use cartwheel::ring::Ring;
use futures::future::join_all;

use super::LayoutAdmin;
use crate::bridge::Router;
use crate::cluster::{BucketSource, VOTE_TIMEOUT};

/// The time that a node has to hear of a new bucket before its creation ends: a silent one asks for it later.
const PUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// The time between two attempts to agree on a bucket.
const PAUSE: Duration = Duration::from_millis(50);

/// Handles requests for buckets.
#[derive(Clone)]
pub struct BucketAdmin {
    /// Has new buckets agreed on, as parts of the next layout.
    pub layouts: LayoutAdmin,
    /// The buckets of the peers.
    pub source: BucketSource,
}

impl BucketAdmin {
    /// Adds the handlers.
    pub fn routes(self, router: &mut Router) {
        let ring = self.layouts.ring.clone();
        router.route(move |_: BucketList| {
            let buckets = list(&ring.current());
            async move { Ok(buckets) }
        });
        router.route_within(move |BucketCreate { bucket }, wait| self.clone().create(bucket, wait));
    }

    /// Tries until a majority of the members knows a bucket of this name: others may have other layouts agreed on meanwhile.
    async fn create(
        self,
        bucket: Bucket,
        wait: Duration,
    ) -> Result<BucketDescription, RequestError> {
        let clock = &self.layouts.clock;
        let last_attempt = clock.now().after(wait / 2);
        // If members are silent, the client hears that before it stops waiting.
        let timeout = VOTE_TIMEOUT.min(wait * 3 / 5);
        loop {
            let ring = self.layouts.ring.current();
            let entropy = &mut *self.layouts.entropy.fork();
            let attempt = match ring.with_bucket(bucket.clone(), entropy)? {
                NewBucket::Next(next) => {
                    let agreed = self.layouts.agree(&ring, &next, timeout).await;
                    agreed.map(|_| None)
                }
                NewBucket::Exists(bucket) => self.tell_all(&ring).await.map(|()| Some(bucket)),
            };
            match attempt {
                Ok(Some(bucket)) => return Ok(BucketDescription { bucket }),
                Ok(None) => {}
                Err(error) if clock.now() >= last_attempt => return Err(error),
                Err(_) => {
                    tokio::time::sleep(PAUSE).await;
                    // The others may know a newer layout.
                    let _ = self.source.ask_all().await;
                }
            }
        }
    }

    /// Clients may use the bucket at any node at once. Where too few have heard of it, others could say that there is none.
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
