//! Key listing: reads this node's keys, and assembles pages for clients.

use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use cartwheel::counters::OutcomeCounters;
use cartwheel::key::{BucketId, PartitionId};
use cartwheel::listing::{IndexWalk, Listing, ListingStep, NotListed, OwnerScan, ScanPage};
use cartwheel::message::client::{List, Listed, RequestError, Scan, Scanned};
use cartwheel::message::replica::{ReplicaList, ReplicaListed, ReplicaScan, ReplicaScanned};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::store::{RangeRead, SliceId};
use cartwheel::time::WallTime;
use cartwheel::version::ContextSecret;
use futures::stream::{FuturesUnordered, StreamExt};

use crate::bridge::{CallError, Peers, Router};
use crate::cluster::{ClusterClock, KnownBuckets, MonitorHandle, SyncBuckets};
use crate::runtime::{Clock, SharedStats, Snapshot, StoreReader, StoreRebuild, post_to};
use crate::shard::ShardDispatcher;

#[derive(Clone)]
pub struct ListAdmin {
    pub node: NodeId,
    pub ring: Snapshot<Ring>,
    /// Resolves buckets, including those that this node does not know yet.
    pub buckets: KnownBuckets,
    pub clock: Arc<dyn Clock>,
    pub cluster_clock: ClusterClock,
    /// Seals the cursors.
    pub secret: ContextSecret,
    pub shards: Arc<ShardDispatcher>,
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
        self.scan_routes(router);

        router.route(move |list: ReplicaList| self.clone().keys_here(list));
    }

    async fn page(&self, list: List, wait: Duration) -> Result<Listed, RequestError> {
        let ring = self.buckets.ring_of(&list.bucket).await?;
        let (peers, clock) = (self.peers.clone(), Arc::clone(&self.clock));
        list_page(ring, peers, &self.shards.monitor, clock, self.secret.clone(), list, wait).await
    }

    async fn keys_here(self, list: ReplicaList) -> Result<ReplicaListed, RequestError> {
        let ring = self.ring.current();
        let n = self.n_of(&ring, list.bucket)?;
        let partition = PartitionId(list.partition);
        let slice = SliceId { partition, n };
        let is_owner = ring.placement(slice).owners().contains(&self.node);
        // A rebuilding node may own the slice in a layout that the node does not know yet.
        if self.rebuild.lacks(slice) || self.rebuild.is_rebuilding() && !is_owner {
            let cause = "its store is being rebuilt".to_owned();
            return Err(RequestError::NotServing { node: self.node, cause });
        }
        let owner_scan = OwnerScan::new(list, n);
        let range = owner_scan.range(&self.shards.read_buckets(slice).await, ring.layout().partition_bits());
        let is_empty = range.from >= range.until;
        let all =
            if is_empty { RangeRead { entries: Vec::new(), whole: true } } else { self.reader.read(range).await? };
        let now = self.cluster_clock.verified().unwrap_or(WallTime::UNKNOWN);
        owner_scan.check_time(&all, now)?;
        // Take the view after the read: cleanup may have dropped the slice meanwhile.
        Ok(owner_scan.answer(self.ring.read().layout().view(), all, now))
    }

    /// The replication factor of a bucket that a peer names.
    pub(super) fn n_of(&self, ring: &Ring, bucket: BucketId) -> Result<u8, RequestError> {
        ring.bucket_of(bucket).map(|bucket| bucket.n).ok_or_else(|| {
            // The sender knows the bucket, but the request does not name the sender, so ask all peers.
            self.peers.nodes().for_each(|peer| post_to(&self.layout_sync, SyncBuckets(peer)));
            RequestError::UnknownBucket { name: format!("id {}", bucket.0) }
        })
    }
}

