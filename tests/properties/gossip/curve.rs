//! The time in which a change reaches every node: O(log n) rounds, since each exchange goes both ways
//! (Demers et al.: "Epidemic Algorithms for Replicated Database Maintenance", PODC 1987).

use cartwheel::gossip::membership::MemberState;

use super::network::Network;

/// Sizes of clusters, each with the number of seeds: fewer for the largest, which take longest.
const CLUSTERS: [(u64, u64); 4] = [(3, 200), (10, 100), (50, 20), (200, 5)];

/// Changes on the way at the same time, each begun at another node.
const CHANGES_MAX: u64 = 20;

/// The rounds in which each change reaches all nodes: twice the logarithm of their number, and a few for
/// lost messages.
fn rounds_max(nodes: u64) -> u64 {
    4 + 2 * u64::from(nodes.ilog2())
}

#[test]
fn gossip_reaches_every_node_in_a_logarithmic_number_of_rounds() {
    for (nodes, seeds) in CLUSTERS {
        let rounds: Vec<u64> = (1..=seeds).flat_map(|seed| changes(seed, nodes)).collect();
        let mean = rounds.iter().sum::<u64>() as f64 / rounds.len() as f64;
        let (count, max) = (rounds.len(), rounds.iter().max().expect("a change"));
        println!("{nodes} nodes: {mean:.1} rounds on average, {max} at most, of {count} changes");
        assert!(*max <= rounds_max(nodes), "{nodes} nodes took {max} rounds");
    }
}

/// The rounds that each of several changes takes.
fn changes(seed: u64, nodes: u64) -> Vec<u64> {
    let mut network = Network::configured(seed, nodes);
    // The nodes hear each other, and have each other's profiles.
    network.rounds_until(rounds_max(nodes), Network::agree);
    let members = 1..=nodes.min(CHANGES_MAX);
    for member in members.clone() {
        network.command(member, member, MemberState::Leaving);
    }
    let mut rounds = vec![None; members.clone().count()];
    for round in 0.. {
        for (member, took) in members.clone().zip(&mut rounds) {
            if took.is_none() && is_known_to_all(&network, member) {
                *took = Some(round);
            }
        }
        if rounds.iter().all(Option::is_some) {
            break;
        }
        network.round();
    }
    rounds.into_iter().flatten().collect()
}

fn is_known_to_all(network: &Network, member: u64) -> bool {
    let mut nodes = network.nodes.keys();
    nodes.all(|node| network.state(*node, member) == Some(MemberState::Leaving))
}
