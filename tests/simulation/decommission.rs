//! Nodes that leave while they are cut off or down.

use cartwheel::bucket::Bucket;
use cartwheel::gossip::membership::MemberState;
use cartwheel::node::NodeId;
use cartwheel_simulation::{Fault, MachineFault, Simulation, links, millis, secs};

use crate::cases::decommission::{self, NODES, change};
use crate::cases::keys::{key_on_first_three_nodes, two_keys_in_one_slice};

/// Tombstones are purged, and origins closed, as soon as they may be.
fn with_fast_tombstone_gc(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .nodes(NODES)
        .configure(|config| {
            config.repair.interval_ms = 300;
            config.repair.max_write_age_ms = 3_000;
        })
        .at_most(secs(200))
}

/// Node 1 has the first attempt of a write, which was then retried and deleted.
#[test]
fn decommissioning_a_partitioned_node_resurrects_no_deleted_value() {
    let away = links(&[1], &[2, 3, 4, 5]);
    with_fast_tombstone_gc(1)
        .named("a delete that a leaving node has missed")
        .client("alice", |cluster| async move {
            let key = key_on_first_three_nodes(NODES);
            cluster.until(secs(4)).await;
            let carts = cluster.client_of([1], 0).await.bucket();
            let request = carts.new_request_id();
            let put = carts.put(&key, "milk").request_id(request).first_attempt();
            let _ = put.timeout(millis(800)).await;
            let carts = cluster.client_of([2], 8).await.bucket();
            carts.put(&key, "milk").request_id(request).await?;
            let seen = carts.get(&key).await?;
            carts.delete(&key, seen.context).await?;
            cluster.until(secs(12)).await;
            change(&cluster, 2, 1, MemberState::Leaving).await?;
            cluster.until(secs(90)).await;
            for node in 2..=NODES {
                let carts = cluster.client_of([node], 4).await.bucket();
                if !carts.get(&key).await?.is_absent() {
                    cluster.fail(format!("node {node}: the deleted value is back"));
                }
            }
            Ok(())
        })
        .at(millis(3_950), Fault::Cut(away.clone()))
        .at(secs(70), Fault::Mend(away))
        .run()
        .assert_clean();
}

/// Node 3 has a write that it has acknowledged alone, and another one by which the others know its origin.
#[test]
fn decommissioning_a_partitioned_node_keeps_a_write_that_only_it_has() {
    let away = links(&[3], &[1, 2, 4, 5]);
    with_fast_tombstone_gc(1)
        .named("a write that a leaving node has alone")
        .client("alice", |cluster| async move {
            let [lone, known] = two_keys_in_one_slice(NODES);
            cluster.until(millis(3_900)).await;
            let third = cluster.client_of([3], 0).await.bucket();
            let _ = third.put(&known, "eggs").await;
            cluster.until(secs(4)).await;
            third.put(&lone, "milk").w(1).await?;
            let carts = cluster.client_of([1], 8).await.bucket();
            let seen = carts.get(&known).await?;
            carts.delete(&known, seen.context).await?;
            cluster.until(secs(12)).await;
            change(&cluster, 1, 3, MemberState::Leaving).await?;
            cluster.until(secs(140)).await;
            for node in [1, 2, 4, 5] {
                let carts = cluster.client_of([node], 4).await.bucket();
                if carts.get(&lone).await?.is_absent() {
                    cluster.fail(format!("node {node}: the write is lost"));
                }
            }
            Ok(())
        })
        .at(millis(3_950), Fault::Cut(away.clone()))
        .at(secs(120), Fault::Mend(away))
        .run()
        .assert_clean();
}

/// Writes need all owners of a bucket, and reads need one: without node 5, its old slices can neither be copied nor
/// closed.
#[test]
fn a_force_removed_node_does_not_block_the_rebalance() {
    with_fast_tombstone_gc(1)
        .named("a lost node")
        .may_lose([5])
        .client("alice", |cluster| async move {
            for (name, r, w) in [("all", 1, 3), ("one", 3, 1)] {
                let name = name.to_owned();
                let policy = Bucket { name, r: r.into(), w: w.into(), ..Bucket::default_bucket(3) };
                let client = cluster.client_of([1], 8).await;
                client.create_bucket(policy).await?;
            }
            cluster.until(secs(40)).await;
            change(&cluster, 1, 5, MemberState::Removed).await
        })
        .at(secs(5), Fault::Crash(vec![5]))
        .at_most(secs(80))
        .run()
        .assert_clean();
}

