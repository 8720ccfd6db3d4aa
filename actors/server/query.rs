//! Queries: reads this node's records of a partition key, and assembles pages for clients.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::coordination::KeyRequest;
use cartwheel::failure::LATE_AFTER;
use cartwheel::message::client::{Get, Got, Queried, Query, QuorumOptions, RequestError, Scan, Scanned};
use cartwheel::message::query::{ReplicaQueried, ReplicaQuery};
use cartwheel::node::NodeId;
use cartwheel::query::{Found, PrefixScan, QueryPage, QueryRound};
use cartwheel::replica::OwnerQuery;
use cartwheel::time::{Moment, WallTime};
use futures::stream::{FuturesUnordered, StreamExt};

use super::Listings;
use crate::bridge::{CallError, Router};

pub struct Queries {
    pub lists: Listings,
    /// The time after which an owner that has not replied counts as down.
    pub silent_after: Duration,
}

impl Queries {
    pub fn routes(self, router: &mut Router) {
        let shared = Arc::new(self);
        let queries = Arc::clone(&shared);
        router.route_within(move |query: Query, wait| {
            let queries = Arc::clone(&queries);
            async move {
                let queried = queries.page(query, wait).await;
                queries.lists.outcomes.lock().count(&queried);
                queried
            }
        });
        let queries = Arc::clone(&shared);
        router.route_within(move |scan: Scan, wait| {
            let queries = Arc::clone(&queries);
            async move {
                let scanned = queries.scan(scan, wait).await;
                queries.lists.outcomes.lock().count(&scanned);
                scanned
            }
        });
        router.route(move |query: ReplicaQuery| {
            let queries = Arc::clone(&shared);
            async move { queries.read_here(query).await }
        });
    }

    /// A page of a scan, by a query if the bucket has no ordered keys.
    async fn scan(&self, mut scan: Scan, wait: Duration) -> Result<Scanned, RequestError> {
        let Listings { buckets, secret, .. } = &self.lists;
        scan.cursor = secret.open_cursor(&scan.cursor)?;
        let bucket = Arc::clone(buckets.ring_of(&scan.bucket).await?.bucket(&scan.bucket)?);
        let page = if PrefixScan::serves(&bucket, &scan) {
            let scan = PrefixScan::begin(bucket.id, scan)?;
            match scan.query() {
                Some(query) => scan.finish(self.page(query, wait).await?),
                None => Scanned::default(),
            }
        } else {
            self.lists.scan_page(scan, wait).await?
        };
        Ok(Scanned { next: secret.seal_cursor(&page.next), ..page })
    }

    async fn page(&self, query: Query, wait: Duration) -> Result<Queried, RequestError> {
        let Listings { node, ring, buckets, clock, .. } = &self.lists;
        let deadline = clock.now().after(wait);
        let mut page = QueryPage::begin(&*buckets.ring_of(&query.bucket).await?, query)?;
        while let Some(round) = page.next_round(&ring.current(), *node)? {
            let found = self.ask_owners(round, deadline).await;
            // The owners refuse a bucket that is gone, which is no lack of a quorum.
            ring.read().check_not_deleted(page.bucket())?;
            let Found { mut keys, reached } = found?;
            while !keys.is_empty() && page.room() > 0 {
                let rest = keys.split_off(keys.len().min(page.room()));
                let mut next = self.with_gets(&page, keys, deadline).await?.into_iter();
                while page.room() > 0
                    && let Some((key, got)) = next.next()
                {
                    page.add(key, got);
                }
                keys = next.map(|(key, got)| (key, Some(got))).chain(rest).collect();
            }
            if keys.is_empty() {
                page.end_round(reached.as_ref());
            }
        }
        Ok(page.finish())
    }

    async fn ask_owners(&self, mut round: QueryRound, deadline: Moment) -> Result<Found, RequestError> {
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
                Ok(Some((owner, reply))) => note_reply(&mut round, owner, reply),
                Ok(None) => return Err(RequestError::overloaded()),
                Err(_) if is_late => round.stop_awaiting(),
                Err(_) => is_late = true,
            }
        }
    }

    /// Reads the keys on which the owners have not agreed.
    async fn with_gets(
        &self,
        page: &QueryPage,
        keys: Vec<(Bytes, Option<Got>)>,
        deadline: Moment,
    ) -> Result<Vec<(Bytes, Got)>, RequestError> {
        let mut gets = Vec::new();
        for (key, _) in keys.iter().filter(|(_, got)| got.is_none()) {
            let (bucket, key) = (page.bucket().name.clone(), key.clone());
            // The key may be absent from the owners that a fallback stands in for.
            let options = QuorumOptions { strict: true, ..QuorumOptions::default() };
            gets.push(KeyRequest::Get(Get { bucket, key, context: Bytes::new(), options, part: None }));
        }
        let mut replies = self.lists.shards.ask_all(gets, deadline, None).await.into_iter();
        let mut all = Vec::with_capacity(keys.len());
        for (key, got) in keys {
            let got = match got {
                Some(got) => got,
                None => {
                    let reply = replies.next().unwrap_or(Err(RequestError::overloaded()))?;
                    reply.into_got().map_err(RequestError::bad_reply)?
                }
            };
            all.push((key, got));
        }
        Ok(all)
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
        let (before, snapshot) = (Arc::clone(&query), ring.clone());
        let terms = shards.at_replica(slice, move |at| at.machine.query_terms((&snapshot.read(), node), &before));
        let terms = terms.await?.ok_or_else(|| not_serving("it does not own the partition key in this layout"))?;
        let (read, snapshot) = (reader.read(query.range()).await?, ring.clone());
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
