//! A network that loses all bytes between two nodes of five and the others.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::cluster::{client, directory};
use crate::command::run;
use crate::dev::{Dev, interrupt};
use crate::ports;
use crate::writer::{Writing, assert_all_found};

/// Writes at each stage.
const BETWEEN: usize = 300;

/// How long it may take until both sides have the same records.
const HEALING_WAIT: Duration = Duration::from_secs(60);

#[tokio::test]
async fn both_sides_of_a_network_partition_accept_writes_that_become_siblings() {
    let place = directory();
    let data = place.path().join("cluster");
    let dev = Dev::start_with(&data, ports::block(5), &["--nodes", "5", "--cuttable"]).await;
    let endpoints = dev.endpoints();
    let endpoints: Vec<&str> = endpoints.split(',').collect();
    let (one, other) = (endpoints[0], endpoints[4]);
    cut_off(&data, "4,5");
    put(one, "cart:1", "eggs").await;
    put(other, "cart:1", "milk").await;
    assert_eq!(get(one, "cart:1").await, ["eggs"]);
    assert_eq!(get(other, "cart:1").await, ["milk"]);
    cut_off(&data, "");
    let began = Instant::now();
    while get(one, "cart:1").await.len() < 2 || get(other, "cart:1").await.len() < 2 {
        assert!(began.elapsed() < HEALING_WAIT);
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    interrupt(&dev.process).await;
    assert_eq!(dev.ended().await, Some(0));
}

/// Node 1 hears from node 2, which hears nothing from it.
#[tokio::test]
async fn writes_reach_every_node_after_a_one_way_network_partition() {
    let place = directory();
    let data = place.path().join("cluster");
    let dev = Dev::start_with(&data, ports::block(3), &["--cuttable"]).await;
    let endpoints = dev.endpoints();
    let all = client(&endpoints).await;
    let writing = Writing::start(&all, 2);
    writing.acknowledged_more(BETWEEN).await;
    cut_off(&data, "1>2");
    writing.acknowledged_more(BETWEEN).await;
    cut_off(&data, "");
    writing.acknowledged_more(BETWEEN).await;
    let keys = writing.stop().await;
    for endpoint in endpoints.split(',') {
        assert_all_found(&client(endpoint).await, 2, &keys).await;
    }
    interrupt(&dev.process).await;
    assert_eq!(dev.ended().await, Some(0));
}

/// The relays look at the file ten times a second.
pub fn cut_off(data: &Path, ids: &str) {
    std::fs::write(data.join("cut"), ids).unwrap();
    std::thread::sleep(Duration::from_millis(500));
}

async fn put(endpoint: &str, key: &str, value: &str) {
    let put = ["put", "default", key, value, "--endpoint", endpoint];
    run(&[&put[..], &PATIENT].concat()).await.ok();
}

/// The values of a key, in order.
async fn get(endpoint: &str, key: &str) -> Vec<String> {
    let get = ["get", "default", key, "--endpoint", endpoint];
    let shown = run(&[&get[..], &PATIENT].concat()).await.ok();
    let lines = shown.lines().filter(|line| ["eggs", "milk"].contains(line));
    let mut values: Vec<String> = lines.map(str::to_owned).collect();
    values.sort();
    values
}

/// More than a busy machine takes to notice that nodes are silent.
const PATIENT: [&str; 2] = ["--timeout", "30000"];
