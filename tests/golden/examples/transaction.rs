//! Transactions and snapshot reads, and their steps between nodes.

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::consensus::messages::transaction::{AddressedStep, AttemptId, AttemptProbe, Step};
use cartwheel::key::BucketId;
use cartwheel::keyspace::Keyspace;
use cartwheel::message::client::{
    BucketDescription, BucketKey, BucketList, Expiry, Get, GetSnapshot, Got, GotSnapshot, ItemAction, ItemCondition,
    ItemFailure, ItemResult, Operation, Part, PlannedUpdate, Put, RequestError, Sibling, Transact, TransactItem,
    Transacted,
};
use cartwheel::message::encode;
use cartwheel::node::NodeId;
use cartwheel::version::{Attributes, RequestId};

use super::data::{get, put};
use super::{Example, reply, request};

pub fn examples() -> Vec<Example> {
    [transactions(), snapshots(), of_nodes()].into_iter().flatten().collect()
}

pub fn errors() -> Vec<(&'static str, RequestError)> {
    let cause = "it has 101 keys, outside the limits of 1 to 100".to_owned();
    let mut errors = vec![("BadTransaction", RequestError::BadTransaction { cause })];
    for failure in failures() {
        errors.push(("TransactionFailed", RequestError::TransactionFailed { item: 1, failure }));
    }
    let cause = "a bucket was truncated or deleted".to_owned();
    errors.push(("TransactionAborted", RequestError::TransactionAborted { cause }));
    errors.push(("RequestIdReused", RequestError::RequestIdReused));
    errors
}

fn failures() -> [ItemFailure; 3] {
    [ItemFailure::ConditionFailed { version: 7 }, ItemFailure::BoundExceeded { total: 1 }, ItemFailure::NotAnInteger]
}

fn transactions() -> Vec<Example> {
    let id = RequestId::new(0x0011_2233_4455_6677_8899_aabb_ccdd_eeff);
    let result = |version, total| ItemResult { version, total };
    let results = vec![result(8, None), result(9, Some(3)), result(10, Some(1)), result(0, None), result(7, None)];
    let records = Bucket { id: BucketId(0x1000_0009), ..Bucket::of_transactions(Keyspace(3)) };
    vec![
        request("every action and condition", Transact { items: items(), request: id }),
        reply::<Transact>("committed", Transacted { items: results }),
        request("an item of a table", Transact { items: vec![of_a_table()], request: id }),
        reply::<BucketList>("a bucket of transaction records", vec![BucketDescription { bucket: records }]),
    ]
}

fn items() -> Vec<TransactItem> {
    let attributes = Some(Box::new(Attributes { content_type: "text/plain".to_owned(), metadata: Vec::new() }));
    let store = ItemAction::Store { value: "milk".into(), attributes };
    let order = item("orders", "alice/order-7", Some(ItemCondition::Version(0)), store);
    vec![
        TransactItem { expiry: Some(Expiry::After(1_800_000)), ..order },
        item("stock", "milk", None, ItemAction::Increment { delta: -2, bound: Some(0) }),
        item("stock", "sales", None, ItemAction::Increment { delta: 1, bound: None }),
        item("carts", "alice", Some(ItemCondition::Value("milk".into())), ItemAction::Delete),
        item("users", "alice", Some(ItemCondition::Exists), ItemAction::Check),
    ]
}

fn of_a_table() -> TransactItem {
    item("orders", "alice/7", None, ItemAction::WriteItem { write: "an encoded write".into(), is_check: true })
}

fn item(bucket: &str, key: &'static str, condition: Option<ItemCondition>, action: ItemAction) -> TransactItem {
    TransactItem { bucket: bucket.to_owned(), key: key.into(), condition, action, expiry: None }
}

fn snapshots() -> Vec<Example> {
    let key = |bucket: &str, key: &'static str| BucketKey { bucket: bucket.to_owned(), key: key.into() };
    let update = PlannedUpdate { request: RequestId::new(7), has_lost_a_race: true, last_try_ms: 400 };
    let three = || vec![Sibling { value: "3".into(), attributes: None, expires_ms: None }];
    let context = || Bytes::from_static(b"a sealed context");
    let items = vec![got(three(), context(), 9), got(Vec::new(), context(), 0)];
    vec![
        request("two keys", GetSnapshot { keys: vec![key("stock", "milk"), key("carts", "alice")], update: None }),
        request("for an update", GetSnapshot { keys: vec![key("stock", "milk")], update: Some(update) }),
        reply::<GetSnapshot>("found and not found", GotSnapshot { items, is_reserved: false }),
        request("with the ballot", Get { part: Some(Part::Ballot), ..get() }),
        reply::<Get>("with the ballot", got(three(), Bytes::copy_from_slice(&11_u64.to_be_bytes()), 9)),
    ]
}

fn got(values: Vec<Sibling>, context: Bytes, version: u64) -> Got {
    Got { values, context, explain: None, from_fallbacks: false, version: Some(version) }
}

fn of_nodes() -> Vec<Example> {
    let attempt = AttemptId { coordinator: NodeId(2), number: 4711 };
    let step =
        AddressedStep { bucket: BucketId(7), step: Step::Resolve { attempt, committed: Some(9), timestamp_ms: None } };
    let operation = Operation::TransactionStep(encode(&step));
    vec![
        request("a step of a transaction", Put { operation, request: RequestId::new(0), issued: None, ..put() }),
        request("of one attempt", AttemptProbe { number: attempt.number }),
        reply::<AttemptProbe>("it makes progress", true),
    ]
}

#[test]
fn every_action_condition_and_failure_of_an_item_has_an_example() {
    use super::variants::assert_all_shown;
    assert_all_shown(&Vec::from_iter(items().into_iter().chain([of_a_table()]).map(|item| item.action)));
    assert_all_shown(&Vec::from_iter(items().into_iter().filter_map(|item| item.condition)));
    assert_all_shown(&failures());
}
