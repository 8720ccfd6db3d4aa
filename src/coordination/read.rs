//! Get (REPLICATION.md, "Get"): the coordinator reads its own replica, sends a digest read to the other owners, and
//! hedges if they are slow. If the replies differ, the read continues in `read_repair.rs`.

use super::latency::Stopwatch;
use super::read_merge::{ReadMerge, Verdict};
use super::read_repair::ReadRepair;
use super::read_reply::{Wanted, reply_of};
use super::step::Step;
use crate::anti_entropy::merkle::LeafSum;
use crate::config::ReadFanout;
use crate::failpoints::{self, PlantedBug};
use crate::gossip::failure::PeerState;
use crate::message::client::{ClientReply, ExplainStep, RequestError};
use crate::replica::{Action, ClientWrite, RecordReply, ReplicaReply, Summary};
use crate::ring::quorum::{Places, QuorumState, Tracker};
use crate::store::ReplicaError;
use crate::time::Moment;
use crate::version::History;

#[derive(Debug)]
pub(super) struct Read {
    /// The owners that have replied.
    tracker: Tracker,
    /// The history in the client's context, which the result of the read must cover.
    seen: History,
    proof: Proof,
    wanted: Wanted,
    /// The number of the context's dots that the replies lacked at the last `Proof`.
    unproven: usize,
    merge: ReadMerge,
    asked: Places,
    /// The summary of the local record, once it is read.
    summary: Option<Summary>,
    hedge_at: Moment,
    hedged: bool,
    stopwatch: Stopwatch,
    /// The read repair; `None` unless replies have differed.
    repair: Option<ReadRepair>,
    /// The write that waits for the result of this read.
    next_write: Option<Box<ClientWrite>>,
}

/// The check that the local replica has processed the writes in the client's context. The check is needed after
/// tombstone GC: once a tombstone is purged, no owner's record covers a context that includes the delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Proof {
    Idle,
    Asked,
    /// The check has succeeded, and the local record is read again: the first local read may predate the check.
    Reading,
}

impl Read {
    pub(super) fn start<C>(seen: History, wanted: Wanted, step: &mut Step<'_, C>) -> Self {
        Self::begin(seen, wanted, None, step)
    }

    fn begin<C>(seen: History, wanted: Wanted, next_write: Option<Box<ClientWrite>>, step: &mut Step<'_, C>) -> Self {
        let mut read = Self {
            tracker: step.common.replica_set.track_read(&step.common.quorum),
            seen,
            wanted,
            proof: Proof::Idle,
            unproven: usize::MAX,
            merge: ReadMerge::default(),
            asked: Places::default(),
            summary: None,
            hedge_at: step.now.after(step.options.hedge_after(step.p95)),
            hedged: false,
            stopwatch: Stopwatch::default(),
            repair: None,
            next_write,
        };
        match step.take_place_of_a_reader() {
            Some(local) => {
                step.common.replica_set.expect(local, &mut read.tracker);
                read.asked.insert(local);
                step.read_locally(local, Action::ReadWithLeaf);
            }
            None => {
                read.ask_enough(step);
                read.settle(step);
            }
        }
        read
    }

    pub(super) fn start_for<C>(put: Box<ClientWrite>, step: &mut Step<'_, C>) -> Self {
        step.common.precedes_an_update = put.is_update();
        Self::begin(History::new(), Wanted::default(), Some(put), step)
    }

    pub(super) fn on_reply<C>(&mut self, place: usize, reply: ReplicaReply, step: &mut Step<'_, C>) {
        match reply {
            ReplicaReply::Got(RecordReply::Failed(error)) => {
                if step.get_ended(place) {
                    self.get_failed(place, &error, step);
                }
            }
            ReplicaReply::Got(record) => {
                if step.get_ended(place) {
                    self.got(place, record, None, step);
                }
            }
            ReplicaReply::GotWithLeaf(record, leaf) => {
                if step.get_ended(place) {
                    self.got(place, RecordReply::Record(record), Some(leaf), step);
                }
            }
            ReplicaReply::Stored(outcome) => {
                if step.put_ended(place) {
                    self.repaired(place, outcome, step);
                }
            }
            ReplicaReply::Outranked(_) => {}
            ReplicaReply::Processed(has_processed) => {
                if step.put_ended(place) {
                    self.proven(has_processed, step);
                }
            }
            ReplicaReply::Acceptor(_)
            | ReplicaReply::Proposed(_)
            | ReplicaReply::Prepared(_)
            | ReplicaReply::Refused(_) => {}
        }
    }