/// Lists one page of a bucket's keys within `wait`.
pub async fn list_page(
    ring: Arc<Ring>,
    peers: Peers,
    monitor: &MonitorHandle,
    clock: Arc<dyn Clock>,
    secret: ContextSecret,
    mut list: List,
    wait: Duration,
) -> Result<Listed, RequestError> {
    list.cursor = secret.open_cursor(&list.cursor)?;
    let mut listing = Listing::begin(ring, &list, clock.now(), wait)?;
    let mut in_flight = FuturesUnordered::new();
    loop {
        listing.avoid_unhealthy(&monitor.ranking.current());
        match listing.step(clock.now()) {
            ListingStep::Done(listed) => {
                return Ok(Listed { next: secret.seal_cursor(&listed.next), ..listed });
            }
            ListingStep::Failed(error) => return Err(error),
            ListingStep::Ask(owner, list) => in_flight.push(ask(&peers, owner, list, wait)),
            ListingStep::Wait(until) => {
                let wait = until.since(clock.now());
                let awaited = listing.awaited();
                let answered = tokio::select! {
                    biased;
                    answered = tokio::time::timeout(wait, in_flight.next()) => answered,
                    () = monitor.any_unhealthy(&awaited) => continue,
                };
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
impl ListAdmin {
    pub(super) fn scan_routes(&self, router: &mut Router) {
        let own = self.clone();
        router.route_within(move |scan: Scan, wait| {
            let own = own.clone();
            async move {
                let scanned = own.scan_page(scan, wait).await;
                let scanned = scanned.map(|page| Scanned { next: own.secret.seal_cursor(&page.next), ..page });
                own.outcomes.lock().count(&scanned);
                scanned
            }
        });
        let own = self.clone();
        router.route(move |scan: ReplicaScan| own.clone().scan_here(scan));
    }

    async fn scan_page(&self, mut scan: Scan, wait: Duration) -> Result<Scanned, RequestError> {
        scan.cursor = self.secret.open_cursor(&scan.cursor)?;
        let mut page = ScanPage::begin(self.buckets.ring_of(&scan.bucket).await?, scan)?;
        // End before the client's timeout, so that the page can name its incomplete partitions.
        let ask = |node| {
            let reply = self.peers.call_within(node, page.request.clone(), wait - wait / 10);
            async move { (node, reply.await) }
        };
        let (mut replies, mut is_busy): (FuturesUnordered<_>, _) = (page.nodes().into_iter().map(ask).collect(), false);
        while let Some((node, reply)) = replies.next().await {
            match reply {
                Ok(reply) => page.answered(node, reply),
                Err(error) => {
                    is_busy |= matches!(
                        error,
                        CallError::CreditsSpent { .. } | CallError::Refused(RequestError::Overloaded { .. })
                    )
                }
            }
            if page.incomplete().is_empty() {
                return Ok(page.finish());
            }
        }
        if is_busy { Err(RequestError::overloaded()) } else { Ok(page.finish()) }
    }

    async fn scan_here(self, scan: ReplicaScan) -> Result<ReplicaScanned, RequestError> {
        let (ring, now) = (self.ring.current(), self.cluster_clock.verified().unwrap_or(WallTime::UNKNOWN));
        let n = self.n_of(&ring, scan.bucket)?;
        let owns = |partition| ring.placement(SliceId { partition, n }).owners().contains(&self.node);
        // A rebuilding node may own a slice in a layout that the node does not know yet.
        let lacks = |slice: &SliceId| {
            self.rebuild.is_rebuilding() && slice.n == n && (self.rebuild.lacks(*slice) || !owns(slice.partition))
        };
        let lacking = ring.slices().filter(lacks).map(|slice| slice.partition.0).collect();
        let mut walk = IndexWalk::new(scan);
        while let Some(range) = walk.range() {
            walk.read(&self.reader.read(range).await?, now, owns)?;
        }
        // Take the view after the reads: cleanup may have removed keys meanwhile.
        Ok(walk.finish(self.ring.read().layout().view(), lacking))
    }
}
