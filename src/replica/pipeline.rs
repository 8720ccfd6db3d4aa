//! Write pipeline: the only code that puts records into write batches.
//!
//! ```text
//!   store ─► overlay, cache, open batch ─► submitted batches ─► committed: replies
//! ```
//!
//! [`Pipeline::store`] adds everything that must be written atomically with a record.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;

use super::ballot_cache::StoredBallot;
use super::cache::RecordCache;
use super::command::{Action, Command, Effect, ReplicaReply};
use super::dead_ranges::DeadRanges;
use super::found::Found;
use super::hints::{HintChange, HintWriter};
use super::local_indexes::LocalIndexes;
use super::overlay::Overlay;
use super::reply::Summary;
use crate::anti_entropy::gc::{ClockChange, Clocks, SliceClock};
use crate::anti_entropy::merkle::{Forest, Replaced};
use crate::consensus::register::Promises;
use crate::entropy::Entropy;
use crate::failpoints::{self, PlantedBug};
use crate::feed::LogWriter;
use crate::hints::HintQuota;
use crate::limits::UNWRITTEN_BYTES_MAX;
use crate::node::{NodeId, OperationId, ShardId};
use crate::store::ReplicaError;
use crate::store::{Batch, Durability, Family, KeyRange, SliceId, StoreError, StoredKey, Submission, Ticket, index};
use crate::time::WallTime;
use crate::version::{Origin, RecordHeader};

mod bulk;

/// Tickets count up from a random start; these spare high bits keep them from overflowing in any process lifetime.
const TICKET_HEADROOM_BITS: u32 = 16;

#[derive(Debug)]
pub(super) struct Pipeline<A> {
    shard: ShardId,
    /// The newest record of every key whose batch is not committed.
    overlay: Overlay,
    /// Recently used records. A cached record is committed unless its key is in the overlay.
    cache: RecordCache,
    hints: HintWriter,
    /// The Merkle trees of the slices, updated by every change of a record.
    pub(super) trees: Forest,
    /// The slice clocks: the dots processed in each slice.
    pub(super) clocks: Clocks,
    pub(super) promises: Promises,
    pub(super) feed: LogWriter,
    pub(super) dead: DeadRanges,
    pub(super) local_indexes: LocalIndexes,
    /// The last batch with a raised promise.
    promised_in: Option<Ticket>,
    open: Option<OpenBatch>,
    /// The open batch, and the submitted batches that are not yet committed.
    batches: BTreeMap<Ticket, Committing<A>>,
    /// The bytes of the records in `batches`.
    unwritten_bytes: usize,
    next_ticket: u64,
    /// Set only by a planted bug.
    late_entry: Option<(StoredKey, Option<Bytes>)>,
}

/// A new record, and the record that it replaces.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) replaced: Replaced,
    /// The first expiry of the replaced record.
    pub(super) expiry: Option<WallTime>,
    pub(super) record: Bytes,
}

/// The batch that is still being filled. All its records have the same durability.
#[derive(Debug)]
struct OpenBatch {
    ticket: Ticket,
    batch: Batch,
    durability: Durability,
}

impl<A: Clone> Pipeline<A> {
    pub(super) fn new(shard: ShardId, cache_bytes: usize, entropy: &mut dyn Entropy) -> Self {
        let seed = entropy.next_u64();
        Self {
            shard,
            overlay: Overlay::seeded(seed),
            cache: RecordCache::new(cache_bytes, seed),
            hints: HintWriter::default(),
            trees: Forest::default(),
            clocks: Clocks::default(),
            promises: Promises::default(),
            feed: LogWriter::default(),
            dead: DeadRanges::default(),
            local_indexes: LocalIndexes::default(),
            promised_in: None,
            open: None,
            batches: BTreeMap::new(),
            unwritten_bytes: 0,
            // Start at a random ticket: batches from before a restart may still complete under their old tickets.
            next_ticket: entropy.next_u64() >> TICKET_HEADROOM_BITS,
            late_entry: None,
        }
    }

