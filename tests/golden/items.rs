//! The forms that the core gives to the write of a DynamoDB item: its reply, and the record that keeps its outcome.

use std::sync::Arc;

use cartwheel::message::client::Sibling;
use cartwheel::register::{
    Change, EntryChanges, ItemApplied, ItemChange, ItemEffect, ItemReply, ItemRules, ItemUse, Operation, TableRules,
};
use cartwheel::table::TableSchema;
use cartwheel::time::WallTime;
use cartwheel::version::RequestId;

use crate::examples::table::schema;
use crate::hex_file::HexFile;
use crate::transactions::{encoded, proposed};

const OUTCOME: &[u8] = b"an encoded outcome";

#[test]
fn the_replies_and_the_records_of_items_keep_their_form() {
    let table = TableRules { schema: Arc::new(schema()), items: Arc::new(StoreTheWrite) };
    let change = ItemChange { table, key: "milk".into(), write: r#"{"id":{"S":"7"}}"#.into(), usage: ItemUse::Write };
    let request = RequestId::new(0x0011_2233_4455_6677_8899_aabb_ccdd_ee07);
    let record = proposed(vec![Operation { change: Change::Item(Arc::new(change)), request, ..Operation::get() }]);
    assert!(record.windows(OUTCOME.len()).any(|bytes| bytes == OUTCOME));
    HexFile::new("item", "The reply to Operation::WriteItem, and its record: src/register/item.rs, item_outcomes.rs.")
        .section("reply: an outcome and index entries", &encoded(&reply()))
        .section("reply: a retry that returns nothing", &encoded(&ItemReply::default()))
        .section("record: an item that keeps an outcome", &record)
        .check();
}

fn reply() -> ItemReply {
    let entries = EntryChanges { added: vec!["a new entry".into()], removed: vec!["an old entry".into()] };
    ItemReply { outcome: OUTCOME.into(), entries: Some(entries) }
}

#[derive(Debug)]
struct StoreTheWrite;

impl ItemRules for StoreTheWrite {
    fn apply(&self, change: &ItemChange, _: Option<&Sibling>, _: WallTime) -> ItemApplied {
        let item = Sibling { value: change.write.clone(), attributes: None, expires_ms: None };
        ItemApplied { effect: ItemEffect::Store(item), reply: reply() }
    }

    fn check(&self, _: &TableSchema, _: &[u8], _: &[u8]) -> Result<(), String> {
        Ok(())
    }

    fn expiry(&self, _: &TableSchema, _: &[u8], _: WallTime) -> Option<u64> {
        None
    }
}
