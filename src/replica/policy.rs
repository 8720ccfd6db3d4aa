//! Decides the result of a read, merge, repair or write, given the current record of the key. The write pipeline, not
//! the policy, builds the batches.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::command::{
    Action, ClientWrite, Command, Delivery, Prepared, PulledRecord, ReplicaReply, Terms, Update, WriteResult,
};
use super::condition;
use super::data_types;
use super::disk_space;
use super::finished::FinishedRequests;
use super::found::Found;
use super::hints::HintChange;
use super::merge::{self, Processed};
use super::mint::Mint;
use super::pruning::Pruning;
use super::reply::RecordReply;
use super::write::{self, Earlier, Written, is_restamped, outranking, without_pruned_counters};
use crate::anti_entropy::gc::{Clocks, SliceClock};
use crate::anti_entropy::merkle::Forest;
use crate::bucket::ValueType;
use crate::counters::ReplicaCounters;
use crate::entropy::Entropy;
use crate::failpoints::{self, PlantedBug};
use crate::limits::{BURST_ANSWER_BYTES_MAX, CORRUPT_KEYS_MAX};
use crate::message::client::RequestError;
use crate::node::ShardId;
use crate::store::ReplicaError;
use crate::store::{DiskUsage, StoredKey};
use crate::time::WallTime;
use crate::version::{ConflictRule, ContextSecret, Digest, GenerationTag, Losses, Origin, Record, Stamp};

pub(super) enum Decision<'a> {
    Reply(ReplicaReply),
    ReplyOnceDurable(ReplicaReply),
    Store(Bytes),
    /// The merge has not changed the record: reply once the record is as durable as the command requires.
    Keep,
    /// Reply with `Prepared` for the newly minted write, then store the write's record.
    Write(Box<Prepared>),
    /// Change the hints of the delivered record, or remove the record.
    ChangeHints(HintChange<'a>),
    /// Purge the tombstone: the slice clocks of all owners cover its history.
    Purge,
}

impl Decision<'_> {
    pub(super) fn writes(&self) -> bool {
        matches!(self, Self::Store(_) | Self::Keep | Self::Write(_))
    }
}

/// The state that decisions on commands need: the source of dots, and the recently finished requests.
#[derive(Debug)]
pub(super) struct Policy {
    shard: ShardId,
    secret: ContextSecret,
    pub(super) mint: Mint,
    finished: FinishedRequests,
    pub(super) key_promises: super::KeyPromises,
    /// Keys that were found corrupt and not written since. The shard has already drawn a new origin for each.
    corrupt_keys: BTreeSet<StoredKey>,
    pub(super) pruning: Pruning,
    /// Bytes of records that this burst has sent in replies.
    read_bytes: usize,
    pub(super) counters: ReplicaCounters,
    pub(super) disk: Option<DiskUsage>,
    /// The newer stamp to which the write or merged record of the last decision has lost, if any.
    pub(super) outranked: Option<Stamp>,
}

impl Policy {
    pub(super) fn new(shard: ShardId, secret: ContextSecret, entropy: &mut dyn Entropy) -> Self {
        Self {
            shard,
            secret,
            mint: Mint::new(entropy, shard, GenerationTag::UNKNOWN),
            key_promises: super::KeyPromises::default(),
            finished: FinishedRequests::seeded(entropy.next_u64()),
            corrupt_keys: BTreeSet::new(),
            pruning: Pruning::default(),
            read_bytes: 0,
            disk: None,
            outranked: None,
            counters: ReplicaCounters { origins: 1, ..ReplicaCounters::default() },
        }
    }

    pub(super) fn origin(&self) -> Origin {
        self.mint.origin()
    }

    pub(super) fn burst_ended(&mut self) {
        self.read_bytes = 0;
    }

    /// Notes that a key was written, so that a later corruption of the key draws a new origin again.
    pub(super) fn written(&mut self, key: &StoredKey) {
        self.corrupt_keys.remove(key);
    }