/// The connections of a paused node stay open, so no handshake tells it.
#[test]
fn a_node_that_was_force_removed_while_paused_exits() {
    let report = Simulation::from_seed(1)
        .named("a removed node that was paused")
        .nodes(4)
        .may_lose([4])
        .configure(|config| {
            config.ring.partitions = 8;
            config.gossip.round_ms = 100;
        })
        .client("operator", |cluster| async move {
            cluster.until(secs(9)).await;
            change(&cluster, 1, 4, MemberState::Removed).await?;
            cluster.until(secs(25)).await;
            Ok(())
        })
        .at(secs(3), Fault::Machine(4, MachineFault::Pause))
        .at(secs(20), Fault::Machine(4, MachineFault::RunAgain))
        .run();
    report.assert_clean();
    assert!(report.history.lost.contains(&4));
}

/// Node 5 is down for good. The room for hints is limited, and a node with hints looks for no other records to hand on.
#[test]
fn hints_for_a_dead_node_are_cleared_after_its_decommission() {
    with_fast_tombstone_gc(1)
        .named("hints for a dead node that has left")
        .client("alice", |cluster| async move {
            cluster.until(secs(12)).await;
            let carts = cluster.client_of([1], 8).await.bucket();
            for cart in 0..40 {
                carts.put(format!("cart-{cart}"), "milk").await?;
            }
            change(&cluster, 1, 5, MemberState::Leaving).await?;
            cluster.sleep(secs(20)).await;
            for node in 1..NODES {
                let client = cluster.client_of([node], 0).await;
                for hints in client.unrecorded().hints().await?.owners {
                    let (owner, hints) = (hints.owner, hints.hints);
                    if hints > 0 {
                        cluster.fail(format!("node {node} has {hints} hints for {owner}"));
                    }
                }
            }
            Ok(())
        })
        .at(secs(10), Fault::Crash(vec![5]))
        .at(secs(70), Fault::Restart(vec![5]))
        .run()
        .assert_clean();
}

#[test]
fn a_decommissioned_node_reports_data_until_its_cleanup_is_done() {
    Simulation::from_seed(1)
        .named("a node that may be stopped")
        .nodes(NODES)
        .configure(|config| config.ring.partitions = 8)
        .client("alice", |cluster| async move {
            let client = cluster.client_of([1], 8).await;
            for cart in 0..20 {
                client.bucket().put(format!("cart-{cart}"), "milk").await?;
            }
            let has_data = async || {
                let known = client.unrecorded().cluster().await?;
                let mut members = known.members.iter();
                let leaving = members.find(|member| member.node == NodeId(5));
                Ok::<_, cartwheel_client::Error>(leaving.is_none_or(|member| member.has_data))
            };
            change(&cluster, 1, 5, MemberState::Leaving).await?;
            if !has_data().await? {
                cluster.fail("its old records are still there");
            }
            while has_data().await? {
                cluster.sleep(secs(1)).await;
            }
            Ok(())
        })
        .at_most(secs(60))
        .run()
        .assert_clean();
}

#[test]
fn a_rebalance_ends_though_one_old_owner_is_force_removed_and_another_wiped() {
    decommission::removed_and_wiped_owners(1).run().assert_clean();
}

#[test]
fn a_decommission_hands_off_the_slices_after_an_unreadable_one() {
    decommission::unreadable_slice(1).run().assert_clean();
}

#[test]
fn force_remove_does_not_count_a_rebuilding_owner_as_a_replica() {
    decommission::last_replica_and_wiped_owner(1).run().assert_clean();
}

#[test]
fn concurrent_force_removes_are_checked_against_each_other() {
    decommission::concurrent_force_removes(1).run().assert_clean();
}

#[test]
fn a_force_remove_that_arrives_after_its_deadline_is_refused() {
    decommission::stalled_force_remove(1).run().assert_clean();
}
