//! The retries, indexes and expiries of DynamoDB tables. The last look of each run compares the indexes with the table.

use std::error::Error;

use cartwheel::cluster::health::{Cause, Health, Observations};
use cartwheel::config::Config;
use cartwheel::message::client::{JobChange, JobKind};
use cartwheel_simulation::history::START;
use cartwheel_simulation::{
    ClientResult, Cluster, DYNAMODB_PORT, Failure, Fault, MachineFault, Sdk, Simulation, links, millis, secs,
    table_definition,
};
use futures::TryStreamExt;
use futures::future::{join_all, try_join_all};
use serde_json::{Value, json};

const TABLE: &str = "things";

/// Retries follow their first attempts at once, after 300 writes of the item, and after the kill of each owner.
pub fn retries(seed: u64) -> Simulation {
    let [killed, first, second] = [0, 1, 2].map(|offset| 1 + (seed + offset) % 3);
    simulation(seed, "retries of an SDK")
        .client("alice", move |cluster| async move {
            let mut sdk = with_table(&cluster).await?;
            let mut call = sdk.prepare("UpdateItem", &increment("calm"));
            sdk.attempt(first, &mut call).await?;
            sdk.attempt(second, &mut call).await?;
            expect("the calm item", &get(&mut sdk, "calm").await?["hits"], &json!({"N": "1"}))?;

            let mut applied = sdk.prepare("UpdateItem", &increment("hot"));
            sdk.attempt(first, &mut applied).await?;
            increment_300_times(&cluster).await?;
            cluster.until(secs(11)).await;
            let mut unsent = sdk.prepare("UpdateItem", &increment("hot"));
            sdk.attempt(killed, &mut unsent).await.err().ok_or("a killed node has replied")?;
            sdk.attempt(second, &mut unsent).await?;
            // The outcome of this call is evicted from the record, and only the owners' memory has it.
            sdk.attempt(second, &mut applied).await?;
            expect("the hot item", &get(&mut sdk, "hot").await?["hits"], &json!({"N": "302"}))?;

            cluster.until(secs(22)).await;
            if let Err(failure) = sdk.attempt(second, &mut applied).await
                && !failure.is("InternalServerError")
            {
                return Err(failure.into());
            }
            expect("the hot item after a restart", &get(&mut sdk, "hot").await?["hits"], &json!({"N": "302"}))
        })
        .at(secs(10), Fault::Kill(vec![killed]))
        .at(secs(16), Fault::Kill(vec![first, second]))
        .at(secs(17), Fault::Restart(vec![1, 2, 3]))
}

/// All clocks jump an hour ahead between calls and their retries, while all nodes are down.
pub fn retries_after_a_jump(seed: u64) -> Simulation {
    let mut simulation = simulation(seed, "retries after a jump of the clocks").client("alice", |cluster| async move {
        let mut sdk = with_table(&cluster).await?;
        let [mut calm, mut hot, mut unsent] =
            ["calm", "hot", "calm"].map(|name| sdk.prepare("UpdateItem", &increment(name)));
        sdk.attempt(1, &mut calm).await?;
        sdk.attempt(1, &mut hot).await?;
        increment_300_times(&cluster).await?;
        cluster.until(secs(11)).await;
        sdk.attempt(1, &mut unsent).await.err().ok_or("a killed node has replied")?;

        cluster.until(secs(20)).await;
        sdk.call("UpdateItem", &increment("calm")).await?;
        sdk.attempt(2, &mut calm).await?;
        sdk.attempt(2, &mut unsent).await?;
        expect("the calm item", &get(&mut sdk, "calm").await?["hits"], &json!({"N": "3"}))?;
        if let Err(failure) = sdk.attempt(2, &mut hot).await
            && !failure.is("InternalServerError")
        {
            return Err(failure.into());
        }
        expect("the hot item", &get(&mut sdk, "hot").await?["hits"], &json!({"N": "301"}))
    });
    for node in 1..=3 {
        simulation = simulation.at(secs(12), Fault::Machine(node, MachineFault::JumpClock(3_600_000)));
    }
    simulation.at(secs(10), Fault::Kill(vec![1, 2, 3])).at(secs(14), Fault::Restart(vec![1, 2, 3]))
}

