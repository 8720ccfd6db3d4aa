//! The descent of the Merkle trees, from the roots that differ to the records that differ.

use std::collections::{BTreeMap, BTreeSet};

use crate::anti_entropy::merkle::node::{CHILDREN, LEAVES};
use crate::anti_entropy::merkle::{Sum, TreeNode};
use crate::limits::TREE_NODES_MAX;
use crate::store::SliceId;

/// After this many consecutive timeouts the peer counts as overloaded, and the descent stops until the next exchange.
const TIMEOUTS_MAX: u32 = 8;

/// At this level or deeper, a subtree that is empty on either node (such as a new owner) is pulled without comparing
/// its sums. The sums of all leaves of a slice take as many bytes as ten records of a kilobyte.
const WHOLE_LEVEL: u8 = 3;

/// In a slice with at least this many records (eight per leaf), the leaves count as long and are pulled one by one:
/// sums can find the differing record in a long leaf, while pulling the leaf's parent would need all fingerprints.
const LONG_LEAVES_FROM: u32 = 8 * LEAVES as u32;

/// The tree nodes that differ between this node and a peer. The deepest tree nodes come first, so the list stays short,
/// however many records differ.
#[derive(Clone, Debug, Default)]
pub struct Descent {
    differing: Vec<TreeNode>,
    /// Tree nodes that are pulled one at a time: the leaves of a failed pull, and subtrees with unknown sums.
    alone: Vec<TreeNode>,
    /// The number of leaves that could not be read.
    unread: u64,
    /// The slices in which this node may still lack some of the peer's records.
    incomplete: BTreeSet<SliceId>,
    /// The incomplete slices in which this node may lack a record that is still readable on the peer.
    behind: BTreeSet<SliceId>,
    /// Timeouts since the last successful pull.
    timeouts: u32,
    /// The slices with long leaves.
    long: BTreeSet<SliceId>,
    /// The slices that have a key log on both nodes.
    logged: BTreeSet<SliceId>,
    /// The differing leaves of these slices whose key logs have not been compared.
    logged_leaves: BTreeMap<SliceId, Vec<u16>>,
}

/// The next tree nodes to process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// Inner nodes, whose children have to be compared.
    Inner(Vec<TreeNode>),
    /// Tree nodes whose records have to be pulled, in key order and without overlap.
    Records(Vec<TreeNode>),
    /// Leaves of one slice, whose key logs may tell the keys that differ. See [`Descent::pull_whole`].
    Logged(SliceId, Vec<u16>),
    Nothing,
}

/// The outcome of pulling the records of some tree nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    /// This node has every record that the peer had.
    Complete,
    /// This node has every record that the peer could read, but some of the peer's records are corrupt.
    Readable,
    /// This node could not store some of the pulled records. The next exchange pulls these records again.
    Partly,
    /// This node or the peer could not read the records.
    Failed,
    TimedOut,
}

impl Descent {
    /// Starts at the roots whose sums differ. `here` has the local sums, `there` the peer's; `None` is unknown.
    pub fn new(roots: &[TreeNode], here: &[Option<u64>], there: &[Option<u64>]) -> Self {
        let mut descent = Self::default();
        descent.add(roots.iter().copied(), here, there);
        descent
    }

    /// Marks the slices with long leaves, given the number of records in each slice.
    #[must_use]
    pub fn with_records(mut self, slices: impl Iterator<Item = (SliceId, u32)>) -> Self {
        let long = slices.filter(|(_, records)| *records >= LONG_LEAVES_FROM);
        self.long = long.map(|(slice, _)| slice).collect();
        self
    }

    /// Sets the slices that have a key log on both nodes. Call this before the first comparison.
    pub(super) fn use_key_logs(&mut self, slices: BTreeSet<SliceId>) {
        self.logged = slices;
    }