    pub(super) fn update_hints(&mut self, now: WallTime, quota: &Arc<HintQuota>) {
        self.hints.update(now, quota);
    }

    pub(super) fn may_stand_in(&self, owner: NodeId, key: &StoredKey) -> bool {
        self.hints.may_stand_in(owner, key)
    }

    pub(super) fn hints_refused(&self) -> u64 {
        self.hints.refused
    }

    pub(super) fn uncommitted_tickets(&self) -> Option<RangeInclusive<Ticket>> {
        Some(*self.batches.first_key_value()?.0..=*self.batches.last_key_value()?.0)
    }

    /// A ticket that was never used before, not even before a restart of the replica.
    pub(super) fn ticket(&mut self) -> Ticket {
        self.next_ticket += 1;
        Ticket(self.next_ticket)
    }

    /// The number of records that are not committed.
    pub(super) fn unwritten(&self) -> usize {
        self.overlay.len()
    }

    pub(super) fn cached_bytes(&self) -> usize {
        self.cache.bytes()
    }

    pub(super) fn is_full(&self) -> bool {
        self.unwritten_bytes > UNWRITTEN_BYTES_MAX
    }

    /// The uncommitted state of a key, which takes precedence over the key's state in the store.
    pub(super) fn queued(&self, key: &StoredKey) -> Option<Found> {
        let queued = self.overlay.get(key)?;
        Some(queued.record.clone().map_or(Found::Nothing, Found::Record))
    }

    pub(super) fn prefetch(&self, commands: &[Command<A>]) {
        // Most digest reads are answered from the Merkle leaf, without the record.
        let is_compared = |command: &&Command<A>| matches!(command.action, Action::Read(Some(_)));
        let needing_records = commands.iter().filter(|command| !is_compared(command));
        self.cache.prefetch(needing_records.map(|command| &command.key));
        self.trees.prefetch(commands.iter().map(|command| &command.key));
    }

    /// The state of a key, if memory has it.
    pub(super) fn find(&mut self, key: &StoredKey) -> Option<Found> {
        let queued = self.queued(key);
        queued.or_else(|| self.cache.get(key).map(Found::Record))
    }

    /// Whether memory shows that the record of a key is committed and has this summary.
    pub(super) fn has_written(&mut self, key: &StoredKey, summary: &Summary) -> bool {
        self.overlay.get(key).is_none()
            && (summary.has_leaf(self.trees.leaf_sum(key)) || self.cache.digest(key) == Some(summary.digest))
    }

    /// The ballot of a committed register, if memory has it.
    pub(super) fn committed_ballot(&mut self, key: &StoredKey) -> Option<StoredBallot> {
        if self.overlay.get(key).is_some() { None } else { self.cache.ballot(key) }
    }

    /// Caches a record that was read from the store.
    pub(super) fn remember(&mut self, key: &StoredKey, record: &Bytes) {
        self.cache.insert(key, record);
    }

    /// Queues a record if it has changed; a fallback also queues a hint. Replies once record and hint are as durable as
    /// the command requires.
    pub(super) fn store(&mut self, command: &Command<A>, change: Option<Change>, effects: &mut Vec<Effect<A>>) {
        self.store_and_reply(command, change, ReplicaReply::Stored(Ok(())), effects);
    }