    /// Asks the remaining owners if the owners that were asked first are slow.
    pub(super) fn hedge<C>(&mut self, step: &mut Step<'_, C>) {
        step.watch_if_late(step.common.gets.or(step.common.puts));
        if let Some(repair) = &mut self.repair {
            return repair.hedge(&mut self.merge, step);
        }
        let is_due = step.now >= self.hedge_at || step.healthy(step.common.gets) != step.common.gets;
        if self.hedged || !is_due {
            return;
        }
        self.hedged = true;
        for place in step.common.gets.iter() {
            let owner = step.common.replica_set.node(place);
            step.peers.detector.read_is_late(owner, step.now);
        }
        for place in self.unasked().iter() {
            if self.ask(place, step) {
                step.note(place, || ExplainStep::Hedged);
            }
        }
        // The hedge may precede the local reply, after which the read would have turned to fallbacks.
        self.ask_fallbacks(self.tracker.lost().and(step.common.away), Places::default(), step);
        self.settle(step);
    }

    pub(super) fn time_out<C>(&mut self, step: &mut Step<'_, C>) {
        match (&self.repair, self.tracker.progress()) {
            (Some(repair), _) => step.time_out(repair.tally()),
            // The read has r replies, and waits for one that covers the client's context.
            (None, QuorumState::Met) => self.not_caught_up(step),
            (None, _) => step.time_out(self.tracker.tally()),
        }
    }

    fn got<C>(&mut self, place: usize, reply: RecordReply, leaf: Option<LeafSum>, step: &mut Step<'_, C>) {
        let local = step.is_local(place);
        if !local {
            let owner = step.common.replica_set.node(place);
            // The late replies of a sick node would delay the hedges that hide it.
            if step.peers.detector.ranking.is_healthy(owner) {
                step.p95.observe(step.now.since(step.common.started));
            }
            let latency = self.stopwatch.latency(place, step.now);
            let detector = &mut step.peers.detector;
            detector.read(owner, latency, !self.hedged, step.now);
        }
        if let RecordReply::Record(record) = &reply {
            step.common.held += record.len();
        }
        if !self.merge.take(place, reply) {
            return self.get_failed(place, &ReplicaError::Malformed, step);
        }
        step.note(place, || self.merge.explain(place));
        if local && self.proof == Proof::Reading {
            self.proof = Proof::Idle;
            self.seen = History::new();
        } else if local {
            let digest = self.merge.compare_with(place);
            self.summary = digest.map(|digest| Summary { digest, leaf });
        }
        step.common.replica_set.acknowledge(place, &mut self.tracker);
        if step.common.is_answered() {
            return self.repair_late(step);
        }
        if step.common.has_read_enough(&self.merge) {
            return self.reply(step);
        }
        if let Some(repair) = &mut self.repair {
            // A reply that arrives during a read repair is deferred: its new versions are on too few owners to be
            // returned. A reply that equals the merged record counts as an acknowledgement of the repair.
            if self.merge.holds_merged(place) {
                repair.acknowledge(place, step);
                self.settle_repair(step);
            }
            return;
        }
        if local {
            self.ask_enough(step);
        }
        self.settle(step);
    }

    fn get_failed<C>(&mut self, place: usize, error: &ReplicaError, step: &mut Step<'_, C>) {
        if step.is_local(place) && self.proof == Proof::Reading {
            self.proof = Proof::Idle;
        }
        step.note_failure(place, error);
        step.common.replica_set.fail(place, &mut self.tracker);
        if step.common.is_answered() {
            return self.repair_late(step);
        }
        if self.repair.is_some() {
            return;
        }
        if *error == ReplicaError::Overloaded && step.is_local(place) {
            // Don't ask the other owners: their whole records would cost even more than the local record.
            return step.reply(Err(RequestError::overloaded()));
        }
        self.ask_enough(step);
        self.settle(step);
    }

    /// Asks as many owners as the quorum needs, and fallbacks in place of owners that have failed.
    fn ask_enough<C>(&mut self, step: &mut Step<'_, C>) {
        let all = step.options.read_fanout == ReadFanout::All;
        for worst in [PeerState::Up, PeerState::Slow, PeerState::Down] {
            for place in step.common.replica_set.nearest_first(self.unasked()) {
                let lacking = self.lacking(Places::default(), step);
                if !all && lacking.is_empty() {
                    return;
                }
                let helps = all || lacking.contains(place);
                if helps && is_next(place, worst, step) && self.ask(place, step) {
                    step.note(place, || ExplainStep::Asked);
                }
            }
        }
        let lost = self.tracker.lost().and(step.common.away);
        self.ask_fallbacks(lost, Places::default(), step);
    }

