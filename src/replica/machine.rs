//! The replica of one shard: a state machine that turns commands and store completions into effects.
//!
//! For each command, the replica finds the record in memory or on disk, asks `Policy` for a decision, and passes any
//! changed record to the write pipeline.

use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;

use super::command::{Action, Command, Effect, ReplicaReply};
use super::found::Found;
use super::hints::HintChange;
use super::holds::Holds;
use super::large_reads::LargeReads;
use super::loads::{Loads, LoadsFull, Peeks};
use super::local_indexes::LocalIndexes;
use super::pipeline::{Change, Pipeline};
use super::policy::{Decision, Policy};
use super::reply::RecordReply;
use crate::anti_entropy::gc::{Clocks, SliceClock, SliceClocks};
use crate::anti_entropy::merkle::{Forest, PageRead, Replaced, Sum, TreeNode};
use crate::consensus::messages::register::AcceptorRequest;
use crate::consensus::register::Ballot;
use crate::consensus::register::DedupHistories;
use crate::counters::ReplicaCounters;
use crate::entropy::Entropy;
use crate::failpoints::{self, PlantedBug};
use crate::feed::LogWriter;
use crate::hints::HintQuota;
use crate::message::client::KeyLogRead;
use crate::node::ShardId;
use crate::store::ReplicaError;
use crate::store::{
    Batch, Completion, DirtySlice, DiskUsage, Durability, Family, Peek, ReplicaStore, SliceId, StoreError, Ticket,
};
use crate::time::WallTime;
use crate::version::{ConflictRule, ContextSecret, Generation, GenerationTag, Origin, Record};

/// One shard's replica. `A` is the handle of a command's sender.
#[derive(Debug)]
pub struct Replica<A> {
    pub(super) policy: Policy,
    pub(super) pipeline: Pipeline<A>,
    pub(super) loads: Loads<A>,
    read_peeks: Peeks,
    /// Writes track their peeks separately: a Bloom filter answers the peek for a new key even if all read peeks miss.
    write_peeks: Peeks,
    pub(super) range_peeks: Peeks,
    pub(super) large_reads: LargeReads<A>,
    pub(super) holds: Holds<A>,
    pub(super) dedup_histories: DedupHistories,
    /// The verified time for the replies to pulls, or [`WallTime::UNKNOWN`].
    pub(super) verified_time: WallTime,
    /// The time of the last requested erasure.
    erase_before: Option<WallTime>,
    failed: Option<StoreError>,
}

impl<A: Clone> Replica<A> {
    /// Creates an empty replica; its records are in the store. `cache_bytes` is the size of the record cache.
    pub fn new(shard: ShardId, secret: ContextSecret, cache_bytes: usize, entropy: &mut dyn Entropy) -> Self {
        Self {
            policy: Policy::new(shard, secret, entropy),
            pipeline: Pipeline::new(shard, cache_bytes, entropy),
            loads: Loads::default(),
            read_peeks: Peeks::default(),
            write_peeks: Peeks::default(),
            range_peeks: Peeks::default(),
            large_reads: LargeReads::default(),
            holds: Holds::default(),
            dedup_histories: DedupHistories::beside_record_cache(cache_bytes),
            verified_time: WallTime::UNKNOWN,
            erase_before: None,
            failed: None,
        }
    }

    /// Sets the Merkle trees and slice clocks that were loaded from the store.
    pub fn open(&mut self, trees: Forest, clocks: Clocks) {
        self.pipeline.trees = trees;
        self.pipeline.clocks = clocks;
    }

    /// The clock of a slice: the dots that the store has processed and synced.
    pub fn clock(&self, slice: SliceId) -> SliceClock {
        self.pipeline.clocks.of(slice)
    }

    /// Joins a peer's slice clocks after all of the peer's records in those slices are merged; call [`Self::flush`]
    /// next. Does nothing if the shard has drawn a new origin since, as it may have lost a merged record.
    pub fn join_clocks(&mut self, origin: Origin, clocks: &[(SliceId, Arc<SliceClock>)], effects: &mut Vec<Effect<A>>) {
        if self.failed.is_none() && origin.nonce() == self.origin().nonce() {
            self.pipeline.join_clocks(clocks, effects);
        }
    }

