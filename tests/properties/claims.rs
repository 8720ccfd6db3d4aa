//! The claim over the life of a cluster: nodes join and leave, get other capacities and move to other zones,
//! and each layout follows from the one before.

use std::collections::BTreeSet;

use cartwheel::node::NodeId;
use cartwheel::ring::layout::claim::{Candidate, ClaimRequest, claim};
use proptest::prelude::*;
use proptest::sample::Index;

type Lists = Vec<Vec<NodeId>>;

/// What an operator changes.
#[derive(Clone, Debug)]
enum Change {
    Join { capacity: u32, zone: u8 },
    Leave(Index),
    Capacity(Index, u32),
    Zone(Index, u8),
}

/// A cluster of one size of layout.
#[derive(Clone, Debug)]
struct Cluster {
    partitions: usize,
    depth: usize,
    candidates: Vec<Candidate>,
    current: Lists,
}

fn change(capacity_max: u32, zones: u8) -> impl Strategy<Value = Change> {
    let capacity = 1..=capacity_max;
    prop_oneof![
        4 => (capacity.clone(), 0..zones).prop_map(|(capacity, zone)| Change::Join { capacity, zone }),
        2 => any::<Index>().prop_map(Change::Leave),
        1 => (any::<Index>(), capacity).prop_map(|(node, capacity)| Change::Capacity(node, capacity)),
        1 => (any::<Index>(), 0..zones).prop_map(|(node, zone)| Change::Zone(node, zone)),
    ]
}

fn changes(capacity_max: u32, zones: u8) -> impl Strategy<Value = Vec<Change>> {
    prop::collection::vec(change(capacity_max, zones), 1..16)
}

fn cluster() -> impl Strategy<Value = Cluster> {
    (0_u32..=6, 1_usize..=5).prop_map(|(bits, depth)| Cluster {
        partitions: 1 << bits,
        depth,
        candidates: Vec::new(),
        current: Vec::new(),
    })
}

impl Cluster {
    /// Changes the members; `false` if nobody would be left.
    fn apply(&mut self, change: &Change, id: u64) -> bool {
        let count = self.candidates.len();
        match change {
            Change::Join { capacity, zone } => self.candidates.push(candidate(id, *capacity, *zone)),
            _ if count < 2 => return false,
            Change::Leave(node) => drop(self.candidates.remove(node.index(count))),
            Change::Capacity(node, capacity) => self.candidates[node.index(count)].capacity = *capacity,
            Change::Zone(node, zone) => self.candidates[node.index(count)].zone = format!("zone {zone}"),
        }
        true
    }

    fn claim(&self) -> Lists {
        claim(&ClaimRequest {
            partitions: self.partitions,
            depth: self.depth,
            candidates: &self.candidates,
            current: &self.current,
        })
        .expect("a member that can own something")
    }

    fn zones(&self) -> BTreeSet<&str> {
        self.candidates.iter().map(|one| one.zone.as_str()).collect()
    }

    fn zone_of(&self, node: NodeId) -> &str {
        let mut nodes = self.candidates.iter();
        &nodes.find(|one| one.node == node).expect("a candidate").zone
    }

    /// Distinct owners, and each prefix in as many zones as there are.
    fn check_owners(&self, lists: &Lists) {
        assert_eq!(lists.len(), self.partitions);
        for list in lists {
            assert_eq!(list.len(), self.depth.min(self.candidates.len()));
            assert_eq!(list.iter().collect::<BTreeSet<_>>().len(), list.len(), "{list:?}");
            for depth in 1..=list.len() {
                let zones: BTreeSet<_> = list[..depth].iter().map(|node| self.zone_of(*node)).collect();
                assert_eq!(zones.len(), depth.min(self.zones().len()), "{list:?}, first {depth}");
            }
        }
    }

    /// How many places of the first `depth` each candidate has.
    fn counts(&self, lists: &Lists, depth: usize) -> Vec<usize> {
        let count = |one: &Candidate| {
            let has = |list: &&Vec<NodeId>| list.iter().take(depth).any(|node| *node == one.node);
            lists.iter().filter(has).count()
        };
        self.candidates.iter().map(count).collect()
    }
}

fn candidate(id: u64, capacity: u32, zone: u8) -> Candidate {
    Candidate { node: NodeId(id), capacity, zone: format!("zone {zone}") }
}

fn any_candidate() -> impl Strategy<Value = Candidate> {
    let capacity = prop_oneof![Just(0), Just(u32::MAX), 1_u32..4, any::<u32>()];
    (0_u64..40, capacity, 0_u8..5).prop_map(|(id, capacity, zone)| candidate(id, capacity, zone))
}

/// Owners that have to get a copy.
fn moves(current: &Lists, lists: &Lists) -> usize {
    let new = |(list, old): (&Vec<NodeId>, &Vec<NodeId>)| list.iter().filter(|node| !old.contains(node)).count();
    lists.iter().zip(current).map(new).sum()
}

