//! Changes of the layout that miss a write, or a node.

use std::time::Duration;

use cartwheel::bucket::{Bucket, BucketDurability};
use cartwheel::gossip::membership::MemberState;
use cartwheel::message::client::{MemberChange, PeerStatus};
use cartwheel::node::NodeId;
use cartwheel_client::{JobChange, JobKind};
use cartwheel_simulation::{ClientResult, Cluster, Fault, Simulation, change_member, links, millis, secs};

use super::keys::{key_on_first_three_nodes, keys_moving_to_node_4};

/// Node 4 sleeps while node 1 joins. It then coordinates writes under the layout that it knows, which one of the new
/// owners gets late: the old ones must not count for them (REPLICATION.md, "Layout epochs").
pub fn stale_coordinator(seed: u64) -> Simulation {
    let away = links(&[4], &[1, 2, 3]);
    Simulation::from_seed(seed)
        .named("layouts that a coordinator misses")
        .nodes(4)
        .strict()
        .configure(|config| config.gossip.round_ms = 500)
        .client("operator", |cluster| async move {
            change(&cluster, secs(1), MemberState::Leaving).await?;
            change(&cluster, secs(16), MemberState::Active).await
        })
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([4], 0).await.bucket();
            let readers = cluster.client_of([1, 3], 0).await.bucket();
            cluster.until(secs(40)).await;
            for cart in 0..200 {
                let key = format!("cart-{cart}");
                // Many are refused, until node 4 follows the new layout.
                if carts.put(&key, "milk").timeout(millis(60)).await.is_ok() {
                    let _ = readers.get(&key).timeout(millis(500)).await;
                }
            }
            Ok(())
        })
        .at(secs(15), Fault::Cut(away.clone()))
        .at(secs(40), Fault::Mend(away))
        .at(secs(40), Fault::SlowLinks(links(&[4], &[3]), millis(300)))
        .at_most(secs(150))
}

/// Fallbacks have what the only owner of some keys has missed, and it leaves before it gets that: the fallbacks hand it
/// to the new owners.
pub fn decommission_with_pending_hints(seed: u64) -> Simulation {
    let away = links(&[1], &[2, 3, 4]);
    Simulation::from_seed(seed)
        .named("layouts whose old owner has missed writes")
        .nodes(4)
        .configure(|config| {
            config.gossip.round_ms = 100;
            config.repair.hint_round_ms = 15_000;
        })
        .client("alice", |cluster| async move {
            let policy = Bucket { name: "carts".to_owned(), ..Bucket::default_bucket(1) };
            let carts = cluster.client_of([2], 4).await;
            let carts = carts.create_bucket(policy).await?;
            cluster.until(secs(5)).await;
            for cart in 0..30 {
                carts.put(format!("cart-{cart}"), "milk").await?;
            }
            change(&cluster, secs(8), MemberState::Leaving).await
        })
        .at(secs(3), Fault::Cut(away.clone()))
        .at(secs(8), Fault::Mend(away))
        .at_most(secs(150))
}

/// Node 4 coordinates writes for owners that are down, and hands them over when they are back. Then it becomes an owner:
/// it must not claim to have what it gave away.
pub fn fallback_becomes_owner(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("layouts whose new owner was a fallback")
        .nodes(5)
        .shards(1)
        .client("alice", |cluster| async move {
            let policy = Bucket {
                name: "carts".to_owned(),
                durability: BucketDurability::Buffered,
                ..Bucket::default_bucket(3)
            };
            let carts = cluster.client_of([4], 8).await;
            let carts = carts.create_bucket(policy).await?;
            cluster.until(secs(11)).await;
            for key in keys_moving_to_node_4(5, carts.policy(), 6) {
                carts.put(&key, "milk").await?;
            }
            cluster.until(secs(35)).await;
            change_member(&cluster, NodeId(3), MemberState::Leaving).await;
            Ok(())
        })
        .at(secs(8), Fault::Crash(vec![1, 2, 3]))
        .at(secs(12), Fault::Restart(vec![1, 2, 3]))
        .at_most(secs(200))
}

/// The nodes 1, 2 and 3 agree on a layout, and then 3, 4 and 5, without those that know it: it must be the same.
pub fn two_majorities_vote(seed: u64) -> Simulation {
    let first = links(&[1], &[4, 5]);

    Simulation::from_seed(seed)
        .named("layouts for which two halves vote")
        .nodes(5)
        .configure(|config| {
            config.ring.partitions = 8;
            config.gossip.round_ms = 4_000;
        })
        .client("alice", |cluster| async move {
            cluster.until(secs(12)).await;
            commit(&cluster, (1, 5), secs(13)).await;
            // The slow links have not yet told node 3 the outcome of its vote.
            cluster.crash(&[1, 2]);
            cluster.sleep(secs(1)).await;
            commit(&cluster, (4, 2), secs(30)).await;
            cluster.until(secs(150)).await;
            Ok(())
        })
        .at(secs(8), Fault::Cut(first.clone()))
        .at(secs(8), Fault::SlowLinks(links(&[1], &[2, 3]), millis(50)))
        .at(secs(40), Fault::Mend(first))
        .at(secs(40), Fault::Restart(vec![1, 2]))
        .at_most(secs(300))
}