    /// Sets the generation of the next dots. A tag that was replaced must not return: its origin may be closed.
    pub fn update_generation(&mut self, generation: GenerationTag) {
        self.policy.enter(generation);
    }

    /// Forgets this node's origins of closed generations; call [`Self::flush`] next.
    pub fn forget_origins(&mut self, oldest_open: Generation, effects: &mut Vec<Effect<A>>) {
        let deletions = self.pipeline.clocks.forget_before(oldest_open);
        if !deletions.is_empty() {
            self.write_entries(deletions, effects);
        }
    }

    /// Draws a new origin, so that the owners of slices that this node has left may close the previous origin.
    pub fn retire_origin(&mut self, entropy: &mut dyn Entropy) {
        self.policy.renew_origin(entropy);
    }

    /// The sums of these Merkle tree nodes, in order, including uncommitted records; `None` for an unknown node.
    pub fn sums(&self, nodes: &[TreeNode]) -> Vec<Option<Sum>> {
        nodes.iter().map(|node| self.pipeline.trees.sum(*node)).collect()
    }

    /// For each Merkle leaf of a slice, the bits of the buckets that may have a record there.
    pub fn buckets(&self, slice: SliceId) -> Vec<u32> {
        self.pipeline.trees.buckets(slice)
    }

    /// Sets the wall clock and the hint quota for the next burst. Without a quota, hints are unlimited.
    pub fn update_hints(&mut self, now: WallTime, quota: &Arc<HintQuota>) {
        self.pipeline.update_hints(now, quota);
    }

    /// The caller updates the tables before each burst of commands.
    pub fn local_indexes(&mut self) -> &mut LocalIndexes {
        &mut self.pipeline.local_indexes
    }

    /// Sets the time of the last requested erasure: a merged record is stored without the replies from before it.
    pub fn update_erasure(&mut self, before: Option<WallTime>) {
        self.erase_before = before;
    }

    /// Begins a page of a slice's key log, with the sums of its leaves at this instant.
    pub fn read_key_log(&self, slice: SliceId, read: KeyLogRead) -> PageRead {
        self.pipeline.trees.read_key_log(slice, read)
    }

    /// Writes the changes that these slices' key logs have only in memory. The caller must call [`Self::flush`] next.
    pub fn write_key_logs(&mut self, slices: &[SliceId], effects: &mut Vec<Effect<A>>) {
        for slice in slices {
            if self.pipeline.trees.write_key_log(*slice) {
                self.write_entries(Batch::new(), effects);
            }
        }
    }

    /// Empties the key logs of these slices. The caller must call [`Self::flush`] next.
    pub fn clear_key_logs(&mut self, slices: &[SliceId], effects: &mut Vec<Effect<A>>) {
        slices.iter().for_each(|slice| self.pipeline.trees.clear_key_log(*slice));
        self.write_entries(Batch::new(), effects);
    }

    /// Sets the disk usage for the next burst.
    pub fn update_disk(&mut self, disk: Option<DiskUsage>) {
        self.policy.disk = disk;
    }

    /// The GC watermark of each slice. The caller updates the watermarks before each burst of commands.
    pub fn gc_watermark_mut(&mut self) -> &mut Arc<SliceClocks> {
        self.pipeline.clocks.gc_watermark_mut()
    }

    /// Removes the dirty slices that their owner has repaired. The caller must call [`Self::flush`] next.
    pub fn remove_dirty_slices(&mut self, marks: &[DirtySlice], effects: &mut Vec<Effect<A>>) {
        let mut entries = Batch::new();
        marks.iter().for_each(|mark| entries.delete(Family::Hints, mark.to_bytes()));
        self.write_entries(entries, effects);
    }

    /// Writes entries that belong to no record. The caller must call [`Self::flush`] next.
    pub fn write_entries(&mut self, entries: Batch, effects: &mut Vec<Effect<A>>) {
        if self.failed.is_none() {
            self.pipeline.write_entries(entries, effects);
        }
    }

