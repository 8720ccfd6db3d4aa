//! Put and delete (REPLICATION.md, "Put"): the coordinator writes to its own replica, then to all other owners.

use bytes::Bytes;

use super::hinting::needs_a_hint;
use super::step::Step;
use crate::message::client::{ClientReply, Deleted, ExplainStep, PutDone, RequestError};
use crate::replica::{Action, ClientWrite, Prepared, ReplicaReply, WriteResult};
use crate::ring::quorum::{QuorumState, Tracker};
use crate::store::ReplicaError;
use crate::time::WallTime;
use crate::version::{Context, Stamp};

#[derive(Debug)]
pub(super) struct Write {
    tracker: Tracker,
    /// The signed context for the client's reply; `None` until the local replica has minted the write's dot.
    context: Option<Bytes>,
    /// The record, kept for later sends to replicas; `None` until the local replica has minted the write's dot.
    record: Option<Bytes>,
    delete: bool,
    result: WriteResult,
    rank: Rank,
}

impl Write {
    pub(super) fn start<C>(write: Box<ClientWrite>, repeated: bool, step: &mut Step<'_, C>) -> Self {
        let delete = write.value.is_none();
        let rank = Rank::new(&write, repeated);
        let mut tracker = step.common.replica_set.track_write(&step.common.quorum);
        if let Some(place) = step.take_place_of_a_writer() {
            step.common.puts.insert(place);
            step.note(place, || ExplainStep::Asked);
            step.common.replica_set.expect(place, &mut tracker);
        }
        step.execute(Action::Write(write));
        Self { tracker, context: None, record: None, delete, result: WriteResult::default(), rank }
    }

    pub(super) fn on_reply<C>(&mut self, place: usize, reply: ReplicaReply, step: &mut Step<'_, C>) {
        match reply {
            ReplicaReply::Prepared(prepared) => self.replicate(place, *prepared, step),
            ReplicaReply::Outranked(stamp) => self.rank.lose_to(stamp),
            ReplicaReply::Refused(error) => {
                step.put_ended(place);
                step.reply(Err(*error));
            }
            ReplicaReply::Stored(outcome) => {
                if step.put_ended(place) {
                    self.stored(place, outcome, step);
                }
            }
            ReplicaReply::Got(_)
            | ReplicaReply::GotWithLeaf(..)
            | ReplicaReply::Processed(_)
            | ReplicaReply::Acceptor(_)
            | ReplicaReply::Proposed(_) => {}
        }
    }

    /// Sends the whole record to the other owners while the local store is still syncing it. A crash before the sync
    /// can't lead to a reused dot, because every start of a store draws new origins.
    fn replicate<C>(&mut self, local: usize, prepared: Prepared, step: &mut Step<'_, C>) {
        if let Some(dot) = prepared.dot {
            step.note(local, || {
                if prepared.repeated { ExplainStep::AlreadyWritten(dot) } else { ExplainStep::Minted(dot) }
            });
        }
        self.context = Some(step.seal(&prepared.context));
        self.result = prepared.result;
        self.record = Some(prepared.record.clone());
        let mut others = step.common.replica_set.owners();
        others.remove(local);
        for place in others.iter() {
            self.send(place, &prepared.record, step);
        }
        self.settle(step);
    }

    /// Sends the record to an owner. If the record can't be sent, counts the owner as failed and returns false.
    fn send<C>(&mut self, place: usize, record: &Bytes, step: &mut Step<'_, C>) -> bool {
        let sent = step.send_put(place, record);
        match &sent {
            Ok(()) => step.note(place, || ExplainStep::Asked),
            Err(error) => self.failed(place, error, step),
        }
        sent.is_ok()
    }

    /// Counts a failed replica. If an owner has missed the write, the next fallback stands in for that owner, or this
    /// node stores a hint.
    fn failed<C>(&mut self, place: usize, error: &ReplicaError, step: &mut Step<'_, C>) {
        step.note_failure(place, error);
        step.common.replica_set.fail(place, &mut self.tracker);
        let owner = step.common.replica_set.counts_for(place);
        let Some(owner) = owner.filter(|owner| !step.is_local(*owner)) else {
            return;
        };
        // `owner != place` means that the failed replica was the owner's fallback.
        let is_behind = owner != place || needs_a_hint(error);
        if is_behind && !self.stand_in(owner, step) {
            step.common.missed.insert(owner);
        }
    }

    /// Sends the record to a fallback in place of an owner. Returns false if no fallback is available.
    fn stand_in<C>(&mut self, owner: usize, step: &mut Step<'_, C>) -> bool {
        if self.tracker.covered().contains(owner) {
            return true;
        }
        let allowed = step.common.quorum.writes_to_fallbacks();
        let Some(record) = self.record.as_ref().filter(|_| allowed) else {
            return false;
        };
        let sent = step.put_to_fallback(owner, record).is_some();
        if sent {
            self.tracker.await_fallback(owner);
        }
        sent
    }

    /// Sends the record to the owners that were skipped as silent. Returns false if there are none.
    fn send_to_silent<C>(&mut self, step: &mut Step<'_, C>) -> bool {
        let Some(record) = self.record.clone() else {
            return false;
        };
        let silent = step.turn_to_silent();
        for place in silent.iter() {
            self.tracker.retry(place);
            // If this send fails too, a hint is still recorded for the owner.
            if self.send(place, &record, step) {
                step.common.missed.remove(place);
            }
        }
        !silent.is_empty()
    }

    /// Lets fallbacks stand in for owners that are silent.
    pub(super) fn on_silence<C>(&mut self, step: &mut Step<'_, C>) {
        for owner in step.stuck().iter() {
            self.stand_in(owner, step);
        }
    }

