//! A node that starts with an empty directory in place of its data, or with an old copy.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use cartwheel::message::client::RepairDescription;

use crate::cluster::{Cluster, directory};
use crate::command::run;
use crate::writer::{Writing, assert_all_found};

const WRITES: usize = 300;

/// The longest time until some hundred records are merged, with the restart of a node.
const REBUILD: Duration = Duration::from_secs(60);

#[tokio::test]
async fn no_read_misses_a_write_after_a_node_has_lost_its_disk() {
    let cluster = Cluster::start().await;
    marked(&cluster).await;
    no_read_misses_a_write(cluster, |data| fs::remove_dir_all(data).unwrap()).await;
}

#[tokio::test]
async fn no_read_misses_a_write_after_a_node_was_restored_from_an_old_copy() {
    let mut cluster = Cluster::start().await;
    marked(&cluster).await;
    cluster.kill(3).await;
    let place = directory();
    let copy = place.path().join("copy");
    copy_all(&cluster.data_dir(3), &copy);
    cluster.start_node(3);
    cluster.serves(3).await;
    // The others hear that the store has grown older.
    marked(&cluster).await;
    no_read_misses_a_write(cluster, |data| {
        fs::remove_dir_all(data).unwrap();
        copy_all(&copy, data);
    })
    .await;
}

fn copy_all(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-r").args([from, to]).status();
    assert!(copied.unwrap().success());
}

/// Node 2 has missed the writes that node 3 had on its disk, and node 1 is away at first.
async fn no_read_misses_a_write(mut cluster: Cluster, lose: impl FnOnce(&Path)) {
    cluster.kill(2).await;
    let writing = Writing::start(&cluster.client_of(1).await, 2);
    writing.acknowledged_more(WRITES).await;
    let keys = writing.stop().await;
    cluster.kill(1).await;
    cluster.kill(3).await;
    lose(&cluster.data_dir(3));
    cluster.start_node(2);
    cluster.start_node(3);
    cluster.serves(2).await;
    cluster.serves(3).await;
    for node in 2..=3 {
        let found = cluster.client_of(node).await.bucket("default").get(&keys[0]);
        let found = found.timeout(Duration::from_millis(500)).send().await;
        assert!(found.is_err(), "neither 2 nor 3 has it: {found:?}");
    }
    let status = ["status", "--endpoint", &cluster.endpoint(3)];
    let shown = run(&status).await.ok();
    assert!(shown.contains("node-3: the rebuild lacks 256 of 256 slices"), "{shown}");
    let get = ["get", "default", "any", "--timeout", "1000", "--endpoint", status[2]];
    let refused = run(&get).await.stderr;
    assert!(refused.contains("node-3 is being rebuilt"), "{refused}");
    cluster.start_node(1);
    cluster.all_serve().await;
    marked(&cluster).await;
    assert!(!run(&status).await.ok().contains("rebuil"));
    for node in 1..=3 {
        assert_all_found(&cluster.client_of(node).await, 2, &keys).await;
    }
    cluster.kill(1).await;
    cluster.kill(2).await;
    assert_all_found(&cluster.client_of(3).await, 1, &keys).await;
}

/// Waits until each node replies to reads of all that it owns, and has compared its data with all others.
pub async fn marked(cluster: &Cluster) {
    let began = Instant::now();
    for node in 1..=3 {
        let client = cluster.client_of(node).await;
        client.repair_now().await.unwrap();
        while !is_complete(&client.repair().await.unwrap()) {
            assert!(began.elapsed() < REBUILD, "node {node} is incomplete");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

fn is_complete(repair: &RepairDescription) -> bool {
    let mut peers = repair.peers.iter();
    !repair.is_rebuilding && peers.all(|peer| peer.complete_ms.is_some())
}
