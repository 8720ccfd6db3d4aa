//! The coordinator of one transaction, up to its reply.
//!
//! The first attempt prepares all keys at once, and waits for no intent. Later attempts go in the order of the keys, so
//! that no two transactions wait for each other (Havender, "Avoiding deadlock in multitasking systems", 1968). The second
//! waits in the queue of one contended key. Any further attempt first locks all keys, so that no transaction starves.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::key_locks::KeyLocks;
use super::plan::Plan;
use super::resolution::{KeyStep, Resolution};
use crate::consensus::messages::transaction::{
    AttemptId, Decision, IntentOwner, KeyAddress, OnConflict, Prepare, RecordStep, Step, StepReply, TransactionRecord,
};
use crate::consensus::register::Ballot;
use crate::failpoints::{self, PlantedBug};
use crate::key::BucketId;
use crate::message::client::{ErrorKind, ItemResult, RequestError, Sibling};

/// The outcome of a committed transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    pub results: Vec<ItemResult>,
    /// For a snapshot read, the value of each key.
    pub values: Vec<Option<Sibling>>,
}

#[derive(Debug)]
pub struct Transaction {
    plan: Plan,
    owner: IntentOwner,
    contention: Contention,
    returns_values: bool,
    /// The indexes of the items, in the order of their keys.
    order: Vec<usize>,
    /// The version of the pending transaction record.
    begun: u64,
    keys: Vec<KeyState>,
    /// What the prepares of this attempt have said of the items of tables, by the index of the item.
    item_replies: Vec<(usize, Bytes)>,
    /// The steps that discard the intents of the previous attempt.
    discards: Vec<KeyStep>,
    phase: Phase,
    restarts: u64,
}

