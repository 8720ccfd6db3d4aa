//! The replica as the acceptor of linearizable buckets, which also applies the batches of its own proposer
//! (CONSENSUS.md).

use bytes::Bytes;

use super::ballot_cache::StoredBallot;
use super::command::{Action, Command, Effect, ReplicaReply};
use super::disk_space;
use super::found::Found;
use super::machine::Replica;
use super::merge::{self, Processed};
use super::pipeline::Change;
use crate::consensus::messages::register::{AcceptorReply, AcceptorRequest, PromisesRaise, RecoveredPromises};
use crate::consensus::register::{
    self, Ballot, DedupHistories, FencePurpose, Fenced, Promises, Proposal, Proposed, RecoveryState, Register, Round,
    Stage,
};
use crate::failpoints::{self, PlantedBug};
use crate::node::NodeId;
use crate::ring::Ring;
use crate::store::ReplicaError;
use crate::store::SliceId;
use crate::time::{Moment, WallTime};
use crate::version::{ConflictRule, Origin, Record};

type Effects<A> = Vec<Effect<A>>;

impl<A: Clone> Command<A> {
    /// The refusal of a command for an acceptor, if the node's layout rules it out, or its bucket is deleted.
    pub fn refusal_by(&self, ring: &Ring, node: NodeId, promises: &Promises) -> Option<Effect<A>> {
        let (Action::Acceptor(stage, _) | Action::Propose(stage, _)) = &self.action else {
            return None;
        };
        // The records may be discarded already, and a key that reads as absent would restart a counter or free a lock.
        if ring.is_deleted(self.key.bucket()) {
            let (slice, mut error) = (self.key.slice(), ReplicaError::UnknownBucket);
            // The proposer of a later round may have had this record chosen, and an old snapshot would not know that round.
            if let Action::Acceptor(_, request) = &self.action
                && request.as_accept().is_some_and(|(record, _)| Ballot::of(record).round() >= promises.round(slice))
                && promises.recovery_state(slice) == RecoveryState::Recovered
                && check_stage(ring, node, slice, *stage).is_ok()
            {
                error = ReplicaError::bucket_closed_in(ring.active_version());
            }
            return Some(self.reply(ReplicaReply::Acceptor(AcceptorReply::Failed(error))));
        }
        // The promise of a key has no stage, and belongs to no register.
        if let Action::Acceptor(_, AcceptorRequest::PromiseKey(_) | AcceptorRequest::ReleaseKey(_)) = self.action {
            return None;
        }
        // The coordinator may not have heard of the loss yet.
        if ring.check_not_lost(self.key.slice()).is_err() {
            return Some(self.reply(ReplicaReply::Acceptor(AcceptorReply::Failed(ReplicaError::Rebuilding))));
        }
        if self.is_fenced_off(ring) {
            return Some(self.reply(ReplicaReply::Acceptor(AcceptorReply::Failed(ReplicaError::UnknownBucket))));
        }
        check_stage(ring, node, self.key.slice(), *stage).err().map(|reply| self.reply(ReplicaReply::Acceptor(reply)))
    }

    /// Whether the command is a write whose proposer has missed a seal, or a temporary history (HISTORY.md, rule 26).
    fn is_fenced_off(&self, ring: &Ring) -> bool {
        let (leases, id) = (ring.leases(), self.key.bucket());
        if leases.fenced.is_empty() && leases.loads.is_empty() {
            return false;
        }
        let (Some(bucket), is_fenced) = (ring.bucket_of(id), leases.fenced.contains(&id)) else {
            return false;
        };
        match &self.action {
            Action::Propose(_, proposal) => is_fenced && proposal.history < bucket.history_number,
            Action::Acceptor(_, request) => request.as_accept().is_some_and(|(record, _)| {
                ring.is_sealed(bucket) || is_fenced && register::history_of(record) < bucket.history_number
            }),
            _ => false,
        }
    }
}

/// Checks that `node` is an acceptor of the slice, and that its layout serves `stage`. The error is the reply to send.
pub(super) fn check_stage(ring: &Ring, node: NodeId, slice: SliceId, stage: Stage) -> Result<(), AcceptorReply> {
    let served = Stage::served_in(ring.layout().view());
    if stage < *served.start() && !failpoints::is_planted(PlantedBug::ServeEarlierStages) {
        return Err(AcceptorReply::Refused(Round(0)));
    }
    if stage > *served.end() || !ring.is_acceptor(slice, node) {
        return Err(AcceptorReply::Failed(ReplicaError::NotOwner));
    }
    Ok(())
}

