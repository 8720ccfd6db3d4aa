//! The tables of the random mix. All keys are strings, and have few values, so that clients collide.

use cartwheel::bucket::Bucket;
use cartwheel_dynamodb::{entry_keys, item_key};
use cartwheel_items::decode_item;
use serde_json::{Value, json};

use super::sdk::Sdk;
use crate::clients::cluster::Cluster;
use crate::dice::Dice;
use crate::history::BucketKey;

/// The table with indexes whose reads are compared with its writes.
pub(super) const GOODS: &str = "goods";

/// The table with indexes that operators truncate and delete, in one run of three.
pub(super) const DRAFTS: &str = "drafts";

/// The table of lists, without indexes.
pub(super) const LISTS: &str = "lists";

/// The table with indexes through which jobs pass, in one run of three.
pub(super) const JOBS: &str = "jobs";

/// The table with indexes and a stream, in the runs with histories.
pub(super) const EVENTS: &str = "events";

pub(super) const PARTITION_KEYS: [&str; 2] = ["p", "p/q"];
const SORT_KEYS: [&str; 3] = ["a", "ab", "b"];

/// The values of the attributes `colour`, `grade` and `shape`.
pub(super) const INDEX_KEYS: [&str; 2] = ["x", "y"];

/// A name, and the attributes of a key.
pub(super) type IndexDefinition = (&'static str, &'static [&'static str]);

pub(super) const BY_COLOUR: IndexDefinition = ("by-colour", &["colour", "grade"]);
pub(super) const BY_SHAPE: IndexDefinition = ("by-shape", &["shape"]);
pub(super) const BY_GRADE: IndexDefinition = ("by-grade", &["pk", "grade"]);

/// The request `CreateTable` for a table with the key (`pk`, `sk`), the global index `by-colour` on (`colour`,
/// `grade`), and the local index `by-grade`. All these attributes are strings.
pub fn table_definition(table: &str) -> Value {
    let mut request = without_indexes(table);
    request["AttributeDefinitions"] = attribute_definitions(&["pk", "sk", "colour", "grade"]);
    request["GlobalSecondaryIndexes"] = json!([index_definition(BY_COLOUR)]);
    request["LocalSecondaryIndexes"] = json!([index_definition(BY_GRADE)]);
    request
}

fn without_indexes(table: &str) -> Value {
    json!({
        "TableName": table,
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": key_schema(&["pk", "sk"]),
        "AttributeDefinitions": attribute_definitions(&["pk", "sk"]),
    })
}

pub(super) fn attribute_definitions(names: &[&str]) -> Value {
    names.iter().map(|name| json!({"AttributeName": name, "AttributeType": "S"})).collect()
}

pub(super) fn index_definition((name, key): IndexDefinition) -> Value {
    json!({"IndexName": name, "KeySchema": key_schema(key), "Projection": {"ProjectionType": "ALL"}})
}

fn key_schema(names: &[&str]) -> Value {
    names.iter().zip(["HASH", "RANGE"]).map(|(name, role)| json!({"AttributeName": name, "KeyType": role})).collect()
}

pub(super) fn any_indexed(sdk: &mut Sdk<'_>) -> &'static str {
    if Dice::new(sdk.cluster.seed, DRAFTS).one_in(3) && sdk.dice.one_in(2) { DRAFTS } else { GOODS }
}

/// The buckets of all tables, in the newest layout.
pub(super) fn all(cluster: &Cluster) -> Vec<Bucket> {
    let history = cluster.history.borrow();
    let buckets = history.metadata.last().into_iter().flat_map(|(_, metadata)| &metadata.buckets);
    buckets.filter(|bucket| bucket.table.is_some() && !bucket.is_deleted()).cloned().collect()
}

pub(super) fn find(cluster: &Cluster, table: &str) -> Option<Bucket> {
    all(cluster).into_iter().find(|bucket| bucket.name == table)
}

/// Returns whether the table exists. A rollback may undo its creation.
pub(super) async fn provide(sdk: &mut Sdk<'_>, table: &'static str) -> bool {
    if sdk.cluster.history.borrow().has_bucket(table) {
        return true;
    }
    let request = if table == LISTS { without_indexes(table) } else { table_definition(table) };
    let is_created = sdk.call("CreateTable", &request).await.is_ok();
    if is_created && table != DRAFTS {
        sdk.cluster.history.borrow_mut().lasting_tables.insert(table);
    }
    is_created
}

/// The primary keys of the items of a table with indexes.
pub(super) fn keys() -> Vec<Value> {
    PARTITION_KEYS.iter().flat_map(|pk| SORT_KEYS.map(|sk| json!({"pk": {"S": pk}, "sk": {"S": sk}}))).collect()
}

pub(super) fn key_of(item: &Value) -> Value {
    json!({"pk": item["pk"], "sk": item["sk"]})
}

/// One to three of at least three choices, in a random order.
pub(super) fn some_of<T>(mut choices: Vec<T>, dice: &mut Dice) -> Vec<T> {
    (0..dice.between(1, 4)).map(|_| choices.remove(dice.below(choices.len() as u64) as usize)).collect()
}

/// Makes the records of an item and its entries known to the faults of disks, the prober and the check of tombstone GC.
pub(super) fn note_records(cluster: &Cluster, table: &str, item: &Value) {
    if let Some(bucket) = find(cluster, table)
        && let Some(schema) = &bucket.table
        && let Ok(item) = decode_item(item.to_string().as_bytes())
        && let Some(key) = item_key(schema, &item)
    {
        let known = &mut cluster.history.borrow_mut().partitioned_keys;
        known.insert(BucketKey::new(table, &String::from_utf8_lossy(&key)));
        for entry in entry_keys(schema, &key, &item) {
            known.insert(BucketKey::new(&bucket.indexes_name(), &String::from_utf8_lossy(&entry)));
        }
    }
}
