//! Queries: reads this node's records of a partition key, and assembles pages for clients.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::coordination::query::{Found, PrefixScan, QueryPage, QueryRound};
use cartwheel::gossip::failure::LATE_AFTER;
use cartwheel::key::KeyHash;
use cartwheel::message::client::{ListItems, ListedItems, Queried, Query, RequestError, Scan, Scanned};
use cartwheel::node::NodeId;
use cartwheel::replica::OwnerQuery;
use cartwheel::replica::query_messages::{ReplicaQueried, ReplicaQuery, TombstonesConfirm};
use cartwheel::time::{Moment, WallTime};
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::Semaphore;

use super::Listings;
use crate::bridge::{CallError, Envelope, Router};

/// The requests `TombstonesConfirm` that a node has in flight. Further ones are left out: a later query sends them.
const CONFIRMS_MAX: usize = 32;
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

/// What the keys of a query are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuerySource {
    Records,
    /// See [`QueryPage::of_local_index`]. The query fails while a quorum of the owners rebuilds its local indexes.
    LocalIndex,
}

pub struct Queries {
    lists: Listings,
    /// The time after which an owner that has not replied counts as down.
    silent_after: Duration,
    dead_run_min: usize,
    confirms: Arc<Semaphore>,
}

impl Queries {
    pub fn new(lists: Listings, silent_after: Duration, dead_run_min: usize) -> Self {
        Self { lists, silent_after, dead_run_min, confirms: Arc::new(Semaphore::new(CONFIRMS_MAX)) }
    }

    pub fn routes(self: &Arc<Self>, router: &mut Router) {
        let shared = Arc::clone(self);
        let queries = Arc::clone(&shared);
        router.route_command(move |query: Query, envelope| {
            let queries = Arc::clone(&queries);
            async move { queries.query(query, QuerySource::Records, &envelope).await }
        });
        let queries = Arc::clone(&shared);
        router.route_command(move |scan: Scan, envelope| {
            let queries = Arc::clone(&queries);
            async move {
                let scanned = queries.scan(scan, &envelope).await;
                queries.lists.outcomes.lock().count(&scanned);
                scanned
            }
        });
        let queries = Arc::clone(&shared);
        router.route(move |request: TombstonesConfirm| {
            let queries = Arc::clone(&queries);
            async move { queries.find_dead_ranges(request).await }
        });
        router.route(move |query: ReplicaQuery| {
            let queries = Arc::clone(&shared);
            async move { queries.read_here(query).await }
        });
    }

    pub(crate) async fn query(
        &self,
        query: Query,
        source: QuerySource,
        envelope: &Envelope,
    ) -> Result<Queried, RequestError> {
        let queried = self.page(query, source, envelope).await;
        self.lists.outcomes.lock().count(&queried);
        queried
    }

    pub(crate) async fn items(
        &self,
        list: ListItems,
        last_hash: KeyHash,
        wait: Duration,
    ) -> Result<ListedItems, RequestError> {
        let listed = self.lists.items(list, last_hash, wait).await;
        self.lists.outcomes.lock().count(&listed);
        listed
    }

    /// A page of a scan, by a query if the bucket has no ordered keys.
    async fn scan(&self, mut scan: Scan, envelope: &Envelope) -> Result<Scanned, RequestError> {
        let Listings { buckets, secret, .. } = &self.lists;
        scan.cursor = secret.open_cursor(&scan.cursor)?;
        let bucket = Arc::clone(buckets.ring_of(&scan.bucket).await?.bucket(&scan.bucket)?);
        let page = if PrefixScan::serves(&bucket, &scan) {
            let scan = PrefixScan::begin(bucket.id, scan)?;
            match scan.query() {
                Some(query) => scan.finish(self.page(query, QuerySource::Records, envelope).await?),
                None => Scanned::default(),
            }
        } else {
            self.lists.scan_page(scan, envelope.wait).await?
        };
        Ok(Scanned { next: secret.seal_cursor(&page.next), ..page })
    }

    async fn page(&self, query: Query, source: QuerySource, envelope: &Envelope) -> Result<Queried, RequestError> {
        let Listings { buckets, shards, .. } = &self.lists;
        let (began, partition_key) = (self.lists.clock.now(), query.partition_key.clone());
        let ring = buckets.ring_of(&query.bucket).await?;
        let mut page = QueryPage::begin(&ring, query, self.dead_run_min)?;
        if source == QuerySource::LocalIndex {
            page = page.of_local_index();
        }
        shards.meter.count_query(page.bucket(), &partition_key);
        envelope.trace.name(&page.bucket().name, Some(&partition_key));
        let filled = self.fill(&mut page, began, envelope.wait).await;
        let (values, absent) = page.keys_taken();
        envelope.trace.count(|costs| {
            costs.records += (values + absent) as u64;
            costs.tombstones += absent as u64;
        });
        filled.map(|()| page.finish())
    }

    async fn fill(&self, page: &mut QueryPage, began: Moment, wait: Duration) -> Result<(), RequestError> {
        let Listings { node, ring, clock, .. } = &self.lists;
        let deadline = began.after(wait);
        let is_out_of_time = |page: &QueryPage| page.is_out_of_time(clock.now().since(began), wait);
        while !is_out_of_time(page)?
            && let Some(mut round) = page.next_round(&ring.current(), *node)?
        {
            let found = self.ask_owners(&mut round, deadline).await;
            // The owners refuse a bucket that is gone, which is no lack of a quorum.
            ring.read().check_not_deleted(page.bucket())?;
            page.add_round(found?);
            loop {
                if let Some(request) = page.take_confirmed() {
                    self.tell_owners(&round, &request);
                }
                let keys = page.gets();
                if keys.is_empty() || is_out_of_time(page)? {
                    break;
                }
                let replies = self.lists.get_each(page.bucket(), keys, deadline).await;
                page.add_gets(replies.into_iter().collect::<Result<_, _>>()?);
            }
        }
        Ok(())
    }

