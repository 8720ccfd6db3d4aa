//! The member lists of real nodes: after outages, restarts and pauses.

use std::sync::Arc;
use std::time::Duration;

use cartwheel::gossip::membership::{Beat, Gossip, Life};
use cartwheel::node::NodeId;
use cartwheel_simulation::{Cluster, Fault, MachineFault, Simulation, links, millis, secs};

use crate::cases;
use crate::seeds::seeds;

/// The time in which nodes that reach each other have the same list: reconnecting, and a few rounds.
const SOON: Duration = secs(10);

async fn until_members_agree(cluster: &Cluster) {
    let until = cluster.now() + SOON;
    while !cluster.members_agree() {
        if cluster.now() > until {
            return cluster.fail("the member lists still differ");
        }
        cluster.sleep(millis(100)).await;
    }
}

fn gossip(cluster: &Cluster, node: u64) -> Arc<Gossip> {
    let members = cluster.members(node).expect("a node that serves");
    members.current()
}

/// The newest heartbeat of a member that a node knows.
fn beat(cluster: &Cluster, node: u64, member: u64) -> Beat {
    let beat = gossip(cluster, node).beat(NodeId(member));
    beat.expect("a member that was heard")
}

/// The incarnation in which a member has published the profile that a node knows.
fn published(cluster: &Cluster, node: u64, member: u64) -> Option<Life> {
    let gossip = gossip(cluster, node);
    let published = gossip.list().get(NodeId(member))?.published.as_ref();
    published.map(|published| published.version.life)
}

#[test]
fn a_removed_member_stays_removed_though_an_outdated_node_comes_back() {
    for seed in seeds() {
        let report = cases::members::stale_list_after_force_remove(seed).run();
        report.assert_clean();
    }
}

#[test]
fn gossip_resumes_after_a_one_minute_network_partition() {
    let link = links(&[1], &[2]);
    let report = Simulation::from_seed(1)
        .named("two members")
        .nodes(2)
        .at(secs(5), Fault::Cut(link.clone()))
        .at(secs(65), Fault::Mend(link))
        .client("alice", |cluster| async move {
            cluster.until(secs(64)).await;
            let cut_off = beat(&cluster, 1, 2).count;
            cluster.until(secs(65) + SOON).await;
            let heard = beat(&cluster, 1, 2).count;
            if cut_off > 6 || heard < 60 {
                cluster.fail(format!("heartbeat {cut_off} before, {heard} after"));
            }
            until_members_agree(&cluster).await;
            Ok(())
        })
        .run();
    report.assert_clean();
}

#[test]
fn gossip_spreads_the_new_incarnation_of_a_restarted_node() {
    let report = Simulation::from_seed(2)
        .named("members of which one restarts")
        .at(secs(10), Fault::Crash(vec![3]))
        .at(secs(12), Fault::Restart(vec![3]))
        .at(secs(24), Fault::Kill(vec![3]))
        .at(secs(25), Fault::Restart(vec![3]))
        .client("alice", |cluster| async move {
            let mut former = None;
            for at in [9, 23, 36] {
                cluster.until(secs(at)).await;
                let own = Some(beat(&cluster, 3, 3).life);
                let known = published(&cluster, 1, 3);
                if known != own || known == former {
                    cluster.fail(format!("{known:?} and not {own:?} after {at} s"));
                }
                former = known;
            }
            Ok(())
        })
        .run();
    report.assert_clean();
}

#[test]
fn a_paused_node_skips_its_missed_gossip_rounds() {
    let report = Simulation::from_seed(3)
        .named("members of which one pauses")
        .at(secs(5), Fault::Machine(3, MachineFault::Pause))
        .at(secs(35), Fault::Machine(3, MachineFault::RunAgain))
        .client("alice", |cluster| async move {
            cluster.until(secs(34)).await;
            let paused = beat(&cluster, 3, 3).count;
            cluster.until(secs(40)).await;
            let rounds = beat(&cluster, 3, 3).count - paused;
            if !(4..=6).contains(&rounds) {
                cluster.fail(format!("{rounds} rounds in five seconds"));
            }
            until_members_agree(&cluster).await;
            Ok(())
        })
        .run();
    report.assert_clean();
}

#[test]
fn nodes_reconnect_after_all_their_addresses_change_twice() {
    for seed in 1..=3 {
        let report = cases::addresses::all_addresses_change_twice(seed).run();
        report.assert_clean();
    }
}