/// The share of each capacity of so many places, in proportion. Who would have more than one place in each
/// partition gets that, and the others the rest.
fn shares(capacities: &[u32], partitions: usize, depth: usize) -> Vec<f64> {
    let mut full = BTreeSet::new();
    loop {
        let of_others = |(at, capacity): (usize, &u32)| if full.contains(&at) { 0 } else { *capacity };
        let capacity: u32 = capacities.iter().enumerate().map(of_others).sum();
        let rate = ((depth - full.len()) * partitions) as f64 / f64::from(capacity.max(1));
        let share = |(at, capacity): (usize, &u32)| {
            let most = partitions as f64;
            if full.contains(&at) { most } else { f64::from(*capacity) * rate }
        };
        let shares: Vec<_> = capacities.iter().enumerate().map(share).collect();
        let more = shares.iter().position(|share| *share > partitions as f64);
        match more {
            Some(at) => full.insert(at),
            None => return shares,
        };
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn owners_are_distinct_and_in_as_many_zones_as_there_are(
        mut cluster in cluster(), changes in changes(9, 6),
    ) {
        for (id, change) in changes.iter().enumerate() {
            if cluster.apply(change, id as u64) {
                cluster.current = cluster.claim();
                cluster.check_owners(&cluster.current);
            }
        }
    }

    #[test]
    fn every_node_has_its_share_by_capacity(mut cluster in cluster(), changes in changes(9, 1)) {
        for (id, change) in changes.iter().enumerate() {
            if cluster.apply(change, id as u64) {
                cluster.current = cluster.claim();
                let capacities: Vec<_> = cluster.candidates.iter().map(|one| one.capacity).collect();
                let depth = cluster.depth.min(capacities.len());
                let shares = shares(&capacities, cluster.partitions, depth);
                let counts = cluster.counts(&cluster.current, depth);
                let is_near = |(count, share): (&usize, &f64)| (*count as f64 - share).abs() < 1.0;
                prop_assert!(counts.iter().zip(&shares).all(is_near), "{counts:?}, not {shares:?}");
            }
        }
    }

    /// Buckets with a smaller n use the first places only.
    #[test]
    fn equal_nodes_have_equal_shares_at_every_depth(
        mut cluster in cluster(), changes in changes(1, 1),
    ) {
        for (id, change) in changes.iter().enumerate() {
            if cluster.apply(change, id as u64) {
                cluster.current = cluster.claim();
                for depth in 1..=cluster.depth {
                    let counts = cluster.counts(&cluster.current, depth);
                    let (least, most) = (counts.iter().min(), counts.iter().max());
                    prop_assert!(most.unwrap() - least.unwrap() <= 1, "first {depth}: {counts:?}");
                }
            }
        }
    }

    /// What a node gains, it has to copy. A free place may be in a partition that the node owns already: then another
    /// one takes it, and hands on a place of its own.
    #[test]
    fn a_rebalance_of_equal_nodes_moves_at_most_twice_the_gained_partitions(mut cluster in cluster(), changes in changes(1, 1)) {
        for (id, change) in changes.iter().enumerate() {
            if cluster.apply(change, id as u64) {
                let lists = cluster.claim();
                let before = cluster.counts(&cluster.current, cluster.depth);
                let after = cluster.counts(&lists, cluster.depth);
                let gains = after.iter().zip(&before).map(|(after, before)| after.saturating_sub(*before));
                if !cluster.current.is_empty() {
                    let (moves, gains) = (moves(&cluster.current, &lists), gains.sum::<usize>());
                    prop_assert!((gains..=2 * gains).contains(&moves), "{moves} for {gains}");
                }
                cluster.current = lists;
            }
        }
    }

    #[test]
    fn a_claim_ignores_the_order_of_nodes_and_is_stable_until_they_change(
        mut cluster in cluster(), changes in changes(9, 4), shift in any::<Index>(),
    ) {
        for (id, change) in changes.iter().enumerate() {
            if cluster.apply(change, id as u64) {
                let lists = cluster.claim();
                let nodes = cluster.candidates.len();
                cluster.candidates.rotate_left(shift.index(nodes));
                prop_assert_eq!(&cluster.claim(), &lists);
                cluster.candidates.reverse();
                cluster.current = lists;
                prop_assert_eq!(&cluster.claim(), &cluster.current);
            }
        }
    }

    /// Whatever an operator or another node says.
    #[test]
    fn any_claim_input_gives_a_layout_or_an_error(
        partitions in 0_usize..=20,
        depth in 0_usize..=16,
        candidates in prop::collection::vec(any_candidate(), 0..12),
        current in prop::collection::vec(prop::collection::vec((0_u64..12).prop_map(NodeId), 0..18), 20),
        is_first in any::<bool>(),
    ) {
        let current = if is_first { &[] } else { &current[..partitions] };
        let request = ClaimRequest { partitions, depth, candidates: &candidates, current };
        if let Ok(current) = claim(&request) {
            let candidates = candidates.into_iter().filter(|one| one.capacity > 0).collect();
            let cluster = Cluster { partitions, depth, candidates, current };
            cluster.check_owners(&cluster.current);
        }
    }
}
