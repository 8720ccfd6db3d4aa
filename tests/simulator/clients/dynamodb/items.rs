//! Writes that move items between index keys, and gets of these items.

use std::time::Duration;

use serde_json::{Map, Value, json};

use super::sdk::Sdk;
use super::tables::{self, GOODS, INDEX_KEYS};
use crate::clients::cluster::Cluster;
use crate::history::{ItemWrite, NEVER, Outcome, START, Span, readable_items};

const INDEXED: [&str; 3] = ["colour", "grade", "shape"];

/// A recorded write that has not been sent yet.
struct Planned {
    /// The write's index in the history.
    serial: usize,
    /// The operation that sends the write alone.
    operation: &'static str,
    request: Value,
    in_batch: Value,
}

pub(super) async fn step(sdk: &mut Sdk<'_>, table: &'static str, ttl: Option<Duration>) {
    let keys = tables::some_of(tables::keys(), &mut sdk.dice);
    match sdk.dice.below(10) {
        0 => _ = get(sdk, table, &keys).await,
        1..3 => {
            let writes = Vec::from_iter(keys.iter().map(|key| plan(sdk, table, key, ttl)));
            write_batch(sdk, table, &writes).await;
        }
        3..5 => {
            let writes = Vec::from_iter(keys.iter().map(|key| plan(sdk, table, key, ttl)));
            let actions = writes.iter().map(|write| json!({write.operation.trim_end_matches("Item"): write.request}));
            let request = json!({"TransactItems": Value::from_iter(actions)});
            let (span, _) = sdk.access(table, "TransactWriteItems", &request).await;
            for write in &writes {
                end(sdk.cluster, write, span);
            }
        }
        _ => {
            let write = plan(sdk, table, &keys[0], ttl);
            let (span, _) = sdk.access(table, write.operation, &write.request).await;
            end(sdk.cluster, &write, span);
        }
    }
}

fn plan(sdk: &mut Sdk<'_>, table: &'static str, key: &Value, ttl: Option<Duration>) -> Planned {
    let serial = sdk.cluster.history.borrow().item_writes.len();
    let mut item = Value::Null;
    let planned = if sdk.dice.one_in(6) {
        tables::note_records(sdk.cluster, table, key);
        let request = json!({"TableName": table, "Key": key});
        Planned { serial, operation: "DeleteItem", request, in_batch: json!({"DeleteRequest": {"Key": key}}) }
    } else {
        item = draw_item(sdk, key, serial, ttl);
        tables::note_records(sdk.cluster, table, &item);
        let in_batch = json!({"PutRequest": {"Item": item}});
        if sdk.dice.one_in(2) {
            Planned { serial, operation: "PutItem", request: json!({"TableName": table, "Item": item}), in_batch }
        } else {
            Planned { serial, operation: "UpdateItem", request: update_to(table, &item), in_batch }
        }
    };
    begin(sdk.cluster, table, key, item);
    planned
}

fn begin(cluster: &Cluster, table: &'static str, key: &Value, item: Value) {
    let span = Span::begin(cluster.now());
    cluster.history.borrow_mut().item_writes.push(ItemWrite { table, key: key.clone(), item, span, seen: NEVER });
}

/// Gives an item of [`GOODS`] this colour, and each grade in turn.
pub(super) async fn move_back_and_forth(sdk: &mut Sdk<'_>, colour: &str) {
    let key = sdk.dice.pick(&tables::keys()).clone();
    for grade in INDEX_KEYS.iter().cycle().skip(sdk.dice.below(2) as usize).take(3) {
        let serial = sdk.cluster.history.borrow().item_writes.len();
        let mut item = draw_item(sdk, &key, serial, None);
        (item["colour"], item["grade"]) = (json!({"S": colour}), json!({"S": grade}));
        tables::note_records(sdk.cluster, GOODS, &item);
        let request = update_to(GOODS, &item);
        begin(sdk.cluster, GOODS, &key, item);
        let (span, _) = sdk.access(GOODS, "UpdateItem", &request).await;
        sdk.cluster.history.borrow_mut().item_writes[serial].span = span;
    }
}