/// Each owner of a hot item restarts between a call and its retry. No write follows the last restart.
pub fn rolling_restart(seed: u64) -> Simulation {
    let mut simulation = simulation(seed, "a retry after a rolling restart").client("alice", |cluster| async move {
        let mut sdk = with_table(&cluster).await?;
        let mut applied = sdk.prepare("UpdateItem", &increment("hot"));
        sdk.attempt(1, &mut applied).await?;
        increment_300_times(&cluster).await?;
        for at in [13, 18] {
            cluster.until(secs(at)).await;
            sdk.call("UpdateItem", &increment("hot")).await?;
        }
        cluster.until(secs(24)).await;
        sdk.attempt(1, &mut applied).await?;
        expect("the hot item", &get(&mut sdk, "hot").await?["hits"], &json!({"N": "303"}))
    });
    for turn in 0..3 {
        let node = vec![1 + (seed + turn) % 3];
        let at = secs(10 + 5 * turn);
        simulation = simulation.at(at, Fault::Kill(node.clone())).at(at + secs(1), Fault::Restart(node));
    }
    simulation
}

/// Retries need outcomes that no record has: while an owner is down, and after it has restarted.
pub fn large_outcomes(seed: u64) -> Simulation {
    let [killed, first, second] = [0, 1, 2].map(|offset| 1 + (seed + offset) % 3);
    simulation(seed, "retries with large outcomes")
        .client("alice", move |cluster| async move {
            let mut sdk = with_table(&cluster).await?;
            let mut calls = Vec::new();
            // Enough items that each node is the proposer of some.
            for name in 0..16 {
                let mut update = increment(&name.to_string());
                update["UpdateExpression"] = json!("ADD hits :one SET padding = :padding");
                update["ExpressionAttributeValues"][":padding"] = json!({"S": "x".repeat(5000)});
                for returns in ["ALL_NEW", "ALL_OLD"] {
                    update["ReturnValues"] = json!(returns);
                    let mut call = sdk.prepare("UpdateItem", &update);
                    let reply = sdk.attempt(first, &mut call).await?;
                    calls.push((call, reply));
                }
            }
            for at in [14, 28] {
                cluster.until(secs(at)).await;
                let retries = calls.iter_mut().map(async |(call, reply)| {
                    expect("the reply to a retry", &sdk.attempt(second, call).await?, reply)
                });
                try_join_all(retries).await?;
            }
            expect("an item", &get(&mut sdk, "0").await?["hits"], &json!({"N": "2"}))
        })
        .at(secs(13), Fault::Kill(vec![killed]))
        .at(secs(20), Fault::Restart(vec![killed]))
}

/// The native protocol replaces an item between a call and its retry.
pub fn retry_after_a_native_write(seed: u64) -> Simulation {
    simulation(seed, "a retry after a native write").client("alice", |cluster| async move {
        let mut sdk = with_table(&cluster).await?;
        let mut update = increment("a");
        update["ReturnValues"] = json!("ALL_NEW");
        let mut call = sdk.prepare("UpdateItem", &update);
        let reply = sdk.attempt(1, &mut call).await?;
        let bucket = cluster.client().await.unrecorded().bucket(TABLE);
        let key = bucket.keys().try_next().await?.ok_or("the table is empty")?;
        bucket.replace(&key, item("a", "high").to_string()).await?;
        expect("the reply to the retry", &sdk.attempt(2, &mut call).await?, &reply)
    })
}

/// The retry of a `CreateTable` reaches a node that is cut off, and still knows the deleted table of that name.
pub fn retry_at_a_node_with_the_deleted_table(seed: u64) -> Simulation {
    simulation(seed, "a retry at a node with the deleted table").client("alice", |cluster| async move {
        let mut sdk = with_table(&cluster).await?;
        cluster.inject(cluster.now(), Fault::Hold(links(&[3], &[1, 2])));
        cluster.sleep(millis(100)).await;
        let mut deletion = sdk.prepare("DeleteTable", &json!({"TableName": TABLE}));
        sdk.attempt(1, &mut deletion).await?;
        let mut call = sdk.prepare("CreateTable", &table_definition(TABLE));
        sdk.attempt(1, &mut call).await?;
        let retried = sdk.attempt(3, &mut call).await;
        cluster.inject(cluster.now(), Fault::Release(links(&[3], &[1, 2])));
        match retried {
            Err(failure) if !failure.is("ServiceUnavailable") => Err(failure.into()),
            _ => Ok(()),
        }
    })
}