    /// Decides the result of a command, given the current record of its key.
    pub(super) fn decide<'a, A>(
        &mut self,
        command: &'a Command<A>,
        found: Found,
        clocks: &Clocks,
        trees: &Forest,
    ) -> Decision<'a> {
        if let Some(disk) = disk_space::refuses_merge(self.disk, command, &found) {
            return Decision::Reply(command.failure(ReplicaError::DiskFull(disk)));
        }
        match &command.action {
            Action::Read(summary) => {
                let digest = summary.map(|summary| summary.digest);
                Decision::ReplyOnceDurable(ReplicaReply::Got(self.read(digest, found)))
            }
            Action::ReadWithLeaf => {
                let reply = self.read(None, found).with_leaf(trees.leaf_sum(&command.key));
                Decision::ReplyOnceDurable(reply)
            }
            Action::Merge(record) | Action::Load(record) | Action::WriteBack(record) => {
                self.merge(command, (record, None), found, clocks)
            }
            Action::Exchange(exchanged) => {
                let PulledRecord { record, clock } = &**exchanged;
                self.merge(command, (record, Some(clock)), found, clocks)
            }
            Action::Purge(clock) => Self::purge(clock, &found),
            Action::Expire { .. } if matches!(found, Found::Corrupt) => {
                Decision::Reply(command.failure(ReplicaError::Corrupt))
            }
            // Only its proposer expires a register, so the index entry has to stay until then.
            Action::Expire { due, .. } if command.rule == ConflictRule::Linearizable => {
                if found.expiry() == Some(*due) {
                    Decision::Reply(ReplicaReply::Stored(Ok(())))
                } else {
                    Decision::Keep
                }
            }
            Action::Expire { now, .. } => found.expired(*now, command.rule).map_or(Decision::Keep, Decision::Store),
            Action::Discard if matches!(found, Found::Nothing) => Decision::Keep,
            Action::Discard => Decision::Purge,
            Action::Rewrite => match found {
                Found::Record(record) => Decision::Store(record),
                Found::Nothing => Decision::Reply(ReplicaReply::Stored(Ok(()))),
                Found::Corrupt => Decision::Reply(command.failure(ReplicaError::Corrupt)),
            },
            Action::DropReplies(before) => match found {
                Found::Record(record) if Record::has_replies_before(&record, *before) => {
                    Record::without_replies(record).map_or(Decision::Keep, Decision::Store)
                }
                Found::Record(_) | Found::Nothing => Decision::Reply(ReplicaReply::Stored(Ok(()))),
                Found::Corrupt => Decision::Reply(command.failure(ReplicaError::Corrupt)),
            },
            Action::DropHiddenValues(now) => Self::drop_hidden_values(command, *now, &found, clocks),
            Action::Repair(record) => self.repair(command, record, found, clocks),
            Action::Write(write) => self.write(command, write, found, clocks),
            Action::Delivered(delivery) => Self::delivered(delivery, &found),
            // The replica machine handles these actions itself.
            Action::RecordHints(_)
            | Action::HasProcessed(_)
            | Action::Bulk(..)
            | Action::Acceptor(..)
            | Action::Propose(..) => Decision::Reply(ReplicaReply::Stored(Ok(()))),
        }
    }

    /// Draws a new origin if a record is found corrupt, since the record may have had a dot of this shard. Returns
    /// whether an origin was drawn. Finding the same corrupt record again draws no origin: the record can't have a dot
    /// of the new origin, and every additional origin enlarges version vectors.
    pub(super) fn forgets(&mut self, key: &StoredKey, found: &Found, entropy: &mut dyn Entropy) -> bool {
        let claims = failpoints::is_planted(PlantedBug::KeepOriginOfLostDots);
        if !matches!(found, Found::Corrupt) || claims || self.corrupt_keys.contains(key) {
            return false;
        }
        if self.corrupt_keys.len() >= CORRUPT_KEYS_MAX {
            self.corrupt_keys.clear();
        }
        self.corrupt_keys.insert(key.clone());
        self.renew_origin(entropy);
        true
    }

    /// Draws a new origin before the next dot.
    pub(super) fn renew_origin(&mut self, entropy: &mut dyn Entropy) {
        self.mint = Mint::new(entropy, self.shard, self.origin().tag());
        self.finished.clear();
        self.key_promises.end_all();
        self.counters.origins += 1;
    }

    pub(super) fn enter(&mut self, generation: GenerationTag) {
        self.mint.enter(generation);
    }

    /// Purges a tombstone, or prunes a live record's dedup ids, unless the record has changed since it was found at or
    /// below the GC watermark.
    fn purge(clock: &SliceClock, found: &Found) -> Decision<'static> {
        let record = match found {
            Found::Record(record) => Record::decode_unchecked(record).ok(),
            Found::Nothing | Found::Corrupt => None,
        };
        let covers = |dot| clock.covers(dot);
        match record {
            Some(record) if record.is_purgeable(covers) => Decision::Purge,
            Some(record) if record.has_prunable_dedup_ids(covers) => {
                Decision::Store(record.without_dedup_ids().encode())
            }
            _ => Decision::Reply(ReplicaReply::Stored(Ok(()))),
        }
    }

    fn drop_hidden_values<A>(command: &Command<A>, now: WallTime, found: &Found, clocks: &Clocks) -> Decision<'static> {
        let Some(Ok(mut record)) = found.record().map(Record::decode_unchecked) else {
            return Decision::Reply(ReplicaReply::Stored(Ok(())));
        };
        crate::version::crdt::map::drop_hidden_values(&mut record, now, |dot| {
            clocks.is_at_watermark(command.key.slice(), dot)
        });
        let record = record.encode();
        if found.is(&record) { Decision::Keep } else { Decision::Store(record) }
    }

    /// Changes the hints of a delivered record, unless the local record has changed since the delivery. A newer record
    /// may still need the hint, since a key has one hint per owner (REPLICATION.md, "Hints").
    fn delivered<'a>(delivery: &'a Delivery, found: &Found) -> Decision<'a> {
        let is_same = match found {
            Found::Record(record) => *record == delivery.record,
            Found::Nothing => delivery.record.is_empty(),
            Found::Corrupt => delivery.on_fallback && delivery.record.is_empty(),
        };
        if !is_same {
            return Decision::Reply(ReplicaReply::Stored(Ok(())));
        }
        Decision::ChangeHints(HintChange {
            missed_by: &delivery.missed_by,
            held_by: &delivery.held_by,
            on_fallback: delivery.on_fallback,
            removes_record: delivery.removes_record(),
        })
    }

    fn read(&mut self, digest: Option<Digest>, found: Found) -> RecordReply {
        match found {
            Found::Nothing => RecordReply::Absent,
            Found::Corrupt => RecordReply::Failed(ReplicaError::Corrupt),
            Found::Record(record) if digest.is_some() && Record::digest_unchecked(&record) == digest => {
                RecordReply::Same
            }
            Found::Record(record) => self.whole(record),
        }
    }

    /// The reply with the whole record, unless this burst of commands has reached its limit of reply bytes.
    fn whole(&mut self, record: Bytes) -> RecordReply {
        let bytes = self.read_bytes + record.len();
        if self.read_bytes > 0 && bytes > BURST_ANSWER_BYTES_MAX {
            return RecordReply::Failed(ReplicaError::Overloaded);
        }
        self.read_bytes = bytes;
        RecordReply::Record(record)
    }

    /// Merges an incoming record, using the slice clock of the sending peer if there is one.
    fn merge<A>(
        &mut self,
        command: &Command<A>,
        (incoming, theirs): (&Bytes, Option<&SliceClock>),
        found: Found,
        clocks: &Clocks,
    ) -> Decision<'static> {
        // A fallback overwrites a corrupt record: no peer can repair it, and it counted as only one replica.
        let found = match found {
            Found::Corrupt if command.stands_in_for.is_some() => Found::Nothing,
            found => found,
        };
        let local = match &found {
            // Refuse the merge: the incoming record may lack writes that this owner has acknowledged, so the owner must
            // not count towards quorums again yet.
            Found::Corrupt => {
                return Decision::Reply(command.failure(ReplicaError::Corrupt));
            }
            Found::Record(local) if local == incoming => return Decision::Keep,
            Found::Record(local) => Some(local),
            Found::Nothing => None,
        };
        let ours = Processed::of(command, clocks);
        let settle = |record: &mut Record, incoming: &Record| {
            if command.rule == ConflictRule::Lww && matches!(command.action, Action::Merge(_) | Action::WriteBack(_)) {
                self.outranked = outranking(record, incoming.stamp(), |id| incoming.written_by(id).is_some());
            }
            if ours.is_owner() {
                let is_at_watermark = |slice, dot| ours.is_at_watermark(slice, dot);
                self.pruning.settle(&command.key, local, record, is_at_watermark);
            }
        };
        let merged = merge::merge(command.rule, local, incoming, &ours, theirs, settle);
        let Ok((merged, losses)) = merged else {
            return Decision::Reply(command.failure(ReplicaError::Malformed));
        };
        self.count(losses);
        match merged {
            Some(record) if !found.is(&record) => Decision::Store(record),
            _ => Decision::Keep,
        }
    }

    /// Merges the combined records of enough other owners. The combined record includes every write that this replica
    /// has acknowledged, and may therefore replace a corrupt record.
    fn repair<A>(
        &mut self,
        command: &Command<A>,
        incoming: &Bytes,
        found: Found,
        clocks: &Clocks,
    ) -> Decision<'static> {
        match found {
            // Store even an empty record, or the corrupt record would stay.
            Found::Corrupt if Record::decode(incoming).is_ok() => Decision::Store(incoming.clone()),
            Found::Corrupt => Decision::Reply(command.failure(ReplicaError::Malformed)),
            Found::Nothing | Found::Record(_) => self.merge(command, (incoming, None), found, clocks),
        }
    }

    fn count(&mut self, losses: Losses) {
        self.counters.lost += losses.values as u64;
        self.counters.dedup_ids_dropped += losses.dedup_ids as u64;
    }

    /// Decides a client's write: the new record with the client's context and result, or a refusal.
    fn write<A>(
        &mut self,
        command: &Command<A>,
        write: &ClientWrite,
        found: Found,
        clocks: &Clocks,
    ) -> Decision<'static> {
        let before = match found {
            // The siblings are unknown: another owner has to coordinate writes until the record is repaired.
            Found::Corrupt => return Decision::Reply(command.failure(ReplicaError::Corrupt)),
            Found::Nothing => None,
            Found::Record(record) => Some(record),
        };
        // A record that was encoded wrongly has a valid checksum. It is left unchanged, for the scrub to report.
        let Ok(existing) = before.as_ref().map_or_else(|| Ok(Record::new()), Record::decode_unchecked) else {
            return Decision::Reply(command.failure(ReplicaError::Corrupt));
        };
        let processed = Processed::of(command, clocks);
        let pruned_write = without_pruned_counters(write, &existing, &processed);
        let deletable = data_types::deletable(write, &existing);
        // The context is ahead of this replica if the replica has missed the value.
        let has_missed_a_value = write.deletes_what_it_saw()
            && !write.context.history.is_within(|dot| existing.history().contains(dot) || processed.covers(dot));
        let (mut values_found, written) = match write.terms.as_deref().filter(|terms| terms.update == Some(Update::Add))
        {
            Some(terms) => (
                data_types::found_elements(write, terms, &existing),
                self.added(command, (write, terms), existing, &processed),
            ),
            None => (has_missed_a_value.into(), self.written_by(command, &pruned_write, existing, &processed)),
        };
        match written {
            Ok((mut written, repeated)) => {
                if let Some(refusal) = disk_space::refusal_of_write(self.disk, write, before.as_ref(), &written.record)
                {
                    return Decision::Reply(refusal);
                }
                if let Some(dot) = written.dot.filter(|_| !repeated) {
                    self.finished.remember(write.request, &command.key, (dot, written.stamp));
                }
                self.prune_counters(command, before.as_ref(), &mut written, &processed);
                if command.rule == ConflictRule::Lww {
                    self.outranked = outranking(&written.record, written.stamp, |id| id == write.request);
                }
                // A delete has also found the values that it has removed.
                values_found =
                    values_found.max(deletable.saturating_sub(data_types::deletable(write, &written.record)));
                Decision::Write(Box::new(Prepared {
                    result: WriteResult {
                        found: u32::try_from(values_found).unwrap_or(u32::MAX),
                        total: data_types::total(write, &written.record),
                    },
                    record: written.record.encode(),
                    dot: written.dot,
                    context: written.context,
                    repeated,
                }))
            }
            // A refusal may show siblings to the client, so the reply waits until the siblings are synced.
            Err(error) => Decision::ReplyOnceDurable(ReplicaReply::Refused(Box::new(error))),
        }
    }

    /// Prunes old counters from the record that a write produces, and from the write's context.
    fn prune_counters<A>(
        &mut self,
        command: &Command<A>,
        before: Option<&Bytes>,
        written: &mut Written,
        ours: &Processed<'_>,
    ) {
        if !ours.is_owner() {
            return;
        }
        let is_at_watermark = |slice, dot| ours.is_at_watermark(slice, dot);
        let record = &mut written.record;
        let settled = self.pruning.settle(&command.key, before, record, is_at_watermark);
        written.context.history.forget(&settled);
    }

    /// Applies an add as one write for each element. Returns the result, with the last dot and a context that covers
    /// all elements, and whether the add is a retry that minted no dot.
    fn added<A>(
        &mut self,
        command: &Command<A>,
        (write, terms): (&ClientWrite, &Terms),
        mut existing: Record,
        ours: &Processed<'_>,
    ) -> Result<(Written, bool), RequestError> {
        let adds = data_types::adds(write, terms);
        let (mut all, is_retry) = match self.earlier_attempt(&existing, write, command) {
            Some(earlier) => {
                adds.iter().filter(|add| add.repeated).for_each(|add| existing.mark_repeated(add.request));
                (write::repeat(existing, write, earlier), true)
            }
            None => {
                data_types::check_room(&adds, (write, terms), &existing)?;
                let (mut all, mut minted) = (Written::unchanged(existing), None);
                for add in &adds {
                    let (written, is_retry) = self.written_by(command, add, std::mem::take(&mut all.record), ours)?;
                    minted = written.dot.filter(|_| !is_retry).or(minted);
                    all.follow(written);
                }
                // A retried element may have another node's dot, which must not enter this shard's slice clocks.
                all.dot = minted.or(all.dot);
                (all, minted.is_none())
            }
        };
        // One id recognizes a retry, even when the record has no room for the ids of all removed elements.
        if let Some(dot) = all.dot.filter(|_| write.repeated && adds.len() > 1) {
            all.record.pin_dedup_id(write.request, dot);
        }
        Ok((all, is_retry))
    }

    /// Checks a write's context and condition, and applies it. The flag is true for a retry, which mints no dot.
    fn written_by<A>(
        &mut self,
        command: &Command<A>,
        write: &ClientWrite,
        mut existing: Record,
        ours: &Processed<'_>,
    ) -> Result<(Written, bool), RequestError> {
        self.mint.check(&write.context.history)?;
        let earlier = self.earlier_attempt(&existing, write, command);
        if let Some(promised) = write.promised() {
            if !self.key_promises.is_open(&command.key, promised.attempt) {
                return Err(RequestError::overloaded());
            }
            condition::check_promised(write, &existing, command.rule, earlier.is_some())?;
        }
        if let Some(earlier) = earlier {
            data_types::mark_fields_repeated(&mut existing, write);
            return Ok((write::repeat(existing, write, earlier), true));
        }
        let ended = existing.ended_writes(|dot| ours.has_ended(dot));
        let mint = &mut self.mint;
        condition::check(write, &existing, command.rule)?;
        let written = match write.terms.as_deref() {
            Some(terms) if terms.value_type == ValueType::Counter => {
                Ok(data_types::change_counter(existing, (write, terms), mint, ours)?)
            }
            Some(terms) if terms.value_type == ValueType::Map => {
                Ok(data_types::change_map(existing, (write, terms), mint, ours)?)
            }
            _ => {
                let write = data_types::resolved(write, &existing, ours)?;
                write::apply(existing, &write, command.rule, || mint.next())
            }
        };
        let seal = write::seal_with(&self.secret, &command.key);
        let mut written = written.map_err(|refusal| refusal.answer(write, seal))?;
        if let Some(mut ended) = ended {
            // An old context would reintroduce the dedup ids that the scrub has pruned from the record.
            if write.context.history.is_within(|dot| ours.has_ended(dot)) {
                ended.add(&write.context.dedup_ids);
            }
            written.remove_dedup_ids(&ended);
        }
        written.record.unpin_dedup_ids(|dot| ours.has_ended(dot));
        written.context.dedup_ids.unpin(|dot| ours.has_ended(dot));
        self.counters.dedup_ids_dropped += written.dedup_ids_dropped as u64;
        Ok((written, false))
    }

    /// Looks for an earlier attempt of a write in the record's versions, the finished requests and the dedup ids. A
    /// restamped last-writer-wins write counts as new.
    fn earlier_attempt<A>(&self, existing: &Record, write: &ClientWrite, command: &Command<A>) -> Option<Earlier> {
        let request = write.request;
        if failpoints::is_planted(PlantedBug::IgnoreRequestId) {
            return None;
        }
        let kept = existing.written_by(request).map(|version| (version.dot, version.stamp));
        let known = kept.or_else(|| self.finished.find(request, &command.key));
        match known {
            Some((_, stamp)) if command.rule == ConflictRule::Lww && is_restamped(write, stamp) => None,
            Some((dot, stamp)) => Some(Earlier::Known(dot, stamp)),
            None => {
                let replaced = existing.dedup_ids().contains(request) || write.is_known_remove();
                replaced.then_some(Earlier::Replaced)
            }
        }
    }
}