impl<A: Clone> Replica<A> {
    pub fn promises(&self) -> &Promises {
        &self.pipeline.promises
    }

    pub fn key_promises(&mut self) -> &mut super::KeyPromises {
        &mut self.policy.key_promises
    }

    /// The reply to a request for the promise of a key, which needs no record; `None` for any other command.
    pub(super) fn serve_key_promise(&mut self, command: &Command<A>) -> Option<AcceptorReply> {
        match &command.action {
            Action::Acceptor(_, AcceptorRequest::PromiseKey(request))
                if request.needs_space
                    && crate::store::DiskUsage::reaches(self.policy.disk, crate::store::DiskPressure::Exhausted)
                        .is_some() =>
            {
                Some(AcceptorReply::KeyRefused(crate::version::Stamp::ZERO))
            }
            Action::Acceptor(_, AcceptorRequest::PromiseKey(request)) => {
                Some(self.key_promises().promise(&command.key, **request))
            }
            Action::Acceptor(_, AcceptorRequest::ReleaseKey(release)) => {
                Some(self.key_promises().release(&command.key, **release))
            }
            _ => None,
        }
    }

    /// The reply to a read of a register whose ballot is in memory; `None` for any other command.
    pub(super) fn read_cached_ballot(&mut self, command: &Command<A>) -> Option<AcceptorReply> {
        let Action::Acceptor(stage, AcceptorRequest::Read) = command.action else {
            return None;
        };
        let (key, slice) = (&command.key, command.key.slice());
        if self.holds.contains(key) || self.loads.is_loading(key) || !self.promises().serves(slice, stage) {
            return None;
        }
        let StoredBallot { ballot, is_marked } = self.pipeline.committed_ballot(key)?;
        Some(AcceptorReply::Holds {
            recovery_state: self.promises().recovery_state(slice),
            ballot,
            is_vote: self.counts_as_vote(slice, ballot, is_marked),
            record: Bytes::new(),
            time: WallTime::UNKNOWN,
        })
    }

    pub fn dedup_histories(&mut self) -> &mut DedupHistories {
        &mut self.dedup_histories
    }

    pub fn dedup_bytes(&self) -> usize {
        self.dedup_histories.bytes()
    }

    /// Sets the promises that were loaded from the store.
    pub fn open_promises(&mut self, promises: Promises) {
        self.pipeline.promises = promises;
    }

    /// Says for the next burst whether the store may lack acknowledged writes.
    pub fn update_rebuild(&mut self, is_rebuilding: bool) {
        self.pipeline.promises.is_rebuilding = is_rebuilding;
    }

    /// Sets the time that the replies to pulls carry. The caller reads it after a pull has arrived.
    pub fn update_time(&mut self, verified_time: WallTime) {
        self.verified_time = verified_time;
    }

    /// One step of a fence: raises the promise of each slice that this node serves in `stage`, and returns the promised
    /// rounds. Round 0 only reads a promise. The caller flushes, and waits for a sync before it replies.
    pub fn raise_promises(
        &mut self,
        (ring, node): (&Ring, NodeId),
        PromisesRaise { stage, mut rounds }: PromisesRaise,
        effects: &mut Effects<A>,
    ) -> Vec<(SliceId, Round)> {
        let promises = &mut self.pipeline.promises;
        rounds.retain(|(slice, _)| check_stage(ring, node, *slice, stage).is_ok() && promises.serves(*slice, stage));
        for (slice, round) in &mut rounds {
            if *round > Round(0) {
                promises.raise(*slice, *round, stage);
            }
            *round = promises.round(*slice);
        }
        self.pipeline.queue_promises(effects);
        rounds
    }

    /// The promises among `rounds` whose slices this shard has recovered.
    pub fn recovered_among(&self, rounds: &[(SliceId, Round)]) -> RecoveredPromises {
        let mut rounds = rounds.to_vec();
        if !failpoints::is_planted(PlantedBug::CatchUpFromAnOldCopy) {
            rounds.retain(|(slice, _)| self.promises().recovery_state(*slice) == RecoveryState::Recovered);
        }
        RecoveredPromises { rounds, origins: vec![self.origin()] }
    }

    /// This node's rounds of `stage` that have pulled a key since the last call, in the slices that it has recovered.
    pub fn take_due_catch_ups(&mut self, stage: Stage) -> Vec<(SliceId, Round)> {
        self.pipeline.promises.take_due_catch_ups(stage)
    }

    /// Ends the pulls of these rounds, which are the result of a [`CatchUp`](crate::consensus::register::CatchUp).
    pub fn caught_up(&mut self, rounds: &[(SliceId, Round)]) {
        for (slice, round) in rounds {
            self.pipeline.promises.caught_up(*slice, *round);
        }
    }