async fn increment_300_times(cluster: &Cluster) -> ClientResult {
    for _ in 0..30 {
        try_join_all((0..10).map(async |_| Sdk::new(cluster).call("UpdateItem", &increment("hot")).await)).await?;
    }
    Ok(())
}

/// The native protocol moves an item and deletes it, and so leaves its entries to the indexer.
pub fn writes_without_entries(seed: u64) -> Simulation {
    simulation(seed, "writes of items without their index entries").client("alice", |cluster| async move {
        let mut sdk = with_table(&cluster).await?;
        put(&mut sdk, 1, &item("a", "low")).await?;
        let bucket = cluster.client().await.unrecorded().bucket(TABLE);
        let key = bucket.keys().try_next().await?.ok_or("the table is empty")?;
        bucket.replace(&key, item("a", "high").to_string()).await?;
        cluster.sleep(secs(3)).await;
        expect("the index", &scan_index(&mut sdk).await?["Items"], &json!([item("a", "high")]))?;
        bucket.delete(&key).await?;
        Ok(())
    })
}

/// With the indexer paused, a write of the API indexes its item at once, and a native write does not.
pub fn paused_indexer(seed: u64) -> Simulation {
    simulation(seed, "a paused indexer").client("alice", |cluster| async move {
        let mut sdk = with_table(&cluster).await?;
        let client = cluster.client().await.unrecorded().clone();
        client.change_jobs(JobKind::Index, JobChange::Pause).await?;
        cluster.sleep(secs(1)).await;
        put(&mut sdk, 1, &item("a", "low")).await?;
        expect("the index", &scan_index(&mut sdk).await?["Items"], &json!([item("a", "low")]))?;
        let bucket = client.bucket(TABLE);
        let key = bucket.keys().try_next().await?.ok_or("the table is empty")?;
        let mut blue = item("a", "low");
        blue["colour"] = json!({"S": "blue"});
        bucket.replace(&key, blue.to_string()).await?;
        cluster.sleep(secs(3)).await;
        expect("the index without its repair", &sdk.call("Query", &query("blue")).await?["Items"], &json!([]))?;
        client.change_jobs(JobKind::Index, JobChange::Resume).await?;
        Ok(())
    })
}

/// Items move at a distant node, and move back at a near one while the removals of their old entries are on their way.
pub fn late_removals(seed: u64) -> Simulation {
    const ITEMS: u64 = 16;
    simulation(seed, "late removals of index entries")
        .joining(1)
        .client("alice", |cluster| async move {
            let mut sdk = with_table(&cluster).await?;
            let there_and_back = async |number: u64| {
                let name = number.to_string();
                let put_at = async |time, node, grade| {
                    cluster.until(time).await;
                    put(&mut Sdk::new(&cluster), node, &item(&name, grade)).await
                };
                // The distant node reads the item after five latencies, and its removal arrives after seven.
                let moved = secs(7) + millis(100 * number);
                let back = moved + millis(1_000 + 25 * number);
                try_join_all([put_at(secs(4), 1, "low"), put_at(moved, 4, "high"), put_at(back, 1, "low")]).await
            };
            try_join_all((0..ITEMS).map(there_and_back)).await?;
            cluster.sleep(secs(3)).await;
            expect("the size of the index", &scan_index(&mut sdk).await?["Count"], &json!(ITEMS))
        })
        .at(secs(6), Fault::FixLatency(links(&[4], &[1, 2, 3]), millis(200)))
}

/// One item moves to the front of a partition of the index while a distant node reads the page, in several rounds.
pub fn moves_behind_a_page(seed: u64) -> Simulation {
    const ITEMS: u64 = 8;
    simulation(seed, "an item that moves behind a page")
        .joining(1)
        .client("alice", |cluster| async move {
            let mut sdk = with_table(&cluster).await?;
            for number in 0..ITEMS {
                put(&mut sdk, 1, &item(&number.to_string(), "m")).await?;
            }
            // The native protocol deletes these items, and leaves their entries to the paused indexer.
            let client = cluster.client_of([1], 4).await.unrecorded().clone();
            client.change_jobs(JobKind::Index, JobChange::Pause).await?;
            cluster.sleep(secs(1)).await;
            for key in client.bucket(TABLE).keys().try_collect::<Vec<_>>().await? {
                client.bucket(TABLE).delete(&key).await?;
            }
            put(&mut sdk, 1, &item("busy", "z")).await?;
            cluster.until(secs(9)).await;
            let mut query = query("red");
            query["Limit"] = json!(2);
            let mut call = sdk.prepare("Query", &query);
            let moves = async {
                cluster.sleep(millis(300)).await;
                put(&mut Sdk::new(&cluster), 1, &item("busy", "a")).await
            };
            let (page, _) = futures::try_join!(sdk.attempt(4, &mut call), moves)?;
            client.change_jobs(JobKind::Index, JobChange::Resume).await?;
            expect("the page", &page["Items"], &json!([item("busy", "a")]))
        })
        .at(secs(8), Fault::FixLatency(links(&[4], &[1, 2, 3]), millis(100)))
}

