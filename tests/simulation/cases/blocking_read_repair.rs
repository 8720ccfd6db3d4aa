//! A read writes a value back to W owners before it returns the value.

use cartwheel_simulation::{Fault, Simulation, links, millis, secs};

use super::without_repair;

/// Only node 1 has a value. Its links are so slow that a repair sent with the reply would miss the next reads.
pub fn simulation(seed: u64) -> Simulation {
    let of_node_1 = links(&[1], &[2, 3]);
    Simulation::from_seed(seed)
        .named("blocking read repair")
        .configure(without_repair)
        .client("alice", |cluster| async move {
            let first = cluster.client_of([1], 4).await.bucket();
            let second = cluster.client_of([2], 4).await.bucket();
            let third = cluster.client_of([3], 4).await.bucket();
            cluster.until(secs(12)).await;
            first.put("cart", "milk").w(1).await?;
            cluster.until(secs(18)).await;
            first.get("cart").r(3).await?;
            if second.get("cart").r(1).await?.values.is_empty() && third.get("cart").r(1).await?.values.is_empty() {
                cluster.fail("only one owner has the value that a read has returned");
            }
            Ok(())
        })
        .at(secs(10), Fault::Cut(of_node_1.clone()))
        .at(secs(13), Fault::Mend(of_node_1.clone()))
        .at(secs(14), Fault::FixLatency(of_node_1, millis(20)))
}
