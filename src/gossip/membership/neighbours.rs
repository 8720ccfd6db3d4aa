//! The *neighbours* of a node in a large cluster: the few peers with which it gossips and compares clocks.
//!
//! The members form several rings, each ordered by another hash of their ids. The union of random rings is an expander,
//! so gossip converges in a logarithmic number of rounds, and a few failures cause no partition (Law and Siu:
//! "Distributed Construction of Random Expander Networks", INFOCOM 2003).

use std::collections::BTreeSet;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::node::NodeId;

/// A member has two neighbours in each ring.
const RINGS: u64 = 4;

/// The members before and after `node` in each ring, plus the non-members (`others`) that have `node` as a neighbour.
/// The relation is symmetric, and a new member changes only the neighbours of its own neighbours.
pub fn neighbours(node: NodeId, members: &[NodeId], others: &[NodeId]) -> BTreeSet<NodeId> {
    let mut neighbours = BTreeSet::new();
    if members.is_empty() {
        return neighbours;
    }
    for seed in 0..RINGS {
        let position = |node: NodeId| (xxh3_64_with_seed(&node.0.to_be_bytes(), seed), node);
        let mut ring = Vec::from_iter(members.iter().copied().map(position));
        ring.sort_unstable();
        let beside = |node: NodeId| {
            let before = ring.partition_point(|member| *member < position(node)) + ring.len() - 1;
            let after = ring.partition_point(|member| *member <= position(node));
            [before, after].map(|index| ring[index % ring.len()].1)
        };
        neighbours.extend(beside(node));
        neighbours.extend(others.iter().filter(|other| beside(**other).contains(&node)));
    }
    neighbours.remove(&node);
    neighbours
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_are_few_and_mutual_also_for_nodes_that_wait_to_join() {
        let (members, others) = (Vec::from_iter((1..=100).map(NodeId)), [NodeId(101), NodeId(102)]);
        for node in members.iter().chain(&others) {
            let own = neighbours(*node, &members, &others);
            assert!((5..=10).contains(&own.len()), "{node} has {own:?}");
            assert!(own.iter().all(|peer| neighbours(*peer, &members, &others).contains(node)), "{node}");
        }
    }
}