/// Node 2 misses the puts of some items, and only node 1 accepts their moves in the local index. A query of the nodes 1
/// and 2 must find each item at its old or at its new index key, and agree with a later get at the nodes 2 and 3.
pub fn unfinished_moves_in_a_local_index(seed: u64) -> Simulation {
    let simulation = simulation(seed, "unfinished moves in a local index").configure(|config| {
        serve_tables(config);
        super::without_repair(config);
    });
    simulation.at_most(secs(200)).client("alice", move |cluster| async move {
        // The indexer's gets would settle the moves.
        let mut sdk = with_local_index_alone(&cluster).await?;
        let names = Vec::from_iter((0..8).map(|number| number.to_string()));
        let client = cluster.client_of([1], 4).await.unrecorded().clone();
        cluster.sleep(secs(2)).await;
        cluster.inject(cluster.now(), Fault::Cut(links(&[2], &[1, 3])));
        cluster.sleep(secs(10)).await;
        for name in &names {
            put(&mut sdk, 1, &item(name, "old")).await?;
        }
        // Unless the job is paused, its gets settle the moves as soon as two nodes meet.
        if seed % 2 == 1 {
            client.change_jobs(JobKind::Index, JobChange::Pause).await?;
        }
        cluster.sleep(secs(2)).await;
        cluster.inject(cluster.now(), Fault::Cut(links(&[1], &[3])));
        cluster.sleep(millis(20)).await;
        join_all(names.iter().map(async |name| put(&mut Sdk::new(&cluster), 1, &item(name, "new")).await)).await;
        cluster.sleep(secs(30)).await;

        cluster.inject(cluster.now(), Fault::Mend(links(&[1], &[2])));
        cluster.sleep(secs(10)).await;
        let mut pages = Vec::new();
        for name in &names {
            let mut call = sdk.prepare("Query", &local_query(name, "old"));
            pages.push(sdk.attempt(2, &mut call).await?["Items"].take());
        }
        cluster.inject(cluster.now(), Fault::Cut(links(&[1], &[2])));
        cluster.inject(cluster.now(), Fault::Mend(links(&[2], &[3])));
        cluster.sleep(secs(10)).await;
        for (name, page) in names.iter().zip(pages) {
            let mut call = sdk.prepare("GetItem", &json!({"TableName": TABLE, "Key": key(name)}));
            if sdk.attempt(2, &mut call).await?["Item"] == item(name, "old") {
                expect("the page of an item that has never moved", &page, &json!([item(name, "old")]))?;
            }
        }
        cluster.inject(cluster.now(), Fault::Mend(links(&[1], &[2, 3])));
        cluster.sleep(secs(10)).await;
        Ok(client.change_jobs(JobKind::Index, JobChange::Resume).await.map(drop)?)
    })
}

/// The reply to a transaction precedes its Resolve, which is slow, so a query finds the item by the entry of its intent.
pub fn intent_in_a_local_index(seed: u64) -> Simulation {
    simulation(seed, "an intent in a local index")
        .joining(1)
        .client("alice", |cluster| async move {
            // The entries of a global index would delay the reply.
            let mut sdk = with_local_index_alone(&cluster).await?;
            cluster.until(secs(9)).await;
            let put = json!({"TransactItems": [{"Put": {"TableName": TABLE, "Item": item("a", "new")}}]});
            let (mut put, mut query) =
                (sdk.prepare("TransactWriteItems", &put), sdk.prepare("Query", &local_query("a", "new")));
            sdk.attempt(4, &mut put).await?;
            expect("the page", &sdk.attempt(1, &mut query).await?["Items"], &json!([item("a", "new")]))
        })
        .at(secs(8), Fault::FixLatency(links(&[4], &[1, 2, 3]), millis(200)))
}

