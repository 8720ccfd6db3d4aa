//! The part of the job `gc` that deletes expired versions, which an index by time finds (REPLICATION.md, "Expiry").

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::background::{Delivered, StepReport};
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::message::client::{JobKind, RequestError};
use cartwheel::replica::Action;
use cartwheel::ring::Target;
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

/// The most ranges that wait for a retry. The next full pass finds the others.
const RETRIES_MAX: usize = 256;

pub async fn expire(node: Arc<NodeContext>) {
    let mut scan = Scan::default();
    for pass in (0..PASSES_PER_FULL_ONE).cycle() {
        tokio::time::sleep(PASS_INTERVAL).await;
        if pass == 0 {
            scan = Scan { next: index::expiry_entry(WallTime(0), &[]), retries: Vec::new() };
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

/// The progress in the index of expiries since the last full pass.
#[derive(Default)]
struct Scan {
    /// The first entry that no pass has read.
    next: Bytes,
    /// The ranges with registers, and their ages in passes. Only its proposer expires a register, which takes longer
    /// after a failover (CONSENSUS.md), so these ranges are read again with exponential backoff.
    retries: Vec<(Entries, u32)>,
}

/// A range of the index of expiries.
type Entries = std::ops::Range<Bytes>;

/// The result of a step, which expires the first entries of a range.
struct Step {
    /// The position after these entries.
    next: Bytes,
    registers: Option<Entries>,
}

struct ExpiryPass<'a> {
    node: &'a NodeContext,
    now: WallTime,
    /// Registers without a quorum must not delay other buckets.
    has_proposers: bool,
}

impl ExpiryPass<'_> {
    async fn run(mut self, scan: &mut Scan) -> Result<(), RequestError> {
        let until = index::expiry_entry(self.now, &[]);
        // The clocks of a majority may have been ahead.
        scan.next = scan.next.clone().min(until.clone());
        let earlier = std::mem::take(&mut scan.retries);
        while let Some(Step { next, registers }) = self.step(&(scan.next.clone()..until.clone())).await? {
            scan.next = next;
            let has_room = earlier.len() + scan.retries.len() < RETRIES_MAX;
            scan.retries.extend(registers.filter(|_| has_room).map(|entries| (entries, 1)));
        }
        for (entries, age) in earlier {
            if !age.is_power_of_two() || self.step(&entries).await?.is_some() {
                scan.retries.push((entries, age + 1));
            }
        }
        Ok(())
    }

    /// `None` if the range is empty, or the job is paused.
    async fn step(&mut self, range: &Entries) -> Result<Option<Step>, RequestError> {
        // Most passes find nothing, and need no permit.
        if self.read(range, 1).await?.is_empty() {
            return Ok(None);
        }
        let Ok(permit) = self.node.scheduler.admit(JobKind::Gc).await else {
            return Ok(None);
        };
        let entries = self.read(range, RECORDS_PER_DELIVERY * usize::from(permit.grant.size)).await?;
        let (records, now) = (LocalRecords(self.node), self.now);
        let (mut actions, mut registers) = (Vec::new(), Vec::new());
        for (entry, (due, key)) in entries.iter().filter_map(|entry| Some((entry, index::parse_expiry_entry(entry)?))) {
            let Some(target) = records.local_target(key) else { continue };
            if self.is_own_register(&target) {
                registers.push((entry, target.clone()));
            }
            actions.push((target, Action::Expire { due, now }));
        }
        let touches = registers.iter().map(|(_, target)| records.touch(target));
        self.has_proposers = self.has_proposers && tokio::time::timeout(PASS_INTERVAL, join_all(touches)).await.is_ok();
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

    async fn read(&self, entries: &Entries, entries_max: usize) -> Result<Vec<Bytes>, RequestError> {
        let range = Range::of_records(entries.start.clone(), entries.end.clone(), entries_max, RANGE_BYTES_MAX);
        let read = self.node.reader.read(Range { family: Family::Index, ..range }).await?;
        Ok(read.entries.into_iter().map(|(entry, _)| entry).collect())
    }
}