    /// Sets the writer of the change log. The caller must call [`Self::flush`] next.
    pub fn open_log(&mut self, writer: LogWriter, effects: &mut Vec<Effect<A>>) {
        if writer.needs_a_batch() {
            // The batch has no record: the writer adds its checkpoint, which reserves the log's next blocks.
            self.pipeline.batch_for(Durability::Synced, effects);
        }
        self.pipeline.feed = writer;
    }

    /// The caller updates the writer's buckets and time before each burst of commands.
    pub fn log_writer(&mut self) -> &mut LogWriter {
        &mut self.pipeline.feed
    }

    /// Whether so many records are being loaded from disk that further requests should wait.
    pub fn is_saturated(&self) -> bool {
        self.loads.is_saturated()
    }

    /// The number of finished loads since the replica's start. It tells a slow disk from a stuck one.
    pub fn completed_loads(&self) -> u64 {
        self.loads.completed
    }

    /// The origin of the replica's next dot.
    pub fn origin(&self) -> Origin {
        self.policy.origin()
    }

    pub fn unwritten(&self) -> usize {
        self.pipeline.unwritten()
    }

    /// The memory of the record cache.
    pub fn cached_bytes(&self) -> usize {
        self.pipeline.cached_bytes()
    }

    pub fn counters(&self) -> ReplicaCounters {
        let (counters, refused) = (self.policy.counters, self.pipeline.hints_refused());
        ReplicaCounters {
            hints: counters.hints.saturating_sub(refused),
            hints_refused: counters.hints_refused + refused,
            pruned: counters.pruned + self.policy.pruning.pruned,
            ..counters
        }
    }

    /// Takes over the stats counters of the replica that ran before a restart.
    pub fn count_on(&mut self, earlier: ReplicaCounters) {
        self.policy.counters += earlier;
    }

    pub fn failure(&self) -> Option<&StoreError> {
        self.failed.as_ref()
    }

    /// The oldest and the newest batch that is not committed; `None` if there is none.
    pub fn pending_batches(&self) -> Option<RangeInclusive<Ticket>> {
        self.pipeline.uncommitted_tickets()
    }

    /// The oldest and the newest load in progress; `None` if there is none.
    pub fn pending_loads(&self) -> Option<RangeInclusive<Ticket>> {
        self.loads.tickets()
    }

    /// A ticket that was never used before, not even before a restart of the replica.
    pub fn ticket(&mut self) -> Ticket {
        self.pipeline.ticket()
    }

    /// Prefetches the data for these commands into the CPU cache. Changes no state.
    pub fn prefetch(&self, commands: &[Command<A>]) {
        self.pipeline.prefetch(commands);
    }

    /// Executes a command, now or once its record is loaded. The caller must call [`Self::flush`] after the last
    /// command of a burst.
    pub fn execute(
        &mut self,
        command: Command<A>,
        store: &dyn ReplicaStore,
        entropy: &mut dyn Entropy,
        effects: &mut Vec<Effect<A>>,
    ) {
        if let Some(error) = &self.failed {
            let error = ReplicaError::StoreFailed(error.to_string());
            return effects.push(command.reply(command.failure(error)));
        }
        if let Action::RecordHints(owners) = &command.action {
            // Hints are exempt from backpressure: without a hint, the owners would stay stale.
            self.policy.counters.hints += owners.len() as u64;
            let change =
                HintChange { missed_by: owners, on_fallback: command.stands_in_for.is_some(), ..HintChange::default() };
            // Only the hints change; the record is not replaced.
            let replaced = Replaced::Nothing;
            return self.pipeline.change_hints(&command, replaced, change, effects);
        }
        if let Action::Bulk(number, step) = &command.action {
            return self.bulk(&command, (*number, step), entropy, effects);
        }
        if let Action::HasProcessed(dots) = &command.action {
            let (clocks, slice) = (&self.pipeline.clocks, command.key.slice());
            let has = dots.iter().all(|dot| clocks.covers(slice, *dot));
            return effects.push(command.reply(ReplicaReply::Processed(has)));
        }
        if let Some(reply) = self.serve_key_promise(&command).or_else(|| self.read_cached_ballot(&command)) {
            return effects.push(command.reply(ReplicaReply::Acceptor(reply)));
        }
        if let Action::Acceptor(
            stage,
            AcceptorRequest::Probe | AcceptorRequest::Begin(_) | AcceptorRequest::Prepare(_),
        ) = command.action
        {
            return self.run_acceptor(&command, stage, &Found::Nothing, effects);
        }
        if !self.holds.contains(&command.key) && self.is_same(&command) {
            return effects.push(command.reply(ReplicaReply::Got(RecordReply::Same)));
        }
        let writes = !command.is_read();
        if !writes && let Some(len) = self.large_reads.has_to_wait(&command.key) {
            return self.postpone(command, len, effects);
        }
        if writes && self.pipeline.is_full() {
            return self.refuse(&command, effects);
        }
        let owner = command.stands_in_for.filter(|_| writes);
        if owner.is_some_and(|owner| !self.pipeline.may_stand_in(owner, &command.key)) {
            self.policy.counters.hints_refused += 1;
            return effects.push(command.reply(command.failure(ReplicaError::HintsFull)));
        }
        self.begin(command, store, entropy, effects);
    }

