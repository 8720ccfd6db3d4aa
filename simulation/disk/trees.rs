//! Whether the leaves on a disk are the sums of its records.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::merkle::{Forest, LeafKey, Replaced, Sum};
use cartwheel::store::{Batch, Family, StoredKey};
use cartwheel::version::Record;
use cartwheel_memory_store::Image;

use super::is_whole;

/// Leaves with their sums; nothing for one that is unknown.
type Leaves = BTreeMap<LeafKey, Option<Sum>>;

/// A leaf that is not the sum of its records, with both sums. One with a corrupt record can't be checked.
pub fn wrong_leaf(disk: &Image, partition_bits: u8) -> Option<String> {
    let stored = leaves(disk.entries(Family::Trees));
    let summed = summed(disk, partition_bits);
    let keys = stored.keys().chain(summed.keys());
    let sum = |leaves: &Leaves, key| leaves.get(key).copied().unwrap_or(Some(Sum::default()));
    let mut sums = keys.map(|key| (key, sum(&stored, key), sum(&summed, key)));
    let wrong = sums.find(|(_, stored, summed)| {
        let is_known = stored.is_some() && summed.is_some();
        is_known && stored != summed
    });
    wrong.map(|(key, stored, summed)| format!("{key:?} has {stored:?}, its records {summed:?}"))
}

/// The leaves of the records on the disk.
fn summed(disk: &Image, partition_bits: u8) -> Leaves {
    let mut forest = Forest::new(partition_bits);
    for (key, record) in disk.entries(Family::Objects) {
        let Ok(key) = StoredKey::parse(key.clone()) else {
            continue;
        };
        let digest = Record::digest_unchecked(record);
        let replaced = if is_whole(record) { Replaced::Nothing } else { Replaced::Unreadable };
        forest.replace(&key, replaced, digest);
    }
    let mut batch = Batch::new();
    forest.write(&mut batch);
    let entries = batch.entries().iter();
    leaves(entries.filter_map(|entry| Some((&entry.key, entry.value.as_ref()?))))
}

fn leaves<'a>(entries: impl Iterator<Item = (&'a Bytes, &'a Bytes)>) -> Leaves {
    let leaf = |(key, sum): (&Bytes, &Bytes)| Some((LeafKey::parse(key)?, Sum::from_bytes(sum)));
    entries.filter_map(leaf).collect()
}
