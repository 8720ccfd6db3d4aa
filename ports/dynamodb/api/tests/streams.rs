//! Streams and continuous backups.

use serde_json::{Value, json};

use super::fixture::*;

const BOTH: &str = "NEW_AND_OLD_IMAGES";

/// Returns the ARN of the latest stream.
fn switch(table: &Fixture, view: Option<&str>) -> Value {
    let request = json!({"StreamSpecification": {"StreamEnabled": view.is_some(), "StreamViewType": view}});
    table.call("UpdateTable", request).unwrap()["TableDescription"]["LatestStreamArn"].take()
}

fn describe(table: &Fixture, arn: &Value) -> Value {
    table.call("DescribeStream", json!({"StreamArn": arn})).unwrap()["StreamDescription"].take()
}

fn iterator(table: &Fixture, arn: &Value, kind: &str, number: &Value) -> Reply {
    let shard = &describe(table, arn)["Shards"][0]["ShardId"];
    let request = json!({"StreamArn": arn, "ShardId": shard, "ShardIteratorType": kind, "SequenceNumber": number});
    Ok(table.call("GetShardIterator", request)?["ShardIterator"].take())
}

/// Reads one page, and moves the iterator.
fn next(table: &Fixture, iterator: &mut Value, limit: u32) -> Vec<Value> {
    let mut page = table.call("GetRecords", json!({"ShardIterator": iterator, "Limit": limit})).unwrap();
    *iterator = page["NextShardIterator"].take();
    page["Records"].as_array().unwrap().clone()
}

fn all(table: &Fixture, arn: &Value) -> Vec<Value> {
    next(table, &mut iterator(table, arn, "TRIM_HORIZON", &Value::Null).unwrap(), 1000)
}

fn put_each(table: &Fixture, numbers: &[u8]) {
    for number in numbers {
        table.put(json!({"n": number})).unwrap();
    }
}

fn numbers(records: &[Value]) -> Vec<u8> {
    records.iter().map(|record| record["dynamodb"]["NewImage"]["n"]["N"].as_str().unwrap().parse().unwrap()).collect()
}

fn recover(table: &Fixture, is_enabled: bool, days: Option<u8>) -> Reply {
    let specification = json!({"PointInTimeRecoveryEnabled": is_enabled, "RecoveryPeriodInDays": days});
    let mut reply =
        table.call("UpdateContinuousBackups", json!({"PointInTimeRecoverySpecification": specification}))?;
    Ok(reply["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"].take())
}

#[test]
fn each_view_type_has_its_images() {
    for (view, has_old, has_new) in
        [("KEYS_ONLY", false, false), ("OLD_IMAGE", true, false), ("NEW_IMAGE", false, true), (BOTH, true, true)]
    {
        let table = Fixture::new();
        let arn = switch(&table, Some(view));
        put_each(&table, &[1, 2]);
        table.call("DeleteItem", json!({})).unwrap();
        let records = all(&table, &arn);
        assert_eq!(records.len(), 3);
        let image = |number: Option<u8>, is_shown| json!(number.filter(|_| is_shown).map(|n| item(json!({"n": n}))));
        let changes = [("INSERT", None, Some(1)), ("MODIFY", Some(1), Some(2)), ("REMOVE", Some(2), None)];
        for (record, (name, old, new)) in records.iter().zip(changes) {
            let data = &record["dynamodb"];
            assert_eq!([&record["eventName"], &data["StreamViewType"]], [name, view]);
            assert_eq!(data["Keys"], item(json!({})));
            assert_eq!([&data["OldImage"], &data["NewImage"]], [&image(old, has_old), &image(new, has_new)]);
        }
    }
}

#[test]
fn equal_images_are_no_record_and_only_an_expiry_has_an_identity() {
    let table = Fixture::new();
    let arn = switch(&table, Some(BOTH));
    put_each(&table, &[1, 1, 1]);
    table.0.expire_items();
    let mut position = iterator(&table, &arn, "TRIM_HORIZON", &Value::Null).unwrap();
    assert_eq!(next(&table, &mut position, 1)[0]["userIdentity"], Value::Null);
    assert_eq!(next(&table, &mut position, 1)[0]["userIdentity"]["Type"], "Service");
}

