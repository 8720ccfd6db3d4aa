//! The forms that transactions have inside other bytes: steps in puts, and intents and transaction records on disk.

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::consensus::cdc::{Control, Segment, segment_key};
use cartwheel::consensus::messages::register::AcceptorRequest;
use cartwheel::consensus::messages::transaction::{
    AddressedStep, AttemptId, Decision, IntentOwner, KeyAddress, OnConflict, Prepare, RecordStep, Step, StepReply,
    TransactionRecord,
};
use cartwheel::consensus::register::{
    Ballot, Change, DedupPolicy, ItemReply, Operation, Proposal, Proposed, Round, Stage, TransactionChange,
};
use cartwheel::consensus::register::{Outcome, Payload};
use cartwheel::entropy::Entropy;
use cartwheel::key::{BucketId, KeyHash, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::message::client::RequestError;
use cartwheel::message::client::{Expiry, ItemAction, ItemCondition, ItemFailure, ItemResult, Sibling};
use cartwheel::message::{decode_value, encode};
use cartwheel::node::{NodeId, OperationId, ShardId};
use cartwheel::replica::{Action, Command, Effect, Replica, ReplicaReply};
use cartwheel::store::{Durability, SliceId, StoredKey};
use cartwheel::time::WallTime;
use cartwheel::version::RequestId;
use cartwheel::version::{ConflictRule, ContextSecret, Record, Stamp};
use cartwheel_memory_store::{MemoryMode, MemoryStore};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::examples::variants::assert_all_shown;
use crate::hex_file::HexFile;

const BUCKET: BucketId = BucketId(7);
const RECORDS: BucketId = BucketId(0x1000_0009);
const ATTEMPT: AttemptId = AttemptId { coordinator: NodeId(2), number: 4711 };
const DIGEST: u64 = 0x0102_0304_0506_0708;
const RESULT: ItemResult = ItemResult { version: 9, total: Some(3) };
const NOW: WallTime = WallTime(1_800_000_000_000);
const ROUND: Round = Round(1);

#[test]
fn steps_and_their_replies_keep_their_form() {
    let comment = "The bytes of Operation::TransactionStep and of its reply: src/consensus/messages/transaction.rs.";
    let mut file = HexFile::new("transaction_step", comment);
    for (label, step) in steps() {
        let bucket = if matches!(step, Step::Record(..)) { RECORDS } else { BUCKET };
        file = file.section(&format!("step: {label}"), &encoded(&AddressedStep { bucket, step }));
    }
    for (label, reply) in replies() {
        file = file.section(&format!("reply: {label}"), &encoded(&reply));
    }
    file.check();
}

#[test]
fn every_step_and_every_reply_has_an_example() {
    assert_all_shown(&steps().into_iter().map(|(_, step)| step).collect::<Vec<_>>());
    assert_all_shown(&record_steps().map(|(_, step)| step));
    assert_all_shown(&replies().map(|(_, reply)| reply));
    assert_all_shown(&[committed(), failed()]);
}

/// The type of an intent is private, so a replica writes these records.
#[test]
fn intents_keep_their_form() {
    let store = |value: &'static str| Change::Store { value: value.into(), attributes: None, expiry: Expiry::Never };
    let increment = Change::Increment { delta: 2, bound: Some(10), expiry: Expiry::After(1_800_000) };
    let forms = [
        ("a store, on a key without a value", vec![prepare(store("milk"))]),
        ("an increment, on a key without a value", vec![prepare(increment)]),
        ("a delete", vec![store("milk"), prepare(Change::Delete)]),
        ("a check", vec![store("milk"), prepare(Change::Nothing)]),
    ];
    let mut file =
        HexFile::new("intent", "The record of a register that has an intent: src/consensus/register/intent.rs.");
    for (label, changes) in forms {
        let bytes = written_by(changes);
        let record = Record::decode(&bytes).unwrap();
        assert!(record.unresolved().is_some_and(|unresolved| !unresolved.intent.is_empty()), "{label}");
        file = file.section(label, &bytes);
    }
    file.check();
}

#[test]
fn transaction_records_keep_their_form() {
    let begin = || RecordStep::Begin { digest: DIGEST };
    let decide = |decision| RecordStep::Decide { begun: Ballot::start_of(ROUND).0 + 1, decision };
    let finished = Decision::Committed { results: vec![RESULT], intents: Vec::new(), timestamp_ms: None };
    let forms = [
        ("pending", vec![begin()], None),
        ("committed", vec![begin(), decide(committed())], Some(committed())),
        ("finished", vec![begin(), decide(committed()), RecordStep::Finish], Some(finished)),
        ("failed", vec![begin(), decide(failed())], Some(failed())),
    ];
    let comment =
        "The record of a register that holds a transaction record: src/consensus/register/transaction_record.rs.";
    let mut file = HexFile::new("transaction_record", comment);
    for (label, steps, decision) in forms {
        let changes =
            steps.into_iter().map(|step| Change::Transaction(Arc::new(TransactionChange::Record(ATTEMPT, step))));
        let bytes = written_by(changes.collect());
        let record = Record::decode(&bytes).unwrap();
        let stored = TransactionRecord::decode(record.versions()[0].bytes().unwrap());
        assert_eq!(stored, Some(TransactionRecord { attempt: ATTEMPT, digest: DIGEST, decision }), "{label}");
        file = file.section(label, &bytes);
    }
    file.check();
}

#[test]
fn histories_keep_their_form() {
    let store = |value: &'static str| Change::Store { value: value.into(), attributes: None, expiry: Expiry::Never };
    let changes =
        [store("open"), store("paid"), Change::Nothing].map(|change| Operation { change, ..Operation::get() });
    let operations = (1..).zip(changes).map(|(id, own)| Operation { request: RequestId::new(id), ..own });
    let (record, mut outcomes) = proposed_with_history(operations.collect(), 1);
    let Payload::Outbox(outbox) = *outcomes.pop().unwrap().unwrap().payload.unwrap() else { panic!("no outbox") };
    let outboxes = vec![("order:7".into(), outbox)];
    let segment = Segment {
        cursor: "cursor".into(),
        written_ms: NOW.0,
        newest_ms: NOW.0,
        closed_ms: NOW.0 - 1,
        after_ms: NOW.0 - 2,
        beginning: cartwheel::consensus::cdc::Beginning::At(NOW.0 - 3),
        outboxes,
    };
    let (intents, timestamp_ms) = (Vec::new(), Some(NOW.0));
    HexFile::new("history", "The parts of a history: src/consensus/register/outbox.rs, src/consensus/cdc/segment.rs.")
        .section("a register with two changes in its outbox", &record)
        .section("a segment", &encoded(&segment))
        .section("the key of a segment", &segment_key(12))
        .section(
            "a control register",
            &Control { floor_ms: NOW.0, first: 12, deleted: 9, dropped_ms: NOW.0 - 2, backed_up_ms: NOW.0 - 1 }
                .encode(),
        )
        .section(
            "the reply to a prepare",
            &encoded(&StepReply::Prepared { intent: 9, result: RESULT, value: None, timestamp_ms }),
        )
        .section("a commit", &encoded(&Decision::Committed { results: vec![RESULT], intents, timestamp_ms }))
        .section("a resolve", &encoded(&Step::Resolve { attempt: ATTEMPT, committed: Some(9), timestamp_ms }))
        .check();
}

pub fn encoded<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T) -> Bytes {
    let bytes = encode(value);
    assert_eq!(decode_value::<T>(&bytes).as_ref(), Ok(value));
    bytes
}

