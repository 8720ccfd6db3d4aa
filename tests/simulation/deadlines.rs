//! A node answers before its client gives up, though the owners that it asks do not answer.

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel::message::client::RequestError;
use cartwheel_client::Error;
use cartwheel_simulation::{ClientResult, Cluster, Fault, MachineFault, Simulation, links, millis, secs};

/// Enough that some have a live owner to coordinate the read, and some have none.
const KEYS: u64 = 12;

/// The client passes nine tenths of each on to the node.
const TIMEOUTS_MS: [u64; 3] = [50, 500, 1000];

#[test]
fn a_request_times_out_at_the_node_before_its_client_gives_up() {
    let near = |a: &str, b: &str| (a.to_owned(), b.to_owned());
    let mut near_links = links(&[1], &[2, 3, 4, 5]);
    near_links.extend([near("alice", "node-1"), near("alice", "node-2")]);
    let mut simulation = Simulation::from_seed(1)
        .named("deadlines")
        .nodes(5)
        .step(millis(1))
        // The links to the paused nodes stay up, or requests would fail before their deadline.
        .configure(|config| config.links.idle_timeout_ms = 60_000)
        .client("alice", read_in_time)
        .at(Duration::ZERO, Fault::SlowLinks(near_links, millis(1)));
    for node in 3..=5 {
        simulation = simulation
            .at(secs(3), Fault::Machine(node, MachineFault::Pause))
            .at(secs(40), Fault::Machine(node, MachineFault::RunAgain));
    }
    simulation.run().assert_clean();
}

async fn read_in_time(cluster: Cluster) -> ClientResult {
    let bucket = cluster.client_of([1], 0).await.bucket();
    cluster.until(secs(4)).await;
    let mut required = BTreeSet::new();
    for (key, timeout_ms) in (0..KEYS).flat_map(|key| TIMEOUTS_MS.map(|ms| (key, ms))) {
        let asked = cluster.now();
        let read = bucket.get(format!("key-{key}")).timeout(millis(timeout_ms));
        let outcome = read.await;
        let took = cluster.now() - asked;
        match outcome {
            Ok(_) => {}
            Err(Error::Refused { refusal: RequestError::TimedOut { required: r, .. }, .. })
                if took <= millis(timeout_ms * 9 / 10) =>
            {
                required.insert(r);
            }
            outcome => cluster.fail(format!("{timeout_ms} ms: {outcome:?} after {took:?}")),
        }
    }
    // The coordinator of a read waits for two owners, a node that has forwarded one for a coordinator.
    if required != BTreeSet::from([1, 2]) {
        cluster.fail(format!("not every kind of request has timed out: {required:?}"));
    }
    Ok(())
}