    /// Does not wait for the owners. One that misses the request sends its tombstones to a later query.
    fn tell_owners(&self, round: &QueryRound, request: &TombstonesConfirm) {
        for owner in round.owners_to_tell(&self.lists.shards.monitor.ranking.current()) {
            let Ok(permit) = Arc::clone(&self.confirms).try_acquire_owned() else {
                return;
            };
            let (peers, request) = (self.lists.peers.clone(), request.clone());
            actix_rt::spawn(async move {
                let _ = peers.call_within(owner, request, CONFIRM_TIMEOUT).await;
                drop(permit);
            });
        }
    }

    async fn ask_owners(&self, round: &mut QueryRound, deadline: Moment) -> Result<Found, RequestError> {
        let Listings { peers, clock, shards, cluster_clock, secret, .. } = &self.lists;
        let (mut in_flight, mut late_at) = (FuturesUnordered::new(), clock.now().after(LATE_AFTER));
        let mut is_late = false;
        loop {
            let ranking = shards.monitor.ranking.current();
            for (owner, request) in round.requests(&ranking, is_late) {
                let round_trip = ranking.round_trip(owner);
                late_at = late_at.max(clock.now().after(LATE_AFTER + round_trip));
                let wait = deadline.since(clock.now());
                in_flight.push(async move { (owner, peers.call_within(owner, request, wait).await) });
            }
            if let Some(found) = round.decide(cluster_clock.verified().unwrap_or(WallTime::UNKNOWN), secret) {
                return found;
            }
            let wait = if is_late { self.silent_after } else { late_at.since(clock.now()) };
            match tokio::time::timeout(wait, in_flight.next()).await {
                Ok(Some((owner, reply))) => note_reply(round, owner, reply),
                Ok(None) => return Err(RequestError::overloaded()),
                Err(_) if is_late => round.stop_awaiting(),
                Err(_) => is_late = true,
            }
        }
    }

    async fn find_dead_ranges(&self, request: TombstonesConfirm) -> Result<(), RequestError> {
        let Listings { ring, shards, reader, .. } = &self.lists;
        let ring = ring.current();
        let Some(bucket) = ring.bucket_of(request.bucket).filter(|bucket| bucket.partitioned).cloned() else {
            return Ok(());
        };
        let slice = ring.target(&bucket, &request.from).stored.slice();
        let begun = shards.at_replica(slice, move |at| at.machine.begin_dead_range_check(&ring, &bucket, request));
        let Some(check) = begun.await? else {
            return Ok(());
        };
        let read = reader.read(check.range.clone()).await?;
        shards.at_replica(slice, move |at| at.machine.end_dead_range_check(check, read)).await
    }

    async fn read_here(&self, request: ReplicaQuery) -> Result<ReplicaQueried, RequestError> {
        let Listings { node, ring, shards, rebuild, reader, .. } = &self.lists;
        let (node, current) = (*node, ring.current());
        let not_serving = |cause: &str| RequestError::NotServing { node, cause: cause.to_owned() };
        // Called for its side effect: an unknown bucket is fetched from the peers.
        self.lists.keyspace_of(&current, request.bucket)?;
        let bucket = current.bucket_of(request.bucket).ok_or_else(|| not_serving("it does not know the bucket"))?;
        let query = Arc::new(OwnerQuery::new(&current, bucket, request));
        let slice = query.slice();
        // For registers, the recovery state of the store already covers a rebuild.
        if !bucket.is_linearizable() && rebuild.lacks(slice) {
            return Err(not_serving("its store is being rebuilt"));
        }
        if bucket.is_linearizable() && rebuild.awaits_seed() {
            return Err(not_serving("its store may be an old copy, and no seed has replied"));
        }
        if query.reads_a_local_index() && !rebuild.compaction().is_some_and(|state| state.has_local_entries) {
            return Err(not_serving("its job `compaction` has not yet rebuilt the local indexes"));
        }
        let (before, snapshot) = (Arc::clone(&query), ring.clone());
        // A range in memory is read at once: each further hop between threads costs as much as ten items.
        let begun = shards.at_replica(slice, move |at| {
            let ring = snapshot.read();
            let terms = at.machine.query_terms((&ring, node), &before)?;
            match at.machine.peek_range(at.store, &before.range(&terms)) {
                Some(read) => at.machine.answer_query((&ring, node), &before, terms, read).map(ControlFlow::Break),
                None => Some(ControlFlow::Continue(terms)),
            }
        });
        let terms = match begun.await?.ok_or_else(|| not_serving("it does not own the partition key in this layout"))? {
            ControlFlow::Break(reply) => return Ok(reply),
            ControlFlow::Continue(terms) => terms,
        };
        let (read, snapshot) = (reader.read(query.range(&terms)).await?, ring.clone());
        let reply =
            shards.at_replica(slice, move |at| at.machine.answer_query((&snapshot.read(), node), &query, terms, read));
        reply.await?.ok_or_else(|| not_serving("its layout or its store has changed during the read"))
    }
}

fn note_reply(round: &mut QueryRound, owner: NodeId, reply: Result<ReplicaQueried, CallError>) {
    match reply {
        Ok(reply) => round.answered(owner, reply),
        Err(CallError::Unreachable { .. } | CallError::TimedOut { .. }) => round.disconnected(owner),
        Err(_) => round.refused(owner),
    }
}
