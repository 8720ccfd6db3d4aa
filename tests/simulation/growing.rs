//! A cluster that begins with one node and grows, while clients read and write.

use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::{MemberChange, RequestError, RingDescription};
use cartwheel::node::NodeId;
use cartwheel_simulation::{
    ClientResult, Cluster, Fault, RetryPolicy, Simulation, WriteJournal, change_member, links, millis, secs, work,
};

use crate::seeds::{assert_clean, seeds};

/// The least and the greatest number of owners that a key of the default bucket has.
fn copies(ring: &RingDescription) -> (usize, usize) {
    let owners = ring.owners.iter().map(|owners| owners.len().min(3));
    let least = owners.clone().min();
    (least.unwrap_or(0), owners.max().unwrap_or(0))
}

/// Lets several nodes join in one change.
async fn join(cluster: &Cluster, nodes: [u64; 2]) -> Result<RingDescription, cartwheel_client::Error> {
    let [first, last] = nodes.map(NodeId);
    let (node, state) = (first, MemberState::Active);
    let client = cluster.client_of([1], 0).await;
    let change = MemberChange { node, state };
    client.unrecorded().change_member(change).await?;
    Ok(change_member(cluster, last, state).await)
}

async fn grow_and_shrink(cluster: Cluster) -> ClientResult {
    cluster.until(secs(5)).await;
    assert_eq!(copies(&join(&cluster, [2, 3]).await?), (3, 3));
    assert_eq!(copies(&join(&cluster, [4, 5]).await?), (3, 3));
    for node in [1, 2].map(NodeId) {
        let ring = change_member(&cluster, node, MemberState::Leaving).await;
        assert_eq!(copies(&ring), (3, 3));
    }
    Ok(())
}

#[test]
fn a_cluster_grows_from_one_node_to_five_and_decommissions_to_three() {
    for seed in seeds() {
        let report = Simulation::from_seed(seed)
            .named("a node that becomes a cluster")
            .nodes(1)
            .joining(4)
            .configure(|config| config.ring.partitions = 8)
            .client("patient", |cluster| {
                let (shifts, journal) = ([secs(0)..secs(60)], WriteJournal::default());
                work(cluster, RetryPolicy::Patient, Vec::new(), shifts, journal)
            })
            .client("operator", grow_and_shrink)
            .at_most(secs(300))
            .run();
        report.assert_clean();
    }
}

/// The bucket asks for two copies as soon as there can be two; a request that names two wants two.
#[test]
fn a_one_node_cluster_refuses_a_write_with_w_2() {
    let report = Simulation::from_seed(4)
        .named("a cluster of one")
        .nodes(1)
        .client("alice", |cluster| async move {
            let carts = cluster.client().await.bucket();
            carts.put("cart", "milk").await?;
            let refused = carts.put("cart", "bread").w(2).await;
            let refused = refused.err().and_then(|error| error.refusal().cloned());
            let (name, wanted, n) = ("w".to_owned(), 2, 1);
            assert_eq!(refused, Some(RequestError::BadQuorum { name, wanted, n }));
            Ok(())
        })
        .run();
    report.assert_clean();
}

/// The founding member loses its disk after two nodes have joined it. Its configuration names nobody else, and it
/// must not pass for an owner that has everything once it has found the others.
#[test]
fn a_founder_that_lost_its_disk_rebuilds_from_nodes_that_joined_later() {
    for seed in seeds() {
        let away = links(&[2], &[1, 3]);
        Simulation::from_seed(seed)
            .named("a founder with a new disk")
            .nodes(1)
            .joining(2)
            .strict()
            .client("alice", |cluster| async move {
                cluster.until(secs(3)).await;
                join(&cluster, [2, 3]).await?;
                let carts = cluster.client_of([3], 4).await.bucket();
                cluster.until(secs(41)).await;
                for cart in 0..20 {
                    carts.put(format!("cart-{cart}"), "milk").await?;
                }
                let carts = cluster.client_of([2], 0).await.bucket();
                while cluster.now() < secs(60) {
                    for cart in 0..20 {
                        let get = carts.get(format!("cart-{cart}"));
                        let _ = get.timeout(millis(200)).await;
                    }
                    cluster.sleep(millis(100)).await;
                }
                Ok(())
            })
            .at(secs(40), Fault::Cut(away.clone()))
            .at(secs(44), Fault::Wipe(1))
            .at(secs(44), Fault::Crash(vec![3]))
            .at(secs(45), Fault::Mend(away))
            .at(secs(45), Fault::Restart(vec![1]))
            .at(secs(60), Fault::Restart(vec![3]))
            .at_most(secs(150))
            .run()
            .assert_clean();
    }
}

/// In the layout of its configuration it would acknowledge writes with one copy, which no strict read finds.
#[test]
fn a_founder_that_lost_its_disk_serves_no_client_until_it_reaches_its_cluster() {
    let away = links(&[1], &[2, 3]);
    Simulation::from_seed(1)
        .named("a founder with a new disk that is cut off")
        .nodes(1)
        .joining(2)
        .client("alice", |cluster| async move {
            cluster.until(secs(3)).await;
            join(&cluster, [2, 3]).await?;
            cluster.until(secs(42)).await;
            let carts = cluster.client_of([1], 4).await.bucket();
            if cluster.now() < secs(48) {
                cluster.fail("node 1 serves as a cluster of its own");
            }
            cluster.sleep(secs(5)).await;
            carts.put("cart", "milk").await?;
            Ok(())
        })
        .at(secs(40), Fault::Wipe(1))
        .at(secs(40), Fault::Cut(away.clone()))
        .at(secs(41), Fault::Restart(vec![1]))
        .at(secs(48), Fault::Mend(away))
        .at_most(secs(150))
        .run()
        .assert_clean();
}

#[test]
fn a_transfer_resumes_after_a_crash_of_either_end() {
    assert_clean(crate::cases::interrupted_transfers::simulation);
}
