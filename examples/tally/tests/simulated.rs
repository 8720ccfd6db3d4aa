//! Tests of the tally in a simulated cluster with power cuts and failing disks.

use cartwheel_client::{Bucket, BucketPolicy, Error};
use cartwheel_simulation::{Cluster, Fault, Simulation, secs};
use tally::Totals;

#[test]
fn a_count_survives_a_power_cut_of_all_nodes() {
    Simulation::from_seed(1)
        .extension(tally::extension(), "")
        .client("alice", |cluster| async move {
            let carts = carts(&cluster).await?;
            carts.put("cart", "milk").await?;
            cluster.until(secs(10)).await;
            // The feed can't repeat the put of a deleted key, so only the store remembers the put.
            carts.delete("cart").await?;
            cluster.until(secs(15)).await;
            let puts = total(&cluster, "put").await?;
            assert!(puts > 0);
            cluster.until(secs(25)).await;
            assert_eq!(total(&cluster, "put").await?, puts);
            assert!(total(&cluster, "delete").await? > 0);
            Ok(())
        })
        .at(secs(17), Fault::Crash(vec![1, 2, 3]))
        .at(secs(18), Fault::Restart(vec![1, 2, 3]))
        .run()
        .assert_clean();
}

#[test]
fn an_event_is_counted_after_a_temporary_disk_failure() {
    let mut simulation = Simulation::from_seed(2).extension(tally::extension(), "");
    for node in 1..=3 {
        simulation = simulation.at(secs(9), Fault::UnreadableData { node, times: 3 });
    }
    simulation
        .client("alice", |cluster| async move {
            let carts = carts(&cluster).await?;
            cluster.until(secs(10)).await;
            carts.put("cart", "milk").await?;
            cluster.until(secs(25)).await;
            assert!(total(&cluster, "put").await? > 0);
            Ok(())
        })
        .run()
        .assert_clean();
}

/// Creates the bucket `carts` with a change feed.
async fn carts(cluster: &Cluster) -> Result<Bucket, Error> {
    let client = cluster.client().await.unrecorded().clone();
    let policy =
        BucketPolicy { name: "carts".to_owned(), feed_retention_ms: 600_000, ..BucketPolicy::default_bucket(3) };
    // This needs a majority of the nodes up.
    cluster.retry(async || client.create_bucket(policy.clone()).await).await?;
    Ok(client.bucket("carts"))
}

/// The events of one kind on all nodes. Each node is asked until it replies.
async fn total(cluster: &Cluster, kind: &str) -> Result<u64, Error> {
    let mut total = 0;
    for node in 1..=3 {
        let client = cluster.client_of([node], 4).await;
        let totals = cluster.retry(async || client.unrecorded().ask(&Totals {}).await).await?;
        total += totals.get(kind).copied().unwrap_or(0);
    }
    Ok(total)
}
