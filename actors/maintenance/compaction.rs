//! The job `compaction`: rewrites the store once after a migration, and for each erasure
//! (TOMBSTONE_GC.md, "Erasure"). `src/background/compaction.rs` has the order of its phases.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::background::{Compaction, CompactionPhase, Delivered, JobProgress, Paused, StepReport};
use cartwheel::coordination::retry_window_ms;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::message::client::{JobKind, RequestError};
use cartwheel::replica::Action;
use cartwheel::ring::layout::Phase;
use cartwheel::store::index::TombstoneEntry;
use cartwheel::store::{Batch, DiskPressure, Range, RangeRead, SliceId, StorePart, StoredKey, successor};
use cartwheel::time::{Moment, WallTime};
use cartwheel::version::Record;
use tokio::sync::oneshot;

use super::local_indexes::StoredIndexes;
use crate::anti_entropy::streams::page_bytes;
use crate::anti_entropy::tombstones::TombstoneIndex;
use crate::anti_entropy::trees::Trees;
use crate::background::context::NodeContext;
use crate::background::local_records::LocalRecords;

/// The pause before a blocked step is tried again. After a failed read or write, the pause doubles up to the maximum.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(600);

/// Why a step has not ended. The text is what the job waits for.
#[derive(Debug, thiserror::Error)]
enum Blocker {
    #[error("the end of the layout change")]
    LayoutChange,
    #[error("the end of the rebuild of this store")]
    Rebuild,
    #[error("the end of the restore")]
    Restore,
    #[error("a GC round of {0} slices, which takes minutes, or until a down node is back: see `cartwheel jobs --all`")]
    GcRound(usize),
    #[error("the end of the time in which clients may retry: {0} s")]
    Retries(u64),
    #[error("the handoff of hints and of records that this node does not own")]
    Handoff,
    #[error("the purge of tombstones in the bucket {0}: see `cartwheel jobs --all`")]
    Purge(String),
    #[error("the retention of the change feed of the bucket {0}, or the purge of its tombstones")]
    FeedRetention(String),
    #[error("the job `index`, which purges the old entries of local indexes")]
    LocalRemovals,
    #[error("free space on the disk")]
    Disk,
    #[error("the repair of a corrupt record, or an overloaded shard")]
    Unwritten,
    #[error("`cartwheel jobs resume compaction`")]
    Paused(#[from] Paused),
    #[error("a retry after this error: {0}")]
    Failed(#[from] RequestError),
}

pub async fn compact(node: Arc<NodeContext>) {
    let mut job =
        CompactionJob { node: &node, erasure_seen: None, purges_awaited_since: None, swept_through: Bytes::new() };
    let mut pause = RETRY_PAUSE;
    loop {
        let changed = node.shards.ring.changed();
        match job.step().await {
            Ok(None | Some(CompactionPhase::Done)) => {
                node.scheduler.set_idle(JobKind::Compaction);
                changed.await;
            }
            Ok(Some(_)) => pause = RETRY_PAUSE,
            Err(blocker) => {
                node.scheduler.set_wait(JobKind::Compaction, Some(blocker.to_string()));
                let has_failed = matches!(blocker, Blocker::Failed(RequestError::StoreFailed { .. }));
                tokio::time::sleep(if has_failed { pause } else { RETRY_PAUSE }).await;
                if has_failed {
                    tracing::warn!(%blocker, "the job `compaction` waits");
                    pause = RETRY_PAUSE_MAX.min(pause * 2);
                }
            }
        }
    }
}

fn has_hidden_values(ring: &cartwheel::ring::Ring, key: &StoredKey, record: &Bytes) -> bool {
    ring.bucket_of(key.bucket()).is_some_and(|bucket| bucket.value_type == cartwheel::bucket::ValueType::Map)
        && Record::decode(record).is_ok_and(|record| cartwheel::version::crdt::map::has_hidden_values(&record))
}

struct CompactionJob<'a> {
    node: &'a NodeContext,
    /// The erasure that waits for deletes, and a later time by this node's monotonic clock.
    erasure_seen: Option<(WallTime, Moment)>,
    /// When this node's wall clock first found the erasure waiting for purges.
    purges_awaited_since: Option<WallTime>,
    /// The last key that the sweep of the current step has finished.
    swept_through: Bytes,
}

impl CompactionJob<'_> {
    /// Takes the next step, and returns its phase; `None` once the store is closed.
    async fn step(&mut self) -> Result<Option<CompactionPhase>, Blocker> {
        let (node, ring) = (self.node, self.node.ring());
        let Some(store) = node.store.upgrade() else {
            return Ok(None);
        };
        let disk = store.disk_usage();
        drop(store);
        let state = match node.rebuild.compaction() {
            Some(state) => state,
            None => {
                let first = Compaction::at_activation(self.records(ring.slices()).await? > 0);
                node.rebuild.set_compaction(first);
                // This also saves the state. Otherwise the next start of a store that was empty would rewrite it.
                node.barrier().await?;
                first
            }
        };
        let state = state.following(ring.erase_before(), ring.layout().view().epoch);
        node.rebuild.set_compaction(state);
        if state.phase == CompactionPhase::Done {
            return Ok(Some(state.phase));
        }
        let (partitions, records) = (ring.layout().partitions(), self.records(ring.slices()).await?);
        let done = records * state.partitions_done(partitions) as u64 / partitions as u64;
        node.scheduler.set_progress(JobKind::Compaction, JobProgress { done, total: 2 * records });
        let disk_bytes = disk.map_or(0, |disk| disk.data_bytes);
        let step = match state.phase {
            CompactionPhase::Sweeping(first) | CompactionPhase::Compacting(first) => {
                Compaction::step_from(first, partitions, disk_bytes)
            }
            _ => 0..=0,
        };
        let needs_space = matches!(state.phase, CompactionPhase::Compacting(_) | CompactionPhase::CompactingTheRest);
        if needs_space && disk.is_some_and(|disk| disk.pressure() > DiskPressure::Low) {
            return Err(Blocker::Disk);
        }
        match state.phase {
            CompactionPhase::AwaitingDeletes => self.await_deletes(state.erases_before.unwrap_or_default()).await?,
            CompactionPhase::Sweeping(_) => self.sweep(step.clone(), state).await?,
            CompactionPhase::AwaitingPurges => self.await_purges().await?,
            CompactionPhase::Compacting(_) => {
                let share = |all: u64| all * step.len() as u64 / partitions as u64;
                self.rewrite(StorePart::Partitions(step.clone()), share(records), share(disk_bytes)).await?;
            }
            CompactionPhase::CompactingTheRest => {
                let slices = ring.slices().collect();
                node.shards
                    .at_replicas(slices, |slice| *slice, |at, own| at.machine.clear_key_logs(&own, at.effects))
                    .await?;
                self.rewrite(StorePart::Rest, 0, 0).await?;
            }
            CompactionPhase::Done => {}
        }
        node.scheduler.set_wait(JobKind::Compaction, None);
        // The state must not reach the disk before the writes of the step.
        node.barrier().await?;
        let next = state.advanced(*step.end(), partitions);
        node.rebuild.set_compaction(next);
        node.save_store_state().await?;
        match (next.phase, next.erases_before) {
            (CompactionPhase::Done, Some(WallTime(before_ms))) => tracing::info!(before_ms, "an erasure has ended"),
            (CompactionPhase::Done, None) => tracing::info!("the compaction after the upgrade has ended"),
            _ => {}
        }
        Ok(Some(state.phase))
    }

