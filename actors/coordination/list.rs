//! Key listing: reads this node's keys, and assembles pages for clients.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::coordination::KeyRequest;
use cartwheel::coordination::listing::{
    Dispute, Disputes, IndexWalk, ListedPage, Listing, ListingStep, NotListed, OwnerScan, Presence, ScanPage, settle,
};
use cartwheel::counters::OutcomeCounters;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::key::{BucketId, KeyHash, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::limits::{LIST_LIMIT_MAX, LIST_OWNER_TIME, RANGE_BYTES_MAX};
use cartwheel::message::client::{
    Get, Got, List, ListItems, Listed, ListedItems, QuorumOptions, RequestError, Scan, Scanned,
};
use cartwheel::node::NodeId;
use cartwheel::replica::ListStart;
use cartwheel::replica::list_messages::{ReplicaList, ReplicaListed, ReplicaLists, ReplicaListsRead};
use cartwheel::replica::messages::{ReplicaScan, ReplicaScanned};
use cartwheel::ring::Ring;
use cartwheel::store::{RangeRead, SliceId};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::ContextSecret;
use futures::stream::{FuturesUnordered, StreamExt};

use crate::bridge::{CallError, Peers, Router};
use crate::cluster::{KnownBuckets, SyncBuckets};
use crate::gossip::ClusterClock;
use crate::runtime::{Clock, SharedStats, Snapshot, StoreReader, StoreRebuild, post_to};
use crate::shard::ShardDispatcher;

/// The most scans at a time below the common prefixes that some owner lacks.
const PREFIXES_AT_ONCE: usize = 4;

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
        let own = self.clone();
        router.route_within(move |list: ListItems, wait| {
            let own = own.clone();
            async move {
                let listed = own.items(list, KeyHash(u64::MAX), wait).await;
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
        let deadline = self.deadline_of_checks(wait);
        let mut listing = self.begin(list, wait).await?;
        let (mut listed, disputed) = self.walk(&mut listing, wait).await?.into_keys();
        let checked = self.check_keys(listing.bucket(), &disputed, deadline).await;
        settle(&mut listed.keys, &mut listed.incomplete, &disputed, &checked);
        Ok(listed)
    }

    /// A page of a listing that ends with the keys of `last_hash`.
    pub(super) async fn items(
        &self,
        list: ListItems,
        last_hash: KeyHash,
        wait: Duration,
    ) -> Result<ListedItems, RequestError> {
        let ListItems { bucket, cursor, limit } = list;
        let mut listing = self.begin(List { bucket, cursor, limit }, wait).await?.of_values(last_hash);
        let page = self.walk(&mut listing, wait).await?;
        let now = self.cluster_clock.verified().unwrap_or(WallTime::UNKNOWN);
        Ok(page.into_items(listing.bucket(), now, &self.secret))
    }

    async fn begin(&self, mut list: List, wait: Duration) -> Result<Listing, RequestError> {
        let ring = self.buckets.ring_of(&list.bucket).await?;
        list.cursor = self.secret.open_cursor(&list.cursor)?;
        Listing::begin(ring, self.node, &list, self.clock.now(), wait)
    }

    async fn walk(&self, listing: &mut Listing, wait: Duration) -> Result<ListedPage, RequestError> {
        let (Self { peers, clock, .. }, monitor) = (self, &self.shards.monitor);
        let mut in_flight = FuturesUnordered::new();
        let mut batches = BTreeMap::<NodeId, Vec<ReplicaList>>::new();
        listing.avoid_unhealthy(&monitor.ranking.current());
        loop {
            match listing.step(clock.now()) {
                ListingStep::Done(mut page) => {
                    page.next = self.secret.seal_cursor(&page.next);
                    return Ok(page);
                }
                ListingStep::Failed(error) => return Err(error),
                ListingStep::Ask(owner, list) => batches.entry(owner).or_default().push(list),
                ListingStep::Wait(until) => {
                    for (owner, lists) in std::mem::take(&mut batches) {
                        in_flight.push(ask(peers, owner, lists, wait));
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

    /// The checks end before the client's timeout, so that the page can name its incomplete partitions.
    fn deadline_of_checks(&self, wait: Duration) -> Moment {
        self.clock.now().after(wait - wait / 10)
    }

    /// Gets as many disputed keys as the time allows.
    async fn check_keys(&self, bucket: &Bucket, disputed: &[Dispute], deadline: Moment) -> Vec<Presence> {
        if failpoints::is_planted(PlantedBug::ListDisputedKeys) {
            return vec![Presence::Live; disputed.len()];
        }
        let mut checked = Vec::with_capacity(disputed.len());
        for some in disputed.chunks(Disputes::gets_at_once(bucket)) {
            let gets = self.get_each(bucket, some.iter().map(|key| key.name.clone()).collect(), deadline);
            let Ok(replies) = tokio::time::timeout(deadline.since(self.clock.now()), gets).await else {
                break;
            };
            checked.extend(replies.iter().map(Presence::of_key));
        }
        checked
    }

    /// Reads keys on which the owners have not agreed.
    pub(super) async fn get_each(
        &self,
        bucket: &Bucket,
        keys: Vec<Bytes>,
        deadline: Moment,
    ) -> Vec<Result<Got, RequestError>> {
        let mut gets = Vec::with_capacity(keys.len());
        for key in keys {
            // The key may be absent from the owners that a fallback stands in for.
            let options = QuorumOptions { strict: true, ..QuorumOptions::default() };
            gets.push(KeyRequest::Get(Get {
                bucket: bucket.name.clone(),
                key,
                context: Bytes::new(),
                options,
                part: None,
            }));
        }
        let replies = self.shards.ask_all(gets, deadline, None).await;
        replies.into_iter().map(|reply| reply?.into_got().map_err(RequestError::bad_reply)).collect()
    }

    async fn keys_of_partitions(self, ReplicaLists { lists }: ReplicaLists) -> Result<ReplicaListsRead, RequestError> {
        let until = self.clock.now().after(LIST_OWNER_TIME);
        let mut wanted = lists.first().map_or(0, |list| list.limit.min(LIST_LIMIT_MAX));
        let (mut outcomes, mut bytes) = (Vec::new(), 0);
        for list in lists {
            let outcome = self.keys_here(ReplicaList { limit: list.limit.min(wanted), ..list }).await;
            if let Ok(listed) = &outcome {
                wanted = wanted.saturating_sub(listed.keys.len() as u32);
                bytes += listed.records.iter().map(Bytes::len).sum::<usize>();
            }
            outcomes.push(outcome);
            if wanted == 0 || bytes >= RANGE_BYTES_MAX || self.clock.now() >= until {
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
        let (owner_scan, node) = (Arc::new(OwnerScan::new(list, keyspace)), self.node);
        let (scan, snapshot) = (Arc::clone(&owner_scan), self.ring.clone());
        let start = self
            .shards
            .at_replica(slice, move |at| at.machine.begin_listing((&snapshot.read(), node), slice, scan.list()));
        let mut start = start.await.unwrap_or_else(|_| ListStart::unknown());
        let range = owner_scan.range(&start.buckets, ring.layout().partition_bits());
        let is_empty = range.from >= range.until;
        let all =
            if is_empty { RangeRead { entries: Vec::new(), whole: true } } else { self.reader.read(range).await? };
        let now = self.time_of_expiry(&ring, bucket);
        owner_scan.check_time(&all, now)?;
        // Take the view after the read: cleanup may have dropped the slice meanwhile.
        let mut listed = owner_scan.answer(self.ring.read().layout().view(), all, now);
        (listed.sums, listed.clock) = (std::mem::take(&mut start.sums), start.clock.take());
        let has_sums_to_check = owner_scan.list().is_to_first() && !listed.sums.is_empty();
        if is_empty || !owner_scan.list().wants_values() && !has_sums_to_check {
            return Ok(listed);
        }
        let snapshot = self.ring.clone();
        let judged = self.shards.at_replica(slice, move |at| {
            at.machine.end_listing((&snapshot.read(), node), (slice, owner_scan.list()), &start, &mut listed);
            listed
        });
        judged.await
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
        let deadline = self.deadline_of_checks(wait);
        let (mut scanned, disputed) = self.scan_keys(scan.clone(), wait).await?;
        let checks = disputed.iter().map(|prefix| {
            let scan =
                Scan { prefix: prefix.name.clone(), delimiter: Bytes::new(), cursor: Bytes::new(), ..scan.clone() };
            self.check_prefix(scan, deadline)
        });
        let checked: Vec<_> = futures::stream::iter(checks).buffered(PREFIXES_AT_ONCE).collect().await;
        settle(&mut scanned.prefixes, &mut scanned.incomplete, &disputed, &checked);
        Ok(scanned)
    }

    /// Looks for a key in the range of a common prefix.
    async fn check_prefix(&self, mut scan: Scan, deadline: Moment) -> Presence {
        scan.limit = 1;
        while self.clock.now() < deadline
            && let Ok((page, _)) = self.scan_keys(scan.clone(), deadline.since(self.clock.now())).await
        {
            if let Some(presence) = Presence::of_prefix(&page) {
                return presence;
            }
            (scan.cursor, scan.limit) = (page.next, LIST_LIMIT_MAX.min(8 * scan.limit));
        }
        Presence::Unknown
    }

    /// A page without deleted keys, and those of its common prefixes whose keys may all be deleted.
    async fn scan_keys(&self, scan: Scan, wait: Duration) -> Result<(Scanned, Vec<Dispute>), RequestError> {
        let deadline = self.deadline_of_checks(wait);
        let mut page = ScanPage::begin(self.buckets.ring_of(&scan.bucket).await?, self.node, scan)?;
        // End before the client's timeout, so that the page can name its incomplete partitions.
        let request = page.request.clone();
        let ask = |node| {
            let reply = self.peers.call_within(node, request.clone(), wait - wait / 10);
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
                is_busy = false;
                break;
            }
        }
        if is_busy {
            return Err(RequestError::overloaded());
        }
        drop(replies);
        let (mut scanned, disputed) = page.finish();
        let checked = self.check_keys(page.bucket(), &disputed.keys, deadline).await;
        settle(&mut scanned.keys, &mut scanned.incomplete, &disputed.keys, &checked);
        Ok((scanned, disputed.prefixes))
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
        let ring = self.ring.read();
        Ok(walk.finish((ring.layout().view(), ring.active_version()), lacking))
    }
}
