//! A batch: all waiting operations on one key, applied in order and chosen by one Accept (CONSENSUS.md, "Writes").

use bytes::{Buf, Bytes};

use super::ballot::{Ballot, Round};
use super::dedup::{DedupEntries, DedupPolicy};
use super::dedup_history::DedupHistories;
use super::intent::{IntendedWrite, Intent};
use super::operation::{Change, Guard, Operation};
use super::outbox::{HistoryUse, KeyHistory};
use super::outcome::{Outcome, Payload, Verdict};
use super::port::Port;
use crate::admission::usage::{Growth, OutOfSpace};
use crate::consensus::messages::register::EvictedOutcome;
use crate::failpoints::{self, PlantedBug};
use crate::limits::TRANSACTION_OUTCOME_KEPT;
use crate::message::client::{ChangeCause, RequestError, Sibling};
use crate::store::StoredKey;
use crate::time::WallTime;
use crate::version::{Attributes, Dot, Extras, Record, RequestId, Stamp, Unresolved, Value, Version};

/// A batch, as the proposer gives it to its own replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    pub round: Round,
    pub operations: Vec<Operation>,
    /// The newest record of a quorum in this round; empty if the local record is as new, and `None` before the pull.
    pub pulled: Option<Bytes>,
    /// Whether to write the record even if no operation changes it, since it has too few votes.
    pub must_write: bool,
    /// The time of the round's [`LeaseClock`](super::LeaseClock), or [`WallTime::UNKNOWN`].
    pub time: WallTime,
    /// The time from which new expiries count: `time`, or later if the pull has shown that the round's clock lags.
    pub lease_start: WallTime,
    /// Whether an expired transaction record gets a new time to live, since a clock jump may have expired the record early.
    pub renews_expiry: bool,
    /// The largest difference between the cluster times of two nodes.
    pub skew_ms: u64,
    /// The age from which an attempt is refused, and so needs no dedup entry.
    pub attempt_age_ms: u64,
    pub dedup: DedupPolicy,
    /// If set, the full disk or quota that refuses the operations which need space.
    pub out_of_space: Option<OutOfSpace>,
    /// The table's rules, if the key is an item of a DynamoDB table.
    pub table: Option<Port>,
    /// The [number](crate::bucket::Bucket::history_number) of the bucket's history, as the proposer knows it.
    pub history: u32,
    pub history_use: HistoryUse,
}

/// The replica's reply to a [`Proposal`]. No client may see an outcome before a quorum has votes for its ballot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proposed {
    /// The local record has this ballot. The record is from an earlier round, or the batch starts a lease.
    NeedsPull(Ballot),
    /// No operation has changed the record with this ballot.
    Unchanged(Ballot, Vec<Result<Outcome, RequestError>>),
    /// The new record is queued, and the replica's own vote follows. The evicted outcomes are for the Accept.
    Written(Bytes, Vec<Result<Outcome, RequestError>>, Vec<EvictedOutcome>),
}

/// The cause of a change, the ballot of its operation, and its time.
pub(super) type Origin = (ChangeCause, Ballot, WallTime);

/// The state of one key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Register {
    pub(super) value: Option<Sibling>,
    /// The ballot of the operation that has written the value; 0 without a value.
    pub(super) version: u64,
    entries: DedupEntries,
    pub(super) intent: Option<Box<Intent>>,
    /// When the job `gc` looks at an intent or at an unfinished transaction record; `None` for any other register.
    pub(super) due_ms: Option<u64>,
    /// `None` unless the bucket has a history.
    pub(super) history: Option<Box<KeyHistory>>,
    /// The round of the stored record; `None` without a record.
    round: Option<Round>,
    /// Whether the state differs from its record.
    pub(crate) is_changed: bool,
    /// The greatest growth among the operations that were applied.
    pub(crate) growth: Growth,
    /// Whether an operation other than a blind write has set an expiry.
    pub(crate) starts_lease: bool,
}

impl Register {
    /// `None` if the record is not that of a register.
    pub(crate) fn of(record: &Record) -> Option<Self> {
        Self::parse(record, DedupEntries::parse)
    }