    /// Records fences that this node has set, and returns true. Ignores them and returns false if the shard has drawn a
    /// new origin since `origin`, as it may have lost a record. The caller flushes next.
    pub fn fenced(
        &mut self,
        (origin, purpose): (Origin, FencePurpose),
        fences: Vec<Fenced>,
        now: Moment,
        effects: &mut Effects<A>,
    ) -> bool {
        let counts = origin.nonce() == self.origin().nonce();
        for fenced in fences.into_iter().filter(|_| counts) {
            self.pipeline.promises.fenced(purpose, fenced, now);
        }
        self.pipeline.queue_promises(effects);
        counts
    }

    /// Notes that an exchange, which began at `began`, has merged a peer's records of these slices.
    pub fn exchanged(&mut self, peer: NodeId, began: Moment, slices: impl IntoIterator<Item = SliceId>) {
        for slice in slices {
            self.pipeline.promises.exchanged(slice, peer, began);
        }
    }

    /// Runs a command for the acceptor. `found` is the key's record, if the command needs it.
    pub(super) fn run_acceptor(&mut self, command: &Command<A>, stage: Stage, found: &Found, effects: &mut Effects<A>) {
        if let Err(reply) = self.serve(command, stage, found, effects) {
            effects.push(command.reply(ReplicaReply::Acceptor(reply)));
        }
    }

    fn serve(&mut self, command: &Command<A>, stage: Stage, found: &Found, effects: &mut Effects<A>) -> Served {
        let slice = command.key.slice();
        self.refuse_unless(self.promises().serves(slice, stage), slice)?;
        if matches!(found, Found::Corrupt) {
            return Err(AcceptorReply::Failed(ReplicaError::Corrupt));
        }
        if let Some(disk) = disk_space::refuses_merge(self.policy.disk, command, found) {
            return Err(AcceptorReply::Failed(ReplicaError::DiskFull(disk)));
        }
        let request = match &command.action {
            Action::Acceptor(_, request) => request,
            Action::Propose(_, proposal) => return self.propose(command, proposal, found, effects),
            _ => return Err(MALFORMED),
        };
        let recovery_state = self.promises().recovery_state(slice);
        let promised = self.promises().round(slice);
        let reply = match *request {
            AcceptorRequest::Accept(ref record, _) => return self.accept(command, stage, record, found, effects),
            AcceptorRequest::AcceptWithOutcomes(ref accept) => {
                for outcome in &accept.outcomes {
                    self.dedup_histories.outcomes.insert(outcome);
                }
                return self.accept(command, stage, &accept.record, found, effects);
            }
            AcceptorRequest::PromiseKey(_) | AcceptorRequest::ReleaseKey(_) => return Err(MALFORMED),
            AcceptorRequest::Probe => return Err(AcceptorReply::Refused(promised)),
            AcceptorRequest::Read | AcceptorRequest::Fetch => {
                // Only a fetch includes the record in the reply.
                let known = (*request == AcceptorRequest::Fetch).then_some(Ballot::NONE);
                let reply = ReplicaReply::Acceptor(self.holds(slice, found, known, WallTime::UNKNOWN));
                self.pipeline.reply_once_durable(command, reply, effects);
                return Ok(());
            }
            AcceptorRequest::Begin(_) if recovery_state == RecoveryState::Lost => {
                AcceptorReply::Failed(ReplicaError::Rebuilding)
            }
            AcceptorRequest::Begin(least) => {
                AcceptorReply::Granted(recovery_state, self.pipeline.promises.begin(slice, least, stage))
            }
            AcceptorRequest::Prepare(round) => {
                let repeats = round == promised && failpoints::is_planted(PlantedBug::PromiseTwice);
                self.refuse_unless(round > promised || repeats, slice)?;
                self.pipeline.promises.raise(slice, round, stage);
                AcceptorReply::Granted(recovery_state, round)
            }
            AcceptorRequest::Pull(round, known) => {
                self.refuse_unless(round >= promised, slice)?;
                self.pipeline.promises.raise(slice, round, stage);
                self.holds(slice, found, Some(known), self.verified_time)
            }
        };
        self.pipeline.reply_once_promised(command, ReplicaReply::Acceptor(reply), effects);
        Ok(())
    }

    fn refuse_unless(&self, is_allowed: bool, slice: SliceId) -> Served {
        if is_allowed { Ok(()) } else { Err(AcceptorReply::Refused(self.promises().round(slice))) }
    }

