//! A node that keeps pausing, as under a CPU quota.

use std::time::{Duration, Instant};

use cartwheel_client::TcpConnect;
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::http::{Reply, address_of, send};

const SICK_NODE: u16 = 3;
const PATIENCE: Duration = Duration::from_secs(90);

#[tokio::test]
async fn a_node_that_keeps_pausing_is_named_and_unready_until_it_recovers() {
    let cluster = Cluster::start().await;
    let deadline = Instant::now() + PATIENCE;
    let mut pause = Duration::from_millis(200);
    while !is_reported(&cluster, Some("cpu"), 503, deadline).await {
        cluster.freeze(SICK_NODE).await;
        sleep(pause).await;
        cluster.signal(SICK_NODE, "CONT").await;
        sleep(Duration::from_millis(900).saturating_sub(pause)).await;
        // On a busy machine the peers lag too, and only a longer pause is an outlier.
        pause = (pause + Duration::from_millis(20)).min(Duration::from_millis(700));
    }
    let deadline = Instant::now() + PATIENCE;
    while !is_reported(&cluster, None, 200, deadline).await {
        sleep(Duration::from_millis(200)).await;
    }
}

/// Whether the node has this sickness in the verdict, and this status of readiness. Panics on a no after `deadline`.
async fn is_reported(cluster: &Cluster, sickness: Option<&str>, readiness: u16, deadline: Instant) -> bool {
    let health = get(cluster, 1, "/health/cluster").await.json();
    let ready = get(cluster, SICK_NODE, "/health/ready").await.status;
    let mut causes = health["causes"].as_array().into_iter().flatten();
    let cause = causes.find(|cause| cause["kind"] == "sick" && cause["node"] == SICK_NODE);
    let named = cause.and_then(|cause| cause["sickness"].as_str());
    let is_expected = health["nodes_up"] == 3 && named == sickness && ready == readiness;
    assert!(is_expected || Instant::now() < deadline, "expected {sickness:?}, but readiness is {ready}: {health}");
    is_expected
}

async fn get(cluster: &Cluster, node: u16, path: &str) -> Reply {
    send(&TcpConnect, &address_of(&cluster.endpoint(node)), &format!("GET {path}"), &[], b"").await
}