    /// A register without its dedup entries, which only a write needs.
    pub(crate) fn to_read(record: &Record) -> Option<Self> {
        Self::parse(record, |_| Some(DedupEntries::default()))
    }

    fn parse(record: &Record, entries_of: fn(&[u8]) -> Option<DedupEntries>) -> Option<Self> {
        let Some(stored) = record.versions().first() else {
            return Some(Self::default());
        };
        let (head, mut state) = KeyHistory::split(stored.extras.register.as_ref()?);
        let value = match &stored.value {
            Value::Live { bytes, attributes } => Some(Sibling {
                value: bytes.clone(),
                attributes: attributes.clone(),
                expires_ms: stored.expiry().map(|expiry| expiry.0),
            }),
            Value::Tombstone | Value::Reset(_) => None,
        };
        let version = state.try_get_u64().ok()?;
        let round = Some(Ballot(stored.stamp.0).round());
        let mut register = Self { value, version, round, entries: entries_of(state)?, ..Self::default() };
        if !head.is_empty() {
            register.history = Some(Box::new(KeyHistory::parse(head)?));
        }
        if let Some(unresolved) = &stored.extras.unresolved {
            if unresolved.outbox.is_empty() || !unresolved.intent.is_empty() {
                register.due_ms = Some(unresolved.due_ms);
            }
            if let Some(history) = &mut register.history {
                history.changes = unresolved.outbox.clone();
            }
            if !unresolved.intent.is_empty() {
                register.intent = Some(Box::new(Intent::decode(&unresolved.intent)?));
            }
        }
        Some(register)
    }

    /// The outcome of a get at any owner; `None` if the key has an intent, or if the value may have expired, which only
    /// the proposer decides.
    pub(crate) fn read(self, now: WallTime) -> Option<Outcome> {
        if self.blocking_intent(false, now).is_some() {
            return None;
        }
        let is_due = self.expires_ms().is_some_and(|expires_ms| now == WallTime::UNKNOWN || expires_ms <= now.0);
        if is_due && failpoints::is_planted(PlantedBug::ExpireAtTheReader) {
            return Self::default().read(now);
        }
        let payload = self.outbox();
        (!is_due).then_some(Outcome { verdict: Verdict::Unchanged, version: self.version, value: self.value, payload })
    }

    /// A register without dedup entries, intent or history.
    pub(crate) fn restored(value: Option<Sibling>, version: u64) -> Self {
        Self { value, version, ..Self::default() }
    }

    /// The value and the version from before the changes in the outbox; `None` if the outbox does not decode.
    pub(crate) fn before_outbox(self) -> Option<(Option<Sibling>, u64)> {
        let Some(outbox) = self.history.and_then(|history| history.outbox(&None, 0)) else {
            return Some((self.value, self.version));
        };
        let (_, first) = outbox.changes()?.into_iter().next()?;
        Some((first.old, first.old_version))
    }

    /// The payload of a get.
    fn outbox(&self) -> Option<Box<Payload>> {
        Some(Box::new(Payload::Outbox(self.history.as_ref()?.outbox(&self.value, self.version)?)))
    }

    /// Whether the register has an outbox of a history before the one with this number. Only a proposer drops it.
    pub(crate) fn has_ended_outbox(&self, history: u32) -> bool {
        self.history.as_ref().is_some_and(|own| own.number < history && !own.changes.is_empty())
    }

    /// Drops the state of an ended history, and begins that of a new one. A register with a later history than its
    /// proposer knows keeps that history, so that the key's changes have no gap.
    fn follow_history(&mut self, proposal: &Proposal) {
        self.is_changed |= self.has_ended_outbox(proposal.history);
        let drops_later = failpoints::is_planted(PlantedBug::DropALaterHistory);
        self.history.take_if(|own| own.number < proposal.history || drops_later && own.number > proposal.history);
        if self.history.is_none() && proposal.history % 2 == 1 {
            self.history = Some(Box::new(KeyHistory::new(proposal.history)));
        }
        if let Some(history) = &mut self.history {
            history.note_batch(proposal.time);
            // The proposer does not know what a later history is for.
            history.usage = if history.number == proposal.history { proposal.history_use } else { HistoryUse::Lasting };
        }
    }

