//! A node that is started before its predecessor has ended, is stopped before it serves, or opens its ports slowly.

use std::fs::{self, File};
use std::time::{Duration, Instant};

use cartwheel_client::TcpConnect;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

use crate::cluster::{Cluster, directory};
use crate::dev::{Dev, interrupt};
use crate::http::{address_of, send};
use crate::ports;
use crate::secure::eventually;

const PATIENCE: Duration = Duration::from_secs(60);

/// A killed process keeps its files, and so their locks, until its memory is freed.
#[tokio::test]
async fn a_node_waits_for_the_process_that_still_has_its_directory() {
    let mut cluster = Cluster::planned();
    fs::create_dir(cluster.data_dir(1)).unwrap();
    let dying = File::create(cluster.data_dir(1).join("cartwheel.lock")).unwrap();
    dying.lock().unwrap();
    cluster.start_node(1);
    let began = Instant::now();
    while !cluster.logged(1).contains("is open in another process") {
        assert!(began.elapsed() < PATIENCE, "{}", cluster.logged(1));
        sleep(Duration::from_millis(20)).await;
    }
    drop(dying);
    cluster.serves(1).await;
    let lines = cluster.logged(1);
    assert_eq!(lines.matches("is open in another process").count(), 1);
}

/// It waits for its peers' buckets then, and its actors have the store.
#[tokio::test]
async fn a_node_that_is_stopped_while_it_waits_for_its_peers_closes_its_store_at_once() {
    let mut cluster = Cluster::planned();
    // Taken, so that a start that went on would end with an error.
    let _taken = TcpListener::bind(cluster.endpoint(1)).await.unwrap();
    cluster.start_node(1);
    let began = Instant::now();
    while TcpStream::connect(cluster.bridge(1)).await.is_err() {
        assert!(began.elapsed() < PATIENCE, "{}", cluster.logged(1));
        sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(cluster.interrupt(1).await, Some(0));
    let log = cluster.logged(1);
    assert!(log.contains("stopping"), "{log}");
    assert!(!log.contains("still in use"), "{log}");
}

/// The nodes of the first still have their stores and ports when the second begins.
#[tokio::test]
async fn a_dev_starts_right_after_one_that_was_killed() {
    let (data, port) = (directory(), ports::block(3));
    let mut killed = Dev::start(data.path(), port).await;
    killed.process.kill().await.unwrap();
    let second = Dev::start(data.path(), port).await;
    interrupt(&second.process).await;
    assert_eq!(second.ended().await, Some(0));
}

/// `dev` and `LocalCluster` hand out all addresses of a node after the first reply on its client port.
#[tokio::test]
#[ignore = "needs strace: `make test` runs it where that works"]
async fn all_ports_are_open_when_the_client_port_replies_with_strace() {
    assert_all_ports_are_open_after(async |cluster, _| cluster.serves(1).await).await;
}

#[tokio::test]
#[ignore = "needs strace: `make test` runs it where that works"]
async fn all_ports_are_open_when_the_node_is_ready_with_strace() {
    assert_all_ports_are_open_after(async |cluster, _| {
        probe_passes(&address_of(&cluster.endpoint(1)), "GET /health/ready").await;
    })
    .await;
}

#[tokio::test]
#[ignore = "needs strace: `make test` runs it where that works"]
async fn all_ports_are_open_when_the_probe_of_the_dynamodb_port_passes_with_strace() {
    assert_all_ports_are_open_after(async |_, dynamodb| probe_passes(dynamodb, "GET /").await).await;
}

async fn probe_passes(address: &str, line: &str) {
    eventually(async || TcpStream::connect(address).await.ok()).await;
    let status = async || send(&TcpConnect, address, line, &[], b"").await.status;
    eventually(async || (status().await == 200).then_some(())).await;
}

/// Starts a single node in which each `bind` takes half a second. `wait` also gets the address of its DynamoDB port.
async fn assert_all_ports_are_open_after(wait: impl AsyncFnOnce(&mut Cluster, &str)) {
    let mut cluster = Cluster::planned_of(1);
    cluster.start_node_with(1, &["--bootstrap"]);
    cluster.serves(1).await;
    assert_eq!(cluster.interrupt(1).await, Some(0));

    let port = ports::block(1);
    let (redis, dynamodb) = (format!("127.0.0.1:{port}"), format!("127.0.0.1:{}", port + 1));
    let settings = [format!("CARTWHEEL_LISTEN__REDIS={redis}"), format!("CARTWHEEL_LISTEN__DYNAMODB={dynamodb}")];
    // With -D the node stays the child, which the cluster kills.
    let slow_binds = ["strace", "-Df", "-o", "/dev/null", "-e", "trace=bind", "-e", "inject=bind:delay_enter=500000"];
    let fence = [&["env", &settings[0], &settings[1]][..], &slow_binds].concat();
    cluster.start_node_behind(1, &Vec::from_iter(fence.into_iter().map(str::to_owned)), &cluster.data_dir(1));
    wait(&mut cluster, &dynamodb).await;
    for address in [dynamodb, redis] {
        assert!(TcpStream::connect(&address).await.is_ok(), "{address} is closed: {}", cluster.logged(1));
    }
}
