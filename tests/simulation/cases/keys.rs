//! Keys by their owners.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::gossip::membership::{self, MemberList, MemberState};
use cartwheel::node::NodeId;
use cartwheel::ring::Ring;
use cartwheel::ring::layout::{Layout, LayoutMember};
use cartwheel::store::SliceId;

/// The logarithm of the number of partitions, as a node has it by default.
const PARTITION_BITS: u8 = 8;

/// A key of `default` that the nodes 1, 2 and 3 own, of so many nodes.
pub fn key_on_first_three_nodes(nodes: u64) -> String {
    let [key, _] = two_keys_in_one_slice(nodes);
    key
}

/// Keys of a bucket in so many different slices that the nodes 1, 2 and 3 own, of so many nodes. Node 4 becomes an owner
/// of each when node 3 leaves.
pub fn keys_moving_to_node_4(nodes: u64, bucket: &Bucket, count: usize) -> Vec<String> {
    let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
    let layout = Layout::first((1..=nodes).map(member).collect(), PARTITION_BITS);
    let ring = Ring::new(Arc::new(layout), [bucket.clone()]);
    let mut members = MemberList::default();
    for node in (1..=nodes).map(NodeId) {
        let state = match node {
            NodeId(3) => MemberState::Leaving,
            _ => MemberState::Active,
        };
        members.merge(membership::Member::new(node, state));
    }
    let next = ring.plan(&members).expect("a node can leave");
    let keys = (0..).map(|at| format!("cart-{at}"));
    let mut slices = BTreeSet::new();
    let fits = keys.filter(|key| {
        let target = ring.locate(&bucket.name, &Bytes::copy_from_slice(key.as_bytes())).expect("the bucket is there");
        let slice = target.stored.slice();
        let is_taken_over = next.owners[usize::from(slice.partition.0)].contains(&NodeId(4));
        target.owners() == [1, 2, 3].map(NodeId) && is_taken_over && slices.insert(slice)
    });
    fits.take(count).collect()
}

/// Two keys of one slice that the nodes 1, 2 and 3 own.
pub fn two_keys_in_one_slice(nodes: u64) -> [String; 2] {
    two(nodes, SliceId::eq)
}

/// Two keys that the nodes 1, 2 and 3 own; the slice of the second is stored behind that of the first.
pub fn two_keys_in_two_partitions(nodes: u64) -> [String; 2] {
    two(nodes, SliceId::lt)
}

fn two(nodes: u64, are_related: impl Fn(&SliceId, &SliceId) -> bool) -> [String; 2] {
    let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
    let layout = Layout::first((1..=nodes).map(member).collect(), PARTITION_BITS);
    let ring = Ring::new(Arc::new(layout), [Bucket::default_bucket(3)]);
    let keys = (0..).map(|at| format!("cart-{at}"));
    let owners = [1, 2, 3].map(NodeId);
    let mut fits = keys.filter_map(|key| {
        let target = ring.locate("default", &Bytes::copy_from_slice(key.as_bytes())).expect("default is there");
        (target.owners() == owners).then(|| (key, target.stored.slice()))
    });
    let (first, slice) = fits.next().expect("there are keys without an end");
    let second = fits.find(|(_, other)| are_related(&slice, other));
    [first, second.expect("there are keys without an end").0]
}