    /// Logs the value of a record that joins a temporary history without a change. The write that has stored the value
    /// may take effect only now (HISTORY.md, rule 29).
    pub(crate) fn log_adopted_value(&mut self, ballot: Ballot, time: WallTime) {
        if let Some(history) = &mut self.history
            && history.is_new
            && history.usage == HistoryUse::Temporary
            && history.changes.is_empty()
            && self.round.is_some()
        {
            history.append(ballot, time, ChangeCause::Write, (self.value.clone(), self.version));
        }
    }

    /// Replaces the value, and puts the change into the outbox. `version` is that of the new value.
    pub(super) fn change(&mut self, value: Option<Sibling>, version: u64, (cause, ballot, time): Origin) {
        let version = if value.is_some() { version } else { 0 };
        let old = (std::mem::replace(&mut self.value, value), std::mem::replace(&mut self.version, version));
        if let Some(history) = &mut self.history
            && !(cause == ChangeCause::Expiry && failpoints::is_planted(PlantedBug::ExpireWithoutAChange))
        {
            history.append(ballot, time, cause, old);
        }
        self.is_changed = true;
    }

    /// Adds the dedup entries to the history of the register's stored key.
    pub(crate) fn note_entries(&self, key: &StoredKey, histories: &mut DedupHistories) {
        histories.follow(key, &self.entries);
    }

    /// Looks up the retries of a proposal whose dedup entries or outcomes may be evicted.
    pub(crate) fn recall(&mut self, key: &StoredKey, histories: &mut DedupHistories, proposal: &Proposal) {
        histories.recall(key, &mut self.entries, &proposal.operations, &proposal.dedup);
    }

    /// Moves the outcomes that a batch has evicted into the cache, and returns those for the batch's Accept.
    pub(crate) fn cache_outcomes(&mut self, key: &StoredKey, histories: &mut DedupHistories) -> Vec<EvictedOutcome> {
        histories.outcomes.insert_batch(key, self.entries.take_evicted_outcomes())
    }

    pub(crate) fn into_version(self, ballot: Ballot, dot: Dot) -> Version {
        let mut state = self.entries.encode_after(self.version);
        if let Some(history) = &self.history {
            state = history.encode_before(&state);
        }
        let register = Some(Box::new(state.into()));
        Version {
            dot,
            aliases: Vec::new(),
            repeated: false,
            request: RequestId::new(0),
            stamp: Stamp(ballot.0),
            extras: Extras {
                expires_ms: self.expires_ms().unwrap_or(0),
                value_type: 0,
                register,
                unresolved: self.unresolved(),
            },
            value: self
                .value
                .map_or(Value::Tombstone, |live| Value::Live { bytes: live.value, attributes: live.attributes }),
        }
    }

    fn unresolved(&self) -> Option<Box<Unresolved>> {
        let history = self.history.as_deref().filter(|history| !history.changes.is_empty());
        let due_ms = self.due_ms.or(history.map(|history| history.due_ms))?;
        let outbox = history.map(|history| history.changes.clone()).unwrap_or_default();
        let mut unresolved = Unresolved { due_ms, intended_len: None, intent: Bytes::new(), outbox };
        if let Some(intent) = &self.intent {
            if let IntendedWrite::Store(Sibling { value, attributes, .. }) = &intent.write {
                unresolved.intended_len = Some(value.len() + attributes.as_deref().map_or(0, Attributes::len));
            }
            unresolved.intent = intent.encode();
        }
        Some(Box::new(unresolved))
    }

