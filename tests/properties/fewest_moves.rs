//! The claim against a twin that tries every layout of a small cluster.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use cartwheel::node::NodeId;
use cartwheel::ring::layout::claim::{Candidate, ClaimRequest, claim};
use proptest::prelude::*;

/// A cluster of equal nodes in zones of equal size, so that everybody's share is plain.
#[derive(Clone, Debug)]
struct Cluster {
    zones: usize,
    nodes: usize,
    depth: usize,
    current: Vec<Vec<NodeId>>,
}

/// Any owners until now, some of them gone.
fn cluster() -> impl Strategy<Value = Cluster> {
    let sizes = (1_usize..=3, 1_usize..=3, 1_usize..=3, 1_usize..=5);
    sizes.prop_flat_map(|(zones, of_zone, depth, partitions)| {
        let nodes = zones * of_zone;
        let ids: Vec<_> = (0..nodes as u64 + 2).map(NodeId).collect();
        let owners = Just(ids).prop_shuffle();
        let owners = (owners, 0..=depth).prop_map(|(ids, len)| ids[..len.min(ids.len())].to_vec());
        prop::collection::vec(owners, partitions).prop_map(move |current| Cluster {
            zones,
            nodes,
            depth: depth.min(nodes),
            current,
        })
    })
}

/// A share, rounded down and up.
fn rounded(places: usize, of: usize) -> RangeInclusive<usize> {
    places / of..=places.div_ceil(of)
}

impl Cluster {
    fn claim(&self) -> Vec<Vec<NodeId>> {
        let candidate = |node: usize| Candidate {
            node: NodeId(node as u64),
            capacity: 1,
            zone: format!("zone {}", node % self.zones),
        };
        let candidates: Vec<_> = (0..self.nodes).map(candidate).collect();
        let request = ClaimRequest {
            partitions: self.current.len(),
            depth: self.depth,
            candidates: &candidates,
            current: &self.current,
        };
        claim(&request).expect("nodes with a capacity")
    }

    /// All sets of owners that a partition may have, as bits.
    fn sets(&self) -> Vec<u32> {
        let in_zone = |set: u32, zone| {
            let nodes = (zone..self.nodes).step_by(self.zones);
            nodes.filter(|node| set >> node & 1 == 1).count()
        };
        let share = rounded(self.depth, self.zones);
        let is_spread = |set: &u32| (0..self.zones).all(|zone| share.contains(&in_zone(*set, zone)));
        (0_u32..1 << self.nodes).filter(|set| set.count_ones() as usize == self.depth).filter(is_spread).collect()
    }

    /// The fewest moves to a balanced layout: for each way to share out the first partitions, then one more.
    fn fewest_moves(&self) -> u32 {
        let share = rounded(self.current.len() * self.depth, self.nodes);
        let mut layouts = BTreeMap::from([(vec![0; self.nodes], 0)]);
        for owners in &self.current {
            let old = owners.iter().fold(0, |set, node| set | 1_u32 << node.0);
            let mut longer = BTreeMap::new();
            for (counts, moves) in &layouts {
                for set in self.sets() {
                    let add = |(node, count): (usize, &usize)| count + (set >> node & 1) as usize;
                    let counts: Vec<_> = counts.iter().enumerate().map(add).collect();
                    if counts.iter().all(|count| count <= share.end()) {
                        let moves = moves + (set & !old).count_ones();
                        let fewest = longer.entry(counts).or_insert(moves);
                        *fewest = moves.min(*fewest);
                    }
                }
            }
            layouts = longer;
        }
        let is_balanced = |counts: &[usize]| counts.iter().all(|count| share.contains(count));
        layouts.retain(|counts, _| is_balanced(counts));
        layouts.into_values().min().expect("a balanced layout")
    }
}

/// The claim is balanced, and no other balanced layout takes fewer moves.
fn check(cluster: &Cluster) {
    let (lists, sets) = (cluster.claim(), cluster.sets());
    let (mut counts, mut moves) = (vec![0; cluster.nodes], 0);
    for (list, old) in lists.iter().zip(&cluster.current) {
        let set = list.iter().fold(0, |set, node| set | 1 << node.0);
        assert!(sets.contains(&set), "{list:?} in {cluster:?}");
        list.iter().for_each(|node| counts[node.0 as usize] += 1);
        moves += list.iter().filter(|node| !old.contains(node)).count() as u32;
    }
    let share = rounded(lists.len() * cluster.depth, cluster.nodes);
    let is_balanced = counts.iter().all(|count| share.contains(count));
    assert!(is_balanced, "{counts:?} in {cluster:?}");
    assert_eq!(moves, cluster.fewest_moves(), "{cluster:?}");
}

/// All layouts of three partitions with up to `depth` owners each, of which one may be gone.
fn layouts(nodes: u64, depth: usize) -> impl Iterator<Item = Vec<Vec<NodeId>>> {
    let owners = |set: u32| (0..=nodes).filter(move |node| set >> node & 1 == 1).map(NodeId);
    let sets = (0_u32..2 << nodes).filter(|set| set.count_ones() as usize <= depth);
    let sets: Vec<Vec<NodeId>> = sets.map(|set| owners(set).collect()).collect();
    let count = sets.len();
    (0..count.pow(3)).map(move |number| {
        let digits = [1, count, count * count].map(|unit| number / unit % count);
        digits.iter().map(|digit| sets[*digit].clone()).collect()
    })
}

#[test]
fn no_balanced_layout_takes_fewer_moves_from_any_layout_of_the_smallest_clusters() {
    for (zones, nodes, depth) in [(1, 2, 1), (1, 3, 2), (3, 3, 2), (1, 4, 2), (2, 4, 2), (2, 4, 3)] {
        for current in layouts(nodes as u64, depth) {
            check(&Cluster { zones, nodes, depth, current });
        }
    }
}

proptest! {
    #[test]
    fn no_balanced_layout_of_a_small_cluster_takes_fewer_moves(cluster in cluster()) {
        check(&cluster);
    }
}
