//! A hash map that can't be iterated, so that no behaviour depends on the hash order.
//!
//! A hash map finds a key ten times faster than a tree, and the hot path looks every key up several times. The hash is
//! seeded, so that clients can't choose keys that collide.

#![allow(clippy::disallowed_types)]

use std::borrow::Borrow;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::{BuildHasher, Hash, Hasher};

use xxhash_rust::xxh3::xxh3_64_with_seed;

#[derive(Clone, Debug)]
pub(crate) struct UnorderedMap<K, V> {
    entries: HashMap<K, V, Seed>,
}

/// The default map has no hash seed: use it only for keys that clients can't choose.
impl<K: Eq + Hash, V> Default for UnorderedMap<K, V> {
    fn default() -> Self {
        Self::seeded(0)
    }
}

impl<K: Eq + Hash, V> UnorderedMap<K, V> {
    pub(crate) fn seeded(seed: u64) -> Self {
        let entries = HashMap::with_hasher(Seed(seed));
        Self { entries }
    }

    pub(crate) fn get<Q>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
        Q: Eq + Hash + ?Sized,
    {
        self.entries.get(key)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.entries.get_mut(key)
    }

    pub(crate) fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        self.entries.entry(key)
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        self.entries.insert(key, value)
    }

    pub(crate) fn remove<Q>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
        Q: Eq + Hash + ?Sized,
    {
        self.entries.remove(key)
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Frees memory if most of the capacity is unused.
    pub(crate) fn shrink(&mut self) {
        if self.entries.len() < self.entries.capacity() / 4 {
            self.entries.shrink_to_fit();
        }
    }

    pub(crate) fn clear(&mut self) {
        self.entries.clear();
    }
}

#[derive(Clone, Copy, Debug)]
struct Seed(u64);

impl BuildHasher for Seed {
    type Hasher = Xxh3Hasher;

    fn build_hasher(&self) -> Xxh3Hasher {
        Xxh3Hasher(self.0)
    }
}

/// Hasher that seeds the hash of each piece of a key with the hash of the earlier pieces. Hashing a key takes one short
/// xxh3 call, whereas xxh3's streaming hasher would first clear half a kilobyte.
struct Xxh3Hasher(u64);

impl Hasher for Xxh3Hasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = xxh3_64_with_seed(bytes, self.0);
    }

    /// Mixes a number by a folded multiplication with the golden ratio (Knuth, volume 3, section 6.4).
    fn write_u64(&mut self, number: u64) {
        let product = u128::from(self.0 ^ number) * 0x9e37_79b9_7f4a_7c15;
        self.0 = (product >> 64) as u64 ^ product as u64;
    }

    fn write_usize(&mut self, number: usize) {
        self.write_u64(number as u64);
    }

    fn write_u16(&mut self, number: u16) {
        self.write_u64(number.into());
    }

    fn write_u8(&mut self, number: u8) {
        self.write_u64(number.into());
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inserted_values_are_found_and_removed() {
        let mut lookup = UnorderedMap::seeded(7);
        assert_eq!(lookup.insert("milk", 1), None);
        assert_eq!(lookup.insert("milk", 2), Some(1));
        assert_eq!(lookup.get("milk"), Some(&2));
        assert_eq!(lookup.remove("milk"), Some(2));
        assert_eq!(lookup.len(), 0);
    }

    #[test]
    fn another_seed_gives_another_hash() {
        let hash = |seed| Seed(seed).hash_one("milk");
        assert_ne!(hash(1), hash(2));
        assert_ne!(hash(1), Seed(1).hash_one("eggs"));
    }
}
