//! The ingestion of streamed or restored records (REPLICATION.md, "Bulk transfer").

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::anti_entropy::transfer::NewTable;
use cartwheel::key::{BucketId, KeyHash, shard_of};
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::message::client::RequestError;
use cartwheel::node::OperationId;
use cartwheel::replica::{Action, BulkStep, Command};
use cartwheel::store::ReplicaError;
use cartwheel::store::{Durability, Family, Peek, Range, SliceId, StoredKey, Table};
use cartwheel::version::{ConflictRule, Record};
use tokio::sync::{mpsc, oneshot};

use crate::background::context::NodeContext;
use crate::replica::Requester;

pub(super) const COMPACTION_POLL: Duration = Duration::from_millis(20);

#[derive(Clone, Copy)]
pub(super) struct Ingestion<'a>(pub(super) &'a NodeContext);

impl Ingestion<'_> {
    /// Waits out a compaction backlog: ingestions ignore the write stalls of RocksDB, and clients should not compete
    /// with both a stream and its compaction.
    pub(super) async fn wait_for_compactions(self) {
        while self.has_compaction_backlog() {
            tokio::time::sleep(COMPACTION_POLL).await;
        }
    }

    pub(super) fn has_compaction_backlog(self) -> bool {
        let store = self.0.store.upgrade();
        store.is_some_and(|store| store.has_compaction_backlog())
    }

    /// Stores the records whose keys have no local record, durably. Returns their number.
    pub(super) async fn ingest(self, slice: SliceId, mut records: NewTable) -> Result<u32, RequestError> {
        let Some((from, until)) = records.range() else {
            return Ok(0);
        };
        let hold = Hold::take(self.0, slice, (from.clone(), until.clone())).await?;
        // Client requests for the held keys wait meanwhile.
        let local =
            self.0.reader.foreground().read(Range::of_records(from, until, usize::MAX, RANGE_BYTES_MAX)).await?;
        records.leave_out(&local.entries);
        if let Some((last, _)) = local.entries.last().filter(|_| !local.whole) {
            // The records of one bucket may lie between any number of records of others.
            let stored = self.stored_among(records.keys_after(last)).await?;
            records.leave_out(&stored);
        }
        let read = self.0.shards.read_slices(&[slice]).await?.into_iter().flat_map(|read| read.slices).next();
        let (clock, ring) = (read.map(|(.., clock)| clock).unwrap_or_default(), self.0.ring());
        let mut table = records.finish(&clock, |key| {
            ring.bucket_of(key.bucket()).is_some_and(|bucket| bucket.keyspace() == slice.keyspace)
        });
        for (_, record) in &mut table.records {
            *record = Record::without_replies_before(std::mem::take(record), ring.erase_before());
        }
        let stored = u32::try_from(table.records.len()).unwrap_or(u32::MAX);
        if stored > 0 {
            hold.execute(BulkStep::Ingest(Arc::new(self.stage(table).await?))).await?;
        }
        Ok(stored)
    }

    /// Those of these keys that have a local record, each with an empty value. The filters answer for most others.
    async fn stored_among(self, keys: Vec<Bytes>) -> Result<Vec<(Bytes, Bytes)>, RequestError> {
        let store = self.0.store.upgrade().ok_or(RequestError::Restarted { node: self.0.node })?;
        let mut stored = Vec::new();
        for key in keys {
            let is_stored = match store.peek(Family::Objects, &key) {
                Ok(Peek::Absent) => false,
                Ok(Peek::Found(_)) => true,
                Ok(Peek::NotInMemory) | Err(_) => self.0.reader.record(key.clone()).await?.is_some(),
            };
            if is_stored {
                stored.push((key, Bytes::new()));
            }
            // Lets the shard of this thread run now and then.
            tokio::task::coop::consume_budget().await;
        }
        Ok(stored)
    }

    async fn stage(self, table: Table) -> Result<Table, RequestError> {
        let (sender, staged) = oneshot::channel();
        if let Some(store) = self.0.store.upgrade() {
            // The job may have stopped waiting.
            store.stage(table, Box::new(|table| _ = sender.send(table)));
        } else {
            drop(sender);
        }
        staged.await.map_err(|_| RequestError::Restarted { node: self.0.node })
    }
}
// A job's hold on a key range of a replica, for one bulk change (REPLICATION.md, "Bulk transfer").

/// Commands for the held keys wait until this is dropped.
pub(crate) struct Hold<'a> {
    node: &'a NodeContext,
    slice: SliceId,
    number: u64,
}

impl<'a> Hold<'a> {
    /// Holds the keys from `from` up to `until`. Returns once range reads show every earlier change of these keys.
    pub(crate) async fn take(
        node: &'a NodeContext,
        slice: SliceId,
        (from, until): (Bytes, Bytes),
    ) -> Result<Self, RequestError> {
        let hold = Self { node, slice, number: node.entropy.fork().next_u64() };
        hold.execute(BulkStep::Hold(from, until)).await?;
        Ok(hold)
    }

    /// Executes a step, and waits for its outcome.
    pub(crate) async fn execute(&self, step: BulkStep) -> Result<(), RequestError> {
        let node = self.node.node;
        match self.send(step).recv().await {
            Some((_, Ok(()))) => Ok(()),
            Some((_, Err(ReplicaError::Overloaded))) => Err(RequestError::overloaded()),
            Some((_, Err(ReplicaError::StoreFailed(cause)))) => Err(RequestError::StoreFailed { node, cause }),
            Some((_, Err(ReplicaError::NotOwner))) => Err(RequestError::NotStored { node }),
            Some((_, Err(_))) | None => Err(RequestError::Restarted { node }),
        }
    }

    fn send(&self, step: BulkStep) -> mpsc::Receiver<(usize, Result<(), ReplicaError>)> {
        let ((sender, outcome), shards) = (mpsc::channel(1), &self.node.shards);
        let command = Command {
            requester: Requester::AntiEntropy(sender, 0),
            operation: OperationId::default(),
            key: StoredKey::new(self.slice, KeyHash(0), BucketId(0), &[]),
            rule: ConflictRule::Siblings,
            durability: Durability::Buffered,
            stands_in_for: None,
            action: Action::Bulk(self.number, Box::new(step)),
        };
        let mut commands = shards.commands();
        commands.push(shard_of(self.slice.partition, shards.shards()), command);
        commands.send();
        outcome
    }
}

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        self.send(BulkStep::Release);
    }
}
