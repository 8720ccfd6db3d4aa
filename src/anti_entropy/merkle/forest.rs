//! The Merkle trees of a shard.

use std::collections::BTreeSet;
use std::hint::black_box;

use bytes::{Bytes, BytesMut};

use super::node::{LEAVES, TreeNode, leaf_of};
use super::{Fingerprint, KeyLog, LeafKey, LeafSum, PageRead, Sum};
use crate::admission::usage::Sizes;
use crate::key::PartitionId;
use crate::message::client::KeyLogRead;
use crate::store::{Batch, Family, SliceId, StoredKey};
use crate::util::UnorderedMap;
use crate::version::RecordHeader;

/// The stored size of a leaf and its key, in bytes.
const ENTRY_LEN: usize = 30;

/// The record that a write replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replaced {
    Nothing,
    Record(RecordHeader),
    /// An unreadable record. Replacing such a record makes the sum of its leaf unknown.
    Unreadable,
}

/// One tree per slice with records. Every change of a record goes through [`Self::replace`].
#[derive(Debug, Default)]
pub struct Forest {
    partition_bits: u8,
    trees: UnorderedMap<SliceId, SliceTree>,
    /// The first partition whose leaves could not be read when the shard started.
    unreadable: Option<PartitionId>,
    /// Leaves that have changed since the last batch.
    changed: Vec<LeafKey>,
    pub(crate) sizes: Sizes,
    /// The number of records from which a slice has a key log; `None` if no slice has one.
    logs_keys_from: Option<u32>,
    /// The slices whose key logs the next batch writes.
    due_logs: Vec<SliceId>,
    /// The key logs that the next batch removes.
    dropped_logs: Vec<(SliceId, KeyLog)>,
}

impl Forest {
    /// The trees of a shard without records, on a ring of `2^partition_bits` partitions.
    pub fn new(partition_bits: u8) -> Self {
        Self { partition_bits, ..Self::default() }
    }