    pub(super) fn store_and_reply(
        &mut self,
        command: &Command<A>,
        change: Option<Change>,
        stored: ReplicaReply,
        effects: &mut Vec<Effect<A>>,
    ) {
        let key = &command.key;
        let ticket = self.batch_for(command.durability, effects);
        let batch = self.batches.entry(ticket).or_default();
        if failpoints::is_planted(PlantedBug::AcknowledgeBeforeWrite) {
            effects.push(command.reply(stored));
        } else {
            let reply = (command.requester.clone(), command.operation, stored);
            batch.replies.push(reply);
        }
        if let (Action::Expire { due, .. }, Some(open)) = (&command.action, &mut self.open) {
            open.batch.delete(Family::Index, index::expiry_entry(*due, key.as_bytes()));
        }
        // An unchanged record is not written again, but the reply still waits for a batch of its
        // durability: the record may have been written without a sync.
        if let Some(Change { replaced, expiry, record }) = change {
            self.index(key, expiry, Some(&record));
            self.trees.replace(key, replaced, RecordHeader::of(&record));
            self.queue(key, record, ticket);
        }
        if let Some(owner) = command.stands_in_for {
            self.add_hint(owner, key);
        }
    }

    fn add_hint(&mut self, owner: NodeId, key: &StoredKey) {
        if let Some(OpenBatch { batch, .. }) = &mut self.open
            && !failpoints::is_planted(PlantedBug::SkipFallbackHint)
        {
            self.hints.record(owner, key, true, batch);
        }
    }

    /// Changes the hints of a record, and replies once the change is written. The change triggers no sync, since no
    /// client waits. A hint refers to the key's current record, not to one version.
    pub(super) fn change_hints(
        &mut self,
        command: &Command<A>,
        replaced: Replaced,
        change: HintChange<'_>,
        effects: &mut Vec<Effect<A>>,
    ) {
        let (key, stored) = (&command.key, ReplicaReply::Stored(Ok(())));
        if change.removes_record && self.overlay.get(key).is_some() {
            // Keep the record and its hint: the key was written again, and the new write uses the same hint entry.
            return effects.push(command.reply(stored));
        }
        let durability = match change.missed_by {
            // Removing a hint needs no sync: a hint that reappears after a power cut only repeats a delivery.
            [] => Durability::Buffered,
            _ => Durability::SyncLater,
        };
        let ticket = self.open.as_ref().map(|open| open.ticket).unwrap_or_else(|| self.batch_for(durability, effects));
        if let Some(OpenBatch { batch, .. }) = &mut self.open {
            self.hints.change(&change, key, batch);
        }
        let committing = self.batches.entry(ticket).or_default();
        let reply = (command.requester.clone(), command.operation, stored);
        committing.replies.push(reply);
        if change.removes_record {
            self.remove(key, replaced, ticket);
        }
    }

    /// Removes a record, and replies once the removal is committed. Only replies if the key has an uncommitted change.
    pub(super) fn purge(&mut self, command: &Command<A>, replaced: Replaced, effects: &mut Vec<Effect<A>>) {
        let (key, stored) = (&command.key, ReplicaReply::Stored(Ok(())));
        if self.overlay.get(key).is_some() {
            return effects.push(command.reply(stored));
        }
        let open = self.open.as_ref().map(|open| open.ticket);
        let ticket = open.unwrap_or_else(|| self.batch_for(Durability::Buffered, effects));
        if let Some(OpenBatch { batch, .. }) = &mut self.open {
            batch.delete(Family::Objects, key.as_bytes().clone());
        }
        let reply = (command.requester.clone(), command.operation, stored);
        self.batches.entry(ticket).or_default().replies.push(reply);
        self.remove(key, replaced, ticket);
    }

    /// Drops a record from memory once its removal is in a batch.
    fn remove(&mut self, key: &StoredKey, replaced: Replaced, ticket: Ticket) {
        let committing = self.batches.entry(ticket).or_default();
        committing.keys.push(key.clone());
        self.trees.replace(key, replaced, None);
        self.index(key, None, None);
        self.overlay.insert(key.clone(), None, ticket);
        // If the record stayed cached, an equal record that arrives later would count as committed.
        self.cache.remove(key);
    }

    /// Writes entries that belong to no record, without a sync or a reply.
    pub(super) fn write_entries(&mut self, entries: Batch, effects: &mut Vec<Effect<A>>) {
        if self.open.is_none() {
            self.batch_for(Durability::Buffered, effects);
        }
        if let Some(OpenBatch { batch, .. }) = &mut self.open {
            batch.append(entries);
        }
    }