/// A transaction is sent again with its token, before and after a truncation.
pub fn token_after_a_truncation(seed: u64) -> Simulation {
    simulation(seed, "a token after a truncation").client("alice", |cluster| async move {
        let mut sdk = with_table(&cluster).await?;
        let transfer = json!({"ClientRequestToken": "transfer", "TransactItems": [{"Update": increment("a")}]});
        for _ in 0..2 {
            sdk.call("TransactWriteItems", &transfer).await?;
        }
        expect("the item", &get(&mut sdk, "a").await?["hits"], &json!({"N": "1"}))?;
        cluster.client().await.unrecorded().truncate_bucket(TABLE).await?;
        cluster.sleep(secs(2)).await;
        match sdk.call("TransactWriteItems", &transfer).await {
            Err(failure) if failure.is("InternalServerError") => {}
            other => return Err(format!("the token has got {other:?}").into()),
        }
        expect("the item after the truncation", &get(&mut sdk, "a").await?, &Value::Null)
    })
}

/// Each node's disk hangs in turn, and the table gets a new index meanwhile.
pub fn indexer_with_a_hung_disk(seed: u64) -> Simulation {
    simulation(seed, "an indexer whose disk hangs")
        .client("alice", |cluster| async move {
            let mut sdk = with_table(&cluster).await?;
            for hung in 1..=3 {
                let (healthy, index) = (hung % 3 + 1, format!("index-{hung}"));
                cluster.inject(cluster.now(), Fault::StickSyncs(vec![hung]));
                cluster.sleep(millis(100)).await;
                put(&mut sdk, healthy, &item("a", &index)).await?;
                let created = json!({"IndexName": index, "KeySchema": [{"AttributeName": "grade", "KeyType": "HASH"}],
                "Projection": {"ProjectionType": "ALL"}});
                let update = json!({"TableName": TABLE, "GlobalSecondaryIndexUpdates": [{"Create": created}],
                "AttributeDefinitions": [{"AttributeName": "grade", "AttributeType": "S"}]});
                let mut call = sdk.prepare("UpdateTable", &update);
                sdk.attempt(healthy, &mut call).await?;
                cluster.sleep(secs(20)).await;
                let mut call = sdk.prepare("Scan", &json!({"TableName": TABLE, "IndexName": index}));
                expect("the new index", &sdk.attempt(healthy, &mut call).await?["Count"], &json!(1))?;
                cluster.inject(cluster.now(), Fault::Unstick(vec![hung]));
                cluster.sleep(secs(15)).await;
            }
            Ok(())
        })
        .at_most(secs(200))
}

/// One item expires before the table's time to live is disabled, and the time of another one comes afterwards.
pub fn disabled_time_to_live(seed: u64) -> Simulation {
    simulation(seed, "a time to live that is disabled").client("alice", |cluster| async move {
        let mut sdk = with_table(&cluster).await?;
        let ttl = |is_on: bool| {
            json!({"TableName": TABLE, "TimeToLiveSpecification": {"AttributeName": "expires", "Enabled": is_on}})
        };
        let expiring = |name, second| {
            let mut item = item(name, "low");
            item["expires"] = json!({"N": (START + secs(second)).as_secs().to_string()});
            item
        };
        sdk.call("UpdateTimeToLive", &ttl(true)).await?;
        put(&mut sdk, 1, &expiring("early", 5)).await?;
        put(&mut sdk, 1, &expiring("late", 10)).await?;
        cluster.until(secs(8)).await;
        expect("the early item", &get(&mut sdk, "early").await?, &Value::Null)?;
        sdk.call("UpdateTimeToLive", &ttl(false)).await?;
        cluster.until(secs(13)).await;
        expect("the late item", &get(&mut sdk, "late").await?, &expiring("late", 10))
    })
}

/// Two nodes of three are down for 40 seconds, so the indexer of the third can't read the table's feed.
pub fn lagging_index(seed: u64) -> Simulation {
    simulation(seed, "an index that lags")
        .client("alice", |cluster| async move {
            put(&mut with_table(&cluster).await?, 1, &item("a", "low")).await?;
            cluster.until(secs(25)).await;
            expect("the lagging indexes after 20 s", &lagging(&cluster, &[1]).await?, &json!([]))?;
            cluster.until(secs(42)).await;
            expect("the lagging indexes", &lagging(&cluster, &[1]).await?, &json!([{TABLE: ["by-colour"]}]))?;
            cluster.until(secs(55)).await;
            expect("the lagging indexes in the end", &lagging(&cluster, &[1, 2, 3]).await?, &json!([]))
        })
        .at(secs(5), Fault::Kill(vec![2, 3]))
        .at(secs(45), Fault::Restart(vec![2, 3]))
}

