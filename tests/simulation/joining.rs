//! A node that is no founding member: the others know it and reach it, and the data does not notice.

use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::gossip::membership::{Member, MemberState};
use cartwheel::message::client::{PeerStatus, RingDescription};
use cartwheel::node::NodeId;
use cartwheel::store::StoreOperation;
use cartwheel_simulation::{
    ClientResult, Cluster, Fault, RetryPolicy, Simulation, WriteJournal, change_member, links, millis, secs, work,
};

use crate::seeds::seeds;

/// The node that waits to be joined.
const NEW: NodeId = NodeId(4);

/// The time in which a node that can be reached is known to all, with links to all.
const SOON: Duration = secs(6);

fn simulation(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .joining(1)
        .configure(|config| {
            let capacity = u32::try_from(config.node.id.0).expect("ids are small");
            config.node.zone = format!("rack-{capacity}");
            config.node.capacity = capacity;
        })
        .client("alice", |cluster| shop(cluster, secs(20)))
}

/// Reads and writes carts through all nodes, the new one included.
async fn shop(cluster: Cluster, until: Duration) -> ClientResult {
    let carts = cluster.client().await.bucket();
    for number in 0_u64.. {
        if cluster.now() >= until {
            break;
        }
        let key = format!("cart-{}", number % 20);
        let cart = carts.get(&key).await?;
        carts.put(&key, "milk").context(cart.context).await?;
        cluster.sleep(millis(50)).await;
    }
    Ok(())
}

/// The new node as another one lists it.
fn listed(cluster: &Cluster, node: u64) -> Option<Member> {
    let members = cluster.members(node)?.current();
    members.list().get(NEW).cloned()
}

async fn peers(cluster: &Cluster, node: u64) -> Result<Vec<PeerStatus>, cartwheel_client::Error> {
    let client = cluster.client_of([node], 4).await;
    Ok(client.unrecorded().status().await?.peers)
}

/// Fails the run unless every node lists the new one as joining, and has links to all others.
async fn expect_known(cluster: &Cluster) -> ClientResult {
    for node in 1..=4 {
        let state = listed(cluster, node).map(|member| member.command.state);
        let peers = peers(cluster, node).await?;
        let linked = peers.iter().filter(|peer| peer.links_up == peer.links);
        if state != Some(MemberState::Joining) || linked.count() != 3 {
            let now = cluster.now();
            cluster.fail(format!("after {now:?}: node {node}: {state:?}, {peers:?}"));
        }
    }
    Ok(())
}

#[test]
fn gossip_spreads_the_address_zone_and_capacity_of_a_new_node() {
    for seed in seeds() {
        let report = simulation(seed)
            .named("a new node")
            .client("operator", |cluster| async move {
                cluster.until(SOON).await;
                expect_known(&cluster).await?;
                let profile = listed(&cluster, 1).and_then(|member| member.published);
                let profile = profile.ok_or("it has no profile")?.profile;
                assert_eq!((&*profile.zone, profile.capacity), ("rack-4", 4));
                assert_eq!(profile.bridge, "node-4:7401");
                Ok(())
            })
            .run();
        report.assert_clean();
    }
}

#[test]
fn a_new_node_is_known_again_after_a_partition_and_a_crash() {
    let away = links(&[4], &[1, 2, 3]);
    let report = simulation(4)
        .named("a new node that is away")
        .at(secs(1), Fault::Cut(away.clone()))
        .at(secs(8), Fault::Mend(away))
        .at(secs(15), Fault::Crash(vec![4]))
        .at(secs(17), Fault::Restart(vec![4]))
        .client("operator", |cluster| async move {
            for back in [8, 17] {
                cluster.until(secs(back) + SOON).await;
                expect_known(&cluster).await?;
            }
            Ok(())
        })
        .run();
    report.assert_clean();
}

