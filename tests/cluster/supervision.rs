//! What a panic costs: the message in hand, and nothing that was acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cartwheel::bucket::Bucket as BucketPolicy;
use cartwheel_client::{Bucket, Client};
use futures::StreamExt;

use crate::cluster::with_nodes;

/// The actors in the drawing of `actors/lib.rs`, apart from the two headings, and the indexer, which another crate starts.
fn drawn() -> Vec<&'static str> {
    let entries = include_str!("../../actors/lib.rs").lines().filter_map(|line| Some(line.split_once("── ")?.1));
    let names = entries.filter_map(|entry| entry.split("  ").next()?.split(" ×").next());
    names.filter(|name| !["extension", "shard", "indexer"].contains(name)).collect()
}

#[test]
fn a_replica_restarts_after_a_panic_with_every_acknowledged_write() {
    with_nodes(3, |cluster| async move {
        let bucket = cluster.client(&[0]).await.bucket("default");
        for at in 0..50 {
            bucket.put(format!("key {at}"), format!("value {at}")).send().await.unwrap();
        }
        cluster.panic(0, "replica").await;
        assert_eq!(cluster.nodes[0].supervision.restarts(), 2);
        for at in 0..50 {
            let object = bucket.get(format!("key {at}")).r(3).send().await.unwrap();
            assert_eq!(object.value().unwrap().unwrap(), format!("value {at}").as_bytes());
            bucket.put(format!("key {at}"), "again").context(object.context).send().await.unwrap();
        }
        let object = bucket.get("key 0").r(3).send().await.unwrap();
        assert_eq!(object.values.len(), 1);
    });
}

#[test]
fn a_node_survives_a_panic_of_any_actor() {
    with_nodes(3, |cluster| async move {
        let client = cluster.client(&[0]).await;
        for (turn, name) in drawn().into_iter().enumerate() {
            cluster.panic(0, name).await;
            let bucket = format!("bucket-{turn}");
            create(&client, &bucket).await;
            let bucket = client.bucket(&bucket);
            bucket.put("key", name).w(3).send().await.unwrap();
            assert_eq!(listed(&bucket).await, 1, "after a panic of {name}");
        }
        let failpoints = cluster.nodes[0].supervision.failpoints();
        let kinds: BTreeSet<_> = failpoints.actors().into_iter().collect();
        assert_eq!(kinds, BTreeSet::from_iter(drawn()), "left: running, right: drawn");
    });
}

/// Every member must be up, and for a moment its link may not be.
async fn create(client: &Client, name: &str) {
    let mut policy = BucketPolicy::default_bucket(3);
    policy.name = name.to_owned();
    while client.create_bucket(policy.clone()).await.is_err() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn listed(bucket: &Bucket) -> usize {
    let mut keys = 0;
    let mut pages = bucket.list().pages();
    while let Some(page) = pages.next().await {
        keys += page.unwrap().keys.len();
    }
    keys
}

#[test]
fn a_restarted_actor_keeps_its_counters() {
    with_nodes(3, |cluster| async move {
        let client = cluster.client(&[0]).await;
        let bucket = client.bucket("default");
        for name in ["replica", "coordinator"] {
            for at in 0..10 {
                let put = bucket.put(format!("key {at}"), name).send();
                put.await.unwrap();
            }
            cluster.panic(0, name).await;
        }
        // The shards report every few milliseconds.
        tokio::time::sleep(Duration::from_millis(200)).await;
        let counters = client.counters().await.unwrap();
        assert_eq!(counters.coordinators.requests.put.ok, 20);
        assert_eq!(counters.replicas.origins, 4, "two shards, each opened twice");
        let restarts: BTreeMap<_, _> = counters.restarts.into_iter().collect();
        let of = ["replica", "coordinator", "gossip"].map(|name| restarts[name]);
        assert_eq!(of, [2, 2, 0]);
    });
}