    /// The places among which the read must ask more replicas. Empty if the replicas already asked can meet the quorum
    /// without the silent owners.
    fn lacking<C>(&self, silent: Places, step: &Step<'_, C>) -> Places {
        self.tracker.lacking(step.common.gets.without(silent))
    }

    /// Asks fallbacks for the `lost` owners, until the quorum can be met without the `silent` owners.
    fn ask_fallbacks<C>(&mut self, lost: Places, silent: Places, step: &mut Step<'_, C>) {
        if !step.common.quorum.reads_from_fallbacks() {
            return;
        }
        for owner in lost.without(self.tracker.covered()).iter() {
            if self.lacking(silent, step).is_empty() {
                return;
            }
            if let Some(fallback) = step.get_from_fallback(owner, self.summary) {
                self.asked.insert(fallback);
                self.tracker.await_fallback(owner);
            }
        }
    }

    /// Asks fallbacks in place of owners that are silent.
    pub(super) fn on_silence<C>(&mut self, step: &mut Step<'_, C>) {
        let silent = step.stuck();
        match &mut self.repair {
            Some(repair) => repair.on_silence(silent, &mut self.merge, step),
            None => self.ask_fallbacks(silent, silent, step),
        }
    }

    /// Asks the owners that were skipped as silent. Returns false if there are none.
    fn ask_silent<C>(&mut self, step: &mut Step<'_, C>) -> bool {
        let silent = step.turn_to_silent();
        silent.iter().for_each(|place| self.tracker.retry(place));
        self.ask_each(silent, step);
        !silent.is_empty()
    }

    /// Sends a get to an owner. If the get can't be sent, counts the owner as failed and returns false.
    fn ask<C>(&mut self, place: usize, step: &mut Step<'_, C>) -> bool {
        self.asked.insert(place);
        let sent = step.send_get(place, self.summary);
        match &sent {
            Ok(()) if step.is_local(place) => {}
            Ok(()) => self.stopwatch.start(place, step.now),
            Err(error) => {
                step.common.replica_set.fail(place, &mut self.tracker);
                step.note_failure(place, error);
            }
        }
        sent.is_ok()
    }

    /// The owners that can count towards the quorum and were not asked.
    fn unasked(&self) -> Places {
        self.tracker.places().without(self.asked)
    }

    fn settle<C>(&mut self, step: &mut Step<'_, C>) {
        if step.common.is_answered() || self.repair.is_some() {
            return;
        }
        match self.tracker.progress() {
            QuorumState::Pending => {}
            // An update needs no read quorum: its result may be stale, and an increment may set an expiry of its own.
            QuorumState::Unreachable | QuorumState::Met if step.common.precedes_an_update => self.reply(step),
            QuorumState::Unreachable if self.ask_silent(step) => self.settle(step),
            QuorumState::Unreachable => step.unreachable(self.tracker.tally()),
            QuorumState::Met => self.conclude(step),
        }
    }

    /// Once the read has enough replies, checks that the replies agree and cover the client's context.
    fn conclude<C>(&mut self, step: &mut Step<'_, C>) {
        if matches!(self.proof, Proof::Asked | Proof::Reading) {
            return;
        }
        let verdict = self.merge.update(step.common.target.bucket.conflict);
        if !self.seen.is_empty() && !self.merge.covers(&self.seen) {
            return self.prove(step);
        }
        let repairs = failpoints::repairs_reads() && !failpoints::is_planted(PlantedBug::ReplyBeforeReadRepair);
        if !(repairs && ReadRepair::is_needed(verdict, &self.merge, step)) {
            return self.reply(step);
        }
        self.repair = Some(ReadRepair::start(verdict, &mut self.merge, step));
        self.settle_repair(step);
    }

    /// Asks the local replica whether it has processed the context's dots that the replies lack, or asks more owners.
    fn prove<C>(&mut self, step: &mut Step<'_, C>) {
        let local = step.local_place().filter(|local| {
            let is_owner = step.common.replica_set.is_owner(*local);
            is_owner && self.merge.has_replied(*local)
        });
        let lacking = self.merge.lacking(&self.seen);
        match local.filter(|_| lacking.len() < self.unproven) {
            Some(local) => {
                (self.proof, self.unproven) = (Proof::Asked, lacking.len());
                step.common.puts.insert(local);
                step.execute(Action::HasProcessed(lacking));
            }
            None => self.ask_on(step),
        }
    }

