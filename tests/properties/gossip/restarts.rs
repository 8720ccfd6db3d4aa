//! Nodes that start again under their id: with nothing, or with an outdated list.

use cartwheel::gossip::membership::{Member, MemberState};
use cartwheel::node::NodeId;

use super::network::{Network, profile};

const SOON: u64 = 12;

/// A long incarnation: heartbeats that count from zero again must not wait until they exceed the old ones.
const LONG: u64 = 600;

/// Whether every node has the profile of a node's current run.
fn know_the_run_of(network: &Network, node: u64) -> bool {
    let own = network.nodes[&node].beat(NodeId(node)).map(|beat| beat.life);
    let mut lists = network.nodes.values().map(|gossip| gossip.list());
    lists.all(|list| {
        let member = list.get(NodeId(node));
        let published = member.and_then(|member| member.published.as_ref());
        published.map(|published| published.version.life) == own
    })
}

#[test]
fn heartbeats_of_a_restarted_node_count_at_once_whatever_its_former_uptime() {
    for seed in 0..5 {
        let mut network = Network::configured(seed, 5);
        network.rounds(LONG);
        network.stop(5);
        network.rounds(60);
        assert!(!network.hears(1, 5));
        network.start(5, &[], 1..=5);
        network.rounds_until(SOON, Network::hear_each_other);
        network.rounds_until(SOON, |network| know_the_run_of(network, 5));
        assert!(network.agree());
    }
}

#[test]
fn a_restarted_node_replaces_the_profile_of_its_former_run() {
    for seed in 0..20 {
        let mut network = Network::configured(seed, 5);
        network.rounds(SOON);
        let backup: Vec<Member> = network.nodes[&5].list().iter().cloned().collect();
        for capacity in 2..5 {
            let mut profile = profile(5);
            profile.capacity = capacity;
            network.nodes.get_mut(&5).unwrap().publish(profile);
            network.rounds(SOON);
        }
        network.stop(5);
        network.command(1, 4, MemberState::Leaving);
        network.rounds(SOON);
        network.start(5, &[], 1..=5);
        if seed % 2 == 0 {
            network.nodes.get_mut(&5).unwrap().merge(backup);
        }
        network.rounds_until(SOON, |network| know_the_run_of(network, 5));
        network.rounds_until(SOON, Network::agree);
        let member = network.nodes[&1].list().get(NodeId(5)).unwrap();
        let published = member.published.as_ref().unwrap();
        assert_eq!(published.profile, profile(5));
        assert_eq!(network.state(5, 4), Some(MemberState::Leaving));
    }
}

/// Each run is known to another peer only, so that both claim the same generation.
#[test]
fn the_last_of_several_quick_restarts_wins() {
    for seed in 0..20 {
        let mut network = Network::configured(seed, 4);
        network.stop(4);
        for peer in 1..=3 {
            network.heal();
            let others: Vec<u64> = (1..=3).filter(|other| *other != peer).collect();
            network.cut(&[4], &others);
            network.cut(&[1], &[2, 3]);
            network.cut(&[2], &[3]);
            network.start(4, &[], 1..=4);
            network.rounds(5);
        }
        network.heal();
        network.rounds_until(2 * SOON, |network| know_the_run_of(network, 4));
        network.rounds_until(SOON, Network::agree);
    }
}
