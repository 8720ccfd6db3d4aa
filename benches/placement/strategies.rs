//! Four ways to place keys: the paper's three strategies (its section 6.2), and the claim.

use std::iter;

use cartwheel::node::NodeId;
use cartwheel::ring::layout::claim::{Candidate, ClaimError, ClaimRequest, claim};

use crate::random::Random;

/// The owners of each key.
pub const OWNERS: usize = 3;

/// A part of the hash space, which is the numbers from 0 to 1.
pub struct Range {
    /// Where it ends; it begins where the one before ends.
    pub end: f64,
    /// The nodes that have its keys.
    pub owners: Vec<usize>,
}

/// Strategy 1: each node has random tokens, which cut the hash space into as many ranges.
pub fn random_tokens(nodes: usize, tokens: usize, random: &mut Random) -> Vec<Range> {
    let ring = ring(nodes, tokens, random);
    let order: Vec<_> = ring.iter().map(|(_, node)| *node).collect();
    let range = |(at, (end, _)): (usize, &(f64, usize))| Range { end: *end, owners: walk(&order, at) };
    let last = Range { end: 1.0, owners: walk(&order, 0) };
    ring.iter().enumerate().map(range).chain([last]).collect()
}

/// Strategy 2: the same tokens, but they only order the nodes, and the ranges are equal.
pub fn equal_ranges(nodes: usize, tokens: usize, ranges: usize, random: &mut Random) -> Vec<Range> {
    let ring = ring(nodes, tokens, random);
    let order: Vec<_> = ring.iter().map(|(_, node)| *node).collect();
    equal(ranges, |range| {
        let end = (range + 1) as f64 / ranges as f64;
        walk(&order, ring.partition_point(|(token, _)| *token < end))
    })
}

/// Strategy 3: equal ranges, of which each node has as many as any other, at random.
pub fn equal_shares(nodes: usize, tokens: usize, random: &mut Random) -> Vec<Range> {
    let mut order: Vec<_> = (0..nodes).flat_map(|node| iter::repeat_n(node, tokens)).collect();
    random.shuffle(&mut order);
    equal(order.len(), |range| walk(&order, range))
}

/// Ours, in a cluster that has grown from one node to this size, one by one.
pub fn claimed(nodes: usize, partitions: usize) -> Result<Vec<Range>, ClaimError> {
    let mut current = Vec::new();
    for size in 1..=nodes {
        current = layout(size, partitions, &current)?;
    }
    let owners = |range: usize| current[range].iter().map(|node| node.0 as usize).collect();
    Ok(equal(partitions, owners))
}

/// The next layout of a cluster of equal nodes.
pub fn layout(nodes: usize, partitions: usize, current: &[Vec<NodeId>]) -> Result<Vec<Vec<NodeId>>, ClaimError> {
    let candidate = |node: usize| Candidate { node: NodeId(node as u64), capacity: 1, zone: String::new() };
    let candidates: Vec<_> = (0..nodes).map(candidate).collect();
    claim(&ClaimRequest { partitions, depth: OWNERS, candidates: &candidates, current })
}

/// The part of all requests that each node gets, if all keys are asked for alike.
pub fn loads(nodes: usize, ranges: &[Range]) -> Vec<f64> {
    let mut loads = vec![0.0; nodes];
    let mut start = 0.0;
    for range in ranges {
        range.owners.iter().for_each(|owner| loads[*owner] += range.end - start);
        start = range.end;
    }
    loads
}

fn equal(ranges: usize, owners: impl Fn(usize) -> Vec<usize>) -> Vec<Range> {
    let range = |range: usize| Range { end: (range + 1) as f64 / ranges as f64, owners: owners(range) };
    (0..ranges).map(range).collect()
}

/// Tokens in ascending order, with their nodes.
fn ring(nodes: usize, tokens: usize, random: &mut Random) -> Vec<(f64, usize)> {
    let token = |at: usize| (random.place(), at % nodes);
    let mut ring: Vec<_> = (0..nodes * tokens).map(token).collect();
    ring.sort_by(|one, other| one.0.total_cmp(&other.0));
    ring
}

/// The first distinct nodes from a position on.
fn walk(order: &[usize], from: usize) -> Vec<usize> {
    let mut owners = Vec::with_capacity(OWNERS);
    for step in 0..order.len() {
        let node = order[(from + step) % order.len()];
        if !owners.contains(&node) {
            owners.push(node);
        }
        if owners.len() == OWNERS {
            break;
        }
    }
    owners
}
