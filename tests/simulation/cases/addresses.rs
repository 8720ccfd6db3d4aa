//! Nodes whose addresses change, as those of containers do.

use std::time::Duration;

use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, secs};

/// The times at which all nodes stop.
const MOVES: [Duration; 2] = [secs(4), secs(16)];

/// All nodes stop, and start one after the other at new addresses, twice: the second time each has saved addresses that
/// the others have published themselves.
pub fn all_addresses_change_twice(seed: u64) -> Simulation {
    let mut simulation = Simulation::from_seed(seed).named("nodes that all move twice").client("alice", alice);
    for time in MOVES {
        for node in 1..=3 {
            simulation = simulation.at(time, Fault::Move(node)).at(time + secs(node), Fault::Restart(vec![node]));
        }
    }
    simulation
}

async fn alice(cluster: Cluster) -> ClientResult {
    for (time, port) in MOVES.into_iter().zip([7410, 7420]) {
        cluster.until(time + secs(10)).await;
        for node in 1..=3 {
            let client = cluster.client_of([node], 4).await;
            let cart = format!("cart-{port}-{node}");
            client.bucket().put(cart, "milk").w(3).await?;
            for member in client.unrecorded().ring().await?.members {
                if member.client != format!("{}:{port}", member.node) {
                    cluster.fail(format!("the ring of node {node} has {member:?}"));
                }
            }
        }
    }
    Ok(())
}
