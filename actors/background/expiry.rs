//! The part of the job `gc` that deletes expired versions, which an index by time finds (REPLICATION.md, "Expiry").

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::background::{Delivered, StepReport};
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::message::client::{JobKind, RequestError};
use cartwheel::replica::Action;
use cartwheel::store::{Family, Range, index, successor};
use cartwheel::time::WallTime;
use futures::future::join_all;

use super::context::NodeContext;
use super::local_records::LocalRecords;

const PASS_INTERVAL: Duration = Duration::from_secs(1);

/// Most passes begin where the last one ended, since a read of removed entries is slow until their compaction. Once in so
/// many passes, a pass begins at the start: a record may arrive after it has expired.
const PASSES_PER_FULL_ONE: u32 = 30;

/// A step deletes this many times as many records as the throttle allows deliveries: it needs no other node.
const RECORDS_PER_DELIVERY: usize = 4;

pub async fn expire(node: Arc<NodeContext>) {
    let mut scan = Scan::default();
    for pass in (0..PASSES_PER_FULL_ONE).cycle() {
        tokio::time::sleep(PASS_INTERVAL).await;
        if pass == 0 {
            let start = index::expiry_entry(WallTime(0), &[]);
            scan = Scan { oldest: start.clone(), next: start };
        }
        // A restore ends by comparing the stored records with its backup.
        if node.ring().restoring().is_none()
            && let Some(now) = node.cluster_clock.certain()
            && let Err(error) = (ExpiryPass { node: &node, now, has_proposers: true }).run(&mut scan).await
        {
            tracing::warn!(%error, "could not read the index of expiries");
        }
    }
}

/// The positions in the index of expiries at which a pass begins.
#[derive(Default)]
struct Scan {
    /// The first entry that may have outlasted a pass, as that of a register does until its proposer deletes the value.
    oldest: Bytes,
    /// The first entry that no pass has read.
    next: Bytes,
}

struct ExpiryPass<'a> {
    node: &'a NodeContext,
    now: WallTime,
    /// Registers without a quorum must not delay other buckets.
    has_proposers: bool,
}

impl ExpiryPass<'_> {
    /// Expires all entries that have become due, and retries one step of the earlier entries.
    async fn run(mut self, scan: &mut Scan) -> Result<(), RequestError> {
        let until = index::expiry_entry(self.now, &[]);
        // The clocks of a majority may have been ahead.
        let passed = scan.next.clone().min(until.clone());
        scan.next = passed.clone();
        // Most passes find nothing, and need no permit.
        while self.first(&scan.next, &until).await?.is_some() {
            let Some(next) = self.step(&scan.next, &until).await? else {
                return Ok(());
            };
            scan.next = next;
        }
        scan.oldest = self.first(&scan.oldest, &passed).await?.unwrap_or(passed.clone());
        if scan.oldest < passed {
            self.step(&scan.oldest, &passed).await?;
        }
        Ok(())
    }

    async fn first(&self, from: &Bytes, until: &Bytes) -> Result<Option<Bytes>, RequestError> {
        Ok(self.read(from, until, 1).await?.pop())
    }

    async fn read(&self, from: &Bytes, until: &Bytes, entries_max: usize) -> Result<Vec<Bytes>, RequestError> {
        if from >= until {
            return Ok(Vec::new());
        }
        let range = Range::of_records(from.clone(), until.clone(), entries_max, RANGE_BYTES_MAX);
        let read = self.node.reader.read(Range { family: Family::Index, ..range }).await?;
        Ok(read.entries.into_iter().map(|(entry, _)| entry).collect())
    }

    /// Expires the first entries of a range. Returns the position after these entries; `None` without a permit.
    async fn step(&mut self, from: &Bytes, until: &Bytes) -> Result<Option<Bytes>, RequestError> {
        let Ok(permit) = self.node.scheduler.admit(JobKind::Gc).await else {
            return Ok(None);
        };
        let entries = self.read(from, until, RECORDS_PER_DELIVERY * usize::from(permit.grant.size)).await?;
        let delivered = self.expire(&entries).await;
        permit.finish(StepReport {
            outcome: Delivered { tried: delivered, delivered },
            bytes: entries.iter().map(|entry| entry.len() as u64).sum(),
            delay_factor: 1,
            ..StepReport::default()
        });
        Ok(Some(entries.last().map_or_else(|| from.clone(), |last| successor(last))))
    }

    async fn expire(&mut self, entries: &[Bytes]) -> u32 {
        let (records, now) = (LocalRecords(self.node), self.now);
        let due = entries.iter().filter_map(index::parse_expiry_entry);
        let actions: Vec<_> =
            due.filter_map(|(due, key)| Some((records.local_target(key)?, Action::Expire { due, now }))).collect();
        let registers = actions
            .iter()
            .map(|(target, _)| target)
            .filter(|target| target.bucket.is_linearizable() && target.bucket.id == target.stored.bucket());
        let touches = registers.map(|target| records.touch(target));
        self.has_proposers = self.has_proposers && tokio::time::timeout(PASS_INTERVAL, join_all(touches)).await.is_ok();
        records.execute(actions).await
    }
}
