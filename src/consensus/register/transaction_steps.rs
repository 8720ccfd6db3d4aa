//! The steps of transactions on one register: intents, key locks and transaction records (TRANSACTIONS.md, "Rules").

use std::time::Duration;

use bytes::Bytes;

use super::ballot::Ballot;
use super::batch::{Proposal, Register};
use super::intent::{IntendedWrite, Intent};
use super::operation::{Change, Guard, Operation, TransactionChange};
use super::outcome::{Applied, Outcome, Payload, Verdict};
use crate::consensus::messages::transaction::{
    AttemptId, IntentOwner, OnConflict, RecordStep, StepReply, TransactionRecord,
};
use crate::failpoints::{self, PlantedBug};
use crate::limits::{TRANSACTION_OUTCOME_KEPT, TRANSACTION_PATIENCE};
use crate::message::client::{ChangeCause, ItemFailure, RequestError, Sibling};
use crate::message::encode;
use crate::time::WallTime;

impl Register {
    pub(super) fn take_step(
        &mut self,
        operation: &Operation,
        step: &TransactionChange,
        ballot: Ballot,
        proposal: &Proposal,
    ) -> Result<Outcome, RequestError> {
        let reply = match step {
            TransactionChange::Prepare { owner, change, on_conflict, returns_value } => {
                let prepared = Operation { change: change.clone(), ..operation.clone() };
                let replaces = failpoints::is_planted(PlantedBug::PrepareOverAnIntent);
                self.unlock(owner);
                let mut reply = match self.intent.as_deref() {
                    Some(intent) if intent.is_of(owner.attempt) => intent.prepared(self.version, None),
                    Some(intent) if *on_conflict == OnConflict::Wait => return Ok(Outcome::blocked(&intent.owner)),
                    Some(_) if !replaces => StepReply::Conflict,
                    _ => self.prepare(owner, &prepared, ballot, proposal)?,
                };
                if let StepReply::Prepared { value, timestamp_ms, .. } = &mut reply {
                    *timestamp_ms = self.history.as_ref().map(|history| history.timestamp_ms.max(proposal.time.0));
                    if *returns_value {
                        value.clone_from(&self.value);
                    }
                }
                // Compute the item's outcome on a copy. A retried prepare finds the same value under its intent.
                if matches!(change, Change::Port(_)) && reply != StepReply::Conflict {
                    let applied = prepared.apply(&mut self.value.clone(), self.version, proposal.lease_start);
                    let of_item = match applied.payload.as_deref() {
                        Some(Payload::Item(of_item)) => encode(of_item),
                        _ => Bytes::new(),
                    };
                    reply = StepReply::OfItem(Box::new(reply), of_item);
                }
                reply
            }
            TransactionChange::Lock(owner, on_conflict) => {
                self.unlock(owner);
                let replaces = failpoints::is_planted(PlantedBug::ReserveOverAnIntent);
                match (&self.intent, on_conflict) {
                    (Some(intent), OnConflict::Wait) if !replaces => return Ok(Outcome::blocked(&intent.owner)),
                    (Some(_), OnConflict::Reply) if !replaces => StepReply::Conflict,
                    _ => {
                        let write = IntendedWrite::Undecided;
                        let lock = Intent { owner: owner.clone(), version: ballot.0, write, total: None };
                        self.store_intent(lock, operation);
                        StepReply::Reserved
                    }
                }
            }
            TransactionChange::Resolve { attempt, committed, timestamp_ms } => {
                // A commit has no timestamp if all its Prepares came before the history.
                self.resolve(*attempt, *committed, ballot, timestamp_ms.map_or(proposal.time, WallTime))
            }
            TransactionChange::Trim(number, up_to) => self.trim(*number, *up_to),
            TransactionChange::Record(attempt, step) => self.step_record(*attempt, step, operation, ballot),
        };
        Ok(Outcome {
            verdict: Verdict::Replies,
            version: self.version,
            value: None,
            payload: Some(Payload::Step(reply).into()),
        })
    }

