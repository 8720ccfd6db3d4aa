//! The stream of a DynamoDB table whose nodes are far apart.

use std::cell::Cell;
use std::error::Error;

use cartwheel_simulation::{
    ClientResult, Cluster, DYNAMODB_PORT, Failure, Fault, Sdk, Simulation, links, millis, secs, table_definition,
};
use futures::future::{join_all, try_join};
use serde_json::{Value, json};

const TABLE: &str = "things";

/// The nodes are 150 ms apart, and a consumer starts beside busy writers.
pub fn read_beside_writes(seed: u64) -> Simulation {
    let simulation = Simulation::from_seed(seed).named("a stream between distant nodes").nodes(3).step(millis(8));
    let simulation = simulation.at_most(secs(400)).configure(|config| {
        config.listen.dynamodb = format!("0.0.0.0:{DYNAMODB_PORT}");
        config.ring.partitions = 4;
    });
    simulation.client("consumer", consume)
}

async fn consume(cluster: Cluster) -> ClientResult {
    cluster.until(secs(3)).await;
    let (mut sdk, mut definition) = (Sdk::with_long_timeout(&cluster), table_definition(TABLE));
    definition["StreamSpecification"] = json!({"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"});
    let arn = sdk.call("CreateTable", &definition).await?["TableDescription"]["LatestStreamArn"].take();
    for _ in 0..100 {
        put(&mut sdk, "early").await?;
    }
    cluster.inject(cluster.now(), Fault::FixLatency(links(&[1, 2], &[3]), millis(75)));
    cluster.inject(cluster.now(), Fault::FixLatency(links(&[1], &[2]), millis(75)));
    cluster.sleep(secs(5)).await;

    let is_done = Cell::new(false);
    let writers = join_all((0..8).map(async |writer| {
        let mut sdk = Sdk::new(&cluster);
        while !is_done.get() {
            let _ = put(&mut sdk, &format!("busy-{writer}")).await;
        }
    }));
    let read = async {
        let outcome = read_own_write(&mut sdk, &arn).await;
        is_done.set(true);
        outcome
    };
    try_join(async { Ok(writers.await) }, read).await?;
    sdk.call("DeleteTable", &json!({"TableName": TABLE})).await?;
    Ok(())
}

async fn put(sdk: &mut Sdk<'_>, key: &str) -> Result<Value, Failure> {
    let (key, one) = (json!({"pk": {"S": key}, "sk": {"S": "1"}}), json!({":one": {"N": "1"}}));
    let update =
        json!({"TableName": TABLE, "Key": key, "UpdateExpression": "ADD hits :one", "ExpressionAttributeValues": one});
    sdk.call("UpdateItem", &update).await
}

async fn read_own_write(sdk: &mut Sdk<'_>, arn: &Value) -> Result<(), Box<dyn Error>> {
    let described = sdk.call("DescribeStream", &json!({"StreamArn": arn})).await?;
    let shard = &described["StreamDescription"]["Shards"][0]["ShardId"];
    let request = json!({"StreamArn": arn, "ShardId": shard, "ShardIteratorType": "LATEST"});
    let mut iterator = sdk.call("GetShardIterator", &request).await?["ShardIterator"].take();
    put(sdk, "own").await?;
    for _ in 0..100 {
        let mut page = sdk.call("GetRecords", &json!({"ShardIterator": iterator})).await?;
        for record in page["Records"].as_array().into_iter().flatten() {
            if record["dynamodb"]["Keys"]["pk"]["S"] == "own" {
                return Ok(());
            }
        }
        iterator = page["NextShardIterator"].take();
    }
    Err("the stream lacks the consumer's write".into())
}