fn draw_item(sdk: &mut Sdk<'_>, key: &Value, serial: usize, ttl: Option<Duration>) -> Value {
    let mut item = key.clone();
    item["serial"] = json!({"N": serial.to_string()});
    for attribute in INDEXED {
        if !sdk.dice.one_in(8) {
            item[attribute] = json!({"S": sdk.dice.pick(&INDEX_KEYS)});
        }
    }
    if let Some(ttl) = ttl
        && sdk.dice.one_in(3)
    {
        let expires = (START + sdk.cluster.now()).as_secs() + sdk.dice.below(ttl.as_secs() + 1);
        item["expires"] = json!({"N": expires.to_string()});
    }
    item
}

/// The request `UpdateItem` that turns any item of a key into this one.
fn update_to(table: &str, item: &Value) -> Value {
    let mut values = Map::new();
    let mut set = Vec::new();
    let mut removed = Vec::new();
    for attribute in INDEXED.into_iter().chain(["serial", "expires"]) {
        if let Some(value) = item.get(attribute) {
            values.insert(format!(":{attribute}"), value.clone());
            set.push(format!("{attribute} = :{attribute}"));
        } else {
            removed.push(attribute);
        }
    }
    let mut update = format!("SET {}", set.join(", "));
    if !removed.is_empty() {
        update += &format!(" REMOVE {}", removed.join(", "));
    }
    let key = tables::key_of(item);
    json!({"TableName": table, "Key": key, "UpdateExpression": update, "ExpressionAttributeValues": values})
}

/// A batch is not atomic, so one that fails may have written some items.
async fn write_batch(sdk: &mut Sdk<'_>, table: &str, writes: &[Planned]) {
    let requests = Vec::from_iter(writes.iter().map(|write| &write.in_batch));
    let (span, reply) = sdk.access(table, "BatchWriteItem", &json!({"RequestItems": {table: requests}})).await;
    for write in writes {
        match &reply {
            Some(reply) if !elements(&reply["UnprocessedItems"][table]).contains(&write.in_batch) => {
                end(sdk.cluster, write, span);
            }
            _ => end(sdk.cluster, write, Span { outcome: Outcome::Unknown, ..span }),
        }
    }
}

fn end(cluster: &Cluster, write: &Planned, span: Span) {
    cluster.history.borrow_mut().item_writes[write.serial].span = span;
}

/// Returns false after an error.
pub(super) async fn get(sdk: &mut Sdk<'_>, table: &str, keys: &[Value]) -> bool {
    let request = json!({"RequestItems": {table: {"Keys": keys}}});
    let (span, Some(reply)) = sdk.access(table, "BatchGetItem", &request).await else {
        return false;
    };
    let unprocessed = elements(&reply["UnprocessedKeys"][table]["Keys"]);
    for key in keys.iter().filter(|key| table == GOODS && !unprocessed.contains(key)) {
        let item = elements(&reply["Responses"][table]).iter().find(|item| tables::key_of(item) == *key);
        check_item(sdk.cluster, key, item.unwrap_or(&Value::Null), span);
    }
    unprocessed.is_empty()
}

/// Fails the run if a read of [`GOODS`] has shown a stale, refused or invented item, or `null` for an existing one.
pub(super) fn check_item(cluster: &Cluster, key: &Value, item: &Value, read: Span) {
    let readable = readable(cluster, key, read);
    if !readable.contains(item) {
        cluster.fail(format!("the read of {read:?} has shown {item} at {key}, not one of {}", json!(readable)));
    }
    if !item.is_null()
        && let Some(write) = cluster.history.borrow_mut().item_writes.iter_mut().find(|write| write.item == *item)
    {
        write.seen = write.seen.min(read.ended);
    }
}

/// The items that a read of [`GOODS`] may show at a key, with `null` for none.
pub(super) fn readable(cluster: &Cluster, key: &Value, read: Span) -> Vec<Value> {
    let history = cluster.history.borrow();
    let writes = history.item_writes.iter().filter(|write| write.table == GOODS && write.key == *key);
    let mut revisions =
        history.metadata.iter().flat_map(|(_, metadata)| &metadata.buckets).filter(|bucket| bucket.name == GOODS);
    let has_ttl = revisions.any(|bucket| bucket.table.as_ref().is_some_and(|schema| schema.ttl.is_some()));
    readable_items(&Vec::from_iter(writes), read, history.rollback, has_ttl)
}

/// Empty unless the value is an array.
pub(super) fn elements(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}
