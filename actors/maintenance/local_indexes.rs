//! The part of the job `index` that purges the removals of local indexes (INDEXES.md, "Local indexes").

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::background::{Confirmed, Delivered, RemovalScan, StepReport};
use cartwheel::coordination::KeyRequest;
use cartwheel::key::BucketId;
use cartwheel::limits::{KEYS_PER_READ_MAX, RANGE_BYTES_MAX};
use cartwheel::message::client::{Get, JobKind, Part, QuorumOptions, RequestError};
use cartwheel::store::{Batch, Family, KeyRange, LocalEntry, LocalRemoval, Range, RangeRead, successor};
use cartwheel::time::WallTime;

use crate::background::context::NodeContext;

/// The most items that are read at once, each of up to 400 KiB.
const ITEMS_AT_ONCE: usize = 32;

type Item = (BucketId, Bytes);

pub async fn purge_local_removals(node: Arc<NodeContext>) {
    let (indexes, mut scan) = (StoredIndexes(&node), RemovalScan::default());
    loop {
        let changed = node.shards.ring.changed();
        if node.ring().locally_indexed().is_empty() && matches!(indexes.oldest_removal().await, Ok(None)) {
            changed.await;
            continue;
        }
        tokio::time::sleep(RemovalScan::PASS_INTERVAL).await;
        for range in scan.begin_pass(node.cluster_clock.clock.wall()) {
            if let Err(error) = indexes.purge(range).await {
                tracing::debug!(%error, "a later pass will purge the removals of local indexes");
            }
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct StoredIndexes<'a>(pub(super) &'a NodeContext);

impl StoredIndexes<'_> {
    /// The time of the oldest removal.
    pub(super) async fn oldest_removal(self) -> Result<Option<WallTime>, RequestError> {
        let read = self.read((LocalRemoval::bound(WallTime(0)), LocalRemoval::bound(WallTime(u64::MAX))), 1).await?;
        Ok(read.entries.first().and_then(|(key, _)| LocalRemoval::parse(key)).map(|removal| removal.time))
    }

    /// Purges the confirmed removals of a range. Ends early if the job is paused.
    async fn purge(self, (mut from, until): KeyRange) -> Result<(), RequestError> {
        loop {
            let read = self.read((from, until.clone()), KEYS_PER_READ_MAX).await?;
            let Some((last, _)) = read.entries.last() else {
                return Ok(());
            };
            let Ok(permit) = self.0.scheduler.admit(JobKind::Index).await else {
                return Ok(());
            };
            let mut by_item = BTreeMap::<Item, Vec<LocalRemoval>>::new();
            for removal in read.entries.iter().filter_map(|(key, _)| LocalRemoval::parse(key)) {
                let key = LocalEntry::item_of(&removal.removed.entry).unwrap_or_default();
                by_item.entry((removal.removed.bucket, key)).or_default().push(removal);
            }
            let (mut deletes, mut purged) = (Batch::new(), 0);
            for items in Vec::from_iter(by_item.keys()).chunks(ITEMS_AT_ONCE) {
                for (item, confirmed) in self.confirm(items).await? {
                    for removal in by_item[item].iter().filter(|removal| RemovalScan::may_purge(removal, confirmed)) {
                        removal.delete_in(&mut deletes);
                        purged += 1;
                    }
                }
            }
            self.0.shards.write_entries(deletes).await?;
            let bytes = read.entries.iter().map(|(key, _)| key.len() as u64).sum();
            let outcome = Delivered { tried: purged, delivered: purged };
            permit.finish(StepReport { outcome, bytes, ..StepReport::default() });
            if read.whole {
                return Ok(());
            }
            from = successor(last);
        }
    }

    /// Gets items as a client does.
    async fn confirm<'i>(self, items: &[&'i Item]) -> Result<Vec<(&'i Item, Confirmed)>, RequestError> {
        let (shards, ring) = (&self.0.shards, self.0.ring());
        let (mut confirmed, mut asked, mut gets) = (Vec::new(), Vec::new(), Vec::new());
        for item @ (table, key) in items.iter().copied() {
            match ring.bucket_of(*table) {
                Some(table) => {
                    let (bucket, options) = (table.name.clone(), QuorumOptions::default());
                    let get =
                        Get { bucket, key: key.clone(), context: Bytes::new(), options, part: Some(Part::Ballot) };
                    gets.push(KeyRequest::Get(get));
                    asked.push((item, ring.target(table, key).stored));
                }
                None if ring.is_deleted(*table) => confirmed.push((item, Confirmed::NotStored)),
                None => {}
            }
        }
        for ((item, stored), reply) in asked.into_iter().zip(shards.ask_all(gets, shards.deadline(0), None).await) {
            let Some(ballot) = reply.ok().and_then(|reply| reply.into_got().ok()?.context.first_chunk().copied())
            else {
                confirmed.push((item, Confirmed::Nothing));
                continue;
            };
            let ballot = u64::from_be_bytes(ballot);
            let is_purged = ballot == 0 && self.0.reader.record(stored.as_bytes().clone()).await?.is_none();
            confirmed.push((item, if is_purged { Confirmed::NotStored } else { Confirmed::Ballot(ballot) }));
        }
        Ok(confirmed)
    }

    /// Deletes the entries of deleted tables, whose schemas are gone, as steps of `job`. Returns false if it is paused.
    pub(super) async fn discard_deleted(self, job: JobKind) -> Result<bool, RequestError> {
        let (mut from, until) = LocalEntry::ALL;
        while let Some((first, _)) = self.read((from, until.clone()), 1).await?.entries.pop()
            && let Some(LocalEntry { bucket, .. }) = LocalEntry::parse(&first)
        {
            from = LocalEntry::end_of_bucket(bucket);
            if !self.0.ring().is_deleted(bucket) {
                continue;
            }
            let Ok(permit) = self.0.scheduler.admit(job).await else {
                return Ok(false);
            };
            let (read, mut deletes) = (self.read((first, from.clone()), usize::MAX).await?, Batch::new());
            for (key, _) in read.entries {
                from = successor(&key);
                deletes.delete(Family::Index, key);
            }
            let bytes = deletes.bytes() as u64;
            self.0.shards.write_entries(deletes).await?;
            // Without a wait for the disk, the deletes of a large index would queue up.
            self.0.barrier().await?;
            permit.finish(StepReport { bytes, ..StepReport::default() });
        }
        Ok(true)
    }

    async fn read(self, (from, until): KeyRange, entries_max: usize) -> Result<RangeRead, RequestError> {
        let range = Range::of_records(from, until, entries_max, RANGE_BYTES_MAX);
        self.0.reader.read(Range { family: Family::Index, ..range }).await
    }
}
