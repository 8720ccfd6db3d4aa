//! Tests of the counter in a simulated cluster.

use cartwheel::bucket::Bucket;
use cartwheel::message::client::ExtensionState;
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, secs};
use counter::GetCount;

#[test]
fn the_nodes_together_count_each_changed_key_once() {
    Simulation::from_seed(1)
        .extension(counter::extension(), "bucket = 'carts'")
        .client("alice", |cluster| async move {
            put_twenty_carts(&cluster).await?;
            cluster.until(secs(20)).await;
            let mut total = 0;
            for node in 1..=3 {
                let client = cluster.client_of([node], 4).await;
                total += client.unrecorded().ask(&GetCount {}).await?.keys;
            }
            assert_eq!(total, 20);
            Ok(())
        })
        .run()
        .assert_clean();
}

#[test]
fn two_nodes_count_all_keys_while_the_third_is_down() {
    Simulation::from_seed(2)
        .extension(counter::extension(), "bucket = 'carts'")
        .client("alice", |cluster| async move {
            put_twenty_carts(&cluster).await?;
            // Long enough for the takeover, and for one more round of requests.
            cluster.until(secs(35)).await;
            let client = cluster.client_of([1], 4).await;
            let counted = client.unrecorded().ask(&GetCount {}).await?;
            let status = client.unrecorded().status().await?;
            let ExtensionState::Shown(shown) = &status.extensions[0].state else {
                panic!("no state is shown");
            };
            let rest = ("peers_keys".to_owned(), (20 - counted.keys).to_string());
            assert!(shown.contains(&rest), "{shown:?}");
            Ok(())
        })
        .at(secs(5), Fault::Crash(vec![3]))
        .run()
        .assert_clean();
}

/// Creates the bucket `carts` with a change feed, and puts twenty keys in the tenth second.
async fn put_twenty_carts(cluster: &Cluster) -> ClientResult {
    let client = cluster.client_of([1], 4).await.unrecorded().clone();
    let policy = Bucket { name: "carts".to_owned(), feed_retention_ms: 600_000, ..Bucket::default_bucket(3) };
    // This needs a majority of the nodes up.
    cluster.retry(async || client.create_bucket(policy.clone()).await).await?;
    cluster.until(secs(9)).await;
    for number in 0..20 {
        client.bucket("carts").put(format!("cart:{number}"), "milk").await?;
    }
    Ok(())
}