    /// Joins a peer's slice clocks into the local clocks, once all earlier batches are written. Sends no reply.
    pub(super) fn join_clocks(&mut self, clocks: &[(SliceId, Arc<SliceClock>)], effects: &mut Vec<Effect<A>>) {
        let clocks = clocks.iter();
        clocks.for_each(|(slice, clock)| self.clocks.join(*slice, clock));
        if self.clocks.are_behind() {
            self.batch_for(Durability::Synced, effects);
        }
    }

    /// Notes that a record is lost: resets the clock of its slice before the record is replaced.
    pub(super) fn lose(&mut self, key: &StoredKey, origin: Origin, effects: &mut Vec<Effect<A>>) {
        self.clocks.lose(key.slice(), origin);
        self.promises.lose(key.slice());
        self.cache.remove(key);
        if self.open.is_none() {
            self.batch_for(Durability::Buffered, effects);
        }
    }

    /// Puts the record into the open batch, replacing an older record of its key: a hot key takes one entry per batch.
    fn queue(&mut self, key: &StoredKey, record: Bytes, ticket: Ticket) {
        let older = self.overlay.insert(key.clone(), Some(record.clone()), ticket);
        // Insert into the overlay now, while the preceding read still has the entry in the CPU cache.
        self.cache.insert(key, &record);
        let Some(OpenBatch { batch, .. }) = &mut self.open else {
            return;
        };
        let replaces = older == Some(ticket);
        let committing = self.batches.entry(ticket).or_default();
        let (added, stored) = (record.len(), key.as_bytes().clone());
        let replaced = if replaces {
            batch.replace(Family::Objects, stored, record)
        } else {
            batch.put(Family::Objects, stored, record);
            committing.keys.push(key.clone());
            0
        };
        committing.bytes = committing.bytes + added - replaced;
        self.unwritten_bytes = self.unwritten_bytes + added - replaced;
    }

    /// The open batch of this durability. An open batch of another durability is submitted first, so that batches keep
    /// the order of the commands.
    pub(super) fn batch_for(&mut self, durability: Durability, effects: &mut Vec<Effect<A>>) -> Ticket {
        if let Some(open) = &self.open {
            if open.durability == durability {
                return open.ticket;
            }
            self.submit(effects);
        }
        let ticket = self.ticket();
        self.open = Some(OpenBatch { ticket, batch: Batch::new(), durability });
        ticket
    }

    /// Replies once the command's record is durable: in a synced bucket a read waits for the group
    /// commit.
    pub(super) fn reply_once_durable(
        &mut self,
        command: &Command<A>,
        reply: ReplicaReply,
        effects: &mut Vec<Effect<A>>,
    ) {
        let queued = self.overlay.get(&command.key).map(|queued| queued.ticket);
        let batch = queued
            .filter(|_| command.durability == Durability::Synced)
            .filter(|_| !failpoints::is_planted(PlantedBug::ReplyBeforeSync))
            .and_then(|ticket| self.batches.get_mut(&ticket));
        match batch {
            Some(batch) => {
                let reply = (command.requester.clone(), command.operation, reply);
                batch.replies.push(reply);
            }
            None => effects.push(command.reply(reply)),
        }
    }

    /// Opens a synced batch if a promise has changed, so that the next submit writes the promise.
    pub(super) fn queue_promises(&mut self, effects: &mut Vec<Effect<A>>) {
        if self.promises.are_changed() {
            self.batch_for(Durability::Synced, effects);
        }
    }

    /// Replies once the command's record and all promises are synced.
    pub(super) fn reply_once_promised(
        &mut self,
        command: &Command<A>,
        reply: ReplicaReply,
        effects: &mut Vec<Effect<A>>,
    ) {
        if self.promises.are_changed() || self.promised_in.is_some_and(|ticket| self.batches.contains_key(&ticket)) {
            self.store_and_reply(command, None, reply, effects);
        } else {
            self.reply_once_durable(command, reply, effects);
        }
    }