    /// Handles the local replica's answer to `prove`. If the replica has processed the dots, reads its record again.
    fn proven<C>(&mut self, has_processed: bool, step: &mut Step<'_, C>) {
        self.proof = Proof::Idle;
        if let Some(local) = step.local_place().filter(|_| has_processed)
            && step.send_get(local, None).is_ok()
        {
            self.proof = Proof::Reading;
            return;
        }
        self.settle(step);
    }

    /// Asks all remaining owners. If no owner is left to ask, asks silent owners and fallbacks: a fallback may hold
    /// writes for an owner that was down.
    fn ask_on<C>(&mut self, step: &mut Step<'_, C>) {
        let in_flight = step.common.gets;
        // Ask all zones even for a zone quorum: an owner in another zone may cover the client's context.
        self.ask_each(step.common.replica_set.readers().without(self.asked), step);
        if step.common.gets == in_flight {
            self.ask_silent(step);
            if step.common.quorum.reads_from_fallbacks() {
                let fallbacks = step.common.replica_set.first_fallbacks();
                self.ask_each(fallbacks.without(self.asked), step);
            }
        }
        if step.common.gets.is_empty() {
            self.not_caught_up(step);
        }
    }

    fn ask_each<C>(&mut self, places: Places, step: &mut Step<'_, C>) {
        for place in places.iter() {
            if self.ask(place, step) {
                step.note(place, || ExplainStep::Asked);
            }
        }
    }

    fn not_caught_up<C>(&self, step: &mut Step<'_, C>) {
        let asked = self.tracker.tally().acknowledged;
        step.reply(Err(RequestError::NotCaughtUp { asked }));
    }

    fn repaired<C>(&mut self, place: usize, outcome: Result<(), ReplicaError>, step: &mut Step<'_, C>) {
        match &outcome {
            Ok(()) => step.note(place, || ExplainStep::Stored),
            Err(error) => step.note_failure(place, error),
        }
        let Some(repair) = &mut self.repair else {
            // The local replica restarted before it could check the dots.
            return self.proven(false, step);
        };
        repair.stored(place, outcome.is_ok(), &mut self.merge, step);
        self.settle_repair(step);
    }

    fn settle_repair<C>(&mut self, step: &mut Step<'_, C>) {
        let (Some(repair), false) = (&mut self.repair, step.common.is_answered()) else {
            return;
        };
        match repair.progress() {
            QuorumState::Pending => return,
            QuorumState::Met => self.reply(step),
            QuorumState::Unreachable if repair.send_to_silent(&mut self.merge, step) => {
                return self.settle_repair(step);
            }
            QuorumState::Unreachable => step.unreachable(repair.tally()),
        }
        self.repair_late(step);
    }

    /// Repairs the owners that lack versions which arrived in late replies. No client waits for this repair.
    fn repair_late<C>(&mut self, step: &mut Step<'_, C>) {
        let rule = step.common.target.bucket.conflict;
        if !failpoints::repairs_reads() || !self.merge.has_news() || self.merge.update(rule) == Verdict::Agreed {
            return;
        }
        ReadRepair::send_late(&mut self.merge, step);
    }

    fn reply<C>(&mut self, step: &mut Step<'_, C>) {
        if step.common.precedes_an_update {
            self.merge.update(step.common.target.bucket.conflict);
        }
        let record = self.merge.record();
        if let Some(put) = self.next_write.take() {
            return step.common.write_next(put, record);
        }
        let mut owners = step.common.replica_set.owners().iter();
        let from_fallbacks = !owners.any(|owner| self.merge.has_replied(owner));
        let reply = reply_of(record, from_fallbacks, &self.wanted, step);
        step.reply(reply.map(ClientReply::Got));
    }
}

/// Whether to ask an owner now. Owners are asked in passes, healthiest first, and `worst` is the worst peer state that
/// the current pass accepts. An owner that is up but was late for its last read waits for the second pass, and a sick
/// owner for the last one.
fn is_next<C>(place: usize, worst: PeerState, step: &mut Step<'_, C>) -> bool {
    let owner = step.common.replica_set.node(place);
    let detector = &mut step.peers.detector;
    match worst {
        _ if !detector.ranking.is_healthy(owner) => worst == PeerState::Down,
        PeerState::Up => detector.is_preferred(owner, step.now),
        _ => detector.state(owner) <= worst,
    }
}