    /// Succeeds once this store has every delete from before the erasure, and no copy that it holds for another node.
    async fn await_deletes(&mut self, erasure: WallTime) -> Result<(), Blocker> {
        let (node, ring) = (self.node, self.node.ring());
        let since = match self.erasure_seen {
            Some((known, since)) if known == erasure => since,
            _ => self.erasure_seen.insert((erasure, node.now())).1,
        };
        self.check_stable()?;
        let (owned, passed) = (ring.slices_of(node.node, node.node), node.published.gc_passed.current());
        let waiting = owned.iter().filter(|slice| passed.get(slice).is_none_or(|began| *began < since)).count();
        if waiting > 0 && !failpoints::is_planted(PlantedBug::EraseBeforeTheGcRound) {
            return Err(Blocker::GcRound(waiting));
        }
        // A write after this time evicts the replies of the writes before the erasure, so none can return to this node.
        let window = self.attempt_age() + Duration::from_millis(retry_window_ms(self.attempt_age()));
        let left = since.after(window).since(node.now());
        if !left.is_zero() {
            return Err(Blocker::Retries(left.as_secs() + 1));
        }
        let foreign = ring.slices().filter(|slice| owned.binary_search(slice).is_err());
        if self.records(foreign).await? > 0 {
            return Err(Blocker::Handoff);
        }
        Ok(())
    }

