//! The contents of a disk: a sorted map per family.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Bound;

use bytes::{Bytes, BytesMut};
use cartwheel::store::{Batch, Bulk, Family, Range, RangeRead, StoredKey};
use cartwheel::store::{Selected, Selection};

/// The records of all families; cheap enough to clone for a test.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Image {
    families: BTreeMap<Family, BTreeMap<Bytes, Bytes>>,
}

impl Image {
    pub fn apply(&mut self, batch: &Batch) {
        if let Some(bulk) = &batch.bulk {
            self.apply_bulk(bulk);
        }
        for entry in batch.entries() {
            let family = self.families.entry(entry.family).or_default();
            match &entry.value {
                Some(value) => family.insert(entry.key.clone(), value.clone()),
                None => family.remove(&entry.key),
            };
        }
    }

    fn apply_bulk(&mut self, bulk: &Bulk) {
        let records = self.families.entry(Family::Objects).or_default();
        match bulk {
            Bulk::Ingest(table) => {
                records.extend(table.records.iter().map(|(key, record)| (key.as_bytes().clone(), record.clone())));
            }
            Bulk::Drop(slice) => {
                let (from, until) = StoredKey::range_of(*slice);
                records.retain(|key, _| !(&from..&until).contains(&key));
            }
        }
    }

    /// Resets one column family to its state in an earlier image, as happens when the logs are lost.
    pub fn roll_back(&mut self, family: Family, earlier: &Self) {
        let entries = earlier.families.get(&family).cloned();
        self.families.insert(family, entries.unwrap_or_default());
    }

    pub(super) fn get(&self, family: Family, key: &[u8]) -> Option<Bytes> {
        self.families.get(&family)?.get(key).cloned()
    }

    /// The entries of a family, in the order of their keys.
    pub fn entries(&self, family: Family) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        self.families.get(&family).into_iter().flatten()
    }

    pub(super) fn count(&self, family: Family) -> usize {
        self.families.get(&family).map_or(0, BTreeMap::len)
    }

    pub(super) fn scan(
        &self,
        family: Family,
        from: &[u8],
        until: &[u8],
    ) -> impl DoubleEndedIterator<Item = (Bytes, Bytes)> {
        // `range` panics on inverted bounds; the store's contract treats them as an empty range.
        let family = self.families.get(&family).filter(|_| from < until);
        let bounds = (Bound::Included(from), Bound::Excluded(until));
        let entries = family.into_iter().flat_map(move |map| map.range::<[u8], _>(bounds));
        entries.map(|(key, value)| (key.clone(), value.clone()))
    }

    pub(super) fn range(&self, range: &Range) -> RangeRead {
        let mut select = range.selection.as_ref().map(Selection::selector);
        // Imitates the seek of an iterator: keys below `sought` are skipped without asking the selector.
        let mut sought: &[u8] = &[];
        let is_taken =
            |(key, _): &(Bytes, Bytes)| match select.as_mut().filter(|_| **key >= *sought).map(|select| select(key)) {
                Some(Selected::Seek(next)) => {
                    sought = next;
                    false
                }
                selected => range.selection.is_none() || selected == Some(Selected::Take),
            };
        let mut parts = range.parts();
        parts.sort_unstable();
        let entries = parts.into_iter().flat_map(|(from, until)| self.scan(range.family, from, until));
        let entries = entries.filter(is_taken).map(Ok::<_, Infallible>);
        let Ok(read) = if range.is_reversed { range.read(entries.rev()) } else { range.read(entries) };
        read
    }

    /// Flips a bit of a value. Returns false if the value is absent or empty.
    pub(super) fn corrupt(&mut self, family: Family, key: &[u8], at: usize) -> bool {
        let family = self.families.get_mut(&family);
        match family.and_then(|map| map.get_mut(key)) {
            Some(value) if !value.is_empty() => {
                *value = flipped(value, at);
                true
            }
            _ => false,
        }
    }
}

/// The value with a bit flipped in the byte at `at`, modulo its length.
pub(super) fn flipped(value: &Bytes, at: usize) -> Bytes {
    let mut bytes = BytesMut::from(&value[..]);
    if let Some(at) = at.checked_rem(bytes.len()) {
        bytes[at] ^= 1;
    }
    bytes.freeze()
}
