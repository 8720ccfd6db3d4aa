//! A counter under a network partition and a kill.

use std::cell::Cell;

use cartwheel_client::{Bucket, BucketPolicy, QuorumKind, ValueType};
use futures::future::{join, join_all};
use tokio::process::Command;

use crate::cluster::{client, directory};
use crate::dev::{Dev, interrupt, wait_until_gone};
use crate::network_partition::cut_off;
use crate::ports;
use crate::secure::eventually;

const CLIENTS: usize = 16;
const NODES: usize = 4;

#[derive(Default)]
struct Increments {
    /// By the client's node.
    acknowledged: [Cell<i64>; NODES],
    in_doubt: Cell<i64>,
    is_over: Cell<bool>,
}

impl Increments {
    async fn send(&self, node: usize, bucket: Bucket) {
        while !self.is_over.get() {
            match bucket.counter("hits").add(1).await {
                Ok(_) => self.acknowledged[node].update(|count| count + 1),
                Err(error) if error.outcome_is_unknown() => self.in_doubt.update(|count| count + 1),
                Err(_) => tokio::task::yield_now().await,
            }
        }
    }

    /// Waits for more increments at each of the first `nodes` nodes.
    async fn acknowledged_more(&self, nodes: usize) {
        for count in &self.acknowledged[..nodes] {
            let wanted = count.get() + 20;
            eventually(async || (count.get() >= wanted).then_some(())).await;
        }
    }
}

async fn create_bucket(endpoints: &[&str]) -> Vec<Bucket> {
    let policy =
        BucketPolicy { name: "hits".to_owned(), value_type: ValueType::Counter, ..BucketPolicy::default_bucket(3) };
    client(endpoints[0]).await.create_bucket(policy).await.unwrap();
    let mut buckets = Vec::new();
    for endpoint in endpoints.iter().cycle().take(CLIENTS) {
        let bucket = client(endpoint).await.bucket("hits");
        eventually(async || bucket.get("hits").await.ok()).await;
        buckets.push(bucket);
    }
    buckets
}

async fn hints_are_delivered(endpoint: &str) {
    let holder = client(endpoint).await;
    eventually(async || {
        let held = holder.hints().await.ok()?;
        held.counted_ms.filter(|_| held.owners.iter().all(|owner| owner.hints == 0))
    })
    .await;
}

#[tokio::test]
async fn a_counter_loses_and_repeats_no_increment_through_a_partition_and_a_kill() {
    let place = directory();
    let data = place.path().join("cluster");
    let dev = Dev::start_with(&data, ports::block(4), &["--nodes", "4", "--cuttable"]).await;
    let endpoints = dev.endpoints();
    let buckets = create_bucket(&endpoints.split(',').collect::<Vec<_>>()).await;
    let increments = Increments::default();
    let senders = (0..NODES).cycle().zip(buckets).map(|(node, bucket)| increments.send(node, bucket));
    let faults = async {
        increments.acknowledged_more(NODES).await;
        cut_off(&data, "3,4");
        increments.acknowledged_more(NODES).await;
        let killed = dev.process_ids()[3];
        Command::new("kill").args(["-9", &killed.to_string()]).status().await.unwrap();
        wait_until_gone(&[killed]).await;
        cut_off(&data, "");
        increments.acknowledged_more(NODES - 1).await;
        increments.is_over.set(true);
    };
    join(join_all(senders), faults).await;
    interrupt(&dev.process).await;
    dev.ended().await;

    let dev = Dev::start_again(&data).await;
    let bucket = client(&dev.endpoints()).await.bucket("hits");
    let acknowledged: i64 = increments.acknowledged.iter().map(Cell::get).sum();
    for endpoint in dev.endpoints().split(',') {
        hints_are_delivered(endpoint).await;
    }
    let read = eventually(async || bucket.get("hits").r(QuorumKind::All).await.ok()).await;
    let total: i64 = String::from_utf8_lossy(read.value().unwrap().unwrap()).parse().unwrap();
    let possible = acknowledged..=acknowledged + increments.in_doubt.get();
    assert!(possible.contains(&total), "{total} is outside {possible:?}");
    interrupt(&dev.process).await;
    dev.ended().await;
}
