//! The tree of one slice.

use std::collections::BTreeSet;

use super::node::{LEAVES, TreeNode};
use super::{Fingerprint, Sum};

/// The sums of a slice's leaves. The sum of an inner node is computed on demand, which takes a microsecond; stored
/// inner sums would cost each write five more updates.
#[derive(Clone, Debug)]
pub(super) struct SliceTree {
    leaves: Vec<Sum>,
    /// For each leaf, the bits of the buckets that it has had a record of since it was last empty.
    pub(super) buckets: Vec<u32>,
    /// Leaves whose sum is unknown, since a corrupt record was replaced.
    unknown: BTreeSet<u16>,
}

impl Default for SliceTree {
    fn default() -> Self {
        Self {
            leaves: vec![Sum::default(); usize::from(LEAVES)],
            buckets: vec![0; usize::from(LEAVES)],
            unknown: BTreeSet::new(),
        }
    }
}

impl SliceTree {
    pub(super) fn leaf(&self, leaf: u16) -> Option<&Sum> {
        self.leaves.get(usize::from(leaf))
    }

    /// Replaces a record of a leaf.
    pub(super) fn replace(&mut self, leaf: u16, old: Option<Fingerprint>, new: Option<Fingerprint>) {
        if let Some(sum) = self.leaves.get_mut(usize::from(leaf)) {
            old.into_iter().for_each(|old| sum.remove(old));
            new.into_iter().for_each(|new| sum.add(new));
            if sum.records == 0 && !self.unknown.contains(&leaf) {
                self.buckets[usize::from(leaf)] = 0;
            }
        }
    }

    pub(super) fn add_buckets(&mut self, leaf: u16, bits: u32) {
        if let Some(own) = self.buckets.get_mut(usize::from(leaf)) {
            *own |= bits;
        }
    }

    /// Sets the sum of a leaf; `None` means unknown.
    pub(super) fn set(&mut self, leaf: u16, sum: Option<Sum>) {
        match sum {
            Some(_) => self.unknown.remove(&leaf),
            None => self.unknown.insert(leaf),
        };
        self.add_buckets(leaf, if sum.is_none() { u32::MAX } else { 0 });
        if let Some(own) = self.leaves.get_mut(usize::from(leaf)) {
            *own = sum.unwrap_or_default();
        }
    }

    /// The sum of a tree node; `None` if one of its leaves is unknown.
    pub(super) fn sum(&self, node: TreeNode) -> Option<Sum> {
        let range = node.leaves();
        let first_unknown = self.unknown.range(range.start as u16..).next();
        if first_unknown.is_some_and(|leaf| range.contains(&usize::from(*leaf))) {
            return None;
        }
        let mut sum = Sum::default();
        let leaves = self.leaves.get(range).unwrap_or_default();
        leaves.iter().for_each(|leaf| sum.join(*leaf));
        Some(sum)
    }
}
