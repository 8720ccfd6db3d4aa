//! Reads of a key whose owners are all down.

use cartwheel_client::{ErrorKind, RequestError};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, secs};

async fn read_and_write(cluster: Cluster) -> ClientResult {
    cluster.until(secs(2)).await;
    let client = cluster.client_of([5], 0).await;
    let carts = client.unrecorded().bucket("default");
    // The one partition belongs to nodes 1 to 3.
    assert!(!carts.get("cart").await?.from_fallbacks);
    cluster.until(secs(8)).await;
    let error = carts.get("cart").await.expect_err("no owner is up");
    assert_eq!(error.refusal(), Some(&RequestError::NoOwnerReplied { owners: 3 }));
    assert_eq!(error.kind(), ErrorKind::RetryElsewhere);
    let cart = carts.get("cart").notfound_ok().await?;
    assert!(cart.is_absent() && cart.from_fallbacks);
    client.bucket().put("cart", "milk").await?;
    // Some of these reads are hedged before the coordinator has read its own record.
    for _ in 0..20 {
        let cart = carts.get("cart").await?;
        assert!(cart.value().ok().flatten().is_some() && cart.from_fallbacks);
    }
    Ok(())
}

#[test]
fn not_found_from_fallbacks_alone_is_an_error_unless_the_caller_accepts_it() {
    Simulation::from_seed(1)
        .named("reads without owners")
        .nodes(5)
        .configure(|config| config.ring.partitions = 1)
        .client("alice", read_and_write)
        .at(secs(4), Fault::Crash(vec![1, 2, 3]))
        .at(secs(20), Fault::Restart(vec![1, 2, 3]))
        .run()
        .assert_clean();
}
