//! The indexer follows the change feeds of tables. It backfills new indexes and expiries, writes the index entries that
//! failures have left out, and removes stale ones.
//!
//! Each table belongs to one node, without a lease: two indexers of one table only repeat each other's work.

mod position;
mod schedule;
mod visit;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::background::JobProgress;
use cartwheel::key::BucketId;
use cartwheel::message::client::LaggingIndexes;
use cartwheel::ring::Ring;
use cartwheel::table::TableSchema;
use cartwheel::table_buckets::TABLES_BUCKET;
use cartwheel::time::Moment;
use cartwheel_actors::Gateway;
use cartwheel_actors::node::Starting;
use cartwheel_actors::runtime::{Clock, JobThreads, Runtime};
use futures::StreamExt;
use futures::future::join3;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep};

use crate::index_entries::IndexEntries;
use crate::invocation::Invocation;
use crate::moved_entries::MovedEntries;
use crate::session::Session;
use crate::tables::{revise, schema_of, table_of};
pub use position::is_indexer_position;
use schedule::Schedule;
use visit::{IndexerProgress, visit};

/// The visits at a time and their requests in flight, for each thread.
const VISITS_AT_ONCE: usize = 4;
const REQUESTS_MAX: usize = 1024;

const TICK: Duration = Duration::from_millis(250);

/// How often the node recomputes which tables it indexes.
const ASSIGNMENT_INTERVAL: Duration = Duration::from_secs(1);

/// The lag from which `health` names a table, and the most tables that it names for one node.
const LAG_MAX: Duration = Duration::from_secs(30);
const LAGGING_MAX: usize = 16;

/// The most entries of moved items that are deleted at once.
const DELETES_AT_ONCE: usize = 256;

/// How often the node looks whether a disabled stream has expired.
const STREAM_EXPIRY_INTERVAL: Duration = Duration::from_secs(60);

/// Starts the indexer of a node, on threads that serve no shard. Every node needs one, whether or not it serves the API.
pub fn start_indexer(runtime: &Runtime, node: &Starting) -> MovedEntries {
    let threads = node.job_threads();
    let gateway = node.gateway.with_credits(REQUESTS_MAX * threads.count());
    let clock = Arc::clone(&runtime.clock);
    let moved = MovedEntries::default();
    let shared = moved.clone();
    // A restart loses only the progress since the last stored cursor.
    node.start_job("indexer", move || {
        let (gateway, moved, clock) = (gateway.clone(), moved.clone(), Arc::clone(&clock));
        let threads = threads.clone();
        async move {
            let session = Session::new(&gateway, &moved, gateway.own_caller(), &|| false).as_node();
            join3(run(&session, &*clock, &threads), delete_moved_entries(&session), remove_expired_streams(&session))
                .await;
        }
    });
    shared
}

/// Deletes the entries that this node has queued, also those of other nodes' tables.
async fn delete_moved_entries(session: &Session<'_>) {
    loop {
        let ring = session.gateway.ring();
        let due = session.moved.take_due(Instant::now(), DELETES_AT_ONCE);
        if due.is_empty() {
            if ring.bucket(TABLES_BUCKET).is_ok() { sleep(TICK).await } else { session.gateway.ring_after(&ring).await }
        }
        for (table, entries) in due {
            if let Some(bucket) = ring.bucket_of(table)
                && let Some(schema) = schema_of(bucket)
                && let Err(error) = IndexEntries::new(&session.as_node(), bucket, schema).delete(entries).await
            {
                tracing::debug!(table = bucket.name, %error, "the indexer has left stale entries to its sweep");
            }
        }
    }
}

/// Removes the disabled streams of this node's tables after their retention, and with each a history that only it needs.
async fn remove_expired_streams(session: &Session<'_>) {
    let gateway = session.gateway;
    loop {
        let (ring, mut has_disabled) = (gateway.ring(), false);
        for bucket in ring.buckets() {
            let Some(stream) = schema_of(bucket).and_then(|schema| schema.stream) else {
                continue;
            };
            has_disabled |= !stream.is_enabled();
            if stream.has_expired(gateway.time().0)
                && gateway.is_worker(bucket.id.0 as usize)
                && let Some(table) = table_of(bucket)
            {
                let next = TableSchema { stream: None, ..TableSchema::clone(&table.schema) };
                let command = Invocation::single(gateway.request_id()).command();
                if let Err(error) = revise(&session.as_node(), &table, next, command).await {
                    tracing::debug!(table = table.name, %error, "the indexer will remove an expired stream later");
                }
            }
        }
        tokio::select! {
            biased;
            () = gateway.ring_after(&ring) => {}
            () = sleep(STREAM_EXPIRY_INTERVAL), if has_disabled => {}
        }
    }
}