    /// Takes back the leaves of a [`Found::Logged`] that may still differ, whose records are then compared.
    pub fn pull_whole(&mut self, slice: SliceId, leaves: impl IntoIterator<Item = u16>) {
        self.differing.extend(leaves.into_iter().map(|leaf| TreeNode::leaf(slice, leaf)));
    }

    /// Notes the outcome of a pull. After a failed pull each leaf is retried alone, so that a bad disk block affects no
    /// other leaf. Returns false if the peer is overloaded.
    #[must_use]
    pub fn ended(&mut self, nodes: &[TreeNode], ended: Ended) -> bool {
        self.timeouts = match ended {
            Ended::Complete | Ended::Readable | Ended::Partly => 0,
            Ended::Failed => self.timeouts,
            Ended::TimedOut => self.timeouts + 1,
        };
        let is_alone = matches!(nodes, [leaf] if leaf.is_leaf());
        match ended {
            Ended::Complete => {}
            Ended::Readable => self.incomplete.extend(nodes.iter().map(|node| node.slice)),
            Ended::Partly => self.leave(nodes),
            Ended::Failed | Ended::TimedOut if is_alone => {
                self.unread += 1;
                self.leave(nodes);
            }
            Ended::Failed | Ended::TimedOut => {
                let leaves = nodes.iter().flat_map(|node| node.as_leaves());
                self.alone.extend(leaves);
            }
        }
        self.timeouts < TIMEOUTS_MAX
    }

    /// Defers the differing slices that `defers` selects to a later exchange. Returns the number of deferred slices.
    pub(super) fn defer(&mut self, defers: impl Fn(SliceId) -> bool) -> u64 {
        let deferred: Vec<_> = self.differing.extract_if(.., |root| defers(root.slice)).collect();
        self.leave(&deferred);
        deferred.len() as u64
    }

    pub(super) fn differing_slices(&self) -> BTreeSet<SliceId> {
        self.differing.iter().map(|node| node.slice).collect()
    }

    /// Abandons these tree nodes for this exchange, and marks their slices as incomplete and behind.
    fn leave(&mut self, nodes: &[TreeNode]) {
        for node in nodes {
            self.incomplete.insert(node.slice);
            self.behind.insert(node.slice);
        }
    }

    /// The slices in which this node may still lack some of the peer's records.
    pub fn incomplete(&self) -> &BTreeSet<SliceId> {
        &self.incomplete
    }

    /// The slices in which this node may lack a record that is still readable on the peer.
    pub fn behind(&self) -> &BTreeSet<SliceId> {
        &self.behind
    }

    /// The number of leaves that could not be read.
    pub fn unread(&self) -> u64 {
        self.unread
    }

    pub fn is_done(&self) -> bool {
        self.alone.is_empty() && self.differing.is_empty() && self.logged_leaves.is_empty()
    }

    /// Removes and returns the next tree nodes to process, which cover at most `leaves_max` leaves.
    pub fn next(&mut self, leaves_max: usize) -> Found {
        if let Some(leaf) = self.alone.pop() {
            return Found::Records(vec![leaf]);
        }
        if let Some((slice, leaves)) = self.logged_leaves.pop_first() {
            return Found::Logged(slice, leaves);
        }
        match self.differing.last().map(|last| last.is_leaf()) {
            None => Found::Nothing,
            Some(true) => Found::Records(self.take_leaves(leaves_max.max(1))),
            Some(false) => Found::Inner(self.differing.split_off(self.run_start(TREE_NODES_MAX))),
        }
    }

    /// The index at which the last batch starts: at most `max` tree nodes, either all leaves or all inner nodes.
    fn run_start(&self, max: usize) -> usize {
        let is_leaf = self.differing.last().map(|last| last.is_leaf());
        let same = self.differing.iter().rev().take(max).take_while(|node| Some(node.is_leaf()) == is_leaf);
        self.differing.len() - same.count()
    }