/// What the current attempt does about the conflicts of earlier attempts.
#[derive(Debug)]
enum Contention {
    None,
    /// The item with this index is prepared alone, and waits.
    OnItem(usize),
    Locking(KeyLocks),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum KeyState {
    /// The key has no intent of this attempt.
    Untouched,
    /// The prepare has got an error, and may have stored an intent.
    InDoubt,
    Prepared {
        intent: u64,
        result: ItemResult,
        value: Option<Sibling>,
        timestamp_ms: Option<u64>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Phase {
    Beginning,
    Locking,
    Preparing,
    /// The commit waits for the floors of these buckets' histories (HISTORY.md, rule 14).
    GettingFloors(Decision, BTreeSet<BucketId>),
    Deciding(Decision),
    /// The client has its reply.
    Ended(Cleanup),
}

/// What is left to do for the last attempt after the reply.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Cleanup {
    Nothing,
    Withdraw,
    Apply(Vec<(KeyAddress, u64)>, Option<u64>),
}

type Reply = Result<Committed, RequestError>;

impl Transaction {
    /// `attempt` has a number from [`Plan::attempt_number`], from which the numbers of later attempts count up.
    pub fn new(plan: Plan, record: KeyAddress, attempt: AttemptId) -> Self {
        let mut order = Vec::from_iter(0..plan.items.len());
        order.sort_by_key(|index| (plan.items[*index].bucket.id, &plan.items[*index].item.key));
        let is_early = failpoints::is_planted(PlantedBug::PrepareBeforeBegin);
        Self {
            keys: vec![KeyState::Untouched; plan.items.len()],
            item_replies: Vec::new(),
            contention: Contention::None,
            plan,
            owner: IntentOwner { record, attempt },
            returns_values: false,
            order,
            begun: 0,
            discards: Vec::new(),
            phase: if is_early { Phase::Preparing } else { Phase::Beginning },
            restarts: 0,
        }
    }

    /// Like `new`, but the prepares also return their values: for a snapshot read of keys that keep changing.
    pub fn reading(plan: Plan, record: KeyAddress, attempt: AttemptId) -> Self {
        Self { returns_values: true, ..Self::new(plan, record, attempt) }
    }

    pub fn attempt(&self) -> AttemptId {
        self.owner.attempt
    }

    /// The attempt that owns the key locks of the current attempt, if it has any.
    pub fn lock_attempt(&self) -> Option<AttemptId> {
        self.locks().map(KeyLocks::attempt)
    }

    fn locks(&self) -> Option<&KeyLocks> {
        if let Contention::Locking(locks) = &self.contention { Some(locks) } else { None }
    }

    /// After the reply, the steps that remove the key locks which a failure has left.
    pub fn lock_releases(&self) -> Vec<KeyStep> {
        let are_replaced = self.keys.iter().all(|state| matches!(state, KeyState::Prepared { .. }));
        match self.locks() {
            Some(locks) if !are_replaced => locks.releases(),
            _ => Vec::new(),
        }
    }

    /// The number of attempts before the current one.
    pub fn restarts(&self) -> u64 {
        self.restarts
    }

    /// The steps to send at once.
    pub fn steps(&self) -> Vec<KeyStep> {
        let record_step = |step| (self.owner.record.clone(), Step::Record(self.owner.attempt, step));
        match &self.phase {
            Phase::Beginning => {
                let mut steps = self.discards.clone();
                steps.push(record_step(RecordStep::Begin { digest: self.plan.digest }));
                steps
            }
            Phase::Locking => self.locks().map(KeyLocks::steps).unwrap_or_default(),
            Phase::Preparing => {
                let items = self.next_items();
                // Waiting for a single key can't deadlock: the attempt has intents only on lesser keys.
                let on_conflict = if items.len() == 1 { OnConflict::Wait } else { OnConflict::Reply };
                items.into_iter().map(|index| self.prepare(index, on_conflict)).collect()
            }
            Phase::GettingFloors(_, buckets) => buckets
                .iter()
                .map(|bucket| (KeyAddress { bucket: *bucket, key: Bytes::new() }, Step::GetFloor))
                .collect(),
            Phase::Deciding(decision) => {
                let mut steps = Vec::new();
                // Discard the intents at once: other requests need not wait until the failure is recorded.
                if matches!(decision, Decision::Failed { .. }) {
                    steps = self.discard_steps();
                    if failpoints::is_planted(PlantedBug::ForgetAFailedTransaction) {
                        steps.push(record_step(RecordStep::Abort));
                        return steps;
                    }
                }
                steps.push(record_step(RecordStep::Decide { begun: self.begun, decision: decision.clone() }));
                steps
            }
            Phase::Ended(_) => Vec::new(),
        }
    }

    /// The items to prepare next, in key order: the contended key alone, or all keys before or after that key.
    fn next_items(&self) -> Vec<usize> {
        let mut items = Vec::new();
        for &index in self.order.iter().filter(|index| self.keys[**index] == KeyState::Untouched) {
            if matches!(self.contention, Contention::OnItem(contended) if contended == index) {
                if items.is_empty() {
                    items.push(index);
                }
                break;
            }
            items.push(index);
        }
        items
    }

    fn prepare(&self, index: usize, on_conflict: OnConflict) -> KeyStep {
        let planned = &self.plan.items[index];
        let prepare = Prepare {
            owner: self.owner.clone(),
            condition: planned.item.condition.clone(),
            action: planned.item.action.clone(),
            expiry: planned.item.expiry,
            on_conflict,
            returns_value: self.returns_values,
        };
        (planned.address(), Step::Prepare(prepare))
    }

    fn touched_keys(&self) -> Vec<KeyAddress> {
        let touched = self.plan.items.iter().zip(&self.keys).filter(|(_, state)| **state != KeyState::Untouched);
        touched.map(|(planned, _)| planned.address()).collect()
    }

    fn discard_steps(&self) -> Vec<KeyStep> {
        let discard = Step::Resolve { attempt: self.owner.attempt, committed: None, timestamp_ms: None };
        self.touched_keys().into_iter().map(|key| (key, discard.clone())).collect()
    }

    /// Takes the replies to all [`steps`](Self::steps), each after its retries. Returns the reply for the client once
    /// there is one.
    pub fn advance(&mut self, mut replies: Vec<Result<StepReply, RequestError>>) -> Option<Reply> {
        if self.phase == Phase::Preparing {
            return self.prepared(replies);
        }
        if let Phase::GettingFloors(commit, _) = &self.phase {
            return self.commit_above(commit.clone(), replies);
        }
        if let (Phase::Locking, Contention::Locking(locks)) = (&self.phase, &mut self.contention) {
            if let Err(error) = locks.advance(replies) {
                return self.end(Cleanup::Withdraw, Err(error));
            }
            self.next_phase();
            return None;
        }
        // The last reply is the transaction record's. Failed discards before it are left to a resolver.
        let (record, version) = match replies.pop() {
            Some(Ok(StepReply::Record(record, version))) => (record, version),
            Some(Err(error)) => return self.give_up(error),
            _ => return self.give_up(unexpected_reply()),
        };
        let is_own = record.as_ref().is_some_and(|record| record.attempt == self.owner.attempt);
        let is_same_request =
            record.as_ref().is_some_and(|record| record.attempt.has_fingerprint_of(self.owner.attempt));
        let digest = self.plan.digest;
        match record {
            // An earlier attempt has encoded the items differently, and only a `Begin` with its digest replaces it.
            Some(record) if record.digest != digest && is_same_request => {
                self.plan.digest = record.digest;
                self.restart();
                None
            }
            Some(record) if record.digest != digest && !failpoints::is_planted(PlantedBug::IgnoreTheDigest) => {
                self.end(Cleanup::Withdraw, Err(RequestError::RequestIdReused))
            }
            Some(TransactionRecord { decision: Some(Decision::Committed { results, .. }), .. })
                if !is_same_request && self.may_have_lost(&results, version) =>
            {
                self.end(Cleanup::Withdraw, Err(RequestError::RetryTooLate))
            }
            Some(TransactionRecord { decision: Some(decision), .. }) => self.decided(decision, is_own),
            Some(_) if is_own && self.phase == Phase::Beginning => {
                self.begun = version;
                self.discards.clear();
                self.next_phase();
                None
            }
            // Another coordinator has taken over. If this one restarted, the two would keep aborting each other.
            Some(_) if !is_own => {
                let message = "a retry of the transaction is running at another node: send it again".to_owned();
                let kind = ErrorKind::OutcomeUnknown;
                self.end(Cleanup::Withdraw, Err(RequestError::Other { kind, message }))
            }
            None if self.phase == Phase::Beginning => self.give_up(unexpected_reply()),
            _ => {
                if let Phase::Deciding(decision @ Decision::Failed { .. }) = self.phase.clone()
                    && failpoints::is_planted(PlantedBug::ForgetAFailedTransaction)
                {
                    return self.decided(decision, true);
                }
                self.restart();
                None
            }
        }
    }

    /// Whether a commit with another fingerprint may predate a truncation, restore or creation of one of its buckets.
    /// The fingerprint alone does not tell, since a stored record may have none. `recorded` is the version of the
    /// transaction record.
    fn may_have_lost(&self, results: &[ItemResult], recorded: u64) -> bool {
        let mut oldest = recorded;
        for (planned, result) in self.plan.items.iter().zip(results) {
            if !planned.item.action.is_check() && result.version > 0 {
                oldest = oldest.min(result.version);
            }
        }
        Ballot(oldest).round() < self.plan.round_floor && !failpoints::is_planted(PlantedBug::ReplayAcrossATruncation)
    }

    /// Takes the replies to the prepares, and picks the next phase. Returns a reply only if the transaction gives up.
    fn prepared(&mut self, replies: Vec<Result<StepReply, RequestError>>) -> Option<Reply> {
        let mut failed = Vec::new();
        let mut refusal = None;
        let mut conflicts = Vec::new();
        for (index, mut reply) in self.next_items().into_iter().zip(replies) {
            if let Ok(StepReply::OfItem(inner, item_reply)) = reply {
                self.item_replies.push((index, item_reply));
                reply = Ok(*inner);
            }
            match reply {
                Ok(StepReply::Prepared { intent, result, value, timestamp_ms }) => {
                    self.keys[index] = KeyState::Prepared { intent, result, value, timestamp_ms };
                }
                Ok(StepReply::Conflict) => conflicts.push(index),
                Ok(StepReply::Failed(failure)) => failed.push((index as u32, failure)),
                Ok(_) => refusal = Some(unexpected_reply()),
                Err(error) => {
                    self.keys[index] = KeyState::InDoubt;
                    refusal = Some(error);
                }
            }
        }
        if let Some(error) = refusal {
            return self.give_up(error);
        }
        if let Some((item, failure)) = failed.into_iter().min_by_key(|(item, _)| *item) {
            self.phase = Phase::Deciding(Decision::Failed { item, failure });
        } else if let Some(first) = conflicts.first() {
            // One rival usually holds all conflicting keys, and frees them together.
            if let Contention::None = self.contention {
                self.contention = Contention::OnItem(*first);
                self.restart();
            } else {
                self.restart_with_locks();
            }
        } else if self.begun == 0 {
            // Only after a planted bug.
            self.phase = Phase::Beginning;
        } else {
            self.next_phase();
        }
        None
    }

    /// Locks or prepares the next keys, or commits once all are prepared.
    fn next_phase(&mut self) {
        if self.locks().is_some_and(|locks| !locks.are_all_locked()) {
            self.phase = Phase::Locking;
            return;
        }
        let (mut results, mut intents, mut timestamps) = (Vec::new(), Vec::new(), Vec::new());
        let mut histories = BTreeSet::new();
        for (planned, state) in self.plan.items.iter().zip(&self.keys) {
            let KeyState::Prepared { intent, result, timestamp_ms, .. } = state else {
                self.phase = Phase::Preparing;
                return;
            };
            results.push(*result);
            timestamps.extend(*timestamp_ms);
            if timestamp_ms.is_some() || planned.bucket.logs_changes() {
                histories.insert(planned.bucket.id);
            }
            intents.push((planned.address(), *intent));
        }
        let is_too_low = failpoints::is_planted(PlantedBug::CommitBelowItsKeys);
        let timestamp_ms = if is_too_low { timestamps.into_iter().min() } else { timestamps.into_iter().max() };
        let commit = Decision::Committed { results, intents, timestamp_ms };
        self.phase = if timestamp_ms.is_none() || failpoints::is_planted(PlantedBug::CommitBelowTheFloor) {
            Phase::Deciding(commit)
        } else {
            Phase::GettingFloors(commit, histories)
        };
    }

    /// Raises the timestamp of a commit above the floors in the replies.
    fn commit_above(&mut self, mut commit: Decision, replies: Vec<Result<StepReply, RequestError>>) -> Option<Reply> {
        for reply in replies {
            match (reply, &mut commit) {
                (Ok(StepReply::Floor(floor_ms)), Decision::Committed { timestamp_ms: Some(timestamp_ms), .. }) => {
                    *timestamp_ms = floor_ms.saturating_add(1).max(*timestamp_ms);
                }
                (Ok(_), _) => return self.give_up(unexpected_reply()),
                (Err(error), _) => return self.give_up(error),
            }
        }
        self.phase = Phase::Deciding(commit);
        None
    }

    fn restart(&mut self) {
        if let Contention::Locking(_) = self.contention {
            return self.restart_with_locks();
        }
        self.discards = self.discard_steps();
        self.begin_attempt();
    }

    fn restart_with_locks(&mut self) {
        self.discards = self.discard_steps();
        // The locks have an attempt of their own, so that a late release discards no intent (TRANSACTIONS.md, rule 6).
        self.owner.attempt = self.owner.attempt.next();
        let mut lock_owner = self.owner.clone();
        self.begin_attempt();
        if failpoints::is_planted(PlantedBug::LockAsThePreparingAttempt) {
            lock_owner = self.owner.clone();
        }
        self.contention = Contention::Locking(KeyLocks::new(&self.plan, lock_owner));
    }

    fn begin_attempt(&mut self) {
        self.keys.fill(KeyState::Untouched);
        self.item_replies.clear();
        self.owner.attempt = self.owner.attempt.next();
        self.restarts += 1;
        self.phase = Phase::Beginning;
    }

    /// Replies with the decision of this attempt, or of an earlier attempt of the same request.
    fn decided(&mut self, decision: Decision, is_own: bool) -> Option<Reply> {
        if !is_own {
            self.item_replies.clear();
        }
        match decision {
            Decision::Failed { item, failure } => {
                let has_discarded = matches!(self.phase, Phase::Deciding(Decision::Failed { .. }));
                let cleanup = if has_discarded { Cleanup::Nothing } else { Cleanup::Withdraw };
                self.end(cleanup, Err(RequestError::TransactionFailed { item, failure }))
            }
            Decision::Committed { results, intents, timestamp_ms } => {
                let mut values = Vec::new();
                for state in &mut self.keys {
                    if let KeyState::Prepared { value, .. } = state {
                        values.push(value.take());
                    }
                }
                let cleanup = if is_own { Cleanup::Apply(intents, timestamp_ms) } else { Cleanup::Withdraw };
                self.end(cleanup, Ok(Committed { results, values }))
            }
        }
    }

    fn give_up(&mut self, error: RequestError) -> Option<Reply> {
        let cause = error.to_string();
        if matches!(self.phase, Phase::Deciding(Decision::Committed { .. })) {
            // Any try of the commit may have been applied. Only the transaction record can tell.
            let message =
                format!("the transaction may have committed ({cause}): send it again with the same request id");
            let kind = ErrorKind::OutcomeUnknown;
            return self.end(Cleanup::Nothing, Err(RequestError::Other { kind, message }));
        }
        let is_transient = error.is_ambiguous()
            || matches!(error, RequestError::WrongStamp { .. } | RequestError::UnknownBucket { .. });
        self.end(Cleanup::Withdraw, Err(if is_transient { RequestError::TransactionAborted { cause } } else { error }))
    }

    fn end(&mut self, cleanup: Cleanup, reply: Reply) -> Option<Reply> {
        self.phase = Phase::Ended(cleanup);
        Some(reply)
    }

    /// The encoded `ItemReply` of each prepared item of a table, with the item's index. Empty if an earlier attempt of the
    /// request has decided.
    pub fn take_item_replies(&mut self) -> Vec<(usize, Bytes)> {
        std::mem::take(&mut self.item_replies)
    }

    /// The work that is left after the reply.
    pub fn into_resolution(self) -> Option<Resolution> {
        let touched = self.touched_keys();
        match self.phase {
            Phase::Ended(Cleanup::Apply(intents, timestamp_ms)) if !intents.is_empty() => {
                Some(Resolution::applying(self.owner, intents, timestamp_ms))
            }
            Phase::Ended(Cleanup::Withdraw) => Some(Resolution::withdrawing(self.owner, touched)),
            _ => None,
        }
    }
}

fn unexpected_reply() -> RequestError {
    RequestError::BadReply { cause: "it is the reply to another step of a transaction".to_owned() }
}
