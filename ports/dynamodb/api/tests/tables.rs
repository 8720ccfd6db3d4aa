//! Tables, indexes, batches and transactions.

use serde_json::{Value, json};

use super::fixture::*;
use crate::settings::Settings;
use crate::{ErrorName, OPERATIONS};

const ARN: &str = "arn:aws:dynamodb:eu-west-1:123456789012:table/things";

fn add_index(table: &Fixture, key: &[&str]) -> Reply {
    let updates = json!([{"Create": index("added", key)}]);
    table.call("UpdateTable", json!({"AttributeDefinitions": definitions(key), "GlobalSecondaryIndexUpdates": updates}))
}

#[test]
fn exactly_the_unsupported_operations_are_refused_by_name() {
    for operation in OPERATIONS {
        let error = Fixture::new().call(operation.name, json!({})).err().unwrap_or_default();
        let refusal = format!("Cartwheel does not support the operation {}", operation.name);
        assert_eq!(!error.to_string().contains(&refusal), operation.is_supported, "{operation:?}");
    }
}

#[test]
fn features_that_would_have_no_effect_are_refused() {
    let table = Fixture::new();
    assert_refused(table.call("UpdateTable", json!({"SSESpecification": {"Enabled": true}})), "encrypted_volume");
    assert_refused(table.call("CreateTable", json!({"VectorIndexes": [{}]})), "vector");
    assert_refused(add_index(&table, &["a", "b", "c"]), "multi-attribute");
}

#[test]
fn an_invalid_name_is_no_missing_table_and_an_arn_is_a_name() {
    let table = Fixture::new();
    for operation in ["GetItem", "DescribeTable"] {
        assert_refused(table.call(operation, json!({"TableName": "a b"})), "ValidationException");
        assert_refused(table.call(operation, json!({"TableName": "a-b"})), "ResourceNotFoundException");
        table.call(operation, json!({"TableName": ARN})).unwrap();
    }
}

#[test]
fn an_on_demand_table_has_a_throughput_of_zero_and_empty_settings() {
    let table = Fixture::new();
    let units = json!({"ReadCapacityUnits": 3, "WriteCapacityUnits": 4});
    for (mode, units, reads) in [("PROVISIONED", units, 3), ("PAY_PER_REQUEST", Value::Null, 0)] {
        let reply = table.call("UpdateTable", json!({"BillingMode": mode, "ProvisionedThroughput": units})).unwrap();
        assert_eq!(reply["TableDescription"]["ProvisionedThroughput"]["ReadCapacityUnits"], reads);
    }
    assert_eq!(Settings::default().encode(), "{}");
}

#[test]
fn a_protected_table_stays_and_tables_are_listed_in_pages() {
    let table = Fixture::new();
    table.call("UpdateTable", json!({"DeletionProtectionEnabled": true})).unwrap();
    assert_refused(table.call("DeleteTable", json!({})), "protected");
    let more =
        json!({"TableName": "a-b", "AttributeDefinitions": definitions(&["p"]), "BillingMode": "PAY_PER_REQUEST"});
    table.call("CreateTable", merged(index("", &["p"]), more)).unwrap();
    let list = |after| table.call("ListTables", json!({"Limit": 1, "ExclusiveStartTableName": after})).unwrap();
    assert_eq!(list(None), json!({"TableNames": ["a-b"], "LastEvaluatedTableName": "a-b"}));
    assert_eq!(list(Some("a-b")), json!({"TableNames": ["things"]}));
}

#[test]
fn an_added_index_adds_its_definitions_and_is_read_after_its_backfill() {
    let table = Fixture::with(json!({"a": 1}));
    let description = &add_index(&table, &["a"]).unwrap()["TableDescription"];
    assert_eq!(description["AttributeDefinitions"], definitions(&["p", "k", "o", "g", "a"]));
    assert_eq!(description["GlobalSecondaryIndexes"][1]["IndexStatus"], "CREATING");
    assert_refused(table.call("Scan", json!({"IndexName": "added"})), "backfilling");
    table.0.end_backfills();
    for (update, count) in [("SET b = :v", 0), ("SET a = :v", 1)] {
        table.update(update, json!("x")).unwrap();
        assert_eq!(table.call("Scan", json!({"IndexName": "added"})).unwrap()["Count"], count);
    }
}

#[test]
fn an_index_key_may_be_missing_but_not_wrong() {
    let table = Fixture::with(json!({}));
    for (value, words) in
        [(json!(1), "mismatch"), (Value::Null, "mismatch"), (json!(""), "empty"), (json!("x".repeat(2049)), "Size")]
    {
        assert_refused(table.put(json!({"g": value})), words);
        assert_refused(table.update("SET g = :v", value), words);
    }
    assert_eq!(table.call("Scan", json!({"IndexName": "global"})).unwrap()["Count"], 0);
    assert_refused(table.call("Scan", json!({"IndexName": "global", "ConsistentRead": true})), "Consistent reads");
}