#[test]
fn a_node_that_starts_later_finds_the_buckets_of_the_others() {
    let report = simulation(5)
        .named("a new node that comes later")
        .at(millis(0), Fault::Crash(vec![4]))
        .at(secs(5), Fault::Restart(vec![4]))
        .client("operator", |cluster| async move {
            let bucket = |name: &str| Bucket { name: name.to_owned(), ..Bucket::default_bucket(3) };
            let client = cluster.client_of([1], 4).await;
            client.create_bucket(bucket("before")).await?;
            cluster.until(secs(5) + SOON).await;
            expect_known(&cluster).await?;
            client.create_bucket(bucket("since")).await?;
            let new = cluster.client_of([4], 4).await;
            let buckets = new.unrecorded().buckets().await?;
            let names: Vec<String> = buckets.into_iter().map(|bucket| bucket.name).collect();
            assert_eq!(names, ["before", "default", "since"]);
            Ok(())
        })
        .run();
    report.assert_clean();
}

#[test]
fn a_new_node_learns_changed_member_addresses_from_its_seed() {
    let report = simulation(7)
        .named("a new node with a seed")
        .configure(|config| {
            if config.node.id == NEW {
                config.node.seed = "node-2:7400".to_owned();
                for founding in &mut config.cluster.members {
                    founding.bridge = format!("node-4:{}", 7500 + founding.id.0);
                }
            }
        })
        .client("operator", |cluster| async move {
            cluster.until(SOON).await;
            expect_known(&cluster).await
        })
        .run();
    report.assert_clean();
}

#[test]
fn links_to_a_force_removed_node_are_closed() {
    let report = simulation(6)
        .named("a new node that is removed")
        .may_lose([NEW.0])
        .client("operator", |cluster| async move {
            cluster.until(SOON).await;
            expect_known(&cluster).await?;
            let members = cluster.members(2).ok_or("node 2 does not serve")?;
            members.change_state(NEW, MemberState::Removed).await??;
            cluster.sleep(SOON).await;
            for node in 1..=3 {
                let peers = peers(&cluster, node).await?;
                assert!(peers.iter().all(|peer| peer.node != NEW), "{peers:?}");
            }
            Ok(())
        })
        .run();
    report.assert_clean();
}

/// How many partitions a node owns, of which each has three owners.
fn share(ring: &RingDescription, node: NodeId) -> usize {
    let owners = ring.owners.iter().map(|owners| &owners[..3]);
    owners.filter(|owners| owners.contains(&node)).count()
}

#[test]
fn a_bootstrap_and_a_decommission_rebalance_the_partitions() {
    for seed in seeds() {
        let report = Simulation::from_seed(seed)
            .named("a new node that takes the place of an old one")
            .joining(1)
            .configure(|config| config.ring.partitions = 8)
            .client("patient", |cluster| {
                let (shifts, journal) = ([secs(0)..secs(20)], WriteJournal::default());
                work(cluster, RetryPolicy::Patient, Vec::new(), shifts, journal)
            })
            .client("operator", |cluster| async move {
                cluster.until(secs(3)).await;
                let joined = change_member(&cluster, NEW, MemberState::Active).await;
                assert!((1..8).contains(&share(&joined, NEW)), "{joined:?}");
                let left = change_member(&cluster, NodeId(1), MemberState::Leaving).await;
                assert_eq!((share(&left, NodeId(1)), share(&left, NEW)), (0, 8));
                Ok(())
            })
            .at_most(secs(150))
            .run();
        report.assert_clean();
    }
}

/// It went on with heartbeats, and every change of the layout waited for it.
#[test]
fn a_node_without_data_ends_when_its_store_fails_and_joins_after_its_restart() {
    let report = Simulation::from_seed(1)
        .named("a failed store without data")
        .joining(1)
        .client("operator", |cluster| async move {
            cluster.until(secs(5)).await;
            change_member(&cluster, NodeId(4), MemberState::Active).await;
            Ok(())
        })
        .at(secs(4), Fault::Fail(4, StoreOperation::Sync))
        .run();
    report.assert_clean();
    assert_eq!(report.history.happened["a store that failed"], 1);
}