#[test]
fn an_iterator_begins_at_or_after_a_record_or_at_the_start_of_the_shard() {
    let table = Fixture::new();
    let arn = switch(&table, Some(BOTH));
    put_each(&table, &[1, 2, 3]);
    let second = &all(&table, &arn)[1]["dynamodb"]["SequenceNumber"];
    let start = &describe(&table, &arn)["Shards"][0]["SequenceNumberRange"]["StartingSequenceNumber"];
    for (kind, number, expected) in [
        ("AT_SEQUENCE_NUMBER", second, &[2, 3][..]),
        ("AFTER_SEQUENCE_NUMBER", second, &[3]),
        ("AT_SEQUENCE_NUMBER", start, &[1, 2, 3]),
        ("AFTER_SEQUENCE_NUMBER", start, &[1, 2, 3]),
        ("LATEST", &Value::Null, &[]),
    ] {
        assert_eq!(numbers(&next(&table, &mut iterator(&table, &arn, kind, number).unwrap(), 1000)), expected);
    }
    for number in [json!("1000000000000999000000100"), json!("1é0000000000099900000100"), Value::Null] {
        assert_refused(iterator(&table, &arn, "AT_SEQUENCE_NUMBER", &number), "ValidationException");
    }
}

#[test]
fn the_first_empty_page_waits_for_acknowledged_writes_and_an_idle_consumer_writes_nothing() {
    let table = Fixture::new();
    let mut position = iterator(&table, &switch(&table, Some(BOTH)), "LATEST", &Value::Null).unwrap();
    for number in [1, 2] {
        put_each(&table, &[number]);
        assert_eq!(numbers(&next(&table, &mut position, 1000)), [number]);
    }
    assert!(next(&table, &mut position, 1000).is_empty());
    let segments = table.0.segments();
    for _ in 0..3 {
        assert!(next(&table, &mut position, 1000).is_empty());
    }
    assert_eq!(table.0.segments(), segments);
}

#[test]
fn a_stream_has_only_the_changes_between_its_start_and_its_end() {
    let table = Fixture::new();
    recover(&table, true, None).unwrap();
    put_each(&table, &[1]);
    let arn = switch(&table, Some(BOTH));
    put_each(&table, &[2, 3]);
    assert_eq!(switch(&table, None), arn);
    put_each(&table, &[4]);
    recover(&table, true, None).unwrap();
    let mut position = iterator(&table, &arn, "TRIM_HORIZON", &Value::Null).unwrap();
    assert_eq!((numbers(&next(&table, &mut position, 1000)), position), (vec![2, 3], Value::Null));
    assert_eq!(describe(&table, &arn)["StreamStatus"], "DISABLED");
    assert_eq!(table.call("DescribeTable", json!({})).unwrap()["Table"]["StreamSpecification"], Value::Null);

    let successor = switch(&table, Some(BOTH));
    put_each(&table, &[5]);
    assert_eq!(numbers(&all(&table, &successor)), [5]);
    assert_eq!(numbers(&all(&table, &arn)), [2, 3]);
}

#[test]
fn a_consumer_behind_the_retention_gets_an_error_and_can_go_on_at_the_horizon() {
    let table = Fixture::new();
    let arn = switch(&table, Some(BOTH));
    let behind = iterator(&table, &arn, "LATEST", &Value::Null).unwrap();
    put_each(&table, &[1]);
    let number = &all(&table, &arn)[0]["dynamodb"]["SequenceNumber"];
    table.0.drop_segments();
    put_each(&table, &[2]);
    assert_refused(table.call("GetRecords", json!({"ShardIterator": behind})), "TrimmedDataAccessException");
    assert_refused(iterator(&table, &arn, "AT_SEQUENCE_NUMBER", number), "TrimmedDataAccessException");
    assert_eq!(numbers(&all(&table, &arn)), [2]);
}