fn steps() -> Vec<(&'static str, Step)> {
    let write = Prepare {
        owner: owner(),
        condition: Some(ItemCondition::Version(7)),
        action: ItemAction::Store { value: "milk".into(), attributes: None },
        expiry: Some(Expiry::After(1_800_000)),
        on_conflict: OnConflict::Reply,
        returns_value: false,
    };
    let read = Prepare {
        owner: owner(),
        condition: None,
        action: ItemAction::Check,
        expiry: None,
        on_conflict: OnConflict::Wait,
        returns_value: true,
    };
    let mut steps = vec![
        ("prepare a write", Step::Prepare(write)),
        ("prepare a read", Step::Prepare(read)),
        ("reserve a key", Step::Reserve(owner())),
        ("try to reserve a key", Step::TryReserve(owner())),
        ("apply an intent", Step::Resolve { attempt: ATTEMPT, committed: Some(9), timestamp_ms: None }),
        ("discard an intent", Step::Resolve { attempt: ATTEMPT, committed: None, timestamp_ms: None }),
        ("trim an outbox", Step::Trim { history: 1, up_to: 9 }),
        ("get the floor of a history", Step::GetFloor),
    ];
    steps.extend(record_steps().map(|(label, step)| (label, Step::Record(ATTEMPT, step))));
    steps
}

