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
    let mut from = Bytes::new();
    for pass in (0..PASSES_PER_FULL_ONE).cycle() {
        tokio::time::sleep(PASS_INTERVAL).await;
        if pass == 0 {
            from = index::expiry_entry(WallTime(0), &[]);
        }
        // A restore ends by comparing the stored records with its backup.
        if node.ring().restoring().is_none()
            && let Some(now) = node.cluster_clock.certain()
            && let Err(error) = ExpiryJob(&node).expire_until(&mut from, now).await
        {
            tracing::warn!(%error, "could not read the index of expiries");
        }
    }
}

#[derive(Clone, Copy)]
struct ExpiryJob<'a>(&'a NodeContext);

impl ExpiryJob<'_> {
    async fn expire_until(self, from: &mut Bytes, now: WallTime) -> Result<(), RequestError> {
        let until = index::expiry_entry(now, &[]);
        let range = |from: &Bytes, entries_max| Range {
            family: Family::Index,
            from: from.clone(),
            until: until.clone(),
            entries_max,
            bytes_max: RANGE_BYTES_MAX,
            is_reversed: false,
            selection: None,
        };
        // Registers without a quorum wait for the next full pass, and must not delay other buckets.
        let mut has_proposers = true;
        // Most passes find nothing, and need no permit.
        while !self.0.reader.read(range(from, 1)).await?.entries.is_empty() {
            let Ok(permit) = self.0.scheduler.admit(JobKind::Gc).await else {
                return Ok(());
            };
            let entries =
                self.0.reader.read(range(from, RECORDS_PER_DELIVERY * usize::from(permit.grant.size))).await?.entries;
            entries.last().into_iter().for_each(|(last, _)| *from = successor(last));
            let due = entries.iter().filter_map(|(entry, _)| index::parse_expiry_entry(entry));
            let actions = due
                .filter_map(|(due, key)| Some((LocalRecords(self.0).local_target(key)?, Action::Expire { due, now })));
            let actions: Vec<_> = actions.collect();
            let registers = actions
                .iter()
                .map(|(target, _)| target)
                .filter(|target| target.bucket.is_linearizable() && target.bucket.id == target.stored.bucket());
            let touches = registers.map(|target| LocalRecords(self.0).touch(target));
            has_proposers = has_proposers && tokio::time::timeout(PASS_INTERVAL, join_all(touches)).await.is_ok();
            let delivered = LocalRecords(self.0).execute(actions).await;
            permit.finish(StepReport {
                outcome: Delivered { tried: delivered, delivered },
                bytes: entries.iter().map(|(entry, _)| entry.len() as u64).sum(),
                delay_factor: 1,
                ..StepReport::default()
            });
        }
        Ok(())
    }
}
