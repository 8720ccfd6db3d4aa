//! A disk that fails to sync: its node ends at once, and whatever was acknowledged is found afterwards.

use crate::cluster::Cluster;
use crate::lost_disk::marked;
use crate::writer::{Writing, assert_all_found};

/// Writes at each stage.
const BETWEEN: usize = 300;

/// From the second one on: opening the store syncs its log, too.
const FAULT: &str = "inject=fdatasync:error=EIO:when=200+";

#[tokio::test]
#[ignore = "needs strace: `make test` runs it where that works"]
async fn every_acknowledged_write_is_found_after_a_sync_has_failed_with_strace() {
    let mut cluster = Cluster::planned();
    cluster.start_node(1);
    cluster.start_node(3);
    let data = cluster.data_dir(2);
    let trace = cluster.data.path().join("trace").display().to_string();
    let fence = ["strace", "-f", "-o", &trace, "-e", "trace=fdatasync", "-e", FAULT];
    cluster.start_node_behind(2, &fence.map(str::to_owned), &data);
    cluster.all_serve().await;
    // Stores that are still new refuse reads when one of them returns, until they have merged its records.
    marked(&cluster).await;
    let writing = Writing::start(&cluster.client().await, 2);
    cluster.ends(2).await;
    let logged = cluster.logged(2);
    assert!(logged.contains("Input/output error"), "{logged}");
    writing.acknowledged_more(BETWEEN).await;
    cluster.start_node(2);
    cluster.serves(2).await;
    writing.acknowledged_more(BETWEEN).await;
    let keys = writing.stop().await;
    for node in 1..=3 {
        assert_all_found(&cluster.client_of(node).await, 2, &keys).await;
    }
}