/// Lets a node leave through another one, and tries again until a time.
async fn commit(cluster: &Cluster, (through, leaving): (u64, u64), until: Duration) {
    let (node, state) = (NodeId(leaving), MemberState::Leaving);
    let client = cluster.client_of([through], 0).await;
    let client = client.unrecorded();
    while cluster.now() < until {
        let changed = client.change_member(MemberChange { node, state }).await;
        let committed = client.force_layout().await;
        cluster.note(&format!("{} {committed:?}", changed.is_ok()));
        if committed.is_ok() {
            return;
        }
        cluster.sleep(millis(500)).await;
    }
}

/// Two of three owners leave, and get writes later than their successors while they still reply to reads: a write needs
/// a quorum of both.
pub fn decommission_of_slow_owners(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("layouts whose old owners are slow")
        .nodes(6)
        .strict()
        .configure(|config| config.gossip.round_ms = 2_000)
        .client("operator", |cluster| async move {
            cluster.until(secs(4)).await;
            let client = cluster.client_of([4], 0).await;
            let rebalance = |change| client.unrecorded().change_jobs(JobKind::Rebalance, change);
            // Without data the change would end between two puts.
            rebalance(JobChange::Pause).await?;
            for node in [2, 3].map(NodeId) {
                let state = MemberState::Leaving;
                let change = MemberChange { node, state };
                client.unrecorded().change_member(change).await?;
            }
            client.unrecorded().force_layout().await?;
            cluster.until(secs(15)).await;
            rebalance(JobChange::Resume).await?;
            Ok(())
        })
        .client("alice", |cluster| async move {
            let key = key_on_first_three_nodes(6);
            let carts = cluster.client_of([1], 4).await.bucket();
            let reader = cluster.client_of([2], 4).await.bucket();
            cluster.until(secs(4)).await;
            for at in 0..80 {
                carts.put(&key, format!("item-{at}")).await?;
                reader.get(&key).await?;
                cluster.sleep(millis(200)).await;
            }
            cluster.until(secs(70)).await;
            Ok(())
        })
        .at(secs(3), Fault::SlowLinks(links(&[1], &[2, 3]), millis(150)))
        .at_most(secs(150))
}

/// Lets node 1 leave or join at a time, and waits until its data has moved.
async fn change(cluster: &Cluster, at: Duration, state: MemberState) -> ClientResult {
    cluster.until(at).await;
    change_member(cluster, NodeId(1), state).await;
    Ok(())
}

/// Node 1 sleeps while the nodes 4 and 5 take the places of 2 and 3. Then node 2 asks it to propose the next layout, of
/// which node 1 knows neither the voters nor the owners before.
pub fn stale_proposer(seed: u64) -> Simulation {
    let away = links(&[1], &[2, 3, 4, 5]);
    Simulation::from_seed(seed)
        .named("layouts that an outdated member is asked to propose")
        .joining(2)
        .strict()
        .configure(|config| {
            config.ring.partitions = 8;
            config.gossip.round_ms = 3_000;
        })
        .client("alice", |cluster| async move {
            use MemberState::{Active, Leaving};
            cluster.until(secs(12)).await;
            let operator = cluster.client_of([2], 0).await;
            for (node, state) in [(4, Active), (5, Active), (2, Leaving), (3, Leaving)] {
                let node = NodeId(node);
                let change = MemberChange { node, state };
                operator.unrecorded().change_member(change).await?;
            }
            operator.unrecorded().force_layout().await?;
            cluster.until(secs(100)).await;
            let carts = cluster.client_of([4], 4).await.bucket();
            for cart in 0..20 {
                carts.put(format!("cart-{cart}"), "milk").await?;
            }
            cluster.until(secs(120)).await;
            let (node, state) = (NodeId(2), Active);
            let change = MemberChange { node, state };
            // In this moment node 1 can be reached, and has not heard of anything yet.
            let mut peers = Vec::new();
            while !peers.iter().any(|peer: &PeerStatus| peer.node == NodeId(1) && peer.links_up == peer.links) {
                cluster.sleep(millis(10)).await;
                peers = operator.unrecorded().status().await?.peers;
            }
            operator.unrecorded().change_member(change).await?;
            while let Err(error) = operator.unrecorded().force_layout().await {
                cluster.note(&error.to_string());
                cluster.sleep(millis(10)).await;
            }
            while cluster.now() < secs(170) {
                for cart in 0..20 {
                    let _ = carts.get(format!("cart-{cart}")).timeout(secs(1)).await;
                }
                cluster.sleep(millis(200)).await;
            }
            Ok(())
        })
        .at(secs(10), Fault::Cut(away.clone()))
        .at(secs(120), Fault::Mend(away))
        .at_most(secs(400))
}
