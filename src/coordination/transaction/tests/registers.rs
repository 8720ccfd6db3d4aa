//! Real registers without consensus. No other file of the tests of transactions and queries uses a register's API.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::consensus::messages::transaction::{IntentOwner, KeyAddress, OnConflict, Prepare, Step, StepReply};
use crate::consensus::register::{
    Ballot, Change, DedupPolicy, Guard, Operation, Outcome, Payload, Proposal, Register, Round, TransactionChange,
    apply,
};
use crate::coordination::transaction::KeyStep;
use crate::message::client::{Expiry, Got, ItemAction, ItemCondition};
use crate::time::WallTime;
use crate::version::{ConflictRule, Dot, Origin, Record, RequestId, Stamp};

/// The round of all ballots.
pub(crate) const ROUND: Round = Round(1);

/// The origin of all dots.
pub(crate) const ORIGIN: Origin = Origin(1 << 16);

const START_MS: u64 = 1_800_000_000_000;

/// The encoded record of each key. An operation that has to wait fails with the owner of the key's intent.
#[derive(Clone, Debug, Default)]
pub(crate) struct Registers {
    /// The time to live of new values; 0 for none.
    pub(crate) ttl_ms: u64,
    records: BTreeMap<KeyAddress, Bytes>,
    operations: u64,
    passed_ms: u64,
}

impl Registers {
    pub(crate) fn now(&self) -> WallTime {
        WallTime(START_MS + self.passed_ms)
    }

    pub(crate) fn pass_time(&mut self, time: Duration) {
        self.passed_ms += time.as_millis() as u64;
    }

    /// Empty for a key that was never written.
    pub(crate) fn record(&self, key: &KeyAddress) -> Bytes {
        self.records.get(key).cloned().unwrap_or_default()
    }

    /// The get of a snapshot read, whose context is the ballot.
    pub(crate) fn get(&mut self, key: &KeyAddress) -> Result<Got, IntentOwner> {
        let outcome = self.run(key, Operation::get())?;
        let ballot = self.records.get(key).map_or(Ballot::NONE, |record| Ballot::of(record));
        Ok(Got {
            values: Vec::from_iter(outcome.value),
            context: Bytes::copy_from_slice(&ballot.0.to_be_bytes()),
            explain: None,
            from_fallbacks: false,
            version: Some(outcome.version),
        })
    }

    /// A write outside of any transaction.
    pub(crate) fn write(&mut self, key: &KeyAddress, action: ItemAction) -> Result<(), IntentOwner> {
        let operation = self.operation(self.change_of(action, None), Guard::Always);
        self.run(key, operation)?;
        Ok(())
    }

    pub(crate) fn step(&mut self, (key, step): &KeyStep) -> Result<StepReply, IntentOwner> {
        let (change, guard) = match step.clone() {
            Step::Prepare(Prepare { owner, condition, action, expiry, on_conflict, returns_value }) => {
                let change = self.change_of(action, expiry);
                (TransactionChange::Prepare { owner, change, on_conflict, returns_value }, guard_of(condition))
            }
            Step::Resolve { attempt, committed, timestamp_ms } => {
                (TransactionChange::Resolve { attempt, committed, timestamp_ms }, Guard::Always)
            }
            Step::Trim { history, up_to } => (TransactionChange::Trim(history, Ballot(up_to)), Guard::Always),
            Step::GetFloor => unreachable!("these buckets have no history"),
            Step::Record(attempt, step) => (TransactionChange::Record(attempt, step), Guard::Always),
            Step::Reserve(owner) => (TransactionChange::Lock(owner, OnConflict::Wait), Guard::Always),
            Step::TryReserve(owner) => (TransactionChange::Lock(owner, OnConflict::Reply), Guard::Always),
        };
        let operation = self.operation(Change::Transaction(Arc::new(change)), guard);
        match *self.run(key, operation)?.payload.unwrap() {
            Payload::Step(reply) => Ok(reply),
            other => panic!("{other:?}"),
        }
    }

    fn change_of(&self, action: ItemAction, expiry: Option<Expiry>) -> Change {
        let expiry = Expiry::or_ttl(expiry, self.ttl_ms);
        match action {
            ItemAction::Check => Change::Nothing,
            ItemAction::Store { value, attributes } => Change::Store { value, attributes, expiry },
            ItemAction::Delete => Change::Delete,
            ItemAction::Increment { delta, bound } => Change::Increment { delta, bound, expiry },
            ItemAction::WriteItem { .. } => panic!("these tests have no tables"),
        }
    }

    fn operation(&self, change: Change, guard: Guard) -> Operation {
        let request = RequestId::new(u128::from(self.operations) + 1);
        Operation { change, guard, request, stamp: Stamp::next(self.now(), Stamp::ZERO), is_retry: false }
    }

    /// Applies a batch of one operation, from record to record as an acceptor does.
    fn run(&mut self, key: &KeyAddress, operation: Operation) -> Result<Outcome, IntentOwner> {
        let mut record = self.records.get(key).map_or(Record::new(), |record| Record::decode(record).unwrap());
        let mut register = Register::of(&record).unwrap();
        let before = Ballot(Ballot::start_of(ROUND).0 + self.operations);
        self.operations += 1;
        let outcome = apply(&mut register, &self.proposal(operation), before).remove(0).unwrap();
        if register.is_changed {
            let dot = Dot { origin: ORIGIN, counter: self.operations };
            record.write(register.into_version(Ballot(before.0 + 1), dot), ConflictRule::Linearizable);
            self.records.insert(key.clone(), record.encode());
        }
        match outcome.blocked_by() {
            Some(owner) => Err(owner.clone()),
            None => Ok(outcome),
        }
    }

    fn proposal(&self, operation: Operation) -> Proposal {
        Proposal {
            round: ROUND,
            operations: vec![operation],
            pulled: None,
            must_write: false,
            time: self.now(),
            lease_start: self.now(),
            renews_expiry: false,
            skew_ms: 0,
            attempt_age_ms: 60_000,
            dedup: DedupPolicy::of_keys(60_000),
            out_of_space: None,
            table: None,
            history: 0,
            history_use: Default::default(),
        }
    }
}

fn guard_of(condition: Option<ItemCondition>) -> Guard {
    match condition {
        None => Guard::Always,
        Some(ItemCondition::Exists) => Guard::Exists,
        Some(ItemCondition::Version(version)) => Guard::Version(version),
        Some(ItemCondition::Value(value)) => Guard::Value(value),
    }
}