    /// The intent for which an operation has to wait.
    fn blocking_intent(&self, is_write: bool, now: WallTime) -> Option<&Intent> {
        let intent = self.intent.as_deref()?;
        // A get passes a recent key lock, but waits at an overdue one: that is how the job `gc` finds abandoned locks.
        let is_recent = |due_ms| now.0 < due_ms && !Unresolved::is_postdated(WallTime(due_ms), now);
        if !is_write && intent.is_key_lock() && self.due_ms.is_some_and(is_recent) {
            return None;
        }
        let passes = if is_write { PlantedBug::WritePastAnIntent } else { PlantedBug::ReadPastAnIntent };
        (!failpoints::is_planted(passes)).then_some(intent)
    }

    fn expires_ms(&self) -> Option<u64> {
        self.value.as_ref()?.expires_ms
    }

    /// Deletes the value if it has expired at `proposal.time`, unless an intent depends on it or its expiry is renewed.
    fn expire(&mut self, ballot: Ballot, proposal: &Proposal) {
        // The transaction's condition has found the value, and must hold until the commit.
        if self.blocking_intent(true, proposal.time).is_some_and(|intent| !intent.is_key_lock()) {
            return;
        }
        // A lease from another round was granted by another clock. Allow for skew, since a lease must never end early.
        let skew_ms = if Ballot(self.version).round() == proposal.round { 0 } else { proposal.skew_ms };
        let is_due = |expires_ms: u64| expires_ms.saturating_add(skew_ms) < proposal.time.0;
        if !self.expires_ms().is_some_and(is_due) {
            return;
        }
        self.is_changed = true;
        if proposal.renews_expiry
            && let Some(record) = &mut self.value
        {
            record.expires_ms = Some(proposal.time.0.saturating_add(TRANSACTION_OUTCOME_KEPT.as_millis() as u64));
            return;
        }
        // The table's time to live may have been disabled since the write, or moved to another attribute.
        if let Some(table) = &proposal.table
            && let Some(item) = &mut self.value
        {
            item.expires_ms = table.rules.expiry(&table.bucket, &item.value, proposal.time);
            if !item.expires_ms.is_some_and(is_due) {
                return;
            }
        }
        self.change(None, 0, (ChangeCause::Expiry, ballot, proposal.time));
    }

    /// Applies one operation. A write with a dedup entry gets its earlier outcome instead, and an intent blocks others.
    fn attempt(&mut self, operation: &Operation, ballot: Ballot, proposal: &Proposal) -> Result<Outcome, RequestError> {
        if let Change::Transaction(step) = &operation.change {
            return self.take_step(operation, step, ballot, proposal);
        }
        let earlier = operation.is_write().then(|| self.entries.find(operation, proposal.dedup.replies)).flatten();
        let mut outcome = match earlier {
            Some((verdict, version, payload)) => {
                Outcome { verdict, version, value: None, payload: payload.map(Box::new) }
            }
            None => {
                if let Some(intent) = self.blocking_intent(operation.is_write(), proposal.time) {
                    return Ok(Outcome::blocked(&intent.owner));
                }
                self.check(operation, proposal)?;
                self.execute(operation, ballot, proposal)?
            }
        };
        // A retry always rewrites the record, so that no record of an earlier attempt can be chosen after its reply.
        if operation.is_retry {
            self.entries.note_retry(operation);
            self.is_changed |= !failpoints::is_planted(PlantedBug::AnswerRepeatsByARead);
        }
        if matches!(outcome.verdict, Verdict::Unchanged | Verdict::ConditionFailed) && outcome.version == self.version {
            outcome.value.clone_from(&self.value);
        }
        if self.history.is_some() && !operation.is_write() {
            outcome.payload = self.outbox();
        }
        Ok(outcome)
    }

    fn check(&self, operation: &Operation, proposal: &Proposal) -> Result<(), RequestError> {
        if operation.is_write() && self.entries.may_have_evicted(operation, &proposal.dedup) {
            return Err(RequestError::RetryTooLate);
        }
        if proposal.time == WallTime::UNKNOWN && operation.needs_time(self.value.as_ref()) {
            return Err(RequestError::TimeUnverified);
        }
        Ok(())
    }

