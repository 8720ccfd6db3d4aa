//! The load of a failed node falls on those that share partitions with it.

use cartwheel::node::NodeId;
use cartwheel::ring::layout::claim::{Candidate, ClaimRequest, claim};

const PARTITIONS: usize = 1024;
const DEPTH: usize = 3;

fn layout(nodes: u64, current: &[Vec<NodeId>]) -> Vec<Vec<NodeId>> {
    let candidate = |node| Candidate { node: NodeId(node), capacity: 1, zone: String::new() };
    let candidates: Vec<_> = (0..nodes).map(candidate).collect();
    let request = ClaimRequest { partitions: PARTITIONS, depth: DEPTH, candidates: &candidates, current };
    claim(&request).expect("nodes with a capacity")
}

/// The most partitions that two nodes share, against the mean of all pairs.
fn worst_pair(nodes: u64, lists: &[Vec<NodeId>]) -> f64 {
    let pairs = (0..nodes).flat_map(|one| (0..one).map(move |other| [one, other].map(NodeId)));
    let shared = |pair: [NodeId; 2]| {
        let has_both = |list: &&Vec<NodeId>| pair.iter().all(|node| list.contains(node));
        lists.iter().filter(has_both).count()
    };
    let shared: Vec<usize> = pairs.map(shared).collect();
    let most = shared.iter().max().expect("two nodes");
    (most * shared.len()) as f64 / shared.iter().sum::<usize>() as f64
}

#[test]
fn a_first_layout_spreads_shared_partitions_evenly_over_node_pairs() {
    for nodes in 4..=16 {
        let worst = worst_pair(nodes, &layout(nodes, &[]));
        assert!(worst <= 1.1, "{worst} with {nodes} nodes");
    }
}

#[test]
fn a_layout_grown_by_single_joins_spreads_shared_partitions_evenly() {
    let mut lists = layout(3, &[]);
    for nodes in 4..=16 {
        lists = layout(nodes, &lists);
        let worst = worst_pair(nodes, &lists);
        assert!(worst <= 1.1, "{worst} with {nodes} nodes");
    }
}