    /// The reply with the local record's ballot. It includes the record only if `known` is set and is an older ballot.
    fn holds(&self, slice: SliceId, found: &Found, known: Option<Ballot>, time: WallTime) -> AcceptorReply {
        let ballot = found.ballot();
        let is_vote = self.counts_as_vote(slice, ballot, found.is_vote());
        let record = found.record().filter(|_| known.is_some_and(|known| ballot > known)).cloned().unwrap_or_default();
        AcceptorReply::Holds { recovery_state: self.promises().recovery_state(slice), ballot, is_vote, record, time }
    }

    /// Whether a stored register counts as a vote in a read. `is_marked` says that an Accept has stored it.
    pub(super) fn counts_as_vote(&self, slice: SliceId, ballot: Ballot, is_marked: bool) -> bool {
        is_marked && self.promises().counts_vote(slice, ballot)
            || self.promises().is_tentative_vote(slice, ballot)
            || failpoints::is_planted(PlantedBug::CountCopiesAsVotes)
    }

    /// Paxos Accept: merges the record and votes for it, unless a later round is promised or the record is obsolete.
    fn accept(
        &mut self,
        command: &Command<A>,
        stage: Stage,
        record: &Bytes,
        found: &Found,
        effects: &mut Effects<A>,
    ) -> Served {
        let slice = command.key.slice();
        let ballot = Ballot::of(record);
        let is_current = ballot.round() >= self.promises().round(slice);
        self.refuse_unless(is_current || failpoints::is_planted(PlantedBug::AcceptBelowPromise), slice)?;
        let merged = self.merged(command, found, record)?.unwrap_or_default();
        // The slice clock or a later ballot may have made the record obsolete.
        self.refuse_unless(ballot > Ballot::NONE && Ballot::of(&merged) == ballot, slice)?;
        self.pipeline.promises.raise(slice, ballot.round(), stage);
        let merged = self.pipeline.log(command, found.record(), merged, effects);
        self.vote(command, found, merged, ballot, effects);
        Ok(())
    }

    /// The merge of the local record and another one, without the versions that the slice clock proves obsolete.
    fn merged(&self, command: &Command<A>, found: &Found, record: &Bytes) -> Result<Option<Bytes>, AcceptorReply> {
        let ours = Processed::of(command, &self.pipeline.clocks);
        if found.record().and_then(|local| Record::outranks(record, local)).is_some_and(|dot| !ours.covers(dot)) {
            return Ok(Some(record.clone()));
        }
        // An acceptor prunes the counters that the proposer has pruned, or their Merkle trees would differ.
        let settle = |merged: &mut Record, incoming: &Record| {
            merged.settle(|dot| ours.has_ended(dot) && !incoming.history().knows(dot.origin));
        };
        let merged = merge::merge(ConflictRule::Linearizable, found.record(), record, &ours, None, settle);
        merged.map(|(merged, _)| merged).map_err(|_| MALFORMED)
    }

    /// Stores an accepted record, and replies once it is synced.
    fn vote(&mut self, command: &Command<A>, found: &Found, record: Bytes, ballot: Ballot, effects: &mut Effects<A>) {
        let slice = command.key.slice();
        // The replica does not know which partitioned buckets are tables.
        if record.len() >= DedupHistories::RECORD_LEN_MIN
            && command.key.bucket().is_partitioned()
            && let Ok(decoded) = Record::decode_unchecked(&record)
            && let Some(register) = Register::of(&decoded)
        {
            register.note_entries(&command.key, &mut self.dedup_histories);
        }
        let record = Record::with_vote(record, self.promises().may_vote(slice));
        let change = Change { replaced: found.replaced(), expiry: found.expiry(), record };
        let reply =
            ReplicaReply::Acceptor(AcceptorReply::Granted(self.promises().recovery_state(slice), ballot.round()));
        self.pipeline.store_and_reply(command, Some(change), reply, effects);
    }