    /// Removes the leaves of the next step, at most `max`, from the end of the list.
    ///
    /// The step reads whole subtrees of up to `width` leaves, the largest size that fits into `max`. If the limit would split the leaves of
    /// such a subtree, they all wait for the next step: otherwise both steps would read the subtree's records.
    fn take_leaves(&mut self, max: usize) -> Vec<TreeNode> {
        let width = usize::from(CHILDREN).pow(max.ilog(CHILDREN.into()));
        let subtree_of = |node: &TreeNode| (node.slice, node.level, node.leaves().start / width);
        let (remaining, candidates) = self.differing.split_at(self.run_start(max));
        let split_subtree = remaining.last().map(subtree_of);
        let postponed = candidates.iter().take_while(|leaf| split_subtree == Some(subtree_of(leaf))).count();
        // A step takes at least one leaf, so that the exchange advances.
        let first = remaining.len() + postponed.min(candidates.len() - 1);
        gathered(self.differing.split_off(first), width, &self.long)
    }

    /// Compares the local sums with the peer's sums for the children of inner nodes. An unknown sum (`None`) counts as
    /// different. Returns false if the peer has sent the wrong number of sums.
    #[must_use]
    pub fn compare(&mut self, nodes: &[TreeNode], here: &[Option<u64>], there: &[Option<u64>]) -> bool {
        let expected = nodes.len() * usize::from(CHILDREN);
        if here.len() != expected || there.len() != expected {
            return false;
        }
        let is_unknown = |sums: &[Option<u64>]| sums.iter().all(Option::is_none);
        let children = usize::from(CHILDREN);
        let sums = here.chunks(children).zip(there.chunks(children));
        for (node, (here, there)) in nodes.iter().zip(sums) {
            // Sums are unknown after the loss of a tree, and descending to each leaf would take thousands of requests.
            if is_unknown(here) || is_unknown(there) {
                self.alone.push(*node)
            } else {
                self.add(node.children(), here, there)
            }
        }
        true
    }

    fn add(&mut self, nodes: impl Iterator<Item = TreeNode>, here: &[Option<u64>], there: &[Option<u64>]) {
        for (node, (here, there)) in nodes.zip(here.iter().zip(there)) {
            let is_empty = [here, there].contains(&&Some(Sum::EMPTY));
            match here.is_none() || here != there {
                // Every record of the subtree differs, so the sums of its children would show nothing.
                true if is_empty && node.level >= WHOLE_LEVEL => {
                    self.differing.extend(node.as_leaves());
                }
                true if node.is_leaf() && self.logged.contains(&node.slice) => {
                    self.logged_leaves.entry(node.slice).or_default().push(node.index);
                }
                true => self.differing.push(node),
                false => {}
            }
        }
    }
}

