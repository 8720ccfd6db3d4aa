//! Links that are lost for a minute: the nodes find each other again, and nobody stops being a member.

use cartwheel::gossip::membership::MemberState;

use super::network::{Network, PHI_SILENT};

/// Rounds in which nodes that can reach each other hear each other.
const SOON: u64 = 12;

const MINUTE: u64 = 60;

/// Rounds in which a member that was heard every other round becomes silent.
const NOTICED_AFTER: u64 = 25;

/// Every node of the list is a member on every node.
#[track_caller]
fn assert_all_active(network: &Network) {
    for node in network.nodes.keys() {
        for member in network.nodes.keys() {
            let state = network.state(*node, *member);
            assert_eq!(state, Some(MemberState::Active), "{member} at {node}");
        }
    }
}

#[test]
fn gossip_reconnects_nodes_after_a_total_network_partition() {
    for (seed, nodes) in (0..20).flat_map(|seed| [(seed, 2), (seed, 3), (seed, 9)]) {
        let mut network = Network::configured(seed, nodes);
        network.rounds_until(SOON, Network::hear_each_other);
        let all: Vec<u64> = (1..=nodes).collect();
        for node in &all {
            let others: Vec<u64> = all.iter().copied().filter(|other| other != node).collect();
            network.cut(&[*node], &others);
        }
        network.rounds(MINUTE);
        assert!(!network.hears(1, 2), "an outage of a minute is noticed");
        assert_all_active(&network);
        network.heal();
        network.rounds_until(SOON, Network::hear_each_other);
        assert_all_active(&network);
    }
}

#[test]
fn diverged_member_lists_converge_after_a_network_partition_heals() {
    for seed in 0..20 {
        let mut network = Network::configured(seed, 8);
        network.rounds_until(SOON, Network::hear_each_other);
        network.cut(&[1, 2, 3, 4], &[5, 6, 7, 8]);
        network.rounds(MINUTE);
        network.command(1, 8, MemberState::Leaving);
        network.command(5, 4, MemberState::Leaving);
        network.command(5, 8, MemberState::Removed);
        network.rounds(MINUTE);
        assert!(!network.agree());
        network.heal();
        network.rounds_until(2 * SOON, Network::agree);
        assert_eq!(network.state(1, 4), Some(MemberState::Leaving));
        assert_eq!(network.state(1, 8), Some(MemberState::Removed));
    }
}

/// Some libraries spread who is thought dead: then the one that is cut off and the others keep calling
/// each other dead after it is back.
#[test]
fn an_isolated_node_does_not_disturb_gossip_between_the_other_four() {
    for seed in 0..20 {
        let mut network = Network::configured(seed, 5);
        network.rounds_until(SOON, Network::hear_each_other);
        network.rounds(MINUTE);
        network.cut(&[5], &[1, 2, 3, 4]);
        for round in 0..MINUTE {
            network.round();
            for node in 1..=4 {
                let begun = &network.begun[&node];
                // Until they notice, each of them may try the lost one first.
                let is_noticed = round >= NOTICED_AFTER;
                assert!(!is_noticed || begun[0] != 5, "one live peer a round");
                assert!(begun.len() <= 2, "no storm");
                assert!((1..=4).all(|other| network.hears(node, other)));
            }
        }
        assert!((1..=4).all(|node| !network.hears(node, 5) && !network.hears(5, node)));
        let before = network.nodes[&1].list().clone();
        network.heal();
        network.rounds_until(SOON, Network::hear_each_other);
        assert_eq!(*network.nodes[&1].list(), before, "the outage left no trace");
        assert!(network.agree());
    }
}

#[test]
fn a_paused_node_suspects_no_peer_and_skips_its_missed_gossip_rounds() {
    for seed in 0..20 {
        let mut network = Network::configured(seed, 5);
        network.rounds_until(SOON, Network::hear_each_other);
        network.rounds(MINUTE);
        let paused = network.nodes.remove(&5).expect("a node that runs");
        let beats = paused.beat(cartwheel::node::NodeId(5));
        network.rounds(MINUTE);
        network.nodes.insert(5, paused);
        let phis: Vec<f64> = (1..=4).map(|peer| network.phi(5, peer)).collect();
        assert!(phis.iter().all(|phi| *phi < PHI_SILENT), "{phis:?}");
        network.round();
        let after = network.nodes[&5].beat(cartwheel::node::NodeId(5));
        let count = |beat: Option<cartwheel::gossip::membership::Beat>| beat.map(|beat| beat.count);
        assert_eq!(count(after), count(beats).map(|count| count + 1));
        network.rounds_until(SOON, Network::hear_each_other);
    }
}
