//! Key listing: reads this node's keys, and assembles pages for clients.

use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use cartwheel::counters::OutcomeCounters;
use cartwheel::key::PartitionId;
use cartwheel::listing::{Excerpt, Listing, ListingStep, NotListed};
use cartwheel::message::client::{List, Listed, RequestError};
use cartwheel::message::replica::{ReplicaList, ReplicaListed};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::store::SliceId;
use futures::stream::{FuturesUnordered, StreamExt};

use crate::bridge::{CallError, Peers, Router};
use crate::cluster::{KnownBuckets, SyncBuckets};
use crate::runtime::{Clock, SharedStats, Snapshot, StoreReader, StoreRebuild, post_to};

#[derive(Clone)]
pub struct ListAdmin {
    pub node: NodeId,
    pub ring: Snapshot<Ring>,
    /// Resolves buckets, including those that this node does not know yet.
    pub buckets: KnownBuckets,
    pub clock: Arc<dyn Clock>,
    /// The nodes that hold the keys.
    pub peers: Peers,
    /// Whether the store is rebuilding, and may lack acknowledged writes.
    pub rebuild: Arc<StoreRebuild>,
    /// Reads this node's store.
    pub reader: StoreReader,
    /// Fetches buckets that this node does not know.
    pub layout_sync: Recipient<SyncBuckets>,
    /// Counts the list requests of clients by outcome.
    pub outcomes: Arc<SharedStats<OutcomeCounters>>,
}

impl ListAdmin {
    pub fn routes(self, router: &mut Router) {
        let own = self.clone();
        router.route_within(move |list: List, wait| {
            let own = own.clone();
            async move {
                let listed = own.page(list, wait).await;
                own.outcomes.lock().count(&listed);
                listed
            }
        });
        router.route(move |list: ReplicaList| self.clone().keys_here(list));
    }

    async fn page(&self, list: List, wait: Duration) -> Result<Listed, RequestError> {
        let ring = self.buckets.ring_of(&list.bucket).await?;
        let (peers, clock) = (self.peers.clone(), Arc::clone(&self.clock));
        list_page(ring, peers, clock, list, wait).await
    }

    async fn keys_here(self, list: ReplicaList) -> Result<ReplicaListed, RequestError> {
        let ring = self.ring.current();
        let Some(n) = ring.bucket_of(list.bucket).map(|bucket| bucket.n) else {
            // The sender knows the bucket, but the request does not name the sender, so ask all peers.
            self.peers
                .nodes()
                .for_each(|peer| post_to(&self.layout_sync, SyncBuckets(peer)));
            let name = format!("id {}", list.bucket.0);
            return Err(RequestError::UnknownBucket { name });
        };
        let partition = PartitionId(list.partition);
        let slice = SliceId { partition, n };
        let is_owner = ring.placement(slice).owners().contains(&self.node);
        // A rebuilding node may own the slice in a layout that the node does not know yet.
        if self.rebuild.lacks(slice) || self.rebuild.is_rebuilding() && !is_owner {
            let cause = "its store is being rebuilt".to_owned();
            return Err(RequestError::NotServing {
                node: self.node,
                cause,
            });
        }
        let excerpt = Excerpt::new(list, n);
        let read = self.reader.read(excerpt.range()).await?;
        Ok(excerpt.answer(ring.layout().view(), read))
    }
}

/// Lists one page of a bucket's keys within `wait`.
pub async fn list_page(
    ring: Arc<Ring>,
    peers: Peers,
    clock: Arc<dyn Clock>,
    list: List,
    wait: Duration,
) -> Result<Listed, RequestError> {
    let mut listing = Listing::begin(ring, &list, clock.now(), wait)?;
    let mut in_flight = FuturesUnordered::new();
    loop {
        match listing.step(clock.now()) {
            ListingStep::Done(listed) => return Ok(listed),
            ListingStep::Failed(error) => return Err(error),
            ListingStep::Ask(owner, list) => in_flight.push(ask(&peers, owner, list, wait)),
            ListingStep::Wait(until) => {
                let wait = until.since(clock.now());
                let answered = tokio::time::timeout(wait, in_flight.next()).await;
                if let Ok(Some((owner, list, reply))) = answered {
                    listing.answered(owner, &list, reply);
                }
            }
        }
    }
}

async fn ask(
    peers: &Peers,
    owner: NodeId,
    list: ReplicaList,
    wait: Duration,
) -> (NodeId, ReplicaList, Result<ReplicaListed, NotListed>) {
    let reply = peers.call_within(owner, list.clone(), wait).await;
    let reply = reply.map_err(|error| {
        tracing::debug!(%owner, %error, "list request failed");
        match error {
            CallError::CreditsSpent { .. } => NotListed::Busy,
            _ => NotListed::Failed,
        }
    });
    (owner, list, reply)
}
