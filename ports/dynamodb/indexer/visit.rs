//! One step of the indexer for one table: a page of its change feed, and perhaps a page of the sweep.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::background::{Delivered, StepReport};
use cartwheel::bucket::Bucket;
use cartwheel::consensus::register::ItemReply;
use cartwheel::coordination::KeyRequest;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::key::BucketId;
use cartwheel::message::client::{Event, Expiry, Operation, Put, RequestError, Scan, Watch};
use cartwheel::table::TableSchema;
use cartwheel::table_buckets::TABLES_BUCKET;
use cartwheel_dynamodb_api::Table;
use tokio::time::Instant;

use super::position::{KEY_PREFIX, Position};
use super::schedule::{Swept, Visited};
use crate::index_entries::{IndexEntries, decoded};
use crate::invocation::Invocation;
use crate::rules::{DERIVE_EXPIRY, ItemOutcome, expiry_of};
use crate::session::Session;
use crate::tables::{revise, table_of};

const PAGE_KEYS: u32 = 256;

/// The most work that the next indexer of a table repeats.
const STORE_INTERVAL: Duration = Duration::from_secs(5);

/// The backfill of a time to live lasts at least this long, so that it covers proposers that hear of it late.
const TTL_BACKFILL_MIN: Duration = Duration::from_secs(15);

/// What the indexer keeps of a table between two visits.
pub struct IndexerProgress {
    /// `None` until it is read from `@tables`.
    position: Option<Position>,
    /// When this node began to follow the feed, or last started over.
    began: Instant,
    store_at: Instant,
    sweep_cursor: Bytes,
    /// The items that this node has read since `began`.
    items_read: u64,
}

impl IndexerProgress {
    /// The items that this node has read for the backfills of `schema`: none before it has started over for them.
    pub fn backfilled(&self, schema: &TableSchema) -> u64 {
        if self.position.as_ref().is_some_and(|position| position.serves(schema)) { self.items_read } else { 0 }
    }
}

impl Default for IndexerProgress {
    fn default() -> Self {
        Self {
            position: None,
            began: Instant::now(),
            store_at: Instant::now(),
            sweep_cursor: Bytes::new(),
            items_read: 0,
        }
    }
}

struct Visit<'a> {
    session: Session<'a>,
    bucket: &'a Bucket,
    table: &'a Table,
    progress: &'a mut IndexerProgress,
    /// The items and entries that the visit has read, and their bytes.
    records: u32,
    bytes: usize,
    /// Whether the sweep has left entries to their grace period. A later sweep must check that they are gone.
    has_met_moves: bool,
}

pub async fn visit(
    session: &Session<'_>,
    id: BucketId,
    progress: &mut IndexerProgress,
    sweeps: bool,
) -> Result<Visited, RequestError> {
    let gateway = session.gateway;
    let permit = gateway
        .admit_indexer()
        .await
        .map_err(|paused| RequestError::NotServing { node: gateway.node(), cause: paused.to_string() })?;
    let deleted = || RequestError::UnknownBucket { name: format!("id {}", id.0) };
    let bucket = gateway.ring().bucket_of(id).cloned().ok_or_else(deleted)?;
    let table = table_of(&bucket).ok_or_else(deleted)?;
    let session = session.as_node();
    let mut visit =
        Visit { session, bucket: &bucket, table: &table, progress, records: 0, bytes: 0, has_met_moves: false };
    let mut swept = None;
    if sweeps {
        // Stale entries are invisible, so a failed sweep must not hold up the repair.
        swept = Some(visit.sweep().await.unwrap_or_else(|error| {
            tracing::debug!(table = table.name, %error, "the indexer will sweep a page of entries again");
            Swept::FewStale
        }));
    }
    let followed = visit.follow().await;
    let outcome = Delivered { tried: visit.records, delivered: visit.records };
    permit.finish(StepReport { outcome, bytes: visit.bytes as u64, delay_factor: 1, ..StepReport::default() });
    // Only now, so that the scheduler also counts the work of a failed step.
    let followed = followed?;
    Ok(Visited { swept, is_active: followed.is_active || visit.has_met_moves, ..followed })
}

