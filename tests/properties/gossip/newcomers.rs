//! Nodes that start with the address of a seed and no list.

use cartwheel::gossip::membership::MemberState;

use super::network::Network;

const SOON: u64 = 15;

#[test]
fn a_node_with_one_seed_finds_all_others() {
    for seed in 0..20 {
        let mut network = Network::configured(seed, 5);
        network.rounds(SOON);
        network.start(6, &[2], []);
        network.rounds_until(SOON, Network::hear_each_other);
        network.rounds_until(SOON, Network::agree);
        assert_eq!(network.state(1, 6), Some(MemberState::Joining));
        network.command(3, 6, MemberState::Active);
        network.rounds_until(SOON, Network::agree);
        assert_eq!(network.state(6, 6), Some(MemberState::Active));
    }
}

/// Each half hears all members that it knows, so that only the seeds bring them together.
#[test]
fn two_nodes_that_know_different_halves_of_the_list_merge() {
    for seed in 0..20 {
        let mut network = Network::new(seed);
        for node in 1..=3 {
            network.start(node, &[], 1..=3);
        }
        for node in 4..=6 {
            network.start(node, &[1], 4..=6);
        }
        network.rounds_until(4 * SOON, Network::agree);
        assert!(network.nodes[&1].list().iter().count() == 6);
        network.rounds_until(SOON, Network::hear_each_other);
    }
}

#[test]
fn a_new_node_with_a_stale_seed_does_not_resurrect_a_removed_member() {
    for seed in 0..20 {
        let mut network = Network::configured(seed, 5);
        network.rounds(SOON);
        network.cut(&[5, 6], &[1, 2, 3, 4]);
        network.stop(4);
        network.command(1, 4, MemberState::Removed);
        network.start(6, &[5], []);
        network.rounds(60);
        assert_eq!(network.state(6, 4), Some(MemberState::Active), "outdated");
        network.heal();
        network.rounds_until(2 * SOON, Network::agree);
        assert_eq!(network.state(6, 4), Some(MemberState::Removed));
        network.rounds_until(SOON, Network::hear_each_other);
    }
}

/// The newcomers hear of the dead node for the first time, and tell others of its last heartbeat.
#[test]
fn a_dead_node_stays_dead_while_newcomers_come_and_go() {
    for seed in 0..10 {
        let mut network = Network::configured(seed, 4);
        network.rounds(60);
        network.stop(4);
        network.rounds(60);
        for newcomer in 5..25 {
            network.start(newcomer, &[1], []);
            for _ in 0..SOON {
                network.round();
                assert!(network.nodes.keys().all(|node| !network.hears(*node, 4)));
            }
            assert!(network.hear_each_other());
            network.stop(newcomer);
        }
    }
}

#[test]
fn a_removed_member_never_comes_back() {
    for seed in 0..20 {
        let mut network = Network::configured(seed, 5);
        network.rounds(SOON);
        network.command(1, 5, MemberState::Removed);
        network.rounds_until(SOON, Network::agree);
        // It runs on, and starts again, with itself among the configured members.
        network.rounds(SOON);
        network.start(5, &[], 1..=5);
        network.rounds(2 * SOON);
        for node in 1..=5 {
            assert_eq!(network.state(node, 5), Some(MemberState::Removed));
        }
        // Its writes may be given up already.
        network.command(2, 5, MemberState::Active);
        network.rounds_until(SOON, Network::agree);
        assert_eq!(network.state(1, 5), Some(MemberState::Removed));
    }
}