    fn execute(&mut self, operation: &Operation, ballot: Ballot, proposal: &Proposal) -> Result<Outcome, RequestError> {
        let mut value = self.value.clone();
        let applied = operation.apply(&mut value, self.version, proposal.lease_start);
        let mut version = self.version;
        if applied.has_changed {
            self.admit(value.as_ref(), applied.is_blind && operation.guard == Guard::Always, proposal)?;
            version = if failpoints::is_planted(PlantedBug::CountVersions) { self.version + 1 } else { ballot.0 };
            self.change(value, version, (ChangeCause::Write, ballot, proposal.time));
        }
        // Even a retry that changed nothing gets a dedup entry, or the delayed first attempt could still succeed.
        if applied.has_changed || operation.is_retry && !failpoints::is_planted(PlantedBug::ForgetFailedRepeats) {
            self.entries.add(operation, &applied, version, proposal.dedup.replies);
        }
        Ok(Outcome { verdict: applied.verdict, version, value: None, payload: applied.payload })
    }

    /// Checks that there is space for the next value, and notes whether that value starts a lease.
    pub(super) fn admit(
        &mut self,
        next: Option<&Sibling>,
        is_blind: bool,
        proposal: &Proposal,
    ) -> Result<(), RequestError> {
        let growth = Growth::of_values(self.value.as_ref(), next);
        if let Some(out_of_space) = &proposal.out_of_space {
            out_of_space.check(growth)?;
        }
        if let Some(history) = &mut self.history {
            history.admit(proposal.time)?;
        }
        self.growth = self.growth.max(growth);
        let expires_ms = next.and_then(|next| next.expires_ms);
        if expires_ms.is_some() && expires_ms != self.expires_ms() && !is_blind {
            self.starts_lease = true;
        }
        Ok(())
    }
}

/// What the change feed compares of a verified record: the version of its value, or 0 without a value, or in a bucket with
/// a history the ballot of its last event. `None` if the record is not that of a register.
pub(crate) fn version_of(record: &Bytes) -> Option<u64> {
    if Ballot::of(record) == Ballot::NONE {
        return None;
    }
    let register = Register::to_read(&Record::decode_unchecked(record).ok()?)?;
    Some(register.history.and_then(|history| history.feed_version()).unwrap_or(register.version))
}

/// The number of the history in a verified record; 0 if it has none.
pub fn history_of(record: &Bytes) -> u32 {
    let register = Record::decode_unchecked(record).ok().and_then(|record| Register::to_read(&record));
    register.and_then(|register| register.history).map_or(0, |history| history.number)
}

/// Whether the state of a register has replies, and a dedup entry from before `time`.
pub(crate) fn has_replies_before(state: &[u8], time: WallTime) -> bool {
    let entries = KeyHistory::split(state).1.get(size_of::<u64>()..).and_then(DedupEntries::parse);
    entries.is_some_and(|entries| entries.has_replies_before(time))
}

/// See [`DedupEntries::without_replies`].
pub(crate) fn without_replies(state: &[u8]) -> Option<Vec<u8>> {
    let (head, rest) = KeyHistory::split(state);
    Some([head, &DedupEntries::without_replies(rest)?].concat())
}

/// The state of a register without its history; `None` if it has none.
pub(crate) fn without_history(state: &Bytes) -> Option<Bytes> {
    let (head, _) = KeyHistory::split(state);
    (!head.is_empty()).then(|| state.slice(head.len()..))
}

