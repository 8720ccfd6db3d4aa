//! A node that starts beside a running cluster, and is in nobody's configuration.

use std::time::{Duration, Instant};

use cartwheel::message::client::ClusterDescription;
use cartwheel::node::NodeId;
use cartwheel_client::{Bucket, Client};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::command::run;

const PATIENCE: Duration = Duration::from_secs(120);

const NEW: NodeId = NodeId(4);

/// Waits until a node describes its cluster so.
async fn until(client: &Client, is_so: impl Fn(&ClusterDescription) -> bool) {
    let began = Instant::now();
    loop {
        let described = client.cluster().await.unwrap();
        if is_so(&described) {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{described:?}");
        sleep(Duration::from_millis(100)).await;
    }
}

/// Waits until node 1 lists the new node, and has all its links to it, at this address.
async fn until_linked(cluster: &Cluster, bridge: &str) {
    let client = cluster.client_of(1).await;
    until(&client, |cluster| {
        let mut members = cluster.members.iter();
        members.any(|member| member.node == NEW && member.bridge == bridge && member.is_up)
    })
    .await;
    let began = Instant::now();
    loop {
        let peers = client.status().await.unwrap().peers;
        let new = peers.iter().find(|peer| peer.node == NEW);
        if new.is_some_and(|new| new.bridge == bridge && new.links_up == new.links) {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{peers:?}");
        sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test]
async fn a_new_node_takes_requests_and_may_come_back_at_another_address() {
    let mut cluster = Cluster::start().await;
    let old = cluster.client_of(1).await.bucket("default");
    old.put("k", "v").send().await.unwrap();

    cluster.start_new_node(None);
    cluster.serves(4).await;
    until_linked(&cluster, &cluster.bridge(4)).await;
    let get = ["get", "default", "k", "--endpoint", &cluster.endpoint(4)];
    assert_eq!(run(&get).await.ok().trim_end(), "v");

    cluster.kill(4).await;
    for command in ["jobs", "hints"] {
        let shown = run(&[command, "--endpoint", &cluster.endpoint(1)]).await.ok();
        assert!(shown.contains("node-4: "), "{shown}");
    }
    let moved = cluster.bridge(5);
    cluster.start_new_node(Some(&moved));
    cluster.serves(4).await;
    until_linked(&cluster, &moved).await;
}

/// Writes one key after the other until it is told to stop, and returns how many.
async fn write(bucket: Bucket, stop: watch::Receiver<bool>) -> usize {
    let mut written = 0;
    while !*stop.borrow() {
        let key = format!("key-{written}");
        bucket.put(&key, key.clone()).send().await.unwrap();
        written += 1;
        // Else the data to move, and so the time of the test, grows with the speed of the disk.
        sleep(Duration::from_millis(5)).await;
    }
    written
}

/// Runs `cartwheel cluster` through node 2, and returns what it prints.
async fn operate(cluster: &Cluster, words: &[&str]) -> String {
    let endpoint = cluster.endpoint(2);
    let words = [&["cluster"], words, &["--endpoint", &endpoint]].concat();
    run(&words).await.ok()
}

#[tokio::test]
async fn a_join_and_a_decommission_replace_a_node_while_clients_write() {
    let mut cluster = Cluster::start().await;
    let (stop, stopped) = watch::channel(false);
    let writer = tokio::spawn(write(cluster.client().await.bucket("default"), stopped));
    cluster.start_new_node(None);
    cluster.serves(4).await;
    until_linked(&cluster, &cluster.bridge(4)).await;
    operate(&cluster, &["set", "capacity", "4", "2"]).await;
    let staged = operate(&cluster, &["set", "capacity", "2", "3"]).await;
    assert!(staged.contains("1 (staged: 3)"), "{staged}");
    operate(&cluster, &["clear"]).await;
    operate(&cluster, &["set", "zone", "4", "rack-4"]).await;
    operate(&cluster, &["replace", "1", "4"]).await;
    let plan = operate(&cluster, &["plan"]).await;
    assert!(plan.contains("which takes") && plan.contains("only 2 zone"), "{plan}");
    operate(&cluster, &["commit", "--wait"]).await;
    let history = operate(&cluster, &["history"]).await;
    assert!(history.contains("node-4 joined, node-1 left"), "{history}");
    let members = operate(&cluster, &["status"]).await;
    assert!(members.contains("rack-4"), "{members}");
    stop.send(true).unwrap();
    let written = writer.await.unwrap();

    assert!(written > 0);
    assert_eq!(cluster.ends(1).await, Some(0));
    assert!(cluster.logged(1).contains("has left the cluster"));
    // Node 2 has seen the end of the change, and so the last report of node 1.
    let peers = cluster.client_of(2).await.status().await.unwrap().peers;
    assert!(peers.iter().all(|peer| peer.node.0 != 1), "{peers:?}");
    for node in 2..=4 {
        let bucket = cluster.client_of(node).await.bucket("default");
        for key in (0..written).map(|number| format!("key-{number}")) {
            let found = bucket.get(&key).await.unwrap();
            assert_eq!(found.value().unwrap().unwrap(), key.as_bytes(), "node {node}");
        }
    }
}

#[tokio::test]
async fn a_new_node_needs_only_the_secret_and_a_seed_and_the_seed_only_once() {
    let mut cluster = Cluster::start().await;
    cluster.client().await.bucket("default").put("k", "v").await.unwrap();
    cluster.plan_node_without_members();
    let (config, seed) = (cluster.config(4).display().to_string(), cluster.endpoint(1));
    let wrong = format!("cluster.secret={}", "e".repeat(32));
    let refused = run(&["serve", "--config", &config, "--seed", &seed, "--set", &wrong]).await.failed(3);
    assert!(refused.contains("cluster.secret differs"), "{refused}");
    assert!(!cluster.data_dir(4).exists());

    for arguments in [&["--seed", &seed][..], &[]] {
        cluster.start_node_with(4, arguments);
        cluster.serves(4).await;
        until_linked(&cluster, &cluster.bridge(4)).await;
        let get = ["get", "default", "k", "--endpoint", &cluster.endpoint(4)];
        assert_eq!(run(&get).await.ok().trim_end(), "v");
        cluster.kill(4).await;
    }
}