    /// Whether memory alone shows that a digest read's summary matches the committed record. A matching read needs no
    /// load from disk, and skips the queue of large reads.
    fn is_same(&mut self, command: &Command<A>) -> bool {
        matches!(&command.action, Action::Read(Some(summary)) if self.pipeline.has_written(&command.key, summary))
    }

    /// Runs a command if its record is in memory. Otherwise queues the command behind a hold or a load from disk.
    pub(super) fn begin(
        &mut self,
        command: Command<A>,
        store: &dyn ReplicaStore,
        entropy: &mut dyn Entropy,
        effects: &mut Vec<Effect<A>>,
    ) {
        if self.holds.contains(&command.key) {
            return self.wait_for_hold(command, effects);
        }
        if self.loads.is_loading(&command.key) {
            if let Err(LoadsFull(command)) = self.loads.queue(command) {
                self.refuse(&command, effects);
            }
            return;
        }
        if let Some(found) = self.pipeline.find(&command.key) {
            return self.run(&command, found, entropy, effects);
        }
        let stored = match self.peek(&command, store) {
            Ok(Peek::NotInMemory) => return self.load(command, effects),
            Ok(Peek::Absent) => Found::Nothing,
            Ok(Peek::Found(record)) => Found::checked(record),
            Err(_) => Found::Corrupt,
        };
        self.run_on_stored(&command, stored, entropy, effects);
    }

    fn peek(&mut self, command: &Command<A>, store: &dyn ReplicaStore) -> Result<Peek, StoreError> {
        // `Delivered` counts as a read: it checks a record that the handoff has just read.
        let peeks = if command.is_read() || matches!(command.action, Action::Delivered(_)) {
            &mut self.read_peeks
        } else {
            &mut self.write_peeks
        };
        if peeks.skips_next() {
            return Ok(Peek::NotInMemory);
        }
        let found = store.peek(Family::Objects, command.key.as_bytes())?;
        peeks.ended(found != Peek::NotInMemory);
        Ok(found)
    }

    pub(super) fn refuse(&mut self, command: &Command<A>, effects: &mut Vec<Effect<A>>) {
        self.policy.counters.overloaded += 1;
        effects.push(command.reply(command.failure(ReplicaError::Overloaded)));
    }

    fn load(&mut self, command: Command<A>, effects: &mut Vec<Effect<A>>) {
        let (ticket, key) = (self.pipeline.ticket(), command.key.clone());
        match self.loads.start(ticket, command) {
            Ok(()) => effects.push(Effect::Load { ticket, key }),
            Err(LoadsFull(command)) => self.refuse(&command, effects),
        }
    }

    /// Submits the records that the burst has queued.
    pub fn flush(&mut self, effects: &mut Vec<Effect<A>>) {
        self.policy.burst_ended();
        self.large_reads.burst_ended();
        self.pipeline.submit(effects);
    }

    pub fn complete(&mut self, completion: Completion, entropy: &mut dyn Entropy, effects: &mut Vec<Effect<A>>) {
        match completion {
            Completion::Committed { ticket } => {
                let written = self.pipeline.committed(ticket, effects);
                written.iter().for_each(|key| self.policy.written(key));
                self.holds.committed(ticket);
            }
            Completion::Failed { error, .. } => self.fail(error, effects),
            Completion::Loaded { ticket, value } => self.loaded(ticket, value, entropy, effects),
            // A replica loads no ranges.
            Completion::RangeLoaded { .. } => {}
        }
    }