#[test]
fn streams_are_listed_in_pages_and_a_shard_has_no_children() {
    let table = Fixture::new();
    let arn = switch(&table, Some(BOTH));
    assert_eq!(arn, "arn:aws:dynamodb:us-east-1:000000000000:table/things/stream/1970-01-01T00:00:00.000");
    let more = json!({
        "TableName": "a-b",
        "AttributeDefinitions": definitions(&["p"]),
        "BillingMode": "PAY_PER_REQUEST",
        "StreamSpecification": {"StreamEnabled": true, "StreamViewType": BOTH},
    });
    let first = &table.call("CreateTable", merged(index("", &["p"]), more)).unwrap()["TableDescription"];
    let list =
        |after| table.call("ListStreams", json!({"TableName": null, "Limit": 1, "ExclusiveStartStreamArn": after}));
    assert_eq!(list(None).unwrap()["LastEvaluatedStreamArn"], first["LatestStreamArn"]);
    let last = list(Some(&first["LatestStreamArn"])).unwrap();
    assert_eq!([&last["Streams"][0]["StreamArn"], &last["LastEvaluatedStreamArn"]], [&arn, &Value::Null]);

    let shard = &describe(&table, &arn)["Shards"][0]["ShardId"];
    for more in [json!({"ExclusiveStartShardId": shard}), json!({"ShardFilter": {"Type": "CHILD_SHARDS"}})] {
        let reply = table.call("DescribeStream", merged(json!({"StreamArn": arn}), more)).unwrap();
        assert_eq!(reply["StreamDescription"]["Shards"], json!([]));
    }
}

#[test]
fn a_stream_needs_a_view_type_and_is_enabled_only_once() {
    let table = Fixture::new();
    let enable = |view| json!({"StreamSpecification": {"StreamEnabled": true, "StreamViewType": view}});
    assert_refused(table.call("UpdateTable", enable(None)), "StreamViewType must be specified");
    assert_refused(table.call("UpdateTable", enable(Some("ALL"))), "enum value set");
    switch(&table, Some(BOTH));
    assert_refused(table.call("UpdateTable", enable(Some(BOTH))), "already has an enabled stream");
}

#[test]
fn recovery_and_a_stream_are_switched_independently() {
    let table = Fixture::new();
    let arn = switch(&table, Some(BOTH));
    put_each(&table, &[1]);
    let described = table.call("DescribeContinuousBackups", json!({})).unwrap();
    let off = json!({"PointInTimeRecoveryStatus": "DISABLED"});
    assert_eq!(described["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"], off);
    for (days, expected) in [(None, 35), (Some(1), 1)] {
        assert_eq!(recover(&table, true, days).unwrap()["RecoveryPeriodInDays"], expected);
    }
    assert_refused(recover(&table, true, Some(36)), "less than or equal to 35");
    assert_eq!(recover(&table, false, None), Ok(off));
    assert_eq!(numbers(&all(&table, &arn)), [1]);
}

#[test]
fn the_refusal_of_a_restore_has_the_command() {
    let request = json!({"SourceTableName": "things", "TargetTableName": "copy"});
    let command = "cartwheel restore --bucket things --at TIME --as copy";
    assert_refused(Fixture::new().call("RestoreTableToPointInTime", request), command);
}

#[test]
fn a_page_ends_at_a_megabyte_and_the_next_one_goes_on_there() {
    let table = Fixture::new();
    let arn = switch(&table, Some("NEW_IMAGE"));
    for number in 1..=7 {
        table.put(json!({"n": number, "text": "x".repeat(300_000)})).unwrap();
    }
    let mut iterator = iterator(&table, &arn, "TRIM_HORIZON", &Value::Null).unwrap();
    let pages = [(); 4].map(|()| numbers(&next(&table, &mut iterator, 1000)));
    assert_eq!(pages, [vec![1, 2, 3], vec![4, 5, 6], vec![7], vec![]]);
}

const HOUR_MS: u64 = 3_600_000;

/// The records of a shard from an iterator with these members, and whether the shard has ended.
fn read_shard(table: &Fixture, arn: &Value, shard: &Value, position: Value) -> (Vec<u8>, bool) {
    let request = merged(json!({"StreamArn": arn, "ShardId": shard["ShardId"]}), position);
    let mut iterator = table.call("GetShardIterator", request).unwrap()["ShardIterator"].take();
    let mut all = Vec::new();
    for _ in 0..5 {
        if !iterator.is_null() {
            all.extend(numbers(&next(table, &mut iterator, 2)));
        }
    }
    (all, iterator.is_null())
}

