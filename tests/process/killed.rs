//! kill -9 while writing: whatever was acknowledged is found afterwards.

use std::time::{Duration, Instant};

use cartwheel_client::Client;

use crate::cluster::Cluster;
use crate::lost_disk::marked;
use crate::writer::{Writing, assert_all_found};

/// Enough for writes to be at every stage, whichever moment the kill meets.
const BETWEEN: usize = 300;

/// How long the delivery of some hundred records may take.
const HINTS_WAIT: Duration = Duration::from_secs(60);

/// Longer than the time between two rounds of deliveries.
const HINTS_PAUSE: Duration = Duration::from_millis(2500);

#[tokio::test]
async fn every_acknowledged_write_is_found_after_one_node_was_killed_and_started_again() {
    let mut cluster = Cluster::start().await;
    marked(&cluster).await;
    let writing = Writing::start(&cluster.client().await, 2);
    writing.acknowledged_more(BETWEEN).await;
    cluster.kill(2).await;
    writing.acknowledged_more(BETWEEN).await;
    cluster.start_node(2);
    cluster.serves(2).await;
    writing.acknowledged_more(BETWEEN).await;
    let keys = writing.stop().await;
    assert!(keys.len() >= 3 * BETWEEN);
    for node in 1..=3 {
        assert_all_found(&cluster.client_of(node).await, 2, &keys).await;
    }
}

/// Nobody reads the keys before the others are gone.
#[tokio::test]
async fn hinted_handoff_delivers_missed_writes_soon_after_a_restart() {
    let mut cluster = Cluster::start().await;
    cluster.kill(2).await;
    let writing = Writing::start(&cluster.client_of(1).await, 2);
    writing.acknowledged_more(BETWEEN).await;
    let keys = writing.stop().await;
    cluster.start_node(2);
    cluster.serves(2).await;
    let others = [cluster.client_of(1).await, cluster.client_of(3).await];
    missed_records_arrive(&others, keys.len() as u64).await;
    cluster.kill(1).await;
    cluster.kill(3).await;
    assert_all_found(&cluster.client_of(2).await, 1, &keys).await;
}

/// Waits until so many records are delivered, and no more follow.
async fn missed_records_arrive(holders: &[Client], count: u64) {
    let (began, mut last) = (Instant::now(), 0);
    loop {
        tokio::time::sleep(HINTS_PAUSE).await;
        let mut delivered = 0;
        for holder in holders {
            let shards = holder.status().await.unwrap().shards;
            delivered += shards.iter().map(|shard| shard.handed_off).sum::<u64>();
        }
        if delivered >= count && delivered == last {
            return;
        }
        assert!(began.elapsed() < HINTS_WAIT, "{delivered} of {count}");
        last = delivered;
    }
}

/// The others can't help it out: they are gone.
#[tokio::test]
async fn a_killed_node_keeps_every_write_that_it_acknowledged() {
    let mut cluster = Cluster::start().await;
    marked(&cluster).await;
    let writing = Writing::start(&cluster.client().await, 3);
    writing.acknowledged_more(BETWEEN).await;
    cluster.kill(2).await;
    let keys = writing.stop().await;
    cluster.kill(1).await;
    cluster.kill(3).await;
    cluster.start_node(2);
    cluster.serves(2).await;
    assert_all_found(&cluster.client_of(2).await, 1, &keys).await;
}

#[tokio::test]
async fn every_acknowledged_write_is_found_after_two_nodes_and_then_all_were_killed_at_once() {
    let mut cluster = Cluster::start().await;
    marked(&cluster).await;
    let writing = Writing::start(&cluster.client().await, 2);
    writing.acknowledged_more(BETWEEN).await;
    cluster.kill(1).await;
    cluster.kill(3).await;
    cluster.start_node(1);
    cluster.start_node(3);
    cluster.all_serve().await;
    writing.acknowledged_more(BETWEEN).await;
    cluster.kill_all().await;
    let keys = writing.stop().await;
    for node in 1..=3 {
        cluster.start_node(node);
    }
    cluster.all_serve().await;
    assert!(keys.len() >= 2 * BETWEEN);
    assert_all_found(&cluster.client().await, 2, &keys).await;
}
