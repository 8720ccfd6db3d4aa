//! Nodes that stop while clients work, and the health of nodes that would not start again.

use std::cell::Cell;
use std::fs;

use cartwheel_client::TcpConnect;
use futures::future::join_all;

use crate::backup::{on, start, until_complete};
use crate::cluster::Cluster;
use crate::command::run;
use crate::http::{address_of, send};
use crate::secure::{Secure, eventually};

/// With five nodes, some increments are forwarded to the node that stops.
#[tokio::test]
async fn a_rolling_restart_under_increments_fails_no_request_and_counts_each_once() {
    let mut cluster = Cluster::planned_of(5);
    (1..=5).for_each(|node| cluster.start_node(node));
    for node in 1..=5 {
        until_complete(&mut cluster, node).await;
    }
    on(&cluster, &["bucket", "create", "views", "--type", "counter", "--strict"]).await.ok();
    let (views, is_done) = (cluster.client().await.bucket("views"), Cell::new(false));
    let count = async |worker: u32| {
        let (counter, mut added) = (views.counter(format!("page-{worker}")), 0);
        while !is_done.get() {
            counter.add(1).await.unwrap();
            added += 1;
        }
        assert_eq!(counter.get().await.unwrap(), added);
        added
    };
    let restarts = async {
        for node in 1..=5 {
            on(&cluster, &["health", "--safe-to-stop", &node.to_string(), "--wait"]).await.ok();
            cluster.signal(node, "TERM").await;
            assert_eq!(cluster.ends(node).await, Some(0));
            cluster.start_node(node);
            cluster.serves(node).await;
        }
        is_done.set(true);
    };
    let (added, ()) = tokio::join!(join_all((0..16).map(count)), restarts);
    println!("{} increments", added.iter().sum::<i64>());
}

#[tokio::test]
async fn a_stopping_node_is_unready_and_serves_until_a_second_signal() {
    let mut cluster = Cluster::planned_of(1);
    cluster.start_node_with(1, &["--bootstrap", "--set", "listen.drain_ms=600000"]);
    cluster.serves(1).await;
    let address = address_of(&cluster.endpoint(1));
    let status = async |line| send(&TcpConnect, &address, line, &[], b"").await.status;
    eventually(async || (status("GET /health/ready").await == 200).then_some(())).await;
    cluster.signal(1, "TERM").await;
    eventually(async || (status("GET /health/ready").await == 503).then_some(())).await;
    assert_eq!(status("PUT /v1/buckets/default/keys/cart").await, 204);
    cluster.signal(1, "TERM").await;
    assert_eq!(cluster.ends(1).await, Some(0));
}

#[tokio::test]
async fn health_reports_members_whose_client_address_only_the_cluster_can_use() {
    let mut cluster = Cluster::planned();
    for node in 1..=3 {
        let listen = format!("listen.client={}", cluster.endpoint(node));
        cluster.start_node_with(node, &["--set", &listen, "--set", &format!("node.client=127.0.0.1:{node}")]);
    }
    cluster.all_serve().await;
    let health = async || run(&["health", "--endpoint", &cluster.endpoint(1)]).await;
    let healthy = eventually(async || {
        Some(health().await).filter(|ended| ended.code == Some(0) && ended.stderr.contains("node-2"))
    })
    .await;
    assert!(healthy.stdout.contains("3 of 3"), "{healthy:?}");
}

#[tokio::test]
async fn a_node_with_a_broken_configuration_is_not_safe_to_stop() {
    let cluster = start(3, 4).await;
    let verdict = async |node| on(&cluster, &["health", "--safe-to-stop", node]).await;
    eventually(async || (verdict("2").await.code == Some(0)).then_some(())).await;
    fs::write(cluster.config(2), "[node").unwrap();
    eventually(async || verdict("2").await.stdout.contains("would not start again").then_some(())).await;
    verdict("1").await.ok();
}

#[tokio::test]
async fn a_node_with_a_broken_key_is_not_safe_to_stop() {
    let secure = Secure::start().await;
    let admin = secure.path("admin").display().to_string();
    fs::write(secure.path("node-2/node.key"), "").unwrap();
    let verdict = async || on(&secure.cluster, &["health", "--safe-to-stop", "2", "--tls", &admin]).await;
    eventually(async || verdict().await.stdout.contains("TLS files").then_some(())).await;
}
