//! A consumer of a table's stream that writes an item of its own, so each read of the stream has one right answer.

use std::time::Duration;

use cartwheel::message::client::HistoryClose;
use cartwheel::table::TableStream;
use serde_json::{Value, json};

use super::items::elements;
use super::sdk::{Failure, Sdk};
use super::tables::{self, EVENTS};
use crate::clients::cluster::Cluster;
use crate::clients::histories::connect;
use crate::clients::work::RetryPolicy;
use crate::time::millis;

pub(in crate::clients) async fn consume_stream(cluster: Cluster, until: Duration) {
    let sdk = &mut Sdk::unreliable(&cluster, RetryPolicy::Patient);
    while cluster.now() < until {
        cluster.sleep(millis(sdk.dice.between(100, 800))).await;
        if !tables::provide(sdk, EVENTS).await {
            continue;
        }
        match enabled_stream(&cluster) {
            None => switch(sdk, json!({"StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES"})).await,
            Some(stream) => _ = write_and_read(sdk, stream).await,
        }
    }
}

fn enabled_stream(cluster: &Cluster) -> Option<TableStream> {
    tables::find(cluster, EVENTS)?.table?.stream.filter(TableStream::is_enabled)
}

async fn switch(sdk: &mut Sdk<'_>, specification: Value) {
    let _ = sdk.call("UpdateTable", &json!({"TableName": EVENTS, "StreamSpecification": specification})).await;
}

/// Ends at the first error of a write, which leaves the item's changes unknown.
async fn write_and_read(sdk: &mut Sdk<'_>, stream: TableStream) -> Option<()> {
    let cluster = sdk.cluster;
    // Before its history has begun, a stream may lack the writes of a member that has missed the `UpdateTable`.
    let client = connect(cluster, &mut sdk.dice).await?;
    let closed = client.ask(&HistoryClose { buckets: vec![EVENTS.to_owned()], backed_up_ms: 0 }).await.ok()?;
    closed.histories[0].earliest_ms?;
    let iterator = latest_iterator(sdk, stream).await?;

    let key = format!("event-{}", cluster.history.borrow_mut().next_client());
    let item = |colour: &str| json!({"pk": {"S": key}, "sk": {"S": "a"}, "colour": {"S": colour}, "grade": {"S": "x"}});
    // The second put leaves the item as it was, and so has no record.
    for colour in ["x", "x", "y"] {
        tables::note_records(cluster, EVENTS, &item(colour));
        sdk.access(EVENTS, "PutItem", &json!({"TableName": EVENTS, "Item": item(colour)})).await.1?;
    }
    sdk.access(EVENTS, "DeleteItem", &json!({"TableName": EVENTS, "Key": tables::key_of(&item("y"))})).await.1?;
    let expected = json!([["INSERT", null, item("x")], ["MODIFY", item("x"), item("y")], ["REMOVE", item("y"), null]]);

    let found = match read(sdk, iterator, &key).await {
        Err(failure) if failure.is_retried() => return None,
        found => found,
    };
    if found.as_ref().is_ok_and(|found| *found == expected) {
        cluster.happened("the records of a DynamoDB stream");
    } else {
        // The simulator sees a new layout a little later than a node.
        cluster.sleep(millis(200)).await;
        if enabled_stream(cluster) == Some(stream) && cluster.history.borrow().rollback.is_none() {
            cluster.fail(format!("the stream of {EVENTS} has {found:?}, not {expected}"));
        }
    }
    if sdk.dice.one_in(6) {
        switch(sdk, json!({"StreamEnabled": false})).await;
    }
    Some(())
}

/// `None` after an error, or if the node describes another stream.
async fn latest_iterator(sdk: &mut Sdk<'_>, stream: TableStream) -> Option<Value> {
    let table = sdk.call("DescribeTable", &json!({"TableName": EVENTS})).await.ok()?;
    let arn = &table["Table"]["LatestStreamArn"];
    let described = sdk.call("DescribeStream", &json!({"StreamArn": arn})).await.ok()?["StreamDescription"].take();
    if described["CreationRequestDateTime"] != json!(stream.created_ms as f64 / 1000.0) {
        return None;
    }
    let request =
        json!({"StreamArn": arn, "ShardId": described["Shards"][0]["ShardId"], "ShardIteratorType": "LATEST"});
    Some(sdk.call("GetShardIterator", &request).await.ok()?["ShardIterator"].take())
}

/// The name, the old image and the new image of each record of a partition key, up to the first empty page.
async fn read(sdk: &mut Sdk<'_>, mut iterator: Value, key: &str) -> Result<Value, Failure> {
    let mut found = Vec::new();
    loop {
        let request = json!({"ShardIterator": iterator, "Limit": sdk.dice.pick(&[1, 2, 1000])});
        let mut page = sdk.call("GetRecords", &request).await?;
        for record in elements(&page["Records"]) {
            let data = &record["dynamodb"];
            if data["Keys"]["pk"]["S"] == key {
                found.push(json!([record["eventName"], data["OldImage"], data["NewImage"]]));
            }
        }
        iterator = page["NextShardIterator"].take();
        if elements(&page["Records"]).is_empty() || iterator.is_null() {
            return Ok(found.into());
        }
    }
}