    /// Succeeds once the index has none of the tombstones that the sweep has found. They come first in their buckets.
    async fn await_purges(&mut self) -> Result<(), Blocker> {
        self.check_stable()?;
        let since = *self.purges_awaited_since.get_or_insert(self.node.cluster_clock.clock.wall());
        let mut from = TombstoneEntry::ALL.start;
        while let Some(entry) = TombstoneIndex(self.node).first_from(from).await? {
            if entry.time == TombstoneEntry::SWEPT {
                return Err(match self.node.ring().bucket_of(entry.key.bucket()) {
                    Some(bucket) if bucket.has_feed() => Blocker::FeedRetention(bucket.name.clone()),
                    Some(bucket) => Blocker::Purge(bucket.name.clone()),
                    None => Blocker::Purge("that was deleted".to_owned()),
                });
            }
            from = entry.end_of_bucket();
        }
        // The entries of a local index have the values of attributes.
        let indexes = StoredIndexes(self.node);
        if indexes.oldest_removal().await?.is_some_and(|oldest| oldest <= since) {
            return Err(Blocker::LocalRemovals);
        }
        if !indexes.discard_deleted(JobKind::Compaction).await? {
            return Err(Paused(JobKind::Compaction).into());
        }
        self.purges_awaited_since = None;
        Ok(())
    }

    /// Fails while records are copied to this store, which may have replaced values or old replies.
    fn check_stable(&self) -> Result<(), Blocker> {
        let ring = self.node.ring();
        if ring.layout().view().phase != Phase::Stable {
            Err(Blocker::LayoutChange)
        } else if self.node.rebuild.is_rebuilding() {
            Err(Blocker::Rebuild)
        } else if ring.restoring().is_some() {
            Err(Blocker::Restore)
        } else {
            Ok(())
        }
    }

    /// Reads all records of some partitions.
    async fn sweep(&mut self, partitions: RangeInclusive<u16>, state: Compaction) -> Result<(), Blocker> {
        let first = Bytes::copy_from_slice(&partitions.start().to_be_bytes());
        let until = Bytes::from([&partitions.end().to_be_bytes()[..], &[u8::MAX; 12]].concat());
        if state.erases_before.is_some() && self.erasure_seen.take().is_some() {
            // The sweep of an upgrade may have been under way.
            self.swept_through = Bytes::new();
        }
        loop {
            let permit = self.node.scheduler.admit(JobKind::Compaction).await?;
            let from = first.clone().max(successor(&self.swept_through));
            let range = Range::of_records(from, until.clone(), usize::MAX, page_bytes(permit.grant));
            let read = self.node.reader.read(range).await?;
            self.sweep_page(&read, state).await?;
            let records = u32::try_from(read.entries.len()).unwrap_or(u32::MAX);
            permit.finish(StepReport {
                outcome: Delivered { tried: records, delivered: records },
                bytes: read.entries.iter().map(|(key, record)| (key.len() + record.len()) as u64).sum(),
                delay_factor: 1,
                ..StepReport::default()
            });
            match read.entries.last() {
                Some((last, _)) if !read.whole => self.swept_through = last.clone(),
                _ => break,
            }
        }
        self.swept_through = Bytes::new();
        Ok(())
    }