    /// Applies `operation` to a copy of the value, and stores the result as an intent unless the operation fails.
    fn prepare(
        &mut self,
        owner: &IntentOwner,
        operation: &Operation,
        ballot: Ballot,
        proposal: &Proposal,
    ) -> Result<StepReply, RequestError> {
        if proposal.time == WallTime::UNKNOWN && operation.needs_time(self.value.as_ref()) {
            return Err(RequestError::TimeUnverified);
        }
        let mut next = self.value.clone();
        let Applied { verdict, has_changed, is_blind, .. } =
            operation.apply(&mut next, self.version, proposal.lease_start);
        let total = match verdict {
            Verdict::ConditionFailed => {
                return Ok(StepReply::Failed(ItemFailure::ConditionFailed { version: self.version }));
            }
            Verdict::OutOfRange(total) => return Ok(StepReply::Failed(ItemFailure::BoundExceeded { total })),
            Verdict::NotAnInteger => return Ok(StepReply::Failed(ItemFailure::NotAnInteger)),
            Verdict::Changed(total) if matches!(operation.change, Change::Increment { .. }) => Some(total),
            _ => None,
        };
        let mut write = IntendedWrite::Keep;
        if has_changed {
            self.admit(next.as_ref(), is_blind && operation.guard == Guard::Always, proposal)?;
            write = next.map_or(IntendedWrite::Delete, IntendedWrite::Store);
            if let Some(history) = &mut self.history {
                history.note_prepare(ballot);
            }
        }
        let intent = Intent { owner: owner.clone(), version: ballot.0, write, total };
        let reply = intent.prepared(self.version, None);
        if has_changed || !failpoints::is_planted(PlantedBug::CheckWithoutAnIntent) {
            self.store_intent(intent, operation);
        }
        Ok(reply)
    }

    fn store_intent(&mut self, intent: Intent, operation: &Operation) {
        self.intent = Some(Box::new(intent));
        self.due_ms = Some(time_after(operation, TRANSACTION_PATIENCE));
        self.is_changed = true;
    }

    /// Removes the key lock for the request of `owner`, if the key has one.
    fn unlock(&mut self, owner: &IntentOwner) {
        if self.intent.as_ref().is_some_and(|intent| intent.is_locked_for(owner)) {
            self.intent = None;
            self.due_ms = None;
            self.is_changed = true;
        }
    }

    /// Removes the intent of `attempt`. Applies it if `committed` is the intent's version; `None` means an abort.
    fn resolve(&mut self, attempt: AttemptId, committed: Option<u64>, ballot: Ballot, time: WallTime) -> StepReply {
        let takes_any = failpoints::is_planted(PlantedBug::ResolveAnyAttempt);
        let Some(intent) = self.intent.take_if(|intent| intent.is_of(attempt) || takes_any) else {
            return StepReply::Resolved;
        };
        // A late copy of the prepare leaves an intent with another version.
        if committed == Some(intent.version)
            || committed.is_some() && failpoints::is_planted(PlantedBug::ApplyAnyIntent)
        {
            let origin = (ChangeCause::Transaction, ballot, time);
            match intent.write {
                // A later change of a checked key must not have an earlier timestamp than the commit.
                IntendedWrite::Keep | IntendedWrite::Undecided => {
                    if let Some(history) = &mut self.history {
                        history.timestamp_ms = history.timestamp_ms.max(time.0);
                    }
                }
                IntendedWrite::Store(value) => self.change(Some(value), intent.version, origin),
                IntendedWrite::Delete => self.change(None, 0, origin),
            }
        }
        self.due_ms = None;
        self.is_changed = true;
        StepReply::Resolved
    }

    fn trim(&mut self, number: u32, up_to: Ballot) -> StepReply {
        if let Some(history) = &mut self.history
            && (history.number == number || failpoints::is_planted(PlantedBug::TrimAnyHistory))
        {
            self.is_changed |= history.trim(up_to);
        }
        StepReply::Resolved
    }

    fn step_record(
        &mut self,
        attempt: AttemptId,
        step: &RecordStep,
        operation: &Operation,
        ballot: Ballot,
    ) -> StepReply {
        let before = self.value.as_ref().and_then(|sibling| TransactionRecord::decode(&sibling.value));
        let after = TransactionRecord::after(before.as_ref(), self.version, attempt, step);
        if after == before {
            return StepReply::Record(after, self.version);
        }
        let mut next =
            after.as_ref().map(|record| Sibling { value: encode(record), attributes: None, expires_ms: None });
        self.due_ms = None;
        if let Some((sibling, record)) = next.as_mut().zip(after.as_ref()) {
            if record.is_finished() {
                sibling.expires_ms = Some(time_after(operation, TRANSACTION_OUTCOME_KEPT));
            } else {
                self.due_ms = Some(time_after(operation, TRANSACTION_PATIENCE));
            }
        }
        self.version = if next.is_some() { ballot.0 } else { 0 };
        self.value = next;
        self.is_changed = true;
        StepReply::Record(after, self.version)
    }
}

/// The operation's timestamp plus `wait`, in milliseconds since 1970. This needs no verified time at the proposer.
fn time_after(operation: &Operation, wait: Duration) -> u64 {
    operation.stamp.time().0.saturating_add(wait.as_millis() as u64)
}
