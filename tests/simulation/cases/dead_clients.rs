//! Clients that die in the middle of their requests, again and again: their connections go with them,
//! and a later client of the same address finds a free one.

use std::cell::Cell;
use std::rc::Rc;

use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, millis, secs};
use futures::future::{join_all, pending};

/// How many connections each incarnation of the crowd has, every one with a request under way.
const CONNECTIONS: u64 = 100;

/// How often the crowd dies: with a few more connections, all together, than a node has places.
const DEATHS: u32 = 41;

/// The disk keeps nothing while they live, so that no request is answered.
pub fn simulation(seed: u64) -> Simulation {
    let incarnations = Rc::new(Cell::new(0));
    let crowd = move |cluster| crowd(cluster, Rc::clone(&incarnations));
    let simulation = Simulation::from_seed(seed)
        .named("dead clients")
        .nodes(1)
        .client("crowd", crowd)
        .at_most(secs(40))
        .at(secs(1), Fault::StickSyncs(vec![1]))
        .at(secs(15), Fault::Unstick(vec![1]));
    (1..=DEATHS)
        .fold(simulation, |simulation, death| simulation.at(secs(1) + millis(200) * death, Fault::kill_client("crowd")))
}

/// All of its connections write, and wait; the last incarnation reads once.
async fn crowd(cluster: Cluster, incarnations: Rc<Cell<u32>>) -> ClientResult {
    incarnations.set(incarnations.get() + 1);
    if incarnations.get() <= DEATHS {
        join_all((0..CONNECTIONS).map(|at| write(&cluster, at))).await;
        pending::<()>().await;
    }
    late(cluster).await
}

async fn write(cluster: &Cluster, at: u64) {
    // One after the other: they are accepted as they come.
    cluster.sleep(millis(at)).await;
    let bucket = cluster.client_of([1], 0).await.bucket();
    cluster.until(secs(1)).await;
    // Most are killed before they have an answer.
    drop(bucket.put(format!("key-{at}"), "value").timeout(secs(60)).await);
}

async fn late(cluster: Cluster) -> ClientResult {
    // No write has ended by then, and a read of a key that was never written needs no disk.
    cluster.until(secs(11)).await;
    let get = async {
        let bucket = cluster.client_of([1], 0).await.bucket();
        bucket.get("late").await
    };
    match tokio::time::timeout(secs(3), get).await {
        Ok(Ok(_)) => {}
        other => cluster.fail(format!("a later client finds no connection: {other:?}")),
    }
    Ok(())
}