fn put_at(table: &Fixture, hours: u64, numbers: &[u8]) {
    table.0.now_ms.set(hours * HOUR_MS);
    put_each(table, numbers);
}

#[test]
fn a_shard_ends_after_four_hours_and_its_child_has_the_later_records() {
    let table = Fixture::new();
    let arn = switch(&table, Some(BOTH));
    put_at(&table, 1, &[1, 2, 3]);
    put_at(&table, 4, &[4]);
    put_at(&table, 13, &[5]);
    let shards = describe(&table, &arn)["Shards"].take();
    let shards = shards.as_array().unwrap();
    let horizon = || json!({"ShardIteratorType": "TRIM_HORIZON"});
    let read = Vec::from_iter(shards.iter().map(|shard| read_shard(&table, &arn, shard, horizon())));
    assert_eq!(read, [(vec![1, 2, 3], true), (vec![4], true), (vec![], true), (vec![5], false)]);
    for pair in shards.windows(2) {
        assert_eq!(pair[1]["ParentShardId"], pair[0]["ShardId"]);
        let number = |shard: &Value, end| shard["SequenceNumberRange"][end].as_str().unwrap().parse::<u128>().unwrap();
        assert!(number(&pair[0], "EndingSequenceNumber") < number(&pair[1], "StartingSequenceNumber"));
    }
    for (end, expected) in [("StartingSequenceNumber", vec![4]), ("EndingSequenceNumber", vec![])] {
        let number = &shards[1]["SequenceNumberRange"][end];
        let after = json!({"ShardIteratorType": "AFTER_SEQUENCE_NUMBER", "SequenceNumber": number});
        assert_eq!(read_shard(&table, &arn, &shards[1], after), (expected, true));
    }
    let filter = json!({"StreamArn": arn, "ShardFilter": {"Type": "CHILD_SHARDS", "ShardId": shards[1]["ShardId"]}});
    assert_eq!(table.call("DescribeStream", filter).unwrap()["StreamDescription"]["Shards"], json!([shards[2]]));
    let page = table.call("DescribeStream", json!({"StreamArn": arn, "Limit": 2})).unwrap();
    assert_eq!(page["StreamDescription"]["LastEvaluatedShardId"], shards[1]["ShardId"]);

    // After a quiet day the old shards are gone, and a consumer finds an open one.
    put_at(&table, 60, &[6]);
    let later = describe(&table, &arn)["Shards"].take();
    assert!(later[0]["ShardId"].as_str() > shards[3]["ShardId"].as_str());
    assert_eq!(read_shard(&table, &arn, later.as_array().unwrap().last().unwrap(), horizon()), (vec![6], false));
}

#[test]
fn an_iterator_begins_at_a_timestamp() {
    let table = Fixture::new();
    let arn = switch(&table, Some(BOTH));
    put_at(&table, 1, &[1]);
    put_at(&table, 2, &[2]);
    let shard = &describe(&table, &arn)["Shards"][0];
    for (seconds, expected) in [(json!(3600), vec![1, 2]), (json!(3600.001), vec![2]), (json!(9000), vec![])] {
        let position = json!({"ShardIteratorType": "AT_TIMESTAMP", "Timestamp": seconds});
        assert_eq!(read_shard(&table, &arn, shard, position).0, expected);
    }
    assert_refused(iterator(&table, &arn, "AT_TIMESTAMP", &Value::Null), "Timestamp must be specified");
}

#[test]
fn a_replaced_stream_stays_readable_for_a_day() {
    let table = Fixture::new();
    let first = switch(&table, Some(BOTH));
    put_at(&table, 1, &[1]);
    switch(&table, None);
    let second = switch(&table, Some(BOTH));
    put_at(&table, 2, &[2]);
    assert_eq!([numbers(&all(&table, &first)), numbers(&all(&table, &second))], [[1], [2]]);
    let listed = || table.call("ListStreams", json!({})).unwrap()["Streams"].as_array().unwrap().len();
    assert_eq!(listed(), 2);
    table.0.now_ms.set(26 * HOUR_MS);
    assert_eq!(listed(), 1);
    assert_refused(table.call("DescribeStream", json!({"StreamArn": first})), "ResourceNotFoundException");
}
