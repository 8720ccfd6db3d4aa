//! The counters of all nodes after requests of one client.

use cartwheel::counters::{CoordinatorCounters, OutcomeCounters};
use cartwheel_simulation::{ClientResult, Cluster, Simulation, secs};

/// Fewer than a node's shards can hold at once, on more nodes than a key has owners.
const CARTS: u64 = 40;

const NODES: u64 = 5;

/// The sums of all nodes: what their coordinators have counted, and their lists.
async fn counters(cluster: &Cluster) -> Result<(CoordinatorCounters, OutcomeCounters), cartwheel_client::Error> {
    let (mut coordinators, mut lists) = <(CoordinatorCounters, OutcomeCounters)>::default();
    for node in 1..=NODES {
        let client = cluster.client_of([node], 0).await;
        let counters = client.unrecorded().counters().await?;
        coordinators += counters.coordinators;
        lists += counters.lists;
    }
    Ok((coordinators, lists))
}

async fn shop(cluster: &Cluster) -> ClientResult {
    let client = cluster.client_of(1..=NODES, 0).await;
    let carts = client.bucket();
    for cart in 0..CARTS {
        carts.put(format!("cart-{cart}"), "milk").await?;
    }
    // Without a context: a sibling.
    carts.put("cart-0", "eggs").await?;
    for cart in 0..=CARTS {
        carts.get(format!("cart-{cart}")).await?;
    }
    let nowhere = client.unrecorded().bucket("nowhere");
    if nowhere.get("cart-0").send().await.is_ok() {
        cluster.fail("a bucket that nobody has created");
    }
    client.unrecorded().bucket("default").list().page().await?;
    Ok(())
}

#[test]
fn the_cluster_counts_each_client_request_once() {
    let report = Simulation::from_seed(1)
        .named("requests that are counted")
        .nodes(NODES)
        .client("alice", |cluster| async move {
            cluster.until(secs(2)).await;
            let (before, lists_before) = counters(&cluster).await?;
            shop(&cluster).await?;
            // The shards report every few milliseconds.
            cluster.sleep(secs(1)).await;
            let (after, lists) = counters(&cluster).await?;
            let (get, put) = (after.requests.get, after.requests.put);
            let reads = after.siblings.reads;
            let expected = [CARTS + 1, CARTS + 1, 1, 1, 1, CARTS - 1, 1];
            let counted = [put.ok, get.ok, get.refused, lists.ok, reads[0], reads[1], reads[2]];
            if counted != expected || before != CoordinatorCounters::default() {
                cluster.fail(format!("{before:?}, {lists_before:?}, then {after:?}, {lists:?}"));
            }
            Ok(())
        })
        .run();
    report.assert_clean();
}
