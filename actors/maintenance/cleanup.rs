//! The job `cleanup`: drains the records of slices that this node does not own.
//!
//! An old owner holds records of slices that it does not own after a rebalance. A fallback holds such records if their
//! owner is no longer a member. A record is deleted only after all current owners have synced it (REPLICATION.md,
//! "Layout epochs"). The owners' slice clocks prove this for most records; only the other records are sent. The rest of
//! the slice is then dropped as one range.

use std::sync::Arc;
use std::time::Duration;

use cartwheel::anti_entropy::gc::{SliceClock, common_clock};
use cartwheel::anti_entropy::merkle::Sum;
use cartwheel::anti_entropy::transfer::{Cleanup, DropProof};
use cartwheel::background::{Delivered, JobProgress};
use cartwheel::coordination::Known;
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::message::client::{JobKind, RequestError};
use cartwheel::replica::BulkStep;
use cartwheel::ring::Ring;
use cartwheel::store::{HintKey, Range, SliceId, StoredKey, successor};

use crate::anti_entropy::ingestion::Hold;
use crate::anti_entropy::streams::page_bytes;
use crate::anti_entropy::trees::Trees;
use crate::background::context::NodeContext;
use crate::hints::deliveries::Deliveries;

const PASS_INTERVAL: Duration = Duration::from_secs(5);

/// The time after a complete pass until the pass that finds the node drained.
const CHECK_AFTER: Duration = Duration::from_millis(100);

/// The outcome for a partially read slice: records may remain.
const INCOMPLETE: Delivered = Delivered { tried: 1, delivered: 0 };

pub async fn cleanup(node: Arc<NodeContext>) {
    let (mut cleanup, mut changed) = (Cleanup::default(), node.shards.ring.changed());
    let mut wait = PASS_INTERVAL;
    loop {
        // The timeout and a change of the layout both begin a pass.
        let _ = tokio::time::timeout(wait, changed).await;
        (wait, changed) = (PASS_INTERVAL, node.shards.ring.changed());
        let ring = node.ring();
        let (view, is_member) = (ring.layout().view(), ring.layout().member(node.node).is_some());
        let has_hints = node.published.hint_stats.read().has_hints();
        if !cleanup.is_due(view, is_member, has_hints) || node.is_paused(JobKind::Cleanup) {
            continue;
        }
        match CleanupJob(&node).drain_all(&ring).await {
            Ok(pass) => {
                CleanupJob(&node).report_pass(pass);
                if pass.tried > 0 && pass.tried == pass.delivered {
                    wait = CHECK_AFTER;
                }
                node.published.drained_epoch.replace(cleanup.passed(view, pass));
            }
            Err(error) => tracing::warn!(%error, "cleanup could not read the store"),
        }
    }
}

#[derive(Clone, Copy)]
struct CleanupJob<'a>(&'a NodeContext);