impl Visit<'_> {
    /// Indexes the next page of the change feed, ends the backfills once caught up, and stores the position when due.
    async fn follow(&mut self) -> Result<Visited, RequestError> {
        let mut position = self.position().await?;
        let watch =
            Watch { bucket: self.bucket.name.clone(), cursor: position.cursor, limit: PAGE_KEYS, ..Watch::default() };
        let watched = match self.session.ask(&watch).await {
            Err(error @ RequestError::StaleCursor { .. }) if !watch.cursor.is_empty() => {
                tracing::info!(table = self.table.name, %error, "the indexer reads the whole table again");
                self.progress.position = Some(Position::start(&self.table.schema));
                self.progress.items_read = 0;
                return Ok(Visited { is_caught_up: false, is_active: true, swept: None });
            }
            watched => watched?,
        };
        for Event { key, state, .. } in &watched.events {
            self.records += 1;
            self.bytes += key.len() + state.values.first().map_or(0, |item| item.value.len());
        }
        self.index(&watched.events).await?;
        self.derive_expiries(&watched.events).await?;
        // The cursor advances only after the page is indexed, so a failure reads the page again.
        position.cursor = watched.cursor;
        self.progress.items_read += watched.events.len() as u64;
        self.progress.position = Some(position.clone());
        if watched.is_caught_up
            && let Some(revised) = self.end_backfills().await?
        {
            position.revision = revised.schema.revision;
            self.progress.position = Some(position.clone());
            self.progress.store_at = Instant::now();
        }
        if !watched.events.is_empty() || !watched.is_caught_up {
            self.progress.store_at = self.progress.store_at.min(Instant::now() + STORE_INTERVAL);
        }
        if self.progress.store_at <= Instant::now() {
            self.store(&position).await?;
        }
        let is_active = !watched.events.is_empty() || self.table.schema.is_backfilling();
        Ok(Visited { is_caught_up: watched.is_caught_up, is_active, swept: None })
    }

    fn position_key(&self) -> Bytes {
        format!("{KEY_PREFIX}{:08x}", self.table.id).into()
    }

    async fn position(&mut self) -> Result<Position, RequestError> {
        if self.progress.position.is_none() {
            let stored = self.session.get(TABLES_BUCKET, self.position_key()).await?.values.pop();
            self.progress.position = stored.and_then(|stored| Position::decode(stored.value));
        }
        match &self.progress.position {
            Some(position) if position.serves(&self.table.schema) => Ok(position.clone()),
            _ => {
                self.progress.began = Instant::now();
                self.progress.items_read = 0;
                Ok(Position::start(&self.table.schema))
            }
        }
    }

    /// Stores the position in `@tables`. It expires after the feed's retention, when its cursor is stale anyway.
    async fn store(&mut self, position: &Position) -> Result<(), RequestError> {
        let retention_ms = self.bucket.feed_retention_ms;
        let put =
            self.session.put(TABLES_BUCKET, self.position_key(), Operation::store(position.encode(), Bytes::new()));
        let put = Put { expiry: Some(Expiry::After(retention_ms)), ..put };
        self.session.send(vec![KeyRequest::Put(put)]).await.remove(0)?;
        // An idle table stores its position too, well before the stored one expires.
        self.progress.store_at = Instant::now() + Duration::from_millis(retention_ms / 4);
        Ok(())
    }

    async fn index(&self, events: &[Event]) -> Result<(), RequestError> {
        if !self.table.schema.has_global_indexes() || failpoints::is_planted(PlantedBug::SkipIndexRepair) {
            return Ok(());
        }
        let entries = IndexEntries::new(&self.session, self.bucket, &self.table.schema);
        let mut needed = Vec::new();
        for Event { key, state, .. } in events {
            needed.extend(entries.needed_by(key, state)?);
        }
        entries.repair(needed).await
    }

    /// Has the proposers correct the expiries of the items that were written without the table's time to live.
    async fn derive_expiries(&self, events: &[Event]) -> Result<(), RequestError> {
        if self.table.schema.ttl.is_none() {
            return Ok(());
        }
        let now = self.session.gateway.time();
        let mut puts = Vec::new();
        for Event { key, state, .. } in events {
            if let Some(stored) = state.values.first()
                && stored.expires_ms != expiry_of(&self.table.schema, &decoded(&stored.value)?, now)
            {
                let refresh = Operation::WriteItem { write: DERIVE_EXPIRY, is_retry: false };
                puts.push(KeyRequest::Put(self.session.put(&self.bucket.name, key.clone(), refresh)));
            }
        }
        for reply in self.session.send(puts).await {
            let done = reply?.into_put().map_err(RequestError::bad_reply)?;
            let reply = ItemReply::decode(&done.replies.unwrap_or_default()).unwrap_or_default();
            let outcome = ItemOutcome::of_derived_expiry(&reply.outcome);
            if !matches!(outcome, Some(ItemOutcome::ExpiryDerived(revision)) if revision >= self.table.schema.revision)
            {
                let cause = "an owner has not heard of the table's time to live yet".to_owned();
                return Err(RequestError::NotServing { node: self.session.gateway.node(), cause });
            }
        }
        Ok(())
    }

    /// Commits a schema in which the finished backfills are over, and returns the new table; `None` if none has ended.
    async fn end_backfills(&self) -> Result<Option<Table>, RequestError> {
        let mut next = TableSchema::clone(&self.table.schema);
        for index in &mut next.indexes {
            index.is_backfilling = false;
        }
        if let Some(ttl) = &mut next.ttl
            && self.progress.began.elapsed() >= TTL_BACKFILL_MIN
        {
            ttl.is_backfilling = false;
        }
        if next == *self.table.schema {
            return Ok(None);
        }
        let command = Invocation::single(self.session.gateway.request_id()).command();
        revise(&self.session, self.table, next, command).await.map(Some)
    }

    /// Removes the stale entries of one page: those of expired items, of deleted indexes, and of interrupted writes.
    async fn sweep(&mut self) -> Result<Swept, RequestError> {
        let cursor = self.progress.sweep_cursor.clone();
        if !self.table.schema.has_global_indexes() || failpoints::is_planted(PlantedBug::SkipIndexSweep) {
            return Ok(Swept::ToTheEnd);
        }
        let entries = IndexEntries::new(&self.session, self.bucket, &self.table.schema);
        let scan = Scan { bucket: entries.bucket.clone(), cursor, limit: PAGE_KEYS, ..Scan::default() };
        let page = match self.session.scan(&scan).await {
            // The bucket of the entries or the cluster secret has changed, so the sweep starts over.
            Err(RequestError::BadCursor(_)) => self.session.scan(&Scan { cursor: Bytes::new(), ..scan }).await?,
            page => page?,
        };
        let listed = page.keys.len();
        self.records += listed as u32;
        self.bytes += page.keys.iter().map(Bytes::len).sum::<usize>();
        let found = entries.find_stale(page.keys).await?;
        let stale = found.others.len();
        self.has_met_moves = !found.moved.is_empty();
        entries.remove(found).await?;
        self.progress.sweep_cursor = page.next;
        if self.progress.sweep_cursor.is_empty() {
            return Ok(Swept::ToTheEnd);
        }
        Ok(if 10 * stale > listed { Swept::ManyStale } else { Swept::FewStale })
    }
}