    /// Applies the proposer's batch of operations to the register. Replies `NeedsPull` if a quorum must be read first,
    /// `Unchanged` if nothing has to be written, and otherwise `Written`, followed by this node's own vote.
    fn propose(
        &mut self,
        command: &Command<A>,
        proposal: &Proposal,
        found: &Found,
        effects: &mut Effects<A>,
    ) -> Served {
        let slice = command.key.slice();
        let reply = |proposed| command.reply(ReplicaReply::Proposed(Box::new(proposed)));
        let ballots = self.pipeline.promises.take_ballots(slice, proposal.round, proposal.operations.len());
        let (before, ballot) = ballots.ok_or_else(|| AcceptorReply::Refused(self.promises().round(slice)))?;
        let base = match &proposal.pulled {
            // No other owner can have a later ballot of this node's own round.
            None if found.ballot().round() != proposal.round
                && !self.promises().has_caught_up(slice, proposal.round)
                && !failpoints::is_planted(PlantedBug::SkipThePull) =>
            {
                self.pipeline.promises.note_pull(slice, proposal.round);
                effects.push(reply(Proposed::NeedsPull(found.ballot())));
                return Ok(());
            }
            Some(pulled)
                if failpoints::is_planted(PlantedBug::BuildOnAnObsoletePull) && Ballot::of(pulled) > found.ballot() =>
            {
                Some(pulled.clone())
            }
            Some(pulled) if !pulled.is_empty() => self.merged(command, found, pulled)?,
            _ => found.record().cloned(),
        };
        let mut record = base.as_ref().map_or(Ok(Record::new()), Record::decode_unchecked).map_err(|_| MALFORMED)?;
        // The merge would drop the new version in favour of a later round's.
        self.refuse_unless(record.stamp().0 <= before.0, slice)?;
        let mut state = Register::of(&record).ok_or(MALFORMED)?;
        if proposal.table.is_some() {
            state.recall(&command.key, &mut self.dedup_histories, proposal);
        }
        let outcomes = register::apply(&mut state, proposal, before);
        if state.starts_lease && proposal.pulled.is_none() {
            // The pull brings the clocks of a quorum, and the batch is applied again.
            effects.push(reply(Proposed::NeedsPull(found.ballot())));
            return Ok(());
        }
        let settles = proposal.operations.iter().any(|operation| operation.knows_vote_above(record.stamp()));
        if !state.is_changed && !proposal.must_write && !settles {
            effects.push(reply(Proposed::Unchanged(Ballot(record.stamp().0), outcomes)));
            return Ok(());
        }
        let dot = self.policy.mint.next();
        let growth = state.growth;
        let mut evicted = Vec::new();
        if proposal.table.is_some() {
            evicted = state.cache_outcomes(&command.key, &mut self.dedup_histories);
        }
        state.log_adopted_value(ballot, proposal.time);
        record.write(state.into_version(ballot, dot), ConflictRule::Linearizable);
        if let Some(disk) = disk_space::refuses_proposal(self.policy.disk, growth, found, &record) {
            return Err(AcceptorReply::Failed(ReplicaError::DiskFull(disk)));
        }
        let clocks = &self.pipeline.clocks;
        self.policy
            .pruning
            .settle(&command.key, base.as_ref(), &mut record, |slice, dot| clocks.is_at_watermark(slice, dot));
        let record = self.pipeline.with_dot_of_base(command, base.as_ref(), Record::with_vote(record.encode(), true));
        let record = self.pipeline.log(command, found.record(), record, effects);
        effects.push(reply(Proposed::Written(record.clone(), outcomes, evicted)));
        self.vote(command, found, record, ballot, effects);
        self.pipeline.clocks.minted(dot);
        Ok(())
    }
}

/// `Ok` if the reply is sent or queued, and otherwise the reply to send at once.
type Served = Result<(), AcceptorReply>;

const MALFORMED: AcceptorReply = AcceptorReply::Failed(ReplicaError::Malformed);

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::bucket::Bucket;
    use crate::key::BucketId;
    use crate::node::OperationId;
    use crate::ring::layout::{Layout, LayoutMember};
    use crate::store::Durability;

    #[test]
    fn an_acceptor_refuses_a_command_that_was_admitted_before_its_bucket_was_deleted() {
        let node = NodeId(1);
        let member = LayoutMember { node, client: String::new(), bridge: String::new() };
        let bucket = Bucket { id: BucketId(7), ..Bucket::default_bucket(3) };
        let before = Ring::new(Arc::new(Layout::first(vec![member], 0)), [bucket]);
        let command = Command {
            requester: (),
            operation: OperationId { shard: 0, start: 0, slot: 0, reuses: 0 },
            key: before.locate("default", &Bytes::from_static(b"lock")).unwrap().stored,
            rule: ConflictRule::Linearizable,
            durability: Durability::Synced,
            stands_in_for: None,
            action: Action::Acceptor(Stage::of(before.layout().view()), AcceptorRequest::Read),
        };
        assert!(command.refusal_by(&before, node, &Promises::default()).is_none());

        let mut state = before.layout().state().clone();
        state.epoch.metadata.deleted.push(BucketId(7));
        assert!(command.refusal_by(&before.with_layout(Layout::new(state)), node, &Promises::default()).is_some());
    }
}