#[test]
fn a_local_index_fetches_what_it_does_not_project() {
    let table = Fixture::with(json!({"o": "o", "a": 1}));
    let first = |more| table.query(merged(json!({"IndexName": "local"}), more)).unwrap()["Items"][0].take();
    assert_eq!(first(json!({"FilterExpression": "attribute_exists(a)"})), item(json!({"o": "o"})));
    assert_eq!(first(json!({"ProjectionExpression": "a"})), attributes(json!({"a": 1})));
    assert_eq!(first(json!({"Select": "ALL_ATTRIBUTES"})), table.get());
}

#[test]
fn a_start_key_must_be_in_the_range() {
    let table = Fixture::with(json!({}));
    assert_refused(table.query(json!({"ExclusiveStartKey": item(json!({"p": "q"}))})), "outside query boundaries");
    let scan = |segment| json!({"Segment": segment, "TotalSegments": 2, "ExclusiveStartKey": item(json!({}))});
    assert_ne!(table.call("Scan", scan(0)).is_ok(), table.call("Scan", scan(1)).is_ok());
}

#[test]
fn a_time_to_live_is_enabled_at_once_and_only_once() {
    let table = Fixture::new();
    let enable = json!({"TimeToLiveSpecification": {"AttributeName": "t", "Enabled": true}});
    table.call("UpdateTimeToLive", enable.clone()).unwrap();
    let reply = table.call("DescribeTimeToLive", json!({})).unwrap();
    assert_eq!(reply["TimeToLiveDescription"]["TimeToLiveStatus"], "ENABLED");
    assert_refused(table.call("UpdateTimeToLive", enable), "already enabled");
}

#[test]
fn tagging_has_an_empty_reply_and_a_limit() {
    let table = Fixture::new();
    let tag = |key: u8| json!({"ResourceArn": ARN, "Tags": [{"Key": key.to_string(), "Value": ""}]});
    for key in 0..50 {
        assert_eq!(table.call("TagResource", tag(key)), Ok(Value::Null));
    }
    assert_refused(table.call("TagResource", tag(50)), "Too many tags");
}

#[test]
fn a_token_applies_its_transaction_once_and_no_other() {
    let table = Fixture::new();
    let add = |amount| {
        let update = with_expression("UpdateExpression", "ADD a :v", json!(amount));
        table.call("TransactWriteItems", json!({"TransactItems": [{"Update": update}], "ClientRequestToken": "t"}))
    };
    add(1).unwrap();
    add(1).unwrap();
    assert_refused(add(2), "IdempotentParameterMismatchException");
    assert_eq!(table.get(), item(json!({"a": 1})));
}

#[test]
fn failed_items_of_a_batch_are_unprocessed_unless_all_have_failed() {
    let keys = ["a", "b"].map(|sort| item(json!({"k": sort})));
    let puts = keys.clone().map(|key| json!({"PutRequest": {"Item": key}}));
    let gets = |keys: &[Value]| json!({"Keys": keys, "ProjectionExpression": "a"});
    for (operation, all, member, first) in [
        ("BatchWriteItem", json!(puts), "UnprocessedItems", json!(puts[..1])),
        ("BatchGetItem", gets(&keys), "UnprocessedKeys", gets(&keys[..1])),
    ] {
        let table = Fixture::new();
        let call = |failures: &[ErrorName]| {
            table.0.failures.replace(failures.to_vec());
            table.call(operation, json!({"RequestItems": {"things": all}}))
        };
        for error in [ErrorName::Throttling, ErrorName::LimitExceeded, ErrorName::InternalServerError] {
            assert_eq!(call(&[error]).unwrap()[member]["things"], first);
        }
        assert_refused(call(&[ErrorName::Throttling; 2]), "ThrottlingException");
        assert_refused(call(&[ErrorName::InternalServerError, ErrorName::Throttling]), "InternalServerError");
    }
}

#[test]
fn a_table_whose_tags_are_refused_is_not_reported_as_refused() {
    let fixture = Fixture::new();
    fixture.0.failures.replace(vec![ErrorName::LimitExceeded]);
    let table = json!({
        "TableName": "tagged",
        "AttributeDefinitions": definitions(&["p"]),
        "KeySchema": index("", &["p"])["KeySchema"],
        "BillingMode": "PAY_PER_REQUEST",
        "Tags": [{"Key": "team", "Value": "shop"}],
    });
    assert_refused(fixture.call("CreateTable", table), "InternalServerError");
}