    /// Fails every command in flight, since the store has failed.
    fn fail(&mut self, error: StoreError, effects: &mut Vec<Effect<A>>) {
        self.pipeline.fail(&error, effects);
        let reason = ReplicaError::StoreFailed(error.to_string());
        for command in self.loads.drain().chain(self.large_reads.drain()).chain(self.holds.drain()) {
            effects.push(command.reply(command.failure(reason.clone())));
        }
        self.failed.get_or_insert(error);
    }

    fn loaded(
        &mut self,
        ticket: Ticket,
        value: Result<Option<Bytes>, StoreError>,
        entropy: &mut dyn Entropy,
        effects: &mut Vec<Effect<A>>,
    ) {
        let Some((key, commands)) = self.loads.end(ticket) else {
            return;
        };
        // Verify the checksum once for all commands: a large record may have a thousand readers.
        let stored = match value {
            Ok(Some(record)) => Found::checked(record),
            Ok(None) => Found::Nothing,
            // A record that the store can't read counts as corrupt, and is repaired from the other owners.
            Err(_) => Found::Corrupt,
        };
        for command in commands {
            // An earlier command in the queue may have changed the record.
            match self.pipeline.queued(&key) {
                Some(queued) => self.run(&command, queued, entropy, effects),
                None => self.run_on_stored(&command, stored.clone(), entropy, effects),
            }
        }
    }

    /// Runs a command on the stored record. Only reads cache the record, since a write usually replaces it.
    fn run_on_stored(
        &mut self,
        command: &Command<A>,
        found: Found,
        entropy: &mut dyn Entropy,
        effects: &mut Vec<Effect<A>>,
    ) {
        match &found {
            Found::Record(record) if command.is_read() => self.pipeline.remember(&command.key, record),
            Found::Corrupt => self.policy.counters.corrupt += 1,
            Found::Record(_) | Found::Nothing => {}
        }
        self.run(command, found, entropy, effects);
    }

    /// Resets the clock of a slice, since one of its records is lost.
    fn lose(&mut self, command: &Command<A>, origin: Origin, effects: &mut Vec<Effect<A>>) {
        self.pipeline.lose(&command.key, origin, effects);
    }

    /// Resets the slice clock and draws a new origin if a removed record shares dots with the shard's origin or clock.
    /// Without the reset, the key's next record would falsely cover those dots, as would the clock of a future owner.
    fn release(
        &mut self,
        command: &Command<A>,
        record: &Bytes,
        entropy: &mut dyn Entropy,
        effects: &mut Vec<Effect<A>>,
    ) {
        let (origin, slice) = (self.policy.origin(), command.key.slice());
        let record = Record::decode(record).unwrap_or_default();
        let history = record.history();
        let is_known = history.knows(origin) || self.pipeline.clocks.claims(slice, history);
        if is_known {
            self.policy.renew_origin(entropy);
            if !failpoints::is_planted(PlantedBug::KeepClockAfterHandoff) {
                self.lose(command, origin, effects);
            }
        }
    }