async fn run(session: &Session<'_>, clock: &dyn Clock, threads: &JobThreads) {
    let gateway = session.gateway;
    let mut schedule = Schedule::default();
    let mut resting = BTreeMap::<BucketId, IndexerProgress>::new();
    // The items that the backfill of each table has read.
    let mut backfilled = BTreeMap::<BucketId, u64>::new();
    let mut visits = FuturesUnordered::new();
    let mut ring = gateway.ring();
    let mut assign_at = clock.now();
    let mut has_tables = false;
    loop {
        let now = clock.now();
        if now >= assign_at || !Arc::ptr_eq(&ring, &gateway.ring()) {
            ring = gateway.ring();
            assign_at = now.after(ASSIGNMENT_INTERVAL);
            let mut tables = followed(&ring);
            has_tables = !tables.is_empty();
            tables.retain(|table, _| gateway.is_worker(table.0 as usize));
            resting.retain(|table, _| tables.contains_key(table));
            schedule.assign(&tables, now);
            publish(gateway, &ring, &schedule, now);
            tables.retain(|table, _| backfilling(&ring, *table).is_some());
            backfilled.retain(|table, _| tables.contains_key(table));
            gateway.set_indexer_progress(backfill_progress(gateway, &ring, tables.into_keys(), &backfilled));
        }
        while visits.len() < VISITS_AT_ONCE * threads.count()
            && let Some((table, sweeps)) = schedule.begin(now)
        {
            let mut progress = resting.remove(&table).unwrap_or_default();
            let (gateway, moved) = (gateway.clone(), session.moved.clone());
            visits.push(threads.run(table, move || async move {
                let session = Session::new(&gateway, &moved, gateway.own_caller(), &|| false).as_node();
                (table, visit(&session, table, &mut progress, sweeps).await, progress)
            }));
        }
        tokio::select! {
            biased;
            Some((table, outcome, progress)) = visits.next() => {
                if let Some(schema) = backfilling(&ring, table) {
                    backfilled.insert(table, progress.backfilled(schema));
                }
                resting.insert(table, progress);
                schedule.end(table, outcome, clock.now());
            }
            () = gateway.ring_after(&ring) => {}
            () = sleep(TICK), if has_tables => {}
        }
    }
}

/// The tables that need an indexer, with the revisions of their schemas.
fn followed(ring: &Ring) -> BTreeMap<BucketId, u32> {
    let mut tables = BTreeMap::new();
    if ring.restoring().is_some() {
        return tables;
    }
    for bucket in ring.buckets() {
        if let Some(schema) = schema_of(bucket)
            && schema.needs_feed()
        {
            tables.insert(bucket.id, schema.revision);
        }
    }
    tables
}

/// The schema of a table, if it has a backfill.
fn backfilling(ring: &Ring, table: BucketId) -> Option<&TableSchema> {
    let schema: &TableSchema = ring.bucket_of(table)?.table.as_ref()?;
    schema.is_backfilling().then_some(schema)
}

/// An estimate: a table's size is up to a minute old, and a node that takes a backfill over counts from zero.
fn backfill_progress(
    gateway: &Gateway,
    ring: &Ring,
    tables: impl Iterator<Item = BucketId>,
    backfilled: &BTreeMap<BucketId, u64>,
) -> JobProgress {
    let mut progress = JobProgress::default();
    for bucket in tables.filter_map(|table| ring.bucket_of(table)) {
        let (done, (items, _bytes)) = (backfilled.get(&bucket.id).copied().unwrap_or(0), gateway.size_of(bucket));
        progress.done += done;
        progress.total += items.max(done + 1);
    }
    progress
}

/// Writes the index lag and the lagging tables into the node's statistics.
fn publish(gateway: &Gateway, ring: &Ring, schedule: &Schedule, now: Moment) {
    let mut lagging = Vec::new();
    let mut index_lag_ms = 0;
    for (table, lag, error) in schedule.lags(now) {
        let Some(bucket) = ring.bucket_of(table) else {
            continue;
        };
        let Some(schema) = &bucket.table else {
            continue;
        };
        let lag_ms = lag.as_millis() as u64;
        let is_backfilling = schema.is_backfilling();
        if !is_backfilling || error.is_some() {
            index_lag_ms = index_lag_ms.max(lag_ms);
        }
        if lag >= LAG_MAX && lagging.len() < LAGGING_MAX {
            let named = schema.global_indexes().filter(|index| index.is_backfilling == is_backfilling);
            let indexes = named.map(|index| index.name.clone()).collect();
            lagging.push(LaggingIndexes { table: bucket.name.clone(), indexes, lag_ms, is_backfilling, error });
        }
    }
    let mut stats = gateway.table_stats().lock();
    stats.lagging = lagging;
    stats.index_lag_ms = index_lag_ms;
}
