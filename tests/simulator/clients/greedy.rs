//! A greedy client, which makes the requests of all workloads wait in the fair queues.

use std::time::Duration;

use cartwheel::limits::BATCH_ITEMS_MAX;
use futures::future::join_all;
use tokio::time::timeout;

use super::cluster::Cluster;
use crate::time::millis;

/// Enough keys for each of two shards to saturate its disk.
const BATCHES: usize = 3;

/// Each flood costs as much CPU time as several simulated seconds.
const FLOODS: u64 = 3;

/// Sends batches of gets to random nodes at random times before `until`, and often leaves before the replies.
pub(crate) async fn flood(cluster: Cluster, until: Duration) {
    let mut dice = cluster.dice();
    for _ in 0..FLOODS {
        cluster.sleep(millis(dice.below(until.as_millis() as u64 / FLOODS))).await;
        let node = *dice.pick(&cluster.serving());
        let Ok(client) = timeout(millis(500), cluster.library_client(vec![node], 0, None)).await else {
            continue;
        };
        let bucket = client.bucket("default");
        let batches = (0..BATCHES).map(async |batch| {
            let keys: Vec<_> = (0..BATCH_ITEMS_MAX).map(|key| format!("absent-{batch}-{key}")).collect();
            bucket.get_batch(&keys).timeout(millis(1_000)).await
        });
        cluster.note(&format!("floods node {node}"));
        // Any outcome is allowed to this client: the checks concern the other clients.
        let _ = timeout(millis(*dice.pick(&[20, 2_000])), join_all(batches)).await;
    }
}
