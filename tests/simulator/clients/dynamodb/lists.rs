//! Appends to lists, for `checker/serializable.rs`. An append that is applied twice shows in every later read.

use std::cell::Cell;

use futures::future::{join, join_all};
use serde_json::{Value, json};

use super::items::elements;
use super::sdk::Sdk;
use super::tables::{self, LISTS};
use crate::clients::cluster::Cluster;
use crate::dice::Dice;
use crate::history::{ListTransaction, Span};
use crate::time::secs;

pub(super) const KEYS: [&str; 3] = ["item-a", "item-b", "item-c"];

pub(super) const HOT_KEY: &str = "item-hot";

/// More than a record keeps of the outcomes of its writes.
const PADDING_LEN: usize = 4100;

type Reads = Vec<(String, Vec<u64>)>;

pub(super) async fn step(sdk: &mut Sdk<'_>) {
    let keys = tables::some_of(KEYS.to_vec(), &mut sdk.dice);
    for key in &keys {
        tables::note_records(sdk.cluster, LISTS, &address(key)["Key"]);
    }
    match sdk.dice.below(6) {
        0 => _ = read(sdk, &keys).await,
        1..3 => append(sdk, &keys[..1], Vec::new()).await,
        3 => append(sdk, &keys, Vec::new()).await,
        _ => {
            if let Some(reads) = read(sdk, &keys).await {
                let appends = sdk.dice.between(1, keys.len() as u64 + 1) as usize;
                append(sdk, &keys[..appends], reads).await;
            }
        }
    }
}

/// Appends with a retry that follows more writes of the item than its record has dedup entries.
pub(super) async fn step_on_hot_item(cluster: &Cluster) {
    tables::note_records(cluster, LISTS, &address(HOT_KEY)["Key"]);
    let mut increment = address(HOT_KEY);
    increment["UpdateExpression"] = json!("ADD hits :one");
    increment["ExpressionAttributeValues"] = json!({":one": {"N": "1"}});
    increment["ReturnValues"] = json!("UPDATED_NEW");
    let writes = Cell::new(0);
    let writers = (0..24).map(async |_| {
        let mut sdk = Sdk::new(cluster);
        // No retries, after which the record would keep more entries.
        for _ in 0..16 {
            let mut call = sdk.prepare("UpdateItem", &increment);
            if sdk.attempt_anywhere(&mut call).await.is_ok() {
                writes.set(writes.get() + 1);
            }
        }
    });
    let mut sdk = Sdk::with_late_retries(cluster, secs(3));
    let _ = join(append(&mut sdk, &[HOT_KEY], Vec::new()), tokio::time::timeout(secs(3), join_all(writers))).await;
    if writes.get() > 300 {
        cluster.happened("a retry on a hot DynamoDB item");
    }
}

fn address(key: &str) -> Value {
    json!({"TableName": LISTS, "Key": {"pk": {"S": key}, "sk": {"S": "list"}}})
}

/// `None` after an error.
pub(super) async fn read(sdk: &mut Sdk<'_>, keys: &[&str]) -> Option<Reads> {
    let (span, responses) = if let [key] = keys {
        let (span, reply) = sdk.access(LISTS, "GetItem", &address(key)).await;
        (span, json!([reply?]))
    } else {
        let gets = Value::from_iter(keys.iter().map(|key| json!({"Get": address(key)})));
        let (span, reply) = sdk.access(LISTS, "TransactGetItems", &json!({"TransactItems": gets})).await;
        (span, reply?["Responses"].take())
    };
    let mut reads = Vec::new();
    for (position, key) in keys.iter().enumerate() {
        reads.push((key.to_string(), list_of(&responses[position]["Item"])));
    }
    record(sdk.cluster, span, reads.clone(), &[]);
    Some(reads)
}

/// Appends an element to some lists, if no list of `reads` has changed. `reads` is empty, or begins with `keys`.
async fn append(sdk: &mut Sdk<'_>, keys: &[&str], reads: Reads) {
    let element = record(sdk.cluster, Span::begin(sdk.cluster.now()), reads.clone(), keys);
    let mut actions = Vec::new();
    for (position, key) in keys.iter().enumerate() {
        let mut update = reads.get(position).map_or_else(|| address(key), if_unchanged);
        update["UpdateExpression"] = json!("SET numbers = list_append(if_not_exists(numbers, :none), :new)");
        update["ExpressionAttributeValues"][":none"] = encoded(&[]);
        update["ExpressionAttributeValues"][":new"] = encoded(&[element as u64]);
        actions.push(json!({"Update": update}));
    }
    actions.extend(reads.iter().skip(keys.len()).map(|read| json!({"ConditionCheck": if_unchanged(read)})));
    let (operation, mut request) = match &actions[..] {
        [only] => ("UpdateItem", only["Update"].clone()),
        _ => ("TransactWriteItems", json!({"TransactItems": actions})),
    };
    if actions.len() > 1 && sdk.dice.one_in(2) {
        request["ClientRequestToken"] = json!(format!("append-{element}"));
    }
    let returns_list = actions.len() == 1 && sdk.dice.one_in(2);
    if returns_list {
        request["ReturnValues"] = json!("ALL_OLD");
        if Dice::new(sdk.cluster.seed, "large items").one_in(2) {
            let expression = request["UpdateExpression"].as_str().unwrap_or_default();
            request["UpdateExpression"] = json!(format!("{expression}, padding = :padding"));
            request["ExpressionAttributeValues"][":padding"] = json!({"S": "x".repeat(PADDING_LEN)});
        }
    }
    let (span, reply) = sdk.access(LISTS, operation, &request).await;
    let mut history = sdk.cluster.history.borrow_mut();
    history.list_transactions[element].span = span;
    if let Some(reply) = reply {
        history.happened(if actions.len() > 1 { "an append by TransactWriteItems" } else { "an append by UpdateItem" });
        if reads.iter().any(|(_, list)| !list.is_empty()) {
            history.happened("a conditional append to a DynamoDB item");
        }
        if returns_list {
            history.list_transactions[element].reads.push((keys[0].to_owned(), list_of(&reply["Attributes"])));
        }
    }
}

fn if_unchanged((key, list): &(String, Vec<u64>)) -> Value {
    let mut request = address(key);
    if list.is_empty() {
        request["ConditionExpression"] = json!("attribute_not_exists(numbers)");
    } else {
        request["ConditionExpression"] = json!("numbers = :old");
        request["ExpressionAttributeValues"] = json!({":old": encoded(list)});
    }
    request
}

/// Returns the transaction's element.
fn record(cluster: &Cluster, span: Span, reads: Reads, appends_to: &[&str]) -> usize {
    let appends_to = appends_to.iter().map(ToString::to_string).collect();
    let history = &mut cluster.history.borrow_mut().list_transactions;
    history.push(ListTransaction { span, reads, appends_to, element: history.len() as u64 });
    history.len() - 1
}

fn encoded(list: &[u64]) -> Value {
    json!({"L": Value::from_iter(list.iter().map(|element| json!({"N": element.to_string()})))})
}

/// A value that is no number becomes an element that no transaction has.
fn list_of(item: &Value) -> Vec<u64> {
    let number = |element: &Value| element["N"].as_str().unwrap_or_default().parse().unwrap_or(u64::MAX);
    elements(&item["numbers"]["L"]).iter().map(number).collect()
}
