//! How a node finds its cluster: seeds, and the files that name them.

use crate::cluster::Cluster;
use crate::command::run;

#[tokio::test]
async fn a_new_node_waits_for_one_of_its_seeds() {
    let mut cluster = Cluster::planned();
    cluster.plan_node_without_members();
    let (dead, late) = (cluster.endpoint(2), cluster.endpoint(1));
    cluster.start_node_with(4, &["--seed", &dead, "--seed", &late]);
    cluster.logs(4, "waiting for a seed").await;
    cluster.start_node(1);
    cluster.serves(4).await;
}

#[tokio::test]
async fn a_signal_ends_the_wait_for_a_seed() {
    let mut cluster = Cluster::planned();
    cluster.plan_node_without_members();
    let dead = cluster.endpoint(1);
    cluster.start_node_with(4, &["--seed", &dead]);
    cluster.logs(4, "waiting for a seed").await;
    assert_eq!(cluster.interrupt(4).await, Some(3));
}

#[tokio::test]
async fn check_config_accepts_the_file_of_a_joining_node() {
    let mut cluster = Cluster::planned();
    cluster.plan_node_without_members();
    let config = cluster.config(4).display().to_string();
    let report = run(&["check-config", &config]).await.ok();
    assert!(report.contains("ok: node-4 needs --seed"), "{report}");
}