    pub(super) fn submit(&mut self, effects: &mut Vec<Effect<A>>) {
        let Some(mut open) = self.open.take() else {
            return;
        };
        if !failpoints::is_planted(PlantedBug::SkipMerkleLeafUpdate) {
            self.trees.write(&mut open.batch);
        }
        if self.promises.are_changed() && open.durability == Durability::Synced {
            self.promises.write(&mut open.batch);
            self.promised_in = Some(open.ticket);
        }
        self.feed.write(open.ticket, &mut open.batch);
        let committing = self.batches.entry(open.ticket).or_default();
        committing.clocks = self.clocks.write(&mut open.batch);
        committing.is_synced = open.durability == Durability::Synced;
        let OpenBatch { ticket, batch, durability } = open;
        effects.push(Effect::Submit(Submission { shard: self.shard, ticket, batch, durability }));
    }

    /// Handles the commit of a batch. Returns the keys that the batch has written.
    pub(super) fn committed(&mut self, ticket: Ticket, effects: &mut Vec<Effect<A>>) -> Vec<StoredKey> {
        debug_assert!(self.open.as_ref().is_none_or(|open| open.ticket != ticket), "an open batch is committed");
        let Some(batch) = self.batches.remove(&ticket) else {
            return Vec::new();
        };
        // Before any reply: a query must not skip an acknowledged write.
        self.update_dead_ranges(&batch);
        self.unwritten_bytes -= batch.bytes;
        self.feed.committed(ticket);
        self.clocks.committed(batch.clocks, batch.is_synced);
        for key in &batch.keys {
            self.overlay.written(key, ticket);
        }
        debug_assert!(
            !self.batches.is_empty() || (self.unwritten_bytes, self.overlay.len()) == (0, 0),
            "records are queued without a batch"
        );
        let replies = batch.replies.into_iter();
        effects.extend(replies.map(|(requester, operation, reply)| Effect::Reply { requester, operation, reply }));
        batch.keys
    }

    fn update_dead_ranges(&mut self, batch: &Committing<A>) {
        if self.dead.is_empty() {
            return;
        }
        if let Some(range) = &batch.bulk_range {
            self.dead.forget(range);
        }
        for key in &batch.keys {
            // A range stays dead when its tombstones are purged.
            if key.bucket().is_partitioned() && self.overlay.get(key).is_none_or(|newest| newest.record.is_some()) {
                self.dead.written(key.as_bytes());
            }
        }
    }

    /// Drops all queued records, since the store has failed: no queued record was or will be acknowledged.
    pub(super) fn fail(&mut self, error: &StoreError, effects: &mut Vec<Effect<A>>) {
        self.open = None;
        self.unwritten_bytes = 0;
        self.overlay.clear();
        self.cache.clear();
        let replies = std::mem::take(&mut self.batches).into_values().flat_map(|batch| batch.replies);
        effects.extend(replies.map(|(requester, operation, reply)| Effect::Reply {
            requester,
            operation,
            reply: reply.failed(ReplicaError::StoreFailed(error.to_string())),
        }));
    }
}

/// Replies that are due when a batch is committed.
#[derive(Debug)]
pub(super) struct Committing<A> {
    pub(super) keys: Vec<StoredKey>,
    /// The stored keys among which the batch ingests a table, or drops a slice.
    pub(super) bulk_range: Option<KeyRange>,
    pub(super) clocks: ClockChange,
    pub(super) is_synced: bool,
    pub(super) bytes: usize,
    pub(super) replies: Vec<(A, OperationId, ReplicaReply)>,
}

impl<A> Default for Committing<A> {
    fn default() -> Self {
        Self {
            keys: Vec::new(),
            bulk_range: None,
            clocks: ClockChange::default(),
            is_synced: false,
            bytes: 0,
            replies: Vec::new(),
        }
    }
}