/// Replaces sibling leaves by their parent if at least half of the siblings differ. One read of the parent is cheaper
/// than a read of each leaf, and the extra fingerprints cost little unless the leaves are long. No chosen parent has
/// more than `width_max` leaves.
fn gathered(mut nodes: Vec<TreeNode>, width_max: usize, long: &BTreeSet<SliceId>) -> Vec<TreeNode> {
    nodes.sort_unstable();
    let mut done: Vec<TreeNode> = Vec::new();
    while !nodes.is_empty() {
        let mut parents = Vec::new();
        for siblings in nodes.chunk_by(|one, other| one.parent() == other.parent()) {
            let needed = if long.contains(&siblings[0].slice) { CHILDREN } else { CHILDREN / 2 };
            let fits = |parent: &TreeNode| parent.leaves().len() <= width_max;
            match siblings[0].parent().filter(fits) {
                Some(parent) if siblings.len() >= usize::from(needed) => parents.push(parent),
                _ => done.extend(siblings),
            }
        }
        nodes = parents;
    }
    done.sort_unstable_by_key(|node| (node.slice, node.leaves().start, node.level));
    // A tree node may lie within an ancestor that was chosen for its other children.
    done.dedup_by(|next, kept| !kept.is_before(*next));
    done
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::PartitionId;
    use crate::keyspace::Keyspace;
    use crate::store::SliceId;

    fn root(partition: u16) -> TreeNode {
        let partition = PartitionId(partition);
        TreeNode::root(SliceId { partition, keyspace: Keyspace(3) })
    }

    /// The leaves found where these differ, and the number of sums that were compared.
    fn found(differing: &[TreeNode]) -> (Vec<TreeNode>, usize) {
        let is_above = |node: &TreeNode, leaf: &TreeNode| {
            let inside = node.leaves().contains(&usize::from(leaf.index));
            node.slice == leaf.slice && inside
        };
        let differs = |node: &TreeNode| differing.iter().any(|leaf| is_above(node, leaf));
        let (mut leaves, mut compared) = (Vec::new(), 0);
        let roots: Vec<_> = (0..8).map(root).collect();
        let there = roots.iter().map(|root| Some(1 + u64::from(differs(root))));
        let mut descent = Descent::new(&roots, &[Some(1); 8], &there.collect::<Vec<_>>());
        loop {
            match descent.next(usize::MAX) {
                Found::Nothing => return (leaves, compared),
                Found::Records(found) => leaves.extend(found),
                Found::Logged(..) => unreachable!("no slice has a key log"),
                Found::Inner(nodes) => {
                    let children = nodes.iter().flat_map(|node| node.children());
                    let there: Vec<_> = children.map(|child| Some(1 + u64::from(differs(&child)))).collect();
                    compared += there.len();
                    assert!(descent.compare(&nodes, &vec![Some(1); there.len()], &there));
                }
            }
        }
    }

    #[test]
    fn a_merkle_descent_finds_only_the_leaves_that_differ() {
        let leaf = |partition, leaf| TreeNode::leaf(root(partition).slice, leaf);
        assert_eq!(found(&[]), (vec![], 0));
        assert_eq!(found(&[leaf(3, 700)]), (vec![leaf(3, 700)], 20));
        let (mut leaves, _) = found(&[leaf(0, 0), leaf(7, 1023), leaf(7, 0)]);
        leaves.sort_unstable();
        assert_eq!(leaves, [leaf(0, 0), leaf(7, 0), leaf(7, 1023)]);
    }

    #[test]
    fn a_slice_with_an_unknown_merkle_tree_is_compared_by_its_records() {
        let four = usize::from(CHILDREN);
        for (here, there) in [(None, Some(1)), (Some(1), None)] {
            let mut descent = Descent::new(&[root(3)], &[here], &[there]);
            assert_eq!(descent.next(256), Found::Inner(vec![root(3)]));
            assert!(descent.compare(&[root(3)], &vec![here; four], &vec![there; four]));
            assert_eq!(descent.next(256), Found::Records(vec![root(3)]));
            assert_eq!(descent.next(256), Found::Nothing);
        }
    }

    #[test]
    fn a_merkle_descent_uses_bounded_memory_if_everything_differs() {
        let roots: Vec<_> = (0..256).map(root).collect();
        let mut descent = Descent::new(&roots, &[Some(1); 256], &[Some(2); 256]);
        let mut most = 0;
        loop {
            match descent.next(256) {
                Found::Nothing => break,
                Found::Records(nodes) => assert_eq!(nodes.len(), 1, "a quarter of a slice"),
                Found::Logged(..) => unreachable!("no slice has a key log"),
                Found::Inner(nodes) => {
                    let sums = nodes.len() * usize::from(CHILDREN);
                    assert!(descent.compare(&nodes, &vec![Some(1); sums], &vec![Some(2); sums]));
                }
            }
            most = most.max(descent.differing.len());
        }
        assert!(most <= 5 * TREE_NODES_MAX * usize::from(CHILDREN), "{most}");
    }

    #[test]
    fn a_merkle_descent_of_an_empty_replica_fetches_no_leaf_sums() {
        let mut descent = Descent::new(&[root(3)], &[Some(Sum::EMPTY)], &[Some(1)]);
        let (mut compared, mut leaves) = (0, 0);
        loop {
            match descent.next(256) {
                Found::Nothing => break,
                Found::Records(nodes) => leaves += nodes[0].leaves().len(),
                Found::Logged(..) => unreachable!("no slice has a key log"),
                Found::Inner(nodes) => {
                    let sums = nodes.len() * usize::from(CHILDREN);
                    compared += sums;
                    let (here, there) = (vec![Some(Sum::EMPTY); sums], vec![Some(1); sums]);
                    assert!(descent.compare(&nodes, &here, &there));
                }
            }
        }
        assert_eq!((compared, leaves), (4 + 16 + 64, 1024));
    }

    #[test]
    fn steps_of_any_size_read_each_leaf_of_a_slice_once() {
        for max in [1, 3, 17, 40, 89, 200, 256] {
            let mut descent = Descent { differing: root(3).as_leaves().collect(), ..Descent::default() };
            let mut read = Vec::new();
            while let Found::Records(nodes) = descent.next(max) {
                let before = read.len();
                read.extend(nodes.iter().flat_map(|node| node.leaves()));
                assert!(nodes.len() <= 3 && read.len() - before <= max, "{nodes:?}");
            }
            read.sort_unstable();
            assert_eq!(read, Vec::from_iter(0..1024), "steps of {max}");
        }
    }

    #[test]
    fn merkle_leaves_are_pulled_as_their_parent_if_half_of_them_differ() {
        let slice = root(3).slice;
        let leaf = |index| TreeNode::leaf(slice, index);
        let parent = |leaf: TreeNode| leaf.parent().unwrap();
        let (short, long) = (BTreeSet::new(), BTreeSet::from([slice]));
        assert_eq!(gathered(vec![leaf(9), leaf(2)], 1024, &short), [leaf(2), leaf(9)]);
        let three = vec![leaf(900), leaf(8), leaf(11)];
        assert_eq!(gathered(three.clone(), 1024, &short), [parent(leaf(8)), leaf(900)]);
        assert_eq!(gathered(three, 1024, &long), [leaf(8), leaf(11), leaf(900)]);
        for long in [short, long] {
            let all = (0..1024).map(leaf).collect();
            assert_eq!(gathered(all, 1024, &long), [root(3)]);
        }
    }

    #[test]
    fn a_failed_pull_of_several_merkle_nodes_is_retried_leaf_by_leaf() {
        let mut descent = Descent::default();
        let leaf = |index| TreeNode::leaf(root(3).slice, index);
        let parent = leaf(0).parent().unwrap();
        assert!(descent.ended(&[parent, leaf(9)], Ended::Failed));
        let expected = [9, 3, 2, 1, 0].map(|index| Found::Records(vec![leaf(index)]));
        assert_eq!(expected.clone().map(|_| descent.next(256)), expected);
        assert!(descent.ended(&[leaf(9)], Ended::Failed));
        assert_eq!((descent.next(256), descent.unread()), (Found::Nothing, 1));
    }

    #[test]
    fn an_exchange_skips_unreadable_leaves_but_aborts_after_repeated_timeouts() {
        let (mut descent, leaf) = (Descent::default(), [TreeNode::leaf(root(3).slice, 9)]);
        assert!((0..1000).all(|_| descent.ended(&leaf, Ended::Failed)));
        assert!((1..TIMEOUTS_MAX).all(|_| descent.ended(&leaf, Ended::TimedOut)));
        assert!(descent.ended(&leaf, Ended::Complete));
        assert!((1..TIMEOUTS_MAX).all(|_| descent.ended(&leaf, Ended::TimedOut)));
        assert!(!descent.ended(&leaf, Ended::TimedOut));
    }

    #[test]
    fn a_wrong_number_of_sums_is_refused() {
        let mut descent = Descent::default();
        assert!(!descent.compare(&[root(0)], &[Some(0); 4], &[Some(0); 3]));
    }
}