impl CleanupJob<'_> {
    fn report_pass(self, Delivered { tried, delivered }: Delivered) {
        self.0.scheduler.set_idle(JobKind::Cleanup);
        if delivered < tried {
            let cause = "an owner has not stored them, they are unreadable, or cleanup is paused";
            tracing::warn!(tried, delivered, cause, "undrained records remain: keep this node running");
            let waits_for = "an owner to store its records".to_owned();
            self.0.scheduler.set_wait(JobKind::Cleanup, Some(waits_for));
        } else if tried > 0 {
            tracing::info!(delivered, "cleanup has drained records to their owners");
        }
    }

    async fn drain_all(self, ring: &Ring) -> Result<Delivered, RequestError> {
        let ((slices, total), mut all) = (self.foreign_slices(ring).await?, Delivered::default());
        if slices.is_empty() {
            return Ok(all);
        }
        self.0.scheduler.set_progress(JobKind::Cleanup, JobProgress { done: 0, total });
        let owners = slices.iter().flat_map(|slice| ring.other_owners(*slice, self.0.node)).collect();
        let known = Known { view: ring.layout().view(), clocks: Arc::new(self.0.clocks_of(owners).await) };
        for slice in slices {
            let common = common_clock(slice, ring.placement(slice).owners(), &known.clocks);
            all += match self.drop_or_drain(slice, &known, common).await {
                Ok(drained) => drained,
                // A damaged slice must not block the other slices.
                Err(error) => {
                    tracing::warn!(%error, "cleanup could not read a slice");
                    INCOMPLETE
                }
            };
        }
        Ok(all)
    }

    /// The slices that this node stores but does not own, and their record count. Once the store shows no such slice in
    /// this epoch, the Merkle trees are queried instead: until compaction, each store seek skips all deleted records.
    async fn foreign_slices(self, ring: &Ring) -> Result<(Vec<SliceId>, u64), RequestError> {
        let is_foreign = |slice: &SliceId| !ring.placement(*slice).owners().contains(&self.0.node);
        let foreign: Vec<_> = ring.slices().filter(is_foreign).collect();
        let was_drained = **self.0.published.drained_epoch.read() == ring.layout().view().epoch;
        let (mut slices, mut records) = (Vec::new(), 0);
        let read = self.0.shards.read_slices(&foreign).await?;
        for (slice, sum, _) in read.into_iter().flat_map(|read| read.slices) {
            let is_empty = was_drained && sum.map(Sum::short) == Some(Sum::EMPTY);
            if !is_empty && Trees(self.0).has_records(slice).await.unwrap_or(true) {
                slices.push(slice);
                records += sum.map_or(0, |sum| u64::from(sum.records));
            }
        }
        Ok((slices, records))
    }

    /// Drops a slice as one range if possible, and otherwise drains it record by record. `common` is the minimum of the
    /// owners' slice clocks; `None` unless all owners have reported theirs.
    async fn drop_or_drain(
        self,
        slice: SliceId,
        known: &Known,
        common: Option<SliceClock>,
    ) -> Result<Delivered, RequestError> {
        let Some(common) = common else {
            return self.drain(slice, None).await;
        };
        match self.drop_slice(slice, known, &common).await? {
            Some(dropped) => Ok(dropped),
            None => self.drain(slice, Some(known)).await,
        }
    }

    /// Hands off the records that the owners' clocks don't imply, then drops the whole slice. `None` if records remain.
    async fn drop_slice(
        self,
        slice: SliceId,
        known: &Known,
        common: &SliceClock,
    ) -> Result<Option<Delivered>, RequestError> {
        let ((mut from, until), mut proof, mut all) =
            (StoredKey::range_of(slice), DropProof::default(), Delivered::default());
        loop {
            let Ok(permit) = self.0.scheduler.admit(JobKind::Cleanup).await else {
                return Ok(None);
            };
            let range = Range::of_records(from, until.clone(), usize::MAX, page_bytes(permit.grant));
            let read = self.0.reader.read(range).await?;
            let records =
                read.entries.iter().filter_map(|(key, record)| Some((StoredKey::parse(key.clone()).ok()?, record)));
            let unproven = records.filter(|(key, record)| !proof.add(key, record, common));
            let hints: Vec<_> = unproven.map(|(key, _)| HintKey { owner: self.0.node, key }).collect();
            let mut report = Deliveries(self.0).hand_off_all(hints.into_iter(), Some(known), permit.grant.size).await;
            let failed = report.outcome.tried - report.outcome.delivered;
            let tried = u32::try_from(read.entries.len()).unwrap_or(u32::MAX);
            report.outcome = Delivered { tried, delivered: tried - failed };
            report.bytes = read.entries.iter().map(|(key, record)| (key.len() + record.len()) as u64).sum();
            report.delay_factor = self.0.delay_factor(JobKind::Cleanup);
            all += report.outcome;
            permit.finish(report);
            match read.entries.last() {
                _ if failed > 0 => return Ok(None),
                Some((last, _)) if !read.whole => from = successor(last),
                _ => break,
            }
        }
        if self.0.ring().layout().view() != known.view {
            return Ok(None);
        }
        let dropped = async {
            Hold::take(self.0, slice, StoredKey::range_of(slice)).await?.execute(BulkStep::Drop(proof.sum)).await
        };
        Ok(dropped.await.ok().map(|()| all))
    }

    async fn drain(self, slice: SliceId, known: Option<&Known>) -> Result<Delivered, RequestError> {
        let ((mut from, until), mut all) = (StoredKey::range_of(slice), Delivered::default());
        while let Ok(permit) = self.0.scheduler.admit(JobKind::Cleanup).await {
            let size = permit.grant.size;
            let read = self.0.reader.read(Range::of_records(from, until.clone(), size.into(), RANGE_BYTES_MAX));
            let entries = read.await?.entries;
            let Some((last, _)) = entries.last() else {
                return Ok(all);
            };
            from = successor(last);
            let keys = entries.iter().filter_map(|(key, _)| StoredKey::parse(key.clone()).ok());
            // Hint each record for this node. This node is not an owner, so handoff sends the record to all owners.
            let hints = keys.map(|key| HintKey { owner: self.0.node, key });
            let mut report = Deliveries(self.0).hand_off_all(hints, known, size).await;
            report.outcome.tried = u32::try_from(entries.len()).unwrap_or(u32::MAX);
            report.delay_factor = self.0.delay_factor(JobKind::Cleanup);
            all += report.outcome;
            permit.finish(report);
        }
        all += INCOMPLETE;
        Ok(all)
    }
}