    /// Asks the policy for its decision, and updates the promises and the change log for a record that will be stored.
    fn decide<'a>(&mut self, command: &'a Command<A>, found: Found, effects: &mut Vec<Effect<A>>) -> Decision<'a> {
        let is_register = command.rule == ConflictRule::Linearizable;
        let before = (is_register || self.pipeline.feed.logs(&command.key)).then(|| found.clone());
        match (self.policy.decide(command, found, &self.pipeline.clocks, &self.pipeline.trees), before) {
            (Decision::Store(record), Some(_)) if self.is_loaded_vote(command, &record) => {
                self.pipeline.promises.cover(&command.key, &record);
                Decision::Store(Record::with_vote(record, true))
            }
            (Decision::Store(mut record), Some(before)) => {
                if is_register {
                    self.pipeline.promises.cover(&command.key, &record);
                    record = before.keeping_vote(Record::without_replies_before(record, self.erase_before));
                }
                Decision::Store(self.pipeline.log(command, before.record(), record, effects))
            }
            (Decision::Write(mut prepared), Some(before)) => {
                prepared.record = self.pipeline.log(command, before.record(), prepared.record, effects);
                Decision::Write(prepared)
            }
            (decision, _) => decision,
        }
    }

    /// Whether a merge has left the register that a bulk load has sent. A copy would cost its first get a write.
    fn is_loaded_vote(&self, command: &Command<A>, merged: &Bytes) -> bool {
        matches!(&command.action, Action::Load(sent) if Record::is_vote(sent) && Ballot::of(sent) == Ballot::of(merged))
            && self.promises().may_vote(command.key.slice())
    }

    /// Runs a command on the `found` record. Unlike the other indexes, a local index needs the whole replaced record.
    #[inline]
    fn run(&mut self, command: &Command<A>, found: Found, entropy: &mut dyn Entropy, effects: &mut Vec<Effect<A>>) {
        if !self.pipeline.local_indexes.cover(&command.key) || command.is_read() {
            return self.apply(command, found, entropy, effects);
        }
        self.apply(command, found.clone(), entropy, effects);
        self.pipeline.index_locally(&command.key, found.record());
    }

    /// Decides a command on the `found` record, and carries out the decision. A corrupt record resets its slice clock.
    fn apply(&mut self, command: &Command<A>, found: Found, entropy: &mut dyn Entropy, effects: &mut Vec<Effect<A>>) {
        if let Found::Record(record) = &found {
            self.large_reads.found(&command.key, record.len());
        }
        let (replaced, is_corrupt) = (found.replaced(), matches!(found, Found::Corrupt));
        let expiry = (!command.is_read()).then(|| found.expiry()).flatten();
        let change_to = |record| Change { replaced, expiry, record };
        let origin = self.policy.origin();
        if self.policy.forgets(&command.key, &found, entropy) {
            effects.push(Effect::Lost(command.key.clone()));
            // Update the Merkle leaf: with its old sum, anti-entropy would not notice the lost record.
            self.pipeline.trees.replace(&command.key, Replaced::Unreadable, None);
            self.lose(command, origin, effects);
        }
        if let Action::Acceptor(stage, _) | Action::Propose(stage, _) = command.action {
            return self.run_acceptor(command, stage, &found, effects);
        }
        let decision = self.decide(command, found, effects);
        if let Some(stamp) = self.policy.outranked.take() {
            effects.push(command.reply(ReplicaReply::Outranked(stamp)));
        }
        if command.stands_in_for.is_some() && decision.writes() {
            self.policy.counters.hints += 1;
        }
        match decision {
            Decision::Reply(reply) => effects.push(command.reply(reply)),
            Decision::ReplyOnceDurable(reply) => {
                self.pipeline.reply_once_durable(command, reply, effects);
            }
            Decision::Store(record) => {
                if is_corrupt && !failpoints::is_planted(PlantedBug::KeepOriginOfLostDots) {
                    // An anti-entropy exchange may have ended since the corruption was found, so the slice clock may
                    // cover the lost dots again.
                    let origin = self.policy.origin();
                    self.policy.renew_origin(entropy);
                    self.lose(command, origin, effects);
                }
                self.pipeline.store(command, Some(change_to(record)), effects);
            }
            Decision::Keep => self.pipeline.store(command, None, effects),
            Decision::ChangeHints(change) => {
                if let (Action::Delivered(delivery), true) = (&command.action, change.removes_record) {
                    self.release(command, &delivery.record, entropy, effects);
                }
                self.pipeline.change_hints(command, replaced, change, effects);
            }
            Decision::Purge => {
                self.policy.counters.purged += u64::from(matches!(command.action, Action::Purge(_)));
                self.pipeline.purge(command, replaced, effects);
            }
            Decision::Write(prepared) => {
                let record = prepared.record.clone();
                let minted = prepared.dot.filter(|_| !prepared.repeated);
                effects.push(command.reply(ReplicaReply::Prepared(prepared)));
                self.pipeline.store(command, Some(change_to(record)), effects);
                // Add the dot to the clocks only now: an earlier batch without the record may have been submitted.
                minted.into_iter().for_each(|dot| self.pipeline.clocks.minted(dot));
            }
        }
    }
}
