//! The recent changes of some Merkle leaves, as one owner's key log has them (REPLICATION.md, "The key log").
//!
//! The sum of a leaf is the sum of its records' fingerprints, so a change can be undone in the sum. If undoing some
//! changes gives the sum of another copy of the leaf, the two copies agree in every key that these changes don't name.

use std::collections::{BTreeMap, BTreeSet};

use super::key_log::{BLOCK_CHANGES, KeyChange, PAGE_BLOCKS_MAX};
use crate::failpoints::{self, PlantedBug};
use crate::message::client::{KeyLogPage, KeyLogRead};
use crate::store::{SliceId, StoredKey};

/// The blocks of the first page. Each further page has four times as many, so the cost follows the age of the oldest
/// difference.
const FIRST_PAGE_BLOCKS: u16 = 4;

/// A change takes about a quarter of the bytes of a small record. Once so many changes were examined for each record of
/// the unexplained leaves, it costs less to read these records.
const CHANGES_PER_RECORD_MAX: u64 = 4;

/// Reads one owner's key log backwards, for the leaves that are still unexplained.
#[derive(Debug)]
pub struct RecentChanges {
    slice: SliceId,
    leaves: BTreeMap<u16, LeafChanges>,
    next: NextPage,
    /// The blocks of the next page, and of all pages so far.
    blocks: u16,
    examined_blocks: u64,
    /// The memory that the changes may take, in bytes.
    bytes_max: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NextPage {
    First,
    Before(u64),
    None,
}

#[derive(Debug, Default)]
struct LeafChanges {
    /// The sum at the time of the first page; `None` if it is unknown.
    sum: Option<u64>,
    /// Newest first.
    changes: Vec<KeyChange>,
}

impl RecentChanges {
    /// Reading stops once the changes of the unexplained leaves take `bytes_max` of memory.
    pub fn new(slice: SliceId, leaves: impl IntoIterator<Item = u16>, bytes_max: usize) -> Self {
        let leaves = leaves.into_iter().map(|leaf| (leaf, LeafChanges::default())).collect();
        Self { slice, leaves, next: NextPage::First, blocks: FIRST_PAGE_BLOCKS, examined_blocks: 0, bytes_max }
    }

    /// The leaves that have not been removed, in order.
    pub fn leaves(&self) -> Vec<u16> {
        self.leaves.keys().copied().collect()
    }

    /// Ends the reading for a leaf that is explained.
    pub fn remove(&mut self, leaf: u16) {
        self.leaves.remove(&leaf);
    }

    /// The request for the next page; `None` if no leaf is left, the log has no older change, the memory is spent, or
    /// the leaves are smaller than the part of the log that was examined.
    pub fn request(&self) -> Option<KeyLogRead> {
        let before = match self.next {
            NextPage::First => None,
            NextPage::Before(block) => Some(block),
            NextPage::None => return None,
        };
        let changes = self.leaves.values().flat_map(|leaf| &leaf.changes);
        let bytes: usize = changes.map(|change| 2 * size_of::<KeyChange>() + change.key.len()).sum();
        if self.leaves.is_empty() || bytes >= self.bytes_max {
            return None;
        }
        let SliceId { partition, keyspace } = self.slice;
        Some(KeyLogRead { partition: partition.0, keyspace, leaves: self.leaves(), before, blocks: self.blocks })
    }

    /// Adds the reply to the last [`Self::request`].
    pub fn add(&mut self, page: KeyLogPage) {
        if self.next == NextPage::First {
            for (leaf, sum) in self.leaves.values_mut().zip(page.sums) {
                leaf.sum = sum;
            }
        }
        for change in KeyChange::unpack(page.changes) {
            if let Some(leaf) = self.leaves.get_mut(&change.leaf) {
                leaf.changes.push(change);
            }
        }
        self.examined_blocks += u64::from(self.blocks);
        let is_worth_more =
            self.examined_blocks * u64::from(BLOCK_CHANGES) < page.records.saturating_mul(CHANGES_PER_RECORD_MAX);
        self.blocks = PAGE_BLOCKS_MAX.min(self.blocks * 4);
        self.next = match (self.next, page.older) {
            // A cursor that does not advance would never end.
            (NextPage::Before(last), Some(older)) if older >= last => NextPage::None,
            (_, Some(older)) if is_worth_more => NextPage::Before(older),
            _ => NextPage::None,
        };
    }

    /// The keys that have changed since the leaf had the sum `earlier`, each with its fingerprint at that time (zero for
    /// no record). `None` unless the changes read so far lead back to that sum.
    pub fn since(&self, leaf: u16, earlier: u64) -> Option<BTreeMap<StoredKey, u64>> {
        let LeafChanges { sum, changes } = self.leaves.get(&leaf)?;
        let undone = past_sums((*sum)?, changes).position(|sum| sum == earlier)?;
        // Of several changes of one key, the oldest is the last to be inserted.
        let mut keys = BTreeMap::new();
        for change in &changes[..undone] {
            keys.insert(change.stored_key(self.slice), change.old);
        }
        Some(keys)
    }

    /// A set of keys outside which two owners have the same records in a leaf. `None` unless the changes read so far
    /// prove that.
    pub fn differing_keys(&self, other: &Self, leaf: u16) -> Option<BTreeSet<StoredKey>> {
        let (here, there) = (self.leaves.get(&leaf)?, other.leaves.get(&leaf)?);
        // Owners apply the same changes in different orders, so they may never have had the same sum.
        let (only_here, only_there) = (without(&here.changes, &there.changes), without(&there.changes, &here.changes));
        let mut undone_for = BTreeMap::new();
        for (undone, sum) in past_sums(here.sum?, &only_here).enumerate() {
            undone_for.entry(sum).or_insert(undone);
        }
        let mut undone = past_sums(there.sum?, &only_there)
            .enumerate()
            .find_map(|(undone_there, sum)| Some((*undone_for.get(&sum)?, undone_there)));
        if undone.is_none() && failpoints::is_planted(PlantedBug::TrustTheKeyLog) {
            undone = Some((only_here.len(), only_there.len()));
        }
        let (undone_here, undone_there) = undone?;
        let changes = only_here[..undone_here].iter().chain(&only_there[..undone_there]);
        Some(changes.map(|change| change.stored_key(self.slice)).collect())
    }
}

/// The sums of a leaf after undoing none, one, two … of its changes, which come newest first.
fn past_sums(sum: u64, changes: &[KeyChange]) -> impl Iterator<Item = u64> {
    let earlier = changes.iter().scan(sum, |sum, change| {
        *sum = change.undo(*sum);
        Some(*sum)
    });
    std::iter::once(sum).chain(earlier)
}

/// The changes that `others` lacks, in their order.
fn without(changes: &[KeyChange], others: &[KeyChange]) -> Vec<KeyChange> {
    let mut unmatched = BTreeMap::<_, u32>::new();
    for other in others {
        *unmatched.entry((other.old, other.new)).or_default() += 1;
    }
    let mut left = Vec::new();
    for change in changes {
        match unmatched.get_mut(&(change.old, change.new)) {
            Some(count) if *count > 0 => *count -= 1,
            _ => left.push(change.clone()),
        }
    }
    left
}

#[cfg(test)]
mod tests;
