//! The only member of a layout, which can't tell its directory from an old copy.

use std::cell::Cell;

use cartwheel::bucket::Bucket;
use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use cartwheel::version::ConflictRule;
use cartwheel_client::Error;
use cartwheel_simulation::{Cluster, Fault, Simulation, change_member, links, millis, secs};

async fn create_counters(cluster: &Cluster) -> Result<(), Error> {
    cluster.until(secs(1)).await;
    let policy =
        Bucket { name: "counters".to_owned(), conflict: ConflictRule::Linearizable, ..Bucket::default_bucket(3) };
    cluster.client_of([1], 4).await.unrecorded().create_bucket(policy).await.map(drop)
}

/// Adds to a linearizable counter through one node, and returns the total.
async fn add(cluster: &Cluster, node: u64, delta: i64) -> Result<i64, Error> {
    let counters = cluster.client_of([node], 4).await.unrecorded().bucket("counters");
    Ok(counters.counter("visits").add(delta).await?.total)
}

fn restart(simulation: Simulation, second: u64) -> Simulation {
    simulation.at(secs(second), Fault::Kill(vec![1])).at(secs(second) + millis(100), Fault::Restart(vec![1]))
}

/// The copy counts on from its old total, and restarts. Its only peer is then the new node 4, which knows nothing at their
/// handshake, and learns the cluster's layout later.
pub fn copy_that_meets_a_new_node(seed: u64) -> Simulation {
    let simulation =
        Simulation::from_seed(seed).named("a copy that meets a new node").nodes(1).joining(3).may_lose([1]);
    let simulation = simulation.shards(1).step(millis(8)).configure(|config| {
        config.ring.partitions = 2;
        config.gossip.round_ms = 100;
        if config.node.id == NodeId(4) {
            config.node.seed = "node-2:7400".to_owned();
        }
    });
    let simulation = simulation.client("alice", |cluster| async move {
        create_counters(&cluster).await?;
        add(&cluster, 1, 100).await?;
        cluster.until(secs(5)).await;
        for node in [2, 3] {
            change_member(&cluster, NodeId(node), MemberState::Active).await;
        }
        assert_eq!(add(&cluster, 2, 900).await?, 1000);
        cluster.until(secs(21)).await;
        assert_eq!(add(&cluster, 1, 1).await?, 101);
        for second in [42, 47] {
            cluster.until(secs(second)).await;
            if tokio::time::timeout(secs(1), cluster.client_of([1], 0)).await.is_ok() {
                cluster.fail(format!("the copy serves at second {second}"));
            }
        }
        cluster.until(secs(60)).await;
        assert_eq!(add(&cluster, 1, 1).await?, 1001);
        Ok(())
    });
    let simulation = simulation
        .at(secs(4), Fault::CopyDisk(1))
        .at(secs(19), Fault::Wipe(4))
        .at(secs(19), Fault::Cut(links(&[1, 4], &[2, 3])))
        .at(secs(20), Fault::RollBack(1))
        .at(millis(20_100), Fault::Restart(vec![1]))
        .at(secs(28), Fault::Restart(vec![4]))
        .at(secs(34), Fault::Mend(links(&[4], &[2, 3])))
        .at(secs(44), Fault::Cut(links(&[1], &[4])))
        .at(secs(44), Fault::Restart(vec![1]))
        .at(secs(49), Fault::Mend(links(&[1], &[2, 3, 4])))
        .at(secs(52), Fault::Move(1))
        .at(secs(52), Fault::Wipe(1))
        .at(millis(52_100), Fault::Restart(vec![1]));
    restart(simulation, 26).at_most(secs(150))
}

/// Node 1 restarts with a seed that is down until second 12, and is no member.
pub fn leftover_seed(seed: u64) -> Simulation {
    let simulation = with_seed_after_a_restart(seed, "node-2:7400").named("a leftover seed").joining(1);
    let simulation = simulation.client("alice", |cluster| async move {
        create_counters(&cluster).await?;
        cluster.until(secs(6)).await;
        let client = cluster.client_of([1], 4).await;
        client.bucket().put("cart", "milk").await?;
        let refused = add(&cluster, 1, 1).await.err().and_then(|error| error.refusal().cloned());
        if !matches!(&refused, Some(RequestError::NotServing { cause, .. }) if cause.contains("remove node.seed")) {
            cluster.fail(format!("the increment ends with {refused:?}"));
        }
        assert!(client.unrecorded().status().await?.awaits_seed);
        cluster.until(secs(16)).await;
        assert_eq!(add(&cluster, 1, 1).await?, 1);
        Ok(())
    });
    simulation.at(secs(0), Fault::Crash(vec![2])).at(secs(12), Fault::Restart(vec![2]))
}

/// The only seed of node 1 is its own address in another spelling.
pub fn own_seed(seed: u64) -> Simulation {
    with_seed_after_a_restart(seed, "node-1:07400").named("a node that is its own seed").client(
        "alice",
        |cluster| async move {
            create_counters(&cluster).await?;
            cluster.until(secs(8)).await;
            assert_eq!(add(&cluster, 1, 1).await?, 1);
            Ok(())
        },
    )
}

/// A sole founder with a seed founds no cluster, so node 1 gets the seed for its restart at second 3.
fn with_seed_after_a_restart(seed: u64, address: &'static str) -> Simulation {
    let configured = Cell::new(0);
    let simulation = Simulation::from_seed(seed).nodes(1).configure(move |config| {
        if config.node.id == NodeId(1) {
            // The simulator reads one configuration before the first start.
            configured.set(configured.get() + 1);
            if configured.get() > 2 {
                config.node.seed = address.to_owned();
            }
        }
    });
    restart(simulation, 3)
}