fn record_steps() -> [(&'static str, RecordStep); 5] {
    [
        ("begin", RecordStep::Begin { digest: DIGEST }),
        ("commit", RecordStep::Decide { begun: 5, decision: committed() }),
        ("fail", RecordStep::Decide { begun: 5, decision: failed() }),
        ("abort", RecordStep::Abort),
        ("finish", RecordStep::Finish),
    ]
}

fn replies() -> [(&'static str, StepReply); 9] {
    let value = Some(Sibling { value: "5".into(), attributes: None, expires_ms: None });
    let pending = TransactionRecord { attempt: ATTEMPT, digest: DIGEST, decision: None };
    let prepared = StepReply::Prepared { intent: 9, result: RESULT, value: None, timestamp_ms: None };
    [
        ("prepared", StepReply::Prepared { intent: 9, result: RESULT, value, timestamp_ms: None }),
        ("a conflict", StepReply::Conflict),
        ("failed", StepReply::Failed(ItemFailure::ConditionFailed { version: 7 })),
        ("reserved", StepReply::Reserved),
        ("resolved", StepReply::Resolved),
        ("a pending record", StepReply::Record(Some(pending), 5)),
        ("no record", StepReply::Record(None, 0)),
        ("the floor of a history", StepReply::Floor(1_800_000_000_000)),
        ("of an item of a table", StepReply::OfItem(Box::new(prepared), encode(&ItemReply::default()))),
    ]
}

fn owner() -> IntentOwner {
    let record = KeyAddress { bucket: RECORDS, key: "shop:00112233445566778899aabbccddeeff".into() };
    IntentOwner { record, attempt: ATTEMPT }
}

fn committed() -> Decision {
    Decision::Committed {
        results: vec![RESULT],
        intents: vec![(KeyAddress { bucket: BUCKET, key: "milk".into() }, 9)],
        timestamp_ms: None,
    }
}

fn failed() -> Decision {
    Decision::Failed { item: 1, failure: ItemFailure::BoundExceeded { total: 1 } }
}

fn prepare(change: Change) -> Change {
    let on_conflict = OnConflict::Reply;
    let step = TransactionChange::Prepare { owner: owner(), change, on_conflict, returns_value: false };
    Change::Transaction(Arc::new(step))
}

/// Gives a replica the same origin in every run.
struct Constant;

impl Entropy for Constant {
    fn next_u64(&mut self) -> u64 {
        7
    }
}

fn written_by(changes: Vec<Change>) -> Bytes {
    proposed(changes.into_iter().map(|change| Operation { change, ..Operation::get() }).collect())
}

/// The record that a new replica proposes for one batch of operations.
pub fn proposed(operations: Vec<Operation>) -> Bytes {
    proposed_with_history(operations, 0).0
}

fn proposed_with_history(operations: Vec<Operation>, history: u32) -> (Bytes, Vec<Result<Outcome, RequestError>>) {
    let stamp = Stamp::next(NOW, Stamp::ZERO);
    let is_item = operations.iter().any(|operation| matches!(operation.change, Change::Port(_)));
    let dedup = if is_item { DedupPolicy::of_items(60_000) } else { DedupPolicy::of_keys(60_000) };
    let proposal = Proposal {
        round: ROUND,
        operations: operations.into_iter().map(|operation| Operation { stamp, ..operation }).collect(),
        pulled: Some(Bytes::new()),
        must_write: false,
        time: NOW,
        lease_start: NOW,
        renews_expiry: false,
        skew_ms: 0,
        attempt_age_ms: 60_000,
        dedup,
        out_of_space: None,
        table: None,
        history,
        history_use: Default::default(),
    };
    let store = MemoryStore::new(MemoryMode::Immediate);
    let mut replica = Replica::new(ShardId(0), ContextSecret::new([7; 16]), 0, &mut Constant);
    let mut effects = Vec::new();
    let begin = Action::Acceptor(Stage(3), AcceptorRequest::Begin(ROUND));
    for action in [begin, Action::Propose(Stage(3), Box::new(proposal))] {
        replica.execute(command(action), &store, &mut Constant, &mut effects);
    }
    for effect in &effects {
        if let Effect::Reply { reply: ReplicaReply::Proposed(proposed), .. } = effect
            && let Proposed::Written(record, outcomes, _) = &**proposed
        {
            return (record.clone(), outcomes.clone());
        }
    }
    panic!("the replica has written no record: {effects:?}");
}

fn command(action: Action) -> Command<()> {
    let slice = SliceId { partition: PartitionId(0), keyspace: Keyspace(3) };
    Command {
        requester: (),
        operation: OperationId::default(),
        key: StoredKey::new(slice, KeyHash(0), BUCKET, b"milk"),
        rule: ConflictRule::Linearizable,
        durability: Durability::Synced,
        stands_in_for: None,
        action,
    }
}
