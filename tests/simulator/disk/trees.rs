//! Whether the leaves and sizes on a disk are the sums of its records.

use std::collections::BTreeMap;

use bytes::{Buf, Bytes};
use cartwheel::admission::usage::Sizes;
use cartwheel::anti_entropy::merkle::{Forest, LeafKey, Replaced, Sum};
use cartwheel::store::{Batch, Family, SliceId, StoredKey};
use cartwheel::version::{Record, RecordHeader};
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
    if let Some((key, stored, summed)) = wrong {
        return Some(format!("{key:?} has {stored:?}, its records {summed:?}"));
    }
    let corrupt = stored.iter().chain(&summed).filter(|(_, sum)| sum.is_none());
    wrong_size(disk, &Vec::from_iter(corrupt.map(|(leaf, _)| leaf.slice)))
}

/// A stored size that is not that of its records. Only the scrub corrects the slices that have had a `corrupt` record.
fn wrong_size(disk: &Image, corrupt: &[SliceId]) -> Option<String> {
    let mut stored = BTreeMap::new();
    for (key, value) in disk.entries(Family::Trees) {
        if let Some(place) = Sizes::parse_key(key) {
            let mut value = &value[..];
            stored.insert(place, (value.get_u64(), value.get_u64()));
        }
    }
    let mut counted = BTreeMap::<_, (u64, u64)>::new();
    for (key, record) in disk.entries(Family::Objects) {
        if let (Ok(key), Ok(record)) = (StoredKey::parse(key.clone()), Record::decode(record))
            && record.siblings() > 0
        {
            let (keys, bytes) = counted.entry((key.slice(), key.bucket())).or_default();
            *keys += 1;
            *bytes += (key.key_len() + record.values_len()) as u64;
        }
    }
    let mut places = stored.keys().chain(counted.keys()).filter(|(slice, _)| !corrupt.contains(slice));
    let wrong = places.find(|place| stored.get(place) != counted.get(place))?;
    Some(format!("{wrong:?} has the size {:?}, its records {:?}", stored.get(wrong), counted.get(wrong)))
}

/// The leaves of the records on the disk.
fn summed(disk: &Image, partition_bits: u8) -> Leaves {
    let mut forest = Forest::new(partition_bits);
    for (key, record) in disk.entries(Family::Objects) {
        let Ok(key) = StoredKey::parse(key.clone()) else {
            continue;
        };
        let header = RecordHeader::of(record);
        let replaced = if is_whole(record) { Replaced::Nothing } else { Replaced::Unreadable };
        forest.replace(&key, replaced, header);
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
