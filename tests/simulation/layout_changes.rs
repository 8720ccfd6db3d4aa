//! Nodes leave and join again while clients work.

use cartwheel::bucket::Bucket;
use cartwheel::gossip::membership::MemberState;
use cartwheel::node::NodeId;
use cartwheel_simulation::{
    Fault, RetryPolicy, Simulation, WriteJournal, change_layouts, change_member, millis, secs, work,
};

use crate::cases;
use crate::seeds::assert_clean;

fn changing(seed: u64) -> Simulation {
    Simulation::from_seed(seed)
        .named("changing layouts")
        .nodes(5)
        .configure(|config| config.ring.partitions = 8)
        .client("patient", |cluster| {
            let shifts = [secs(0)..secs(20)];
            work(cluster, RetryPolicy::Patient, Vec::new(), shifts, WriteJournal::default())
        })
        .client("operator", |cluster| change_layouts(cluster, secs(20)))
        .at_most(secs(150))
}

#[test]
fn decommissions_and_joins_under_load_lose_no_write() {
    assert_clean(changing);
}

#[test]
fn a_coordinator_that_missed_a_layout_change_loses_no_write() {
    assert_clean(cases::layouts::stale_coordinator);
}

#[test]
fn hints_for_a_decommissioned_owner_reach_the_new_owners() {
    assert_clean(cases::layouts::decommission_with_pending_hints);
}

#[test]
fn a_fallback_that_becomes_an_owner_does_not_claim_handed_off_writes() {
    assert_clean(cases::layouts::fallback_becomes_owner);
}

/// The disk of node 2 is replaced after node 5 has left, and was switched off.
#[test]
fn a_wiped_node_learns_the_layout_while_a_decommissioned_node_is_down() {
    Simulation::from_seed(1)
        .named("a replaced disk behind the layout")
        .nodes(5)
        .client("alice", |cluster| async move {
            cluster.until(secs(2)).await;
            change_member(&cluster, NodeId(5), MemberState::Leaving).await;
            cluster.until(secs(80)).await;
            for node in 1..=4 {
                let client = cluster.client_of([node], 0).await;
                let view = client.unrecorded().cluster().await?.view;
                if view.epoch != 2 {
                    cluster.fail(format!("node {node} is still at {view:?}"));
                }
            }
            Ok(())
        })
        .at(secs(40), Fault::Crash(vec![5]))
        .at(secs(42), Fault::Wipe(2))
        .at(secs(43), Fault::Restart(vec![2]))
        .at(secs(81), Fault::Restart(vec![5]))
        .at_most(secs(150))
        .run()
        .assert_clean();
}

#[test]
fn reads_see_all_writes_while_slow_owners_are_decommissioned() {
    cases::layouts::decommission_of_slow_owners(1).run().assert_clean();
}

#[test]
fn two_overlapping_majorities_commit_the_same_layout() {
    cases::layouts::two_majorities_vote(1).run().assert_clean();
}

/// Node 3 loses its disk, and its vote with it, between the two.
#[test]
fn a_wiped_voter_does_not_allow_two_layouts_for_one_epoch() {
    cases::layouts::two_majorities_vote(1)
        .at(millis(13_100), Fault::Wipe(3))
        .at(millis(13_110), Fault::Restart(vec![3]))
        .run()
        .assert_clean();
}

/// Two of three members lose their disks at once, and a majority of the votes with them. All take part in the next
/// change instead.
#[test]
fn a_node_joins_though_two_of_three_members_have_lost_their_votes() {
    Simulation::from_seed(1)
        .named("a layout after two lost disks")
        .nodes(4)
        .configure(|config| config.gossip.round_ms = 200)
        .client("operator", |cluster| async move {
            change_member(&cluster, NodeId(4), MemberState::Leaving).await;
            cluster.until(secs(60)).await;
            change_member(&cluster, NodeId(4), MemberState::Active).await;
            Ok(())
        })
        .at(secs(40), Fault::Wipe(2))
        .at(secs(40), Fault::Wipe(3))
        .at(secs(41), Fault::Restart(vec![2, 3]))
        .at_most(secs(150))
        .run()
        .assert_clean();
}

/// The bucket has one owner a key, so that a read finds nothing if the new one has not copied it.
#[test]
fn a_bootstrap_transfers_buckets_that_the_new_node_did_not_know() {
    Simulation::from_seed(1)
        .named("a joining node and a bucket that it has not heard of")
        .nodes(4)
        .configure(|config| config.gossip.round_ms = 200)
        .client("alice", |cluster| async move {
            change_member(&cluster, NodeId(4), MemberState::Leaving).await;
            let policy = Bucket { name: "singles".to_owned(), ..Bucket::default_bucket(1) };
            let carts = cluster.client_of([1], 8).await;
            let carts = carts.create_bucket(policy).await?;
            for cart in 0..30 {
                carts.put(format!("cart-{cart}"), "milk").await?;
            }
            change_member(&cluster, NodeId(4), MemberState::Active).await;
            for cart in 0..30 {
                if carts.get(format!("cart-{cart}")).await?.is_absent() {
                    cluster.fail(format!("cart-{cart} is not found"));
                }
            }
            Ok(())
        })
        .at_most(secs(100))
        .run()
        .assert_clean();
}

/// Node 2 has a new disk, and has not heard yet that the layout has changed.
#[test]
fn a_list_through_a_node_with_an_old_layout_leaves_out_no_key() {
    Simulation::from_seed(1)
        .named("a list under an old layout")
        .nodes(5)
        .client("alice", |cluster| async move {
            let carts = cluster.client_of([1], 8).await.bucket();
            for cart in 0..40 {
                carts.put(format!("cart-{cart}"), "milk").await?;
            }
            change_member(&cluster, NodeId(5), MemberState::Leaving).await;
            cluster.until(millis(60_020)).await;
            let carts = cluster.client_of([2], 0).await.bucket();
            while cluster.now() < secs(64) {
                if let Ok(page) = carts.list().timeout(secs(2)).page().await {
                    let is_whole = page.next.is_none() && page.incomplete.is_empty();
                    if is_whole && page.keys.len() < 40 {
                        cluster.fail(format!("{} of 40 keys are listed", page.keys.len()));
                    }
                }
                cluster.sleep(millis(50)).await;
            }
            Ok(())
        })
        .at(secs(59), Fault::Wipe(2))
        .at(secs(60), Fault::Restart(vec![2]))
        .at_most(secs(150))
        .run()
        .assert_clean();
}

/// All nodes lose their power at once, after node 1 has left.
#[test]
fn member_states_survive_a_restart_of_all_nodes() {
    Simulation::from_seed(1)
        .named("members after a restart of all")
        .nodes(4)
        .client("operator", |cluster| async move {
            change_member(&cluster, NodeId(1), MemberState::Leaving).await;
            cluster.until(secs(40)).await;
            let client = cluster.client_of([3], 8).await;
            let members = client.unrecorded().cluster().await?.members;
            for member in members {
                let is_leaving = member.state == MemberState::Leaving;
                if is_leaving != (member.node == NodeId(1)) {
                    cluster.fail(format!("{member:?}"));
                }
            }
            Ok(())
        })
        .at(secs(35), Fault::Crash(vec![1, 2, 3, 4]))
        .at(secs(36), Fault::Restart(vec![1, 2, 3, 4]))
        .at_most(secs(150))
        .run()
        .assert_clean();
}

#[test]
fn an_outdated_member_proposes_no_layout() {
    cases::layouts::stale_proposer(1).run().assert_clean();
}
