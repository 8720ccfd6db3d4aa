//! The batches of bulk changes, and the index entries and lengths of records.

use bytes::Bytes;

use super::{OpenBatch, Pipeline};
use crate::admission::usage::LiveLen;
use crate::failpoints::{self, PlantedBug};
use crate::feed::block::Arrival;
use crate::replica::command::{Command, Effect, ReplicaReply};
use crate::store::index::TombstoneEntry;
use crate::store::{Bulk, Durability, StoredKey, Ticket, index, successor};
use crate::time::WallTime;
use crate::version::{Record, RecordHeader};

impl<A: Clone> Pipeline<A> {
    /// Submits a bulk change with the changed leaves and clocks, and replies once it is synced. Returns its batch.
    pub(in crate::replica) fn store_bulk(
        &mut self,
        command: &Command<A>,
        bulk: Bulk,
        effects: &mut Vec<Effect<A>>,
    ) -> Ticket {
        let ticket = self.batch_for(Durability::Synced, effects);
        let committing = self.batches.entry(ticket).or_default();
        committing.replies.push((command.requester.clone(), command.operation, ReplicaReply::Stored(Ok(()))));
        match &bulk {
            Bulk::Ingest(table) => {
                if let (Some((first, _)), Some((last, _))) = (table.records.first(), table.records.last()) {
                    committing.bulk_range = Some((first.as_bytes().clone(), successor(last.as_bytes())));
                }
            }
            Bulk::Drop(slice) => {
                committing.bulk_range = Some(StoredKey::range_of(*slice));
                self.cache.remove_partition(slice.partition);
            }
        }
        if let Some(open) = &mut self.open {
            if let Bulk::Ingest(table) = &bulk {
                for (key, record) in &table.records {
                    index::update(&mut open.batch, key, None, Some(record));
                    TombstoneEntry::add(&mut open.batch, key, self.hints.now, record);
                    if self.local_indexes.cover(key) {
                        self.local_indexes.update(&mut open.batch, key, (None, Some(record)), self.hints.now);
                    }
                    if self.feed.logs(key) {
                        self.feed.append(key, record, Arrival::Pulled(Record::feed_dot(record)), false);
                    }
                }
            }
            open.batch.bulk = Some(bulk);
        }
        self.submit(effects);
        ticket
    }

    /// The keys whose changes wait for the committer.
    pub(in crate::replica) fn uncommitted_keys(&self) -> impl Iterator<Item = &StoredKey> {
        self.batches.values().flat_map(|batch| &batch.keys)
    }

    /// Whether a bulk change waits for the committer.
    pub(in crate::replica) fn has_bulk_change(&self) -> bool {
        self.batches.values().any(|batch| batch.bulk_range.is_some())
    }

    /// The lengths of the records that wait for the committer.
    pub(in crate::replica) fn uncommitted_lens(&self) -> Vec<LiveLen> {
        let mut lens = Vec::new();
        for key in self.uncommitted_keys() {
            if let Some(queued) = self.overlay.get(key) {
                lens.push((key.clone(), queued.record.as_ref().and_then(|record| RecordHeader::of(record)?.live_len)));
            }
        }
        lens
    }

    /// Adds the changes of the local indexes to the open batch, if that batch has replaced the record `before`.
    pub(in crate::replica) fn index_locally(&mut self, key: &StoredKey, before: Option<&Bytes>) {
        if let Some(OpenBatch { batch, ticket, .. }) = &mut self.open
            && let Some(queued) = self.overlay.get(key)
            && queued.ticket == *ticket
        {
            self.local_indexes.update(batch, key, (before, queued.record.as_ref()), self.hints.now);
        }
    }

    /// Adds a key's index changes to the open batch. `expiry` is that of the old record; no `record` means a removal.
    pub(super) fn index(&mut self, key: &StoredKey, expiry: Option<WallTime>, record: Option<&Bytes>) {
        let Some(OpenBatch { batch, .. }) = &mut self.open else {
            return;
        };
        if failpoints::is_planted(PlantedBug::IndexOutsideTheBatch) {
            let late = self.late_entry.replace((key.clone(), record.cloned()));
            return late.into_iter().for_each(|(key, record)| index::update(batch, &key, None, record.as_ref()));
        }
        index::update(batch, key, expiry, record);
        if let Some(record) = record
            && !failpoints::is_planted(PlantedBug::SkipTheTombstoneIndex)
        {
            TombstoneEntry::add(batch, key, self.hints.now, record);
        }
    }
}