/// Applies the operations of a batch, which take the ballots after `before`. Returns one outcome for each.
pub(crate) fn apply(
    register: &mut Register,
    proposal: &Proposal,
    before: Ballot,
) -> Vec<Result<Outcome, RequestError>> {
    let entries = register.entries.len();
    if proposal.history > 0 || register.history.is_some() {
        register.follow_history(proposal);
    }
    let latest = WallTime(proposal.time.0.saturating_add(proposal.attempt_age_ms));
    register.is_changed |= register.entries.forget_future(proposal.time, latest);
    let outcomes = proposal.operations.iter().zip(before.0 + 1..).map(|(operation, ballot)| {
        register.expire(Ballot(ballot), proposal);
        register.attempt(operation, Ballot(ballot), proposal)
    });
    let outcomes = outcomes.collect();
    if register.round.is_some_and(|round| round != proposal.round) {
        register.entries.expect_retries(proposal.time);
    }
    register.entries.evict(entries, proposal.time, &proposal.dedup);
    outcomes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::messages::transaction::{AttemptId, IntentOwner, KeyAddress, OnConflict, RecordStep};
    use crate::consensus::register::TransactionChange;
    use crate::key::BucketId;
    use crate::message::client::Expiry;
    use crate::node::NodeId;

    const START_MS: u64 = 1_800_000_000_000;

    /// An increment that was first sent so many milliseconds after the start, which also are its id.
    fn increment(at_ms: u64, is_retry: bool) -> Operation {
        Operation {
            change: Change::Increment { delta: 1, bound: None, expiry: Expiry::After(10_000_000) },
            guard: Guard::Always,
            request: RequestId::new(at_ms.into()),
            stamp: Stamp::next(WallTime(START_MS + at_ms), Stamp::ZERO),
            is_retry,
        }
    }

    fn run(register: &mut Register, round: u64, now_ms: u64, operation: Operation) -> Result<Verdict, RequestError> {
        run_proposal(register, &proposal(round, now_ms, operation))
    }

    fn proposal(round: u64, now_ms: u64, operation: Operation) -> Proposal {
        Proposal {
            round: Round(round),
            operations: vec![operation],
            pulled: None,
            must_write: false,
            time: WallTime(START_MS + now_ms),
            lease_start: WallTime(START_MS + now_ms),
            renews_expiry: false,
            skew_ms: 1_000,
            attempt_age_ms: 60_000,
            dedup: DedupPolicy { recent_ms: 0, ..DedupPolicy::of_keys(60_000) },
            out_of_space: None,
            table: None,
            history: 0,
            history_use: Default::default(),
        }
    }

    fn run_proposal(register: &mut Register, proposal: &Proposal) -> Result<Verdict, RequestError> {
        Ok(apply(register, proposal, Ballot::start_of(proposal.round)).remove(0)?.verdict)
    }

    fn step(at_ms: u64, step: TransactionChange) -> Operation {
        Operation { change: Change::Transaction(step.into()), ..increment(at_ms, false) }
    }

    fn owner(request: &'static str, number: u64) -> IntentOwner {
        let record = KeyAddress { bucket: BucketId(1), key: request.into() };
        IntentOwner { record, attempt: AttemptId { coordinator: NodeId(1), number } }
    }

    #[test]
    fn a_key_lock_holds_up_writes_until_the_prepare_of_its_request_and_gets_only_once_it_is_old() {
        let mut register = Register::default();
        run(&mut register, 1, 1, step(1, TransactionChange::Lock(owner("ours", 1), OnConflict::Wait))).unwrap();
        assert_eq!(run(&mut register, 1, 2, increment(2, false)), Ok(Verdict::Blocked));
        assert_eq!(run(&mut register, 1, 2, Operation::get()), Ok(Verdict::Unchanged));
        assert_eq!(run(&mut register, 1, 3_000, Operation::get()), Ok(Verdict::Blocked));
        let prepare = |owner| {
            let (change, on_conflict) = (Change::Delete, OnConflict::Wait);
            step(3, TransactionChange::Prepare { owner, change, on_conflict, returns_value: false })
        };
        assert_eq!(run(&mut register, 1, 3, prepare(owner("theirs", 2))), Ok(Verdict::Blocked));
        assert_eq!(run(&mut register, 1, 3, prepare(owner("ours", 3))), Ok(Verdict::Replies));
        assert_eq!(run(&mut register, 1, 4, Operation::get()), Ok(Verdict::Blocked));
        // A late copy of the key lock must not replace the intent.
        let late = step(1, TransactionChange::Lock(owner("ours", 1), OnConflict::Wait));
        assert_eq!(run(&mut register, 1, 5, late), Ok(Verdict::Blocked));
    }

    #[test]
    fn a_key_lock_from_a_clock_that_was_ahead_holds_up_a_get() {
        let mut register = Register::default();
        run(&mut register, 1, 3_600_000, step(3_600_000, TransactionChange::Lock(owner("ours", 1), OnConflict::Wait)))
            .unwrap();
        assert_eq!(run(&mut register, 1, 3_599_000, Operation::get()), Ok(Verdict::Unchanged));
        assert_eq!(run(&mut register, 1, 1, Operation::get()), Ok(Verdict::Blocked));
    }

    #[test]
    fn a_lack_of_space_refuses_a_prepare_that_adds_but_no_transaction_record() {
        let out_of_space = Some(OutOfSpace::Quota { name: "cache".to_owned(), bytes: 2, quota_bytes: 1 });
        let is_taken = |change| {
            let proposal = Proposal { out_of_space: out_of_space.clone(), ..proposal(1, 1, step(1, change)) };
            run_proposal(&mut Register::default(), &proposal).is_ok()
        };
        let (owner, change) = (owner("ours", 1), increment(1, false).change);
        assert!(is_taken(TransactionChange::Record(owner.attempt, RecordStep::Begin { digest: 1 })));
        assert!(!is_taken(TransactionChange::Prepare {
            owner,
            change,
            on_conflict: OnConflict::Wait,
            returns_value: false
        }));
    }

    /// A counter at 21 whose first increment, a retry, is evicted.
    fn after_an_evicted_retry(at_ms: u64) -> Register {
        let mut register = Register::default();
        run(&mut register, 1, at_ms, increment(at_ms, true)).unwrap();
        for later in at_ms + 5_000..at_ms + 5_020 {
            run(&mut register, 1, later, increment(later, false)).unwrap();
        }
        register
    }

    #[test]
    fn no_attempt_is_applied_after_the_entry_of_its_retry_was_evicted() {
        let mut register = after_an_evicted_retry(0);
        for is_retry in [false, true] {
            assert_eq!(run(&mut register, 1, 6_000, increment(0, is_retry)), Err(RequestError::RetryTooLate));
        }
        assert_eq!(run(&mut register, 1, 6_000, increment(5_019, true)), Ok(Verdict::Changed(21)));
    }

    #[test]
    fn a_busy_key_keeps_the_entries_of_its_window_and_more_in_a_new_round() {
        let retry_after = |writes: u64, recent_ms, stored_round| {
            let mut register = Register::default();
            for at_ms in 0..=20 + writes {
                register.round = Some(Round(if at_ms == 20 { stored_round } else { 2 }));
                let dedup = DedupPolicy { recent_ms, ..DedupPolicy::of_keys(60_000) };
                let proposal = Proposal { dedup, ..proposal(2, at_ms, increment(at_ms, false)) };
                run_proposal(&mut register, &proposal).unwrap();
            }
            run(&mut register, 2, 21 + writes, increment(20, true)).ok()
        };
        let found = Some(Verdict::Changed(21));
        assert_eq!([retry_after(60, 0, 2), retry_after(60, 300, 2), retry_after(70, 300, 2)], [None, found, None]);
        assert_eq!(retry_after(500, 0, 1), found);
    }

    #[test]
    fn a_key_takes_writes_again_after_all_clocks_were_an_hour_ahead() {
        let mut register = after_an_evicted_retry(3_600_000);
        run(&mut register, 1, 10, Operation::get()).unwrap();
        assert_eq!(run(&mut register, 1, 20, increment(20, false)), Ok(Verdict::Changed(22)));
    }

    #[test]
    fn a_lease_lasts_longer_by_the_skew_under_any_later_proposer() {
        let total =
            |round, now_ms| run(&mut after_an_evicted_retry(0), round, now_ms, increment(now_ms, false)).unwrap();
        assert_eq!(
            [total(1, 10_000_001), total(2, 10_001_000), total(9, 10_001_001)],
            [1, 22, 1].map(Verdict::Changed)
        );
    }
}
