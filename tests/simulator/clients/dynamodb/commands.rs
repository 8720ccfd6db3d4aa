//! The changes of tables under load.

use cartwheel::limits::FEED_RETENTIONS_MS;
use cartwheel::table::TableSchema;
use cartwheel_client::{BucketUpdate, Client, Error};
use serde_json::{Value, json};

use super::items::elements;
use super::sdk::Sdk;
use super::tables::{self, BY_COLOUR, BY_SHAPE, DRAFTS, GOODS, IndexDefinition};
use crate::clients::cluster::Cluster;
use crate::clients::typed_worker::Workload;
use crate::clients::work::RetryPolicy;

/// Sends one command. The workers create a table that is missing.
pub(in crate::clients) async fn change_table(cluster: &Cluster, client: &Client, load: &Workload) {
    let sdk = &mut Sdk::unreliable(cluster, RetryPolicy::Patient);
    let table = tables::any_indexed(sdk);
    let Some(schema) = tables::find(cluster, table).and_then(|bucket| bucket.table) else {
        return;
    };
    match (sdk.dice.below(12), table) {
        (0..2, DRAFTS) => _ = cluster.command("command: table truncate", table, client.truncate_bucket(table).await),
        (2..4, DRAFTS) => _ = send(sdk, "command: table delete", "DeleteTable", json!({"TableName": table})).await,
        // The bucket of the entries goes with the last global index.
        (4..6, DRAFTS) => toggle_index(sdk, table, &schema, BY_COLOUR).await,
        (0..4, GOODS) => change_tags(sdk).await,
        (6, _) => _ = cluster.command("command: feed retention of a table", table, shorten_feed(client, table).await),
        (7..10, _) if load.short_ttl.is_some() => {
            let ttl = json!({"AttributeName": "expires", "Enabled": schema.ttl.is_none()});
            let event = if schema.ttl.is_none() { "command: time to live on" } else { "command: time to live off" };
            send(sdk, event, "UpdateTimeToLive", json!({"TableName": table, "TimeToLiveSpecification": ttl})).await;
        }
        // The checker allows an item at any time after its expiry, until the audit.
        (10, _) if load.short_ttl.is_some() => {
            let update = BucketUpdate { ttl_delay_ms: Some(1000 * sdk.dice.below(4)), ..BucketUpdate::default() };
            _ = cluster.command("command: time to live delay", table, client.update_bucket(table, update).await);
        }
        _ => toggle_index(sdk, table, &schema, BY_SHAPE).await,
    }
}

/// With the shortest retention, an outage can outlast the indexer's cursor, and tombstones are purged within a run.
pub(super) async fn shorten_feed(client: &Client, table: &str) -> Result<(), Error> {
    let update = BucketUpdate { feed_retention_ms: Some(*FEED_RETENTIONS_MS.start()), ..BucketUpdate::default() };
    client.update_bucket(table, update).await.map(drop)
}

async fn toggle_index(sdk: &mut Sdk<'_>, table: &str, schema: &TableSchema, index @ (name, key): IndexDefinition) {
    let mut request = json!({"TableName": table});
    if schema.index(name).is_some() {
        request["GlobalSecondaryIndexUpdates"] = json!([{"Delete": {"IndexName": name}}]);
        send(sdk, "command: index delete", "UpdateTable", request).await;
    } else {
        request["AttributeDefinitions"] = tables::attribute_definitions(key);
        request["GlobalSecondaryIndexUpdates"] = json!([{"Create": tables::index_definition(index)}]);
        send(sdk, "command: index create", "UpdateTable", request).await;
    }
}

/// Adds a tag, which the changes of other operators must not take away, and removes it.
async fn change_tags(sdk: &mut Sdk<'_>) {
    let arn = format!("arn:aws:dynamodb:us-east-1:000000000000:table/{GOODS}");
    let tag = json!({"Key": sdk.dice.below(u64::MAX).to_string(), "Value": "set"});
    if !send(sdk, "command: table tag", "TagResource", json!({"ResourceArn": arn, "Tags": [tag]})).await {
        return;
    }
    if let Ok(listed) = sdk.call("ListTagsOfResource", &json!({"ResourceArn": arn})).await
        && !elements(&listed["Tags"]).contains(&tag)
        && sdk.cluster.history.borrow().rollback.is_none()
    {
        sdk.cluster.fail(format!("the tag {tag} is missing in {listed}"));
    }
    send(sdk, "command: table untag", "UntagResource", json!({"ResourceArn": arn, "TagKeys": [tag["Key"]]})).await;
}

/// Returns whether the command was acknowledged.
async fn send(sdk: &mut Sdk<'_>, event: &'static str, operation: &'static str, request: Value) -> bool {
    let is_done = sdk.call(operation, &request).await.is_ok();
    if is_done {
        sdk.cluster.happened(event);
    }
    is_done
}