    /// Brings the leaves of these keys into the processor's cache.
    pub(crate) fn prefetch<'a>(&self, keys: impl Iterator<Item = &'a StoredKey>) {
        let leaves = keys.filter_map(|key| {
            let tree = self.trees.get(&key.slice())?;
            let leaf = leaf_of(key.hash(), self.partition_bits);
            // The bucket bits of a leaf are in another cache line than its sum.
            Some(tree.leaf(leaf)?.records ^ tree.buckets.get(usize::from(leaf))?)
        });
        black_box(leaves.fold(0, |all, leaf| all ^ leaf));
    }

    /// Replaces the record of a key; `new` is `None` if the record is removed.
    pub fn replace(&mut self, key: &StoredKey, old: Replaced, new: Option<RecordHeader>) {
        self.change(key, old, new, self.logs_keys_from);
    }

    /// Adds a record of an ingested table, without an entry in the key log.
    pub fn ingest(&mut self, key: &StoredKey, record: Option<RecordHeader>) {
        self.change(key, Replaced::Nothing, record, None);
    }

    #[inline]
    fn change(&mut self, key: &StoredKey, old: Replaced, new: Option<RecordHeader>, logs_from: Option<u32>) {
        let old_len = match old {
            Replaced::Nothing => None,
            Replaced::Record(old) => old.live_len,
            // The size stays too high by this record until the next pass of the scrub.
            Replaced::Unreadable => {
                self.sizes.abandon_check();
                None
            }
        };
        self.sizes.replace(key, old_len, new.and_then(|new| new.live_len));
        let (slice, hash) = (key.slice(), key.hash());
        let leaf = leaf_of(hash, self.partition_bits);
        let tree = self.trees.entry(slice).or_default();
        let new = new.map(|new| Fingerprint::of(hash, new.digest));
        self.changed.push(LeafKey { slice, leaf });
        let old = match old {
            Replaced::Nothing => {
                tree.add_buckets(leaf, key.bucket().bit());
                None
            }
            Replaced::Record(old) => Some(Fingerprint::of(hash, old.digest)),
            Replaced::Unreadable => return tree.set(leaf, None),
        };
        let is_logged = logs_from.is_some_and(|records| tree.records >= records) && old != new;
        tree.replace(leaf, old, new);
        let [old, new] = [old, new].map(|fingerprint| fingerprint.map_or(0, Fingerprint::short));
        if is_logged && tree.log.append(leaf, key, old, new) {
            self.due_logs.push(slice);
        }
    }

    /// Sets the number of records from which a slice has a key log; `None` for no key logs.
    pub fn log_keys_from(&mut self, records: Option<u32>) {
        self.logs_keys_from = records;
    }

    /// Makes the next batch write the changes that a slice's key log has only in memory. Returns whether there are any.
    pub fn write_key_log(&mut self, slice: SliceId) -> bool {
        let is_due = self.trees.get(&slice).is_some_and(|tree| tree.log.has_unwritten());
        if is_due {
            self.due_logs.push(slice);
        }
        is_due
    }

    /// Empties a slice's key log. The next batch removes its blocks.
    pub fn clear_key_log(&mut self, slice: SliceId) {
        if let Some(tree) = self.trees.get_mut(&slice) {
            self.dropped_logs.push((slice, std::mem::take(&mut tree.log)));
        }
    }

    /// Begins a page of a slice's key log.
    pub fn read_key_log(&self, slice: SliceId, mut read: KeyLogRead) -> PageRead {
        read.leaves.truncate(LEAVES.into());
        let sums = Vec::from_iter(read.leaves.iter().map(|leaf| Some(self.leaf(LeafKey { slice, leaf: *leaf })?.0)));
        match self.trees.get(&slice) {
            Some(tree) => tree.log.begin_page(slice, read, &sums),
            None => KeyLog::default().begin_page(slice, read, &sums),
        }
    }

    /// Adds the bounds of a key log in their stored form.
    pub(super) fn load_key_log(&mut self, slice: SliceId, bounds: &[u8]) {
        self.trees.entry(slice).or_default().log = KeyLog::load(bounds);
    }

    /// Empties the tree of a slice whose records are all removed.
    pub fn clear(&mut self, slice: SliceId) {
        let leaves = (0..LEAVES).map(|leaf| LeafKey { slice, leaf });
        let stored: Vec<_> =
            leaves.filter(|key| self.sum(TreeNode::leaf(slice, key.leaf)) != Some(Sum::default())).collect();
        self.changed.extend(stored);
        self.dropped_logs.extend(self.trees.remove(&slice).map(|tree| (slice, tree.log)));
        self.sizes.clear(slice);
    }

    /// Adds the changed leaves, sizes and key logs to the batch of their records. An empty leaf is not stored.
    pub fn write(&mut self, batch: &mut Batch) {
        self.changed.sort_unstable();
        self.changed.dedup();
        batch.reserve(self.changed.len());
        // One allocation for all changed leaves.
        let mut bytes = BytesMut::with_capacity(self.changed.len() * ENTRY_LEN);
        for key in &self.changed {
            key.write(&mut bytes);
            let stored = bytes.split().freeze();
            match self.leaf(*key) {
                Some((sum, _)) if sum == Sum::default() => batch.delete(Family::Trees, stored),
                Some((sum, buckets)) => {
                    bytes.extend_from_slice(&sum.to_bytes());
                    bytes.extend_from_slice(&buckets.to_be_bytes());
                    batch.put(Family::Trees, stored, bytes.split().freeze());
                }
                // An empty value stands for an unknown sum.
                None => batch.put(Family::Trees, stored, Bytes::new()),
            }
        }
        self.changed.clear();
        self.sizes.write(batch);
        for (slice, log) in self.dropped_logs.drain(..) {
            log.remove(slice, batch);
        }
        for slice in self.due_logs.drain(..) {
            if let Some(tree) = self.trees.get_mut(&slice) {
                tree.log.write(slice, tree.records, batch);
            }
        }
    }

    /// The sum of a leaf and the bits of its buckets; `None` if the sum is unknown.
    #[inline]
    fn leaf(&self, LeafKey { slice, leaf }: LeafKey) -> Option<(Sum, u32)> {
        if self.unreadable.is_some_and(|first| slice.partition >= first) {
            return None;
        }
        match self.trees.get(&slice) {
            Some(tree) if tree.unknown.contains(&leaf) => None,
            Some(tree) => Some((*tree.leaf(leaf)?, tree.buckets[usize::from(leaf)])),
            None => Some((Sum::default(), 0)),
        }
    }

    /// Notes that the leaves of this partition and all later partitions can't be read.
    pub(super) fn forget_from(&mut self, partition: PartitionId) {
        self.unreadable = Some(partition);
    }

    /// Adds a leaf that was read from the store; a `sum` of `None` is unknown.
    pub(super) fn load(&mut self, key: LeafKey, sum: Option<Sum>) {
        let tree = self.trees.entry(key.slice).or_default();
        tree.set(key.leaf, sum);
    }

    /// Adds a leaf in its stored form. A leaf without bucket bits may have any bucket.
    pub(super) fn load_stored(&mut self, key: LeafKey, stored: &[u8]) {
        self.load(key, Sum::from_bytes(stored));
        let buckets = stored.get(Sum::LEN..).and_then(|bits| bits.try_into().ok()).map_or(u32::MAX, u32::from_be_bytes);
        self.trees.entry(key.slice).or_default().add_buckets(key.leaf, buckets);
    }

    /// For each leaf of a slice, the bits of the buckets that may have a record there; empty if the slice has no record.
    pub fn buckets(&self, slice: SliceId) -> Vec<u32> {
        if self.unreadable.is_some_and(|first| slice.partition >= first) {
            return vec![u32::MAX; usize::from(LEAVES)];
        }
        self.trees.get(&slice).map(|tree| tree.buckets.clone()).unwrap_or_default()
    }

    /// Notes that the sums of all leaves of a slice are unknown.
    pub(super) fn forget_slice(&mut self, slice: SliceId) {
        for key in (0..LEAVES).map(|leaf| LeafKey { slice, leaf }) {
            self.load(key, None);
            self.changed.push(key);
        }
    }

    /// The sum of the leaf of a key; `None` if it is unknown.
    pub fn leaf_sum(&self, key: &StoredKey) -> Option<LeafSum> {
        let (sum, _) = self.leaf(LeafKey { slice: key.slice(), leaf: leaf_of(key.hash(), self.partition_bits) })?;
        Some(LeafSum(sum.short()))
    }

    /// The sum of a tree node; `None` if it is unknown.
    pub fn sum(&self, node: TreeNode) -> Option<Sum> {
        let unreadable = self.unreadable;
        if unreadable.is_some_and(|first| node.slice.partition >= first) {
            return None;
        }
        match self.trees.get(&node.slice) {
            Some(tree) => tree.sum(node),
            None => Some(Sum::default()),
        }
    }
}

