//! What operators see of a delete that an owner has missed.

use std::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::command::run;

const PATIENCE: Duration = Duration::from_secs(120);

const FAST_GC: [&str; 4] = ["--set", "repair.interval_ms=200", "--set", "repair.max_write_age_ms=6000"];

/// Waits until `explain` says so of the deleted key.
async fn until_explained(endpoint: &str, is_so: impl Fn(&str) -> bool) {
    let began = Instant::now();
    loop {
        let ended = run(&["explain", "default", "cart", "--endpoint", endpoint]).await;
        if ended.code == Some(1) && is_so(&ended.stdout) {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{ended:?}");
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

#[tokio::test]
async fn tombstone_gc_names_the_down_owner_and_purges_after_its_return() {
    let mut cluster = Cluster::planned();
    (1..=3).for_each(|node| cluster.start_node_with(node, &FAST_GC));
    cluster.all_serve().await;
    let endpoint = cluster.endpoint(1);
    let repair = async |words: &[&str]| run(&[&["repair", "--endpoint", &endpoint], words].concat()).await;
    let carts = cluster.client_of(1).await.bucket("default");
    let put = carts.put("cart", "milk").await.unwrap();
    let proven = repair(&["now", "default", "--wait"]).await.ok();
    assert!(proven.contains("All owners are proven equal as of"), "{proven}");
    assert!(repair(&["now", "carts"]).await.failed(2).contains("no bucket"));

    cluster.kill(3).await;
    carts.delete("cart").context(&put.context).await.unwrap();
    until_explained(&endpoint, |text| text.contains("clock of node-3") && !text.contains("clock of node-2")).await;
    assert!(repair(&[]).await.ok().contains("0 of 256 reported slices"));

    cluster.start_node_with(3, &FAST_GC);
    repair(&["--wait"]).await.ok();
    until_explained(&endpoint, |text| !text.contains("tombstone")).await;
}
