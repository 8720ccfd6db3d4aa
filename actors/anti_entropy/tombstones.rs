//! The part of the job `gc` that purges the tombstones of the index of tombstones (TOMBSTONE_GC.md).

use std::sync::Arc;
use std::time::Duration;

use actix::Addr;
use bytes::Bytes;
use cartwheel::anti_entropy::gc::{SliceClock, TombstonePage, TombstoneScans};
use cartwheel::background::{Delivered, StepReport};
use cartwheel::feed::tombstone_wait;
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::message::client::{JobKind, RequestError};
use cartwheel::replica::Action;
use cartwheel::store::index::TombstoneEntry;
use cartwheel::store::{Family, Range, RangeRead, SliceId, StoredKey};

use super::gc::{Collect, GcActor};
use crate::background::context::NodeContext;
use crate::background::local_records::LocalRecords;

/// The passes in the time of `repair.max_write_age_ms`, which each GC round waits: one in 30 s by default.
const PASSES_PER_ROUND: u32 = 6;
const PASS_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The entries of a step, which share its syncs. Clients set the rate of deletes, so the throttle only spaces the steps.
const ENTRIES_PER_STEP: usize = 256;

pub async fn purge_tombstones(node: Arc<NodeContext>, gc: Addr<GcActor>) {
    let interval = Duration::from_millis((node.config.max_write_age_ms / PASSES_PER_ROUND).into());
    let mut scans = TombstoneScans::default();
    loop {
        tokio::time::sleep(interval.max(PASS_INTERVAL_MIN)).await;
        // A restore ends by comparing the stored records with its backup.
        if node.ring().restoring().is_none()
            && let Err(error) = TombstoneIndex(&node).pass(&gc, &mut scans).await
        {
            tracing::warn!(%error, "could not read the index of tombstones");
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct TombstoneIndex<'a>(pub(crate) &'a NodeContext);

impl TombstoneIndex<'_> {
    /// The first entry from a position on.
    pub(crate) async fn first_from(self, from: Bytes) -> Result<Option<TombstoneEntry>, RequestError> {
        let read = self.read(from..TombstoneEntry::ALL.end, 1).await?;
        Ok(read.entries.first().and_then(|(entry, _)| TombstoneEntry::parse(entry)))
    }

    /// Scans each slice that has entries, and is due.
    async fn pass(self, gc: &Addr<GcActor>, scans: &mut TombstoneScans) -> Result<(), RequestError> {
        let mut from = TombstoneEntry::ALL.start;
        while let Some(first) = self.first_from(from.clone()).await? {
            let slice = first.key.slice();
            let watermark = self.0.published.gc_watermark.current().get(&slice).cloned();
            let ring = self.0.ring();
            let has_buckets = ring.buckets_in(slice.keyspace).next().is_some();
            if !has_buckets || !ring.placement(slice).owners().contains(&self.0.node) {
                self.scan(gc, (slice, from), None).await?;
            } else if let Some(watermark) = watermark
                && scans.is_due(slice, &watermark, self.0.now())
                && let Some(kept) = self.scan(gc, (slice, from), Some(&watermark)).await?
            {
                scans.scanned(slice, watermark, kept, self.0.now());
            }
            from = TombstoneEntry::end_of_slice(slice);
        }
        Ok(())
    }

    /// Purges the tombstones of a slice that are at or below `watermark`. Returns the number of entries that have to
    /// wait; `None` if the job is paused, or a purge has failed.
    async fn scan(
        self,
        gc: &Addr<GcActor>,
        (slice, from): (SliceId, Bytes),
        watermark: Option<&Arc<SliceClock>>,
    ) -> Result<Option<u32>, RequestError> {
        let (mut next, mut kept) = (Some(from), 0u32);
        while let Some(from) = next {
            let Ok(permit) = self.0.scheduler.admit(JobKind::Gc).await else {
                return Ok(None);
            };
            let read = self.read(from..TombstoneEntry::end_of_slice(slice), ENTRIES_PER_STEP).await?;
            let page =
                TombstonePage::of(&read, &self.0.ring(), watermark.map(|clock| &**clock), self.0.cluster_clock.now());
            let mut outcome = self.purge(page.purgeable).await?;
            outcome += LocalRecords(self.0).discard(page.discardable).await;
            let bytes = read.entries.iter().map(|(entry, _)| entry.len() as u64).sum();
            permit.finish(StepReport { outcome, bytes, delay_factor: 1, ..StepReport::default() });
            if outcome.delivered < outcome.tried {
                return Ok(None);
            }
            if !page.removals.is_empty() {
                self.0.shards.write_entries(page.removals).await?;
            }
            if !page.awaited.is_empty() {
                // If `GcActor` loses these origins in a restart, the next scan finds them again.
                let _ = gc.send(Collect { keys: Vec::new(), awaited: page.awaited }).await;
            }
            (next, kept) = (page.next, kept.saturating_add(page.kept));
        }
        Ok(Some(kept))
    }

    async fn purge(self, purgeable: Vec<StoredKey>) -> Result<Delivered, RequestError> {
        let (records, mut actions) = (LocalRecords(self.0), Vec::new());
        let mut keys = Vec::new();
        for key in purgeable {
            if !self.is_kept_for_feed(&key).await? {
                keys.push(key);
            }
        }
        // A scan can last long, and a failed GC round or a layout change takes the watermark away.
        let watermarks = self.0.published.gc_watermark.current();
        let mut tried = 0;
        for key in keys {
            let Some(target) = records.target(key.as_bytes().clone()) else { continue };
            tried += 1;
            if let Some(watermark) = watermarks.get(&key.slice()) {
                actions.push((target, Action::Purge(Arc::clone(watermark))));
            }
        }
        Ok(Delivered { tried, delivered: records.execute(actions).await })
    }

    /// Whether a key has a younger tombstone by now, which its bucket's change feed needs, and which has its own entry.
    async fn is_kept_for_feed(self, key: &StoredKey) -> Result<bool, RequestError> {
        let ring = self.0.ring();
        if !ring.bucket_of(key.bucket()).is_some_and(|bucket| bucket.has_change_log()) {
            return Ok(false);
        }
        let record = self.0.reader.record(key.as_bytes().clone()).await?.unwrap_or_default();
        Ok(tombstone_wait(&ring, key, &record, self.0.cluster_clock.now()).is_some())
    }

    async fn read(self, entries: std::ops::Range<Bytes>, entries_max: usize) -> Result<RangeRead, RequestError> {
        let range = Range::of_records(entries.start, entries.end, entries_max, RANGE_BYTES_MAX);
        self.0.reader.read(Range { family: Family::Index, ..range }).await
    }
}
