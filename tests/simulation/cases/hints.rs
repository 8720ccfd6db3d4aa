//! Owners that were away get what they have missed, though nobody reads it.

use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, links, millis, secs};

use super::without_anti_entropy;

/// The time in which an owner has everything again: two rounds, and the deliveries.
const CONVERGES_WITHIN: u64 = 8;

/// Node 3 is cut off while the others take writes.
pub fn partitioned_owner(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    Simulation::from_seed(seed)
        .named("hints of a cut off owner")
        .configure(without_anti_entropy)
        .client("alice", alice)
        .at(secs(2), Fault::Cut(away.clone()))
        .at(secs(6), Fault::Mend(away))
        .converges_within(secs(CONVERGES_WITHIN))
}

/// Node 3 is down, and the nodes that have its hints are killed before it is back.
pub fn killed_coordinators(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("hints of killed coordinators")
        .configure(without_anti_entropy)
        .client("alice", alice)
        .at(secs(2), Fault::Kill(vec![3]))
        .at(secs(7), Fault::Kill(vec![1, 2]))
        .at(secs(8), Fault::Restart(vec![1, 2]))
        .at(secs(9), Fault::Restart(vec![3]))
        .converges_within(secs(CONVERGES_WITHIN))
}

/// Node 3 is cut off again and again while one key is written: a delivery may overlap the next write
/// that it misses.
pub fn handoff_during_writes(seed: u64) -> Simulation {
    let away = links(&[3], &[1, 2]);
    let mut simulation = Simulation::from_seed(seed)
        .named("hints of a writer that goes on")
        .configure(|config| {
            without_anti_entropy(config);
            config.repair.hint_round_ms = 20;
        })
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1], 4).await.bucket();
            while cluster.now() < secs(12) {
                let cart = carts.get("cart").await?;
                // A put may time out: its record is delivered all the same.
                let _ = carts.put("cart", "milk").context(cart.context).await;
                cluster.sleep(millis(1)).await;
            }
            Ok(())
        })
        .converges_within(secs(CONVERGES_WITHIN));
    for second in 2..12 {
        simulation = simulation
            .at(secs(second), Fault::Cut(away.clone()))
            .at(secs(second) + millis(300), Fault::Mend(away.clone()));
    }
    simulation
}

async fn alice(cluster: Cluster) -> ClientResult {
    let carts = cluster.client_of([1, 2], 4).await.bucket();
    // The links are down by then, or go down while the first put waits for them.
    cluster.until(secs(2) + millis(100)).await;
    for cart in 0..20 {
        carts.put(format!("cart-{cart}"), "milk").await?;
        cluster.sleep(millis(150)).await;
    }
    Ok(())
}