    fn stored<C>(&mut self, place: usize, outcome: Result<(), ReplicaError>, step: &mut Step<'_, C>) {
        match outcome {
            Ok(()) => {
                match &mut step.common.attempt {
                    // This owner has not kept other nodes out, so its copy proves no win.
                    Some(attempt) if !attempt.granted.contains(place) => {
                        step.common.replica_set.fail(place, &mut self.tracker)
                    }
                    Some(attempt) => {
                        attempt.stored.insert(place);
                        step.common.replica_set.acknowledge(place, &mut self.tracker);
                    }
                    None => step.common.replica_set.acknowledge(place, &mut self.tracker),
                }
                step.note(place, || ExplainStep::Stored);
            }
            // The local replica did not queue the write, and no other owner was asked.
            Err(error) if self.context.is_none() => {
                step.note_failure(place, &error);
                return step.reply(Err(not_started(error, step)));
            }
            Err(error) => self.failed(place, &error, step),
        }
        self.settle(step);
    }

    /// Stops counting the lost local copy: the repair of that copy may have read the other owners before this write.
    pub(super) fn on_lost<C>(&mut self, step: &mut Step<'_, C>) {
        // A local put that is still in flight gets its own reply.
        let local = step.local_place().filter(|local| !step.common.puts.contains(*local));
        if let Some(local) = local {
            step.note_failure(local, &ReplicaError::Corrupt);
            step.common.replica_set.lose(local, &mut self.tracker);
            self.settle(step);
        }
    }

    fn settle<C>(&mut self, step: &mut Step<'_, C>) {
        if step.common.is_answered() {
            return;
        }
        // A conditional write needs its own replica too.
        let local = step.local_place().filter(|_| step.common.attempt.is_some());
        match self.tracker.progress() {
            QuorumState::Pending => {}
            QuorumState::Met if local.is_some_and(|local| step.common.puts.contains(local)) => {}
            QuorumState::Met => self.reply(step),
            QuorumState::Unreachable if self.send_to_silent(step) => self.settle(step),
            QuorumState::Unreachable => step.unreachable(self.tracker.tally()),
        }
    }

    fn reply<C>(&mut self, step: &mut Step<'_, C>) {
        let Some(context) = self.context.clone() else {
            return;
        };
        // Every write acknowledged before this write began is on some replica of this quorum.
        if let Some((stamp, now)) = self.rank.outranked() {
            let error = outranked(&context, stamp, now, step);
            return step.reply(Err(error));
        }
        let explain = step.common.explain.take();
        let WriteResult { found, total } = self.result;
        step.reply(Ok(if self.delete {
            ClientReply::Deleted(Deleted { context, explain, found, version: None })
        } else {
            ClientReply::Put(PutDone { context, explain, found, total, version: None, replies: None })
        }));
    }

    pub(super) fn time_out<C>(&mut self, step: &mut Step<'_, C>) {
        step.time_out(self.tracker.tally());
    }
}

/// The `Outranked` error, with the write's context raised to the winning stamp.
fn outranked<C>(sealed: &[u8], stamp: Stamp, now: WallTime, step: &Step<'_, C>) -> RequestError {
    let target = &step.common.target;
    match Context::open(sealed, step.secret, target.bucket.id, &target.key) {
        Ok(context) => {
            let stamp = stamp.max(context.stamp);
            let context = step.seal(&Context { stamp, ..context });
            RequestError::Outranked { context, time_ms: now.0 }
        }
        Err(error) => error.into(),
    }
}

/// The error for a write that no replica has stored.
fn not_started<C>(error: ReplicaError, step: &Step<'_, C>) -> RequestError {
    let node = step.node;
    match error {
        ReplicaError::StoreFailed(cause) => RequestError::StoreFailed { node, cause },
        ReplicaError::Restarted => RequestError::Restarted { node },
        ReplicaError::Overloaded => RequestError::overloaded(),
        ReplicaError::DiskFull(disk) => RequestError::disk_full(node, disk),
        _ => RequestError::NotStored { node },
    }
}
// Whether a last-writer-wins write has lost to a newer stamp, and must be retried with a new stamp.

/// How far a stamp may be ahead of the coordinator's time before it counts as a future stamp.
const STAMP_LEAD_MS: u64 = 1_000;

/// The newer stamps to which a last-writer-wins write has lost on the replicas of its quorum.
#[derive(Debug)]
pub(super) struct Rank {
    /// The cluster time at which this attempt of the write began.
    now: WallTime,
    /// The client must restamp the write only if the write loses to a stamp that is at least this high.
    least: Option<Stamp>,
    winner: Option<Stamp>,
}

impl Rank {
    /// An earlier attempt of a `repeated` write may have been read and overwritten since, and must stay overwritten. A
    /// `repeated` write is therefore restamped only if it loses to a stamp in the future.
    pub(super) fn new(write: &ClientWrite, repeated: bool) -> Self {
        let may_be_restamped = write.issued.is_some_and(|issued| !issued.is_final) && !write.deletes_what_it_saw();
        let least = if repeated && write.now > WallTime(0) {
            Stamp::next(WallTime(write.now.0.saturating_add(STAMP_LEAD_MS)), Stamp::ZERO)
        } else {
            Stamp::ZERO
        };
        Self { now: write.now, least: may_be_restamped.then_some(least), winner: None }
    }

    pub(super) fn lose_to(&mut self, stamp: Stamp) {
        self.winner = self.winner.max(Some(stamp));
    }

    /// The winning stamp and the cluster time, if the client must restamp the write.
    pub(super) fn outranked(&self) -> Option<(Stamp, WallTime)> {
        let (winner, least) = self.winner.zip(self.least)?;
        (winner >= least).then_some((winner, self.now))
    }
}