/// The tables that `health` names by the statuses of these nodes, each with its indexes.
async fn lagging(cluster: &Cluster, nodes: &[u64]) -> Result<Value, Box<dyn Error>> {
    let mut statuses = Vec::new();
    for node in nodes {
        statuses.push(cluster.client_of([*node], 4).await.unrecorded().status().await?);
    }
    let client = cluster.client_of([1], 4).await.unrecorded().clone();
    let (described, ring, buckets) = futures::try_join!(client.cluster(), client.ring(), client.buckets())?;
    let seen = Observations { cluster: &described, ring: &ring, buckets: &buckets, statuses: &statuses };
    let mut tables = Vec::new();
    for cause in Health::of(&seen).causes {
        if let Cause::LaggingIndexes(lagging) = cause {
            tables.push(json!({lagging.table: lagging.indexes}));
        }
    }
    Ok(tables.into())
}

fn simulation(seed: u64, name: &str) -> Simulation {
    Simulation::from_seed(seed).named(name).step(millis(8)).configure(serve_tables)
}

fn serve_tables(config: &mut Config) {
    config.listen.dynamodb = format!("0.0.0.0:{DYNAMODB_PORT}");
    config.ring.partitions = 4;
}

async fn with_table(cluster: &Cluster) -> Result<Sdk<'_>, Failure> {
    cluster.until(secs(3)).await;
    let mut sdk = Sdk::new(cluster);
    sdk.call("CreateTable", &table_definition(TABLE)).await?;
    Ok(sdk)
}

async fn with_local_index_alone(cluster: &Cluster) -> Result<Sdk<'_>, Failure> {
    cluster.until(secs(3)).await;
    let (mut sdk, mut definition) = (Sdk::new(cluster), table_definition(TABLE));
    definition["GlobalSecondaryIndexes"].take();
    if let Some(attributes) = definition["AttributeDefinitions"].as_array_mut() {
        attributes.remove(2);
    }
    sdk.call("CreateTable", &definition).await?;
    Ok(sdk)
}

fn key(name: &str) -> Value {
    json!({"pk": {"S": name}, "sk": {"S": "1"}})
}

fn item(name: &str, grade: &str) -> Value {
    json!({"pk": {"S": name}, "sk": {"S": "1"}, "colour": {"S": "red"}, "grade": {"S": grade}})
}

fn increment(name: &str) -> Value {
    let one = json!({":one": {"N": "1"}});
    json!({"TableName": TABLE, "Key": key(name), "UpdateExpression": "ADD hits :one", "ExpressionAttributeValues": one})
}

fn query(colour: &str) -> Value {
    let (condition, values) = ("colour = :colour", json!({":colour": {"S": colour}}));
    json!({"TableName": TABLE, "IndexName": "by-colour", "KeyConditionExpression": condition, "ExpressionAttributeValues": values})
}

fn local_query(name: &str, grade: &str) -> Value {
    let (condition, values) = ("pk = :pk AND grade = :grade", json!({":pk": {"S": name}, ":grade": {"S": grade}}));
    json!({"TableName": TABLE, "IndexName": "by-grade", "KeyConditionExpression": condition, "ExpressionAttributeValues": values})
}

async fn put(sdk: &mut Sdk<'_>, node: u64, item: &Value) -> Result<Value, Failure> {
    let mut call = sdk.prepare("PutItem", &json!({"TableName": TABLE, "Item": item}));
    sdk.attempt(node, &mut call).await
}

async fn get(sdk: &mut Sdk<'_>, name: &str) -> Result<Value, Failure> {
    Ok(sdk.call("GetItem", &json!({"TableName": TABLE, "Key": key(name)})).await?["Item"].take())
}

async fn scan_index(sdk: &mut Sdk<'_>) -> Result<Value, Failure> {
    sdk.call("Scan", &json!({"TableName": TABLE, "IndexName": "by-colour"})).await
}

fn expect(subject: &str, found: &Value, expected: &Value) -> ClientResult {
    if found != expected {
        return Err(format!("{subject}: found {found}, not {expected}").into());
    }
    Ok(())
}