/// The sums of a slice's leaves. The sum of an inner node is computed on demand, which takes a microsecond; stored
/// inner sums would cost each write five more updates.
#[derive(Clone, Debug)]
pub(super) struct SliceTree {
    leaves: Vec<Sum>,
    /// For each leaf, the bits of the buckets that it has had a record of since it was last empty.
    pub(super) buckets: Vec<u32>,
    /// Leaves whose sum is unknown, since a corrupt record was replaced.
    unknown: BTreeSet<u16>,
    /// The number of records in all leaves.
    records: u32,
    log: KeyLog,
}

impl Default for SliceTree {
    fn default() -> Self {
        Self {
            leaves: vec![Sum::default(); usize::from(LEAVES)],
            buckets: vec![0; usize::from(LEAVES)],
            unknown: BTreeSet::new(),
            records: 0,
            log: KeyLog::default(),
        }
    }
}

impl SliceTree {
    pub(super) fn leaf(&self, leaf: u16) -> Option<&Sum> {
        self.leaves.get(usize::from(leaf))
    }

    pub(super) fn replace(&mut self, leaf: u16, old: Option<Fingerprint>, new: Option<Fingerprint>) {
        if let Some(sum) = self.leaves.get_mut(usize::from(leaf)) {
            old.into_iter().for_each(|old| sum.remove(old));
            new.into_iter().for_each(|new| sum.add(new));
            self.records = self.records.saturating_add(new.is_some().into()).saturating_sub(old.is_some().into());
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
            let replaced = std::mem::replace(own, sum.unwrap_or_default());
            self.records = self.records.saturating_sub(replaced.records).saturating_add(own.records);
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

#[cfg(test)]
mod tests;
