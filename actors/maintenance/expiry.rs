//! The part of the job `gc` that deletes expired versions, which an index by time finds (REPLICATION.md, "Expiry").

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::background::{Delivered, ExpiryEntries, ExpiryScan, StepReport};
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::message::client::{JobKind, RequestError};
use cartwheel::replica::Action;
use cartwheel::ring::Target;
use cartwheel::store::{Family, Range, index, successor};
use cartwheel::time::WallTime;
use futures::future::join_all;

use crate::background::context::NodeContext;
use crate::background::local_records::LocalRecords;

const PASS_INTERVAL: Duration = Duration::from_secs(1);

/// The records of a step, which share its syncs. Clients set the rate of expiry, so the throttle only spaces the steps.
/// More records would exceed the loads of a shard, and the refused ones would wait for a retry.
const RECORDS_PER_STEP: usize = 256;

pub async fn expire(node: Arc<NodeContext>) {
    let mut scan = ExpiryScan::default();
    loop {
        tokio::time::sleep(PASS_INTERVAL).await;
        // A restore ends by comparing the stored records with its backup.
        if node.ring().restoring().is_none()
            && let Some(now) = node.cluster_clock.certain()
            && let Err(error) = (ExpiryPass { node: &node, now, scan: &mut scan }).run().await
        {
            tracing::warn!(%error, "could not read the index of expiries");
        }
    }
}

/// The result of a step, which expires the first entries of a range.
struct Step {
    /// The position after these entries.
    next: Bytes,
    registers: Option<ExpiryEntries>,
}

struct ExpiryPass<'a> {
    node: &'a NodeContext,
    now: WallTime,
    scan: &'a mut ExpiryScan,
}

impl ExpiryPass<'_> {
    async fn run(mut self) -> Result<(), RequestError> {
        self.scan.begin_pass(self.now);
        while let Some(Step { next, registers }) = self.step(&self.scan.unread().clone()).await? {
            self.scan.advance(next, registers);
        }
        for entries in self.scan.due_retries() {
            if self.step(&entries).await?.is_none() {
                self.scan.end_retries(&entries);
            }
        }
        Ok(())
    }

    /// Expires the records of the first index entries in `range`. `None` if the range is empty, or the job is paused.
    async fn step(&mut self, range: &ExpiryEntries) -> Result<Option<Step>, RequestError> {
        // Most passes find nothing, and need no permit.
        if self.read(range, 1).await?.is_empty() {
            return Ok(None);
        }
        let Ok(permit) = self.node.scheduler.admit(JobKind::Gc).await else {
            return Ok(None);
        };
        let entries = self.read(range, RECORDS_PER_STEP).await?;
        let (records, now) = (LocalRecords(self.node), self.now);
        let (mut actions, mut registers) = (Vec::new(), Vec::new());
        for (entry, (due, key)) in entries.iter().filter_map(|entry| Some((entry, index::parse_expiry_entry(entry)?))) {
            let Some(target) = records.local_target(key) else { continue };
            if self.is_own_register(&target) {
                registers.push((entry, target.clone()));
            }
            actions.push((target, Action::Expire { due, now }));
        }
        if self.scan.asks_proposers() {
            let touches =
                registers.iter().map(|(_, target)| tokio::time::timeout(PASS_INTERVAL, records.touch(target)));
            let timed_out = join_all(touches).await.into_iter().filter(Result::is_err).count();
            self.scan.asked_proposers(registers.len(), timed_out);
        }
        let delivered = records.execute(actions).await;
        permit.finish(StepReport {
            outcome: Delivered { tried: delivered, delivered },
            bytes: entries.iter().map(|entry| entry.len() as u64).sum(),
            delay_factor: 1,
            ..StepReport::default()
        });
        let ends = registers.first().zip(registers.last());
        Ok(Some(Step {
            next: entries.last().map_or_else(|| range.start.clone(), |last| successor(last)),
            registers: ends.map(|((first, _), (last, _))| Bytes::clone(first)..successor(last)),
        }))
    }

    fn is_own_register(&self, target: &Target) -> bool {
        let is_register = target.bucket.is_linearizable() && target.bucket.id == target.stored.bucket();
        is_register && target.owners().contains(&self.node.node)
    }

    async fn read(&self, entries: &ExpiryEntries, entries_max: usize) -> Result<Vec<Bytes>, RequestError> {
        let range = Range::of_records(entries.start.clone(), entries.end.clone(), entries_max, RANGE_BYTES_MAX);
        let read = self.node.reader.read(Range { family: Family::Index, ..range }).await?;
        Ok(read.entries.into_iter().map(|(entry, _)| entry).collect())
    }
}
