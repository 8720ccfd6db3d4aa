//! Blocking read repair: the write-back of a read whose replies differed.
//!
//! The merged record is written to W owners *before* the read replies to the client. Without this write-back, the next
//! read could miss a value that this read has returned (REPLICATION.md, "Get").

use super::read_merge::{ReadMerge, Verdict};
use super::step::Step;
use crate::message::client::ExplainStep;
use crate::ring::quorum::{Places, QuorumState, Tally, Tracker};

#[derive(Debug)]
pub(super) struct ReadRepair {
    /// The replicas that hold the merged record.
    tracker: Tracker,
    /// The replicas that the merged record was sent to.
    tried: Places,
}

impl ReadRepair {
    /// Whether the read needs a read repair, because too few owners may have the merged record. During a transfer even
    /// equal replies need one: the next read may ask the other epoch's owners, which a failed put may have missed.
    pub(super) fn is_needed<C>(verdict: Verdict, merge: &ReadMerge, step: &Step<'_, C>) -> bool {
        let moves = step.common.replica_set.are_joint() && step.common.is_monotonic();
        verdict == Verdict::Differ || moves && !merge.record().history().is_empty()
    }

    /// Sends the merged record to the stale owners, and to more replicas if W needs more acknowledgements.
    pub(super) fn start<C>(verdict: Verdict, merge: &mut ReadMerge, step: &mut Step<'_, C>) -> Self {
        let replica_set = &step.common.replica_set;
        let tracker = replica_set.track_repair(step.common.quorum, verdict, step.common.target.bucket.n);
        let mut repair = Self { tracker, tried: Places::default() };
        let replied = replica_set.in_use();
        let holders = replied.iter().filter(|place| merge.holds_merged(*place));
        holders.for_each(|place| replica_set.acknowledge(place, &mut repair.tracker));
        for place in stale(merge, step).iter() {
            step.note(place, || ExplainStep::Stale);
            repair.send(place, merge, step);
        }
        repair.widen(merge, step);
        repair
    }

    /// Sends versions from late replies to the owners that lack them.
    pub(super) fn send_late<C>(merge: &mut ReadMerge, step: &mut Step<'_, C>) {
        let in_flight = step.common.puts;
        for place in stale(merge, step).without(in_flight).iter() {
            step.note(place, || ExplainStep::Stale);
            // If the send fails, the next read repairs the owner.
            let _sent = send(place, merge, step);
        }
    }

    /// Counts a replica that has the merged record already.
    pub(super) fn acknowledge<C>(&mut self, place: usize, step: &Step<'_, C>) {
        step.common.replica_set.acknowledge(place, &mut self.tracker);
    }

    /// Sends the record to further owners if the repair waits for an owner that has turned out to be sick.
    pub(super) fn hedge<C>(&mut self, merge: &mut ReadMerge, step: &mut Step<'_, C>) {
        if step.healthy(step.common.puts) != step.common.puts {
            self.widen(merge, step);
        }
    }

    /// Sends the record to fallbacks in place of owners that are silent.
    pub(super) fn on_silence<C>(&mut self, silent: Places, merge: &mut ReadMerge, step: &mut Step<'_, C>) {
        self.send_to_fallbacks(silent, merge, step);
    }

    /// Sends the record to the owners that were skipped as silent. Returns false if there are none.
    pub(super) fn send_to_silent<C>(&mut self, merge: &mut ReadMerge, step: &mut Step<'_, C>) -> bool {
        let silent = step.turn_to_silent().without(step.common.puts);
        for place in silent.iter() {
            self.tracker.retry(place);
            self.send(place, merge, step);
        }
        !silent.is_empty()
    }

    pub(super) fn stored<C>(&mut self, place: usize, stored: bool, merge: &mut ReadMerge, step: &mut Step<'_, C>) {
        if stored {
            return step.common.replica_set.acknowledge(place, &mut self.tracker);
        }
        step.common.replica_set.fail(place, &mut self.tracker);
        if !step.common.is_answered() {
            self.widen(merge, step);
        }
    }

    pub(super) fn progress(&self) -> QuorumState {
        self.tracker.progress()
    }

    pub(super) fn tally(&self) -> Tally {
        self.tracker.tally()
    }

    fn send<C>(&mut self, place: usize, merge: &mut ReadMerge, step: &mut Step<'_, C>) {
        self.tried.insert(place);
        step.common.replica_set.expect(place, &mut self.tracker);
        if !send(place, merge, step) {
            step.common.replica_set.fail(place, &mut self.tracker);
        }
    }

    /// If repairing the stale owners can't reach W, sends the record once to each other owner, and then to fallbacks.
    fn widen<C>(&mut self, merge: &mut ReadMerge, step: &mut Step<'_, C>) {
        let untried = step.common.replica_set.in_use().without(self.tried);
        let untried = untried.without(step.common.puts);
        for place in untried.without(step.common.corrupt).iter() {
            // Most strict reads need a repair during a transfer, so don't rely on a put in flight: its owner may hang.
            let lacking = if step.common.replica_set.are_joint() {
                self.tracker.lacking(Places::default())
            } else {
                self.tracker.lacking(step.healthy(step.common.puts))
            };
            if lacking.is_empty() {
                return;
            }
            let owner = step.common.replica_set.counts_for(place);
            let helps = owner.is_some_and(|owner| lacking.contains(owner));
            if helps && !merge.holds_merged(place) {
                self.send(place, merge, step);
            }
        }
        if !self.tracker.lacking(step.common.puts).is_empty() {
            let lost = self.tracker.lost().and(step.common.away);
            self.send_to_fallbacks(lost, merge, step);
        }
    }

    fn send_to_fallbacks<C>(&mut self, lost: Places, merge: &mut ReadMerge, step: &mut Step<'_, C>) {
        if !step.common.quorum.writes_to_fallbacks() {
            return;
        }
        for owner in lost.without(self.tracker.covered()).iter() {
            if let Some(fallback) = step.put_to_fallback(owner, &merge.encoded()) {
                self.tried.insert(fallback);
                self.tracker.await_fallback(owner);
            }
        }
    }
}

fn stale<C>(merge: &ReadMerge, step: &Step<'_, C>) -> Places {
    let mut stale = Places::default();
    let places = step.common.replica_set.owners();
    places.iter().filter(|place| merge.is_stale(*place)).for_each(|place| stale.insert(place));
    stale
}

/// Sends the merged record to an owner. Returns false if the record can't be sent.
fn send<C>(place: usize, merge: &mut ReadMerge, step: &mut Step<'_, C>) -> bool {
    let record = merge.encoded();
    // An owner with an almost full disk keeps its last space for write-backs: the repairs for which a client waits.
    let sent =
        if step.common.is_answered() { step.send_put(place, &record) } else { step.send_write_back(place, &record) };
    match &sent {
        Ok(()) => {
            merge.sent_merged(place);
            step.counters.read_repairs += 1;
            step.note(place, || ExplainStep::Repaired);
        }
        Err(error) => step.note_failure(place, error),
    }
    sent.is_ok()
}
