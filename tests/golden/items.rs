//! The forms that the core gives to the write of a DynamoDB item: its reply, and the record that keeps its outcome.

use std::sync::Arc;

use cartwheel::bucket::Bucket;
use cartwheel::consensus::register::{
    Applied, Change, EntryChanges, ItemReply, Operation, Payload, Port, PortRules, PortWrite, Verdict, WriteTime,
    WriteUse,
};
use cartwheel::message::client::Sibling;
use cartwheel::version::RequestId;
use cartwheel_items::{
    Action, CapacityDetail, Condition, Invalid, Item, ItemWrite, ReturnValues, Returns, Scope, Update, WriteOutcome,
    WriteUnits, decode_item, encode_item,
};

use crate::examples::table::schema;
use crate::hex_file::HexFile;
use crate::transactions::{encoded, proposed};

const OUTCOME: &[u8] = b"an encoded outcome";

const ITEM: &str = r#"{"s":{"S":"N"},"n":{"N":"-12.5"},"b":{"B":"AAE="},"ss":{"SS":["a"]},"ns":{"NS":["1"]},
    "bs":{"BS":["AA=="]},"l":{"L":[{"NULL":true},{"M":{"on":{"BOOL":true}}}]}}"#;

const UPDATE: &str =
    "SET a = if_not_exists(a, :n) + :n, b.c[1] = d - :n, e = list_append(e, :l) REMOVE f ADD g :ns DELETE h :ss";

const CONDITION: &str = "a = :bs AND a <> :b OR NOT a < :n OR a <= :n OR size(a) > :n OR a >= size(:s) \
    OR a BETWEEN :n AND :n OR a IN (:n, :s) OR attribute_exists(a) OR attribute_not_exists(a) \
    OR attribute_type(a, :s) OR begins_with(a, :s) OR contains(a, :s)";

#[test]
fn the_replies_and_the_records_of_items_keep_their_form() {
    let port =
        Port { bucket: Arc::new(Bucket::of_table("things".to_owned(), schema())), rules: Arc::new(StoreTheWrite) };
    let request = RequestId::new(0x0011_2233_4455_6677_8899_aabb_ccdd_ee07);
    let write =
        PortWrite { port, key: "milk".into(), body: r#"{"id":{"S":"7"}}"#.into(), usage: WriteUse::Write, request };
    let record = proposed(vec![Operation { change: Change::Port(Arc::new(write)), request, ..Operation::get() }]);
    assert!(record.windows(OUTCOME.len()).any(|bytes| bytes == OUTCOME));
    HexFile::new(
        "item",
        "The reply to Operation::WriteItem, and its record: src/consensus/register/item_reply.rs, item_outcomes.rs.",
    )
    .section("reply: an outcome and index entries", &encoded(&reply()))
    .section("reply: a retry that returns nothing", &encoded(&ItemReply::default()))
    .section("record: an item that keeps an outcome", &record)
    .check();
}

#[test]
fn the_writes_of_items_and_their_outcomes_keep_their_form() {
    let item = decode_item(ITEM.as_bytes()).unwrap();
    let placeholders = Vec::from_iter(item.keys().map(|name| format!(":{name}")));
    let mut scope = Scope::default();
    for (placeholder, value) in placeholders.iter().zip(item.values()) {
        scope.define_value(placeholder, value.clone()).unwrap();
    }
    let update = ItemWrite {
        action: Action::Update(Update::parse(UPDATE, &mut scope).unwrap()),
        item: item.clone(),
        condition: Condition::parse("ConditionExpression", CONDITION, &mut scope).unwrap(),
        constants: scope.finish().unwrap(),
        returns: Returns { values: ReturnValues::UpdatedNew, old_on_failure: true, capacity: CapacityDetail::Indexes },
    };
    assert_eq!(ItemWrite::decode(&update.encode()).as_ref(), Some(&update));
    let plain = |action, values, capacity| {
        ItemWrite {
            returns: Returns { values, old_on_failure: false, capacity },
            ..ItemWrite::new(action, Item::new())
        }
        .encode()
    };
    let units = Some(WriteUnits { table: 2, indexes: vec![("by-colour".to_owned(), 1)] });
    HexFile::new(
        "item_write",
        "The write in Operation::WriteItem, and its outcome: ports/dynamodb/items/write.rs, outcome.rs.",
    )
    .section("item: all types, as stored", &encode_item(&item))
    .section("write: an update with all edits and tests", &update.encode())
    .section("write: a put", &plain(Action::Put, ReturnValues::AllOld, CapacityDetail::Total))
    .section("write: a delete", &plain(Action::Delete, ReturnValues::UpdatedOld, CapacityDetail::None))
    .section("write: a check", &plain(Action::Check, ReturnValues::AllNew, CapacityDetail::None))
    .section("outcome: done", &WriteOutcome::Done { attributes: Some(item), units }.encode())
    .section("outcome: a failed condition", &WriteOutcome::condition_failed().encode())
    .section("outcome: an invalid result", &WriteOutcome::Invalid(Invalid::new("too large")).encode())
    .check();
}

fn reply() -> ItemReply {
    let entries = EntryChanges { added: vec!["a new entry".into()], removed: vec!["an old entry".into()] };
    ItemReply { outcome: OUTCOME.into(), entries: Some(entries) }
}

#[derive(Debug)]
struct StoreTheWrite;

impl PortRules for StoreTheWrite {
    fn apply(&self, write: &PortWrite, value: &mut Option<Sibling>, _: WriteTime) -> Applied {
        *value = Some(Sibling { value: write.body.clone(), attributes: None, expires_ms: None });
        Applied { payload: Some(Payload::Item(reply()).into()), ..Applied::of(Verdict::Changed(0)) }
    }
}