    /// Indexes the tombstones, and backfills local indexes. For an erasure, also drops old replies, the hidden values
    /// of maps, the records of deleted buckets, and corrupt records.
    async fn sweep_page(&self, read: &RangeRead, state: Compaction) -> Result<(), Blocker> {
        let (records, ring) = (LocalRecords(self.node), self.node.ring());
        // The clocks of clients and of other nodes may be ahead.
        let before = state.erases_before.map(|time| WallTime(time.0 + self.attempt_age().as_millis() as u64));
        let (mut entries, mut actions) = (Batch::new(), Vec::new());
        for (key, record) in &read.entries {
            let Ok(key) = StoredKey::parse(key.clone()) else { continue };
            let is_intact = Record::check(record).is_ok();
            let action = match before {
                Some(_) if ring.is_deleted(key.bucket()) => Some(Action::Discard),
                Some(_) if !is_intact => Some(Action::Rewrite),
                Some(before) if Record::has_replies_before(record, before) => Some(Action::DropReplies(before)),
                Some(_) if has_hidden_values(&ring, &key, record) => {
                    Some(Action::DropHiddenValues(self.node.cluster_clock.now()))
                }
                _ => None,
            };
            if !state.has_local_entries && is_intact && ring.locally_indexed().contains_key(&key.bucket()) {
                actions.extend(records.local_target(key.clone()).map(|target| (target, Action::Rewrite)));
            }
            // A change feed keeps a tombstone for days, and an erasure need not wait for those of later deletes.
            let is_later = |before: WallTime| {
                Record::feed_dot(record).is_some_and(|dot| u64::from(dot.time.seconds) * 1000 > before.0)
            };
            if is_intact && !ring.is_deleted(key.bucket()) && !before.is_some_and(is_later) {
                TombstoneEntry::add(&mut entries, &key, TombstoneEntry::SWEPT, record);
            }
            if let Some(action) = action {
                actions.extend(records.local_target(key).map(|target| (target, action)));
            }
        }
        let tried = actions.len();
        if (records.execute(actions).await as usize) < tried {
            return Err(Blocker::Unwritten);
        }
        if !entries.is_empty() {
            self.node.shards.write_entries(entries).await?;
            // Without a wait for the disk, the entries of a million tombstones would queue up.
            self.node.barrier().await?;
        }
        Ok(())
    }

    /// Has the store rewrite a part of its files, which holds about `records` and `bytes`.
    async fn rewrite(&self, part: StorePart, records: u64, bytes: u64) -> Result<(), Blocker> {
        let permit = self.node.scheduler.admit(JobKind::Compaction).await?;
        self.node.barrier().await?;
        let (node, (sender, ended)) = (self.node.node, oneshot::channel());
        match self.node.store.upgrade() {
            // The job may have stopped waiting.
            Some(store) => store.compact(part, Box::new(|outcome| _ = sender.send(outcome))),
            None => drop(sender),
        }
        let compacted = ended.await.map_err(|_| RequestError::Restarted { node })?;
        compacted.map_err(|error| RequestError::StoreFailed { node, cause: error.cause })?;
        let records = u32::try_from(records).unwrap_or(u32::MAX);
        permit.finish(StepReport {
            outcome: Delivered { tried: records, delivered: records },
            bytes,
            ..StepReport::default()
        });
        Ok(())
    }

    /// The number of local records in some slices. A slice whose Merkle tree is unknown counts as at most one record.
    async fn records(&self, slices: impl Iterator<Item = SliceId>) -> Result<u64, RequestError> {
        let (read, mut records) = (self.node.shards.read_slices(&Vec::from_iter(slices)).await?, 0);
        for (slice, sum, _) in read.into_iter().flat_map(|read| read.slices) {
            records += match sum {
                Some(sum) => u64::from(sum.records),
                // The sum stays unknown after a corrupt record, even once the slice is empty.
                None => Trees(self.node).has_records(slice).await.unwrap_or(true).into(),
            };
        }
        Ok(records)
    }

    /// The longest time for which a node accepts the retries of a write.
    fn attempt_age(&self) -> Duration {
        Duration::from_millis(self.node.config.max_write_age_ms.into()) / 3
    }
}
