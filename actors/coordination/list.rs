//! Key listing: reads this node's keys, and assembles pages for clients.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use cartwheel::coordination::listing::{IndexWalk, Listing, ListingStep, NotListed, OwnerScan, ScanPage};
use cartwheel::counters::OutcomeCounters;
use cartwheel::key::{BucketId, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::limits::{LIST_LIMIT_MAX, LIST_OWNER_TIME};
use cartwheel::message::client::{List, Listed, RequestError, Scan, Scanned};
use cartwheel::node::NodeId;
use cartwheel::replica::messages::{
    ReplicaList, ReplicaListed, ReplicaLists, ReplicaListsRead, ReplicaScan, ReplicaScanned,
};
use cartwheel::ring::Ring;
use cartwheel::store::{RangeRead, SliceId};
use cartwheel::time::WallTime;
use cartwheel::version::ContextSecret;
use futures::stream::{FuturesUnordered, StreamExt};

use crate::bridge::{CallError, Peers, Router};
use crate::cluster::{KnownBuckets, SyncBuckets};
use crate::gossip::{ClusterClock, MonitorHandle};
use crate::runtime::{Clock, SharedStats, Snapshot, StoreReader, StoreRebuild, post_to};
use crate::shard::ShardDispatcher;

#[derive(Clone)]
pub struct Listings {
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
    pub reader: StoreReader,
    /// Fetches buckets that this node does not know.
    pub layout_sync: Recipient<SyncBuckets>,
    /// Counts the list requests of clients by outcome.
    pub outcomes: Arc<SharedStats<OutcomeCounters>>,
}

impl Listings {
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

        let own = self.clone();
        router.route(move |lists: ReplicaLists| own.clone().keys_of_partitions(lists));
        router.route(move |list: ReplicaList| {
            let own = self.clone();
            async move { own.keys_here(list).await }
        });
    }

    async fn page(&self, list: List, wait: Duration) -> Result<Listed, RequestError> {
        let ring = self.buckets.ring_of(&list.bucket).await?;
        let (peers, clock) = (self.peers.clone(), Arc::clone(&self.clock));
        list_page(ring, peers, &self.shards.monitor, clock, self.secret.clone(), list, wait).await
    }

    async fn keys_of_partitions(self, ReplicaLists { lists }: ReplicaLists) -> Result<ReplicaListsRead, RequestError> {
        let until = self.clock.now().after(LIST_OWNER_TIME);
        let mut wanted = lists.first().map_or(0, |list| list.limit.min(LIST_LIMIT_MAX) as usize);
        let mut outcomes = Vec::new();
        for list in lists {
            let outcome = self.keys_here(list).await;
            wanted = wanted.saturating_sub(outcome.as_ref().map_or(0, |listed| listed.keys.len()));
            outcomes.push(outcome);
            if wanted == 0 || self.clock.now() >= until {
                break;
            }
        }
        Ok(ReplicaListsRead { outcomes })
    }

    async fn keys_here(&self, list: ReplicaList) -> Result<ReplicaListed, RequestError> {
        let ring = self.ring.current();
        let keyspace = self.keyspace_of(&ring, list.bucket)?;
        let partition = PartitionId(list.partition);
        let slice = SliceId { partition, keyspace };
        let is_owner = ring.placement(slice).owners().contains(&self.node);
        // A rebuilding node may own the slice in a layout that the node does not know yet.
        if self.rebuild.lacks(slice) || self.rebuild.is_rebuilding() && !is_owner {
            let cause = "its store is being rebuilt".to_owned();
            return Err(RequestError::NotServing { node: self.node, cause });
        }
        let bucket = list.bucket;
        let owner_scan = OwnerScan::new(list, keyspace);
        let range = owner_scan.range(&self.shards.read_buckets(slice).await, ring.layout().partition_bits());
        let is_empty = range.from >= range.until;
        let all =
            if is_empty { RangeRead { entries: Vec::new(), whole: true } } else { self.reader.read(range).await? };
        let now = self.time_of_expiry(&ring, bucket);
        owner_scan.check_time(&all, now)?;
        // Take the view after the read: cleanup may have dropped the slice meanwhile.
        Ok(owner_scan.answer(self.ring.read().layout().view(), all, now))
    }

    fn time_of_expiry(&self, ring: &Ring, bucket: BucketId) -> WallTime {
        let now = self.cluster_clock.verified().unwrap_or(WallTime::UNKNOWN);
        ring.bucket_of(bucket).map_or(now, |bucket| bucket.time_of_expiry(now))
    }

    /// The keyspace of a bucket that a peer names.
    pub(super) fn keyspace_of(&self, ring: &Ring, bucket: BucketId) -> Result<Keyspace, RequestError> {
        ring.bucket_of(bucket).map(|bucket| bucket.keyspace()).ok_or_else(|| {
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
    let mut listing = Listing::begin(ring, peers.own(), &list, clock.now(), wait)?;
    let mut in_flight = FuturesUnordered::new();
    let mut batches = BTreeMap::<NodeId, Vec<ReplicaList>>::new();
    listing.avoid_unhealthy(&monitor.ranking.current());
    loop {
        match listing.step(clock.now()) {
            ListingStep::Done(listed) => {
                return Ok(Listed { next: secret.seal_cursor(&listed.next), ..listed });
            }
            ListingStep::Failed(error) => return Err(error),
            ListingStep::Ask(owner, list) => batches.entry(owner).or_default().push(list),
            ListingStep::Wait(until) => {
                for (owner, lists) in std::mem::take(&mut batches) {
                    in_flight.push(ask(&peers, owner, lists, wait));
                }
                let wait = until.since(clock.now());
                let awaited = listing.awaited();
                let answered = tokio::select! {
                    biased;
                    answered = tokio::time::timeout(wait, in_flight.next()) => answered.ok().flatten(),
                    () = monitor.any_unhealthy(&awaited) => None,
                };
                for (owner, list, reply) in answered.unwrap_or_default() {
                    listing.answered(owner, &list, reply);
                }
                listing.avoid_unhealthy(&monitor.ranking.current());
            }
        }
    }
}

/// Sends an owner its lists in one request, and returns the outcome of each list.
async fn ask(
    peers: &Peers,
    owner: NodeId,
    lists: Vec<ReplicaList>,
    wait: Duration,
) -> Vec<(NodeId, ReplicaList, Result<ReplicaListed, NotListed>)> {
    let read = match &lists[..] {
        [list] => peers.call_within(owner, list.clone(), wait).await.map(|listed| vec![Ok(listed)]),
        _ => peers.call_within(owner, ReplicaLists { lists: lists.clone() }, wait).await.map(|read| read.outcomes),
    };
    let (outcomes, of_the_rest) = match read {
        Ok(outcomes) if !outcomes.is_empty() => (outcomes, NotListed::Deferred),
        Ok(outcomes) => (outcomes, NotListed::Failed),
        Err(CallError::CreditsSpent { .. }) => (Vec::new(), NotListed::Busy),
        Err(error) => {
            tracing::debug!(%owner, %error, "list request failed");
            (Vec::new(), NotListed::Failed)
        }
    };
    let mut outcomes = outcomes.into_iter().map(|outcome| outcome.map_err(|_| NotListed::Failed));
    lists.into_iter().map(|list| (owner, list, outcomes.next().unwrap_or(Err(of_the_rest)))).collect()
}

impl Listings {
    pub(super) fn scan_routes(&self, router: &mut Router) {
        let own = self.clone();
        router.route(move |scan: ReplicaScan| own.clone().scan_here(scan));
    }

    pub(super) async fn scan_page(&self, scan: Scan, wait: Duration) -> Result<Scanned, RequestError> {
        let mut page = ScanPage::begin(self.buckets.ring_of(&scan.bucket).await?, self.node, scan)?;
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
        let ring = self.ring.current();
        let now = self.time_of_expiry(&ring, scan.bucket);
        let keyspace = self.keyspace_of(&ring, scan.bucket)?;
        let owns = |partition| ring.placement(SliceId { partition, keyspace }).owners().contains(&self.node);
        // A rebuilding node may own a slice in a layout that the node does not know yet.
        let lacks = |slice: &SliceId| {
            self.rebuild.is_rebuilding()
                && slice.keyspace == keyspace
                && (self.rebuild.lacks(*slice) || !owns(slice.partition))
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
