//! Fingerprints of records, and their sums.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::key::KeyHash;
use crate::version::Digest;

/// A hash of a key and the digest of its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fingerprint(u128);

impl Fingerprint {
    pub fn of(key: KeyHash, record: Digest) -> Self {
        Self(xxh3_128_with_seed(&record.0, key.0))
    }

    /// Half of the fingerprint, which is enough to tell the records of one leaf apart.
    pub fn short(self) -> u64 {
        self.0 as u64
    }
}

/// The sum of a key's leaf, in the short form that peers exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeafSum(pub u64);

/// The bytes of a stored sum.
const LEN: usize = 20;

/// The sum of the fingerprints of some records (modulo 2^128), and the number of these records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sum {
    // The sum is kept in two halves: a `u128` would pad the struct to 32 bytes, and a node holds 260 000 sums.
    high: u64,
    low: u64,
    pub records: u32,
}

impl Sum {
    pub(super) const LEN: usize = LEN;
    /// The short form of the sum of an empty set of records.
    pub const EMPTY: u64 = 0;

    pub fn add(&mut self, fingerprint: Fingerprint) {
        self.set(self.hash().wrapping_add(fingerprint.0));
        self.records = self.records.wrapping_add(1);
    }

    pub fn remove(&mut self, fingerprint: Fingerprint) {
        self.set(self.hash().wrapping_sub(fingerprint.0));
        self.records = self.records.wrapping_sub(1);
    }

    pub fn join(&mut self, other: Self) {
        self.set(self.hash().wrapping_add(other.hash()));
        self.records = self.records.wrapping_add(other.records);
    }

    /// The short form of the sum, which peers exchange.
    pub fn short(self) -> u64 {
        // Mix both halves, so that every bit of the fingerprints affects the short sum.
        self.high ^ self.low.rotate_left(32)
    }

    /// The sum of the records' [short fingerprints](Fingerprint::short), modulo 2^64.
    pub fn of_short_fingerprints(self) -> u64 {
        self.low
    }

    /// The stored form: the sum and the number of records, big-endian.
    pub fn to_bytes(self) -> [u8; LEN] {
        let mut bytes = [0; LEN];
        bytes[..8].copy_from_slice(&self.high.to_be_bytes());
        bytes[8..16].copy_from_slice(&self.low.to_be_bytes());
        bytes[16..].copy_from_slice(&self.records.to_be_bytes());
        bytes
    }

    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (high, rest) = bytes.split_first_chunk()?;
        let (low, records) = rest.split_first_chunk()?;
        Some(Self {
            high: u64::from_be_bytes(*high),
            low: u64::from_be_bytes(*low),
            records: u32::from_be_bytes(*records.first_chunk()?),
        })
    }

    fn hash(self) -> u128 {
        u128::from(self.high) << 64 | u128::from(self.low)
    }

    fn set(&mut self, hash: u128) {
        (self.high, self.low) = ((hash >> 64) as u64, hash as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fingerprint(number: u8) -> Fingerprint {
        Fingerprint::of(KeyHash(number.into()), Digest([number; 16]))
    }

    #[test]
    fn a_merkle_sum_is_independent_of_the_order_of_changes() {
        let (mut one, mut other) = (Sum::default(), Sum::default());
        (1..=3).for_each(|number| one.add(fingerprint(number)));
        [3, 9, 1].iter().for_each(|number| other.add(fingerprint(*number)));
        other.remove(fingerprint(9));
        assert_ne!(one, other);
        other.add(fingerprint(2));
        assert_eq!(one, other);
        assert_eq!(Sum::from_bytes(&one.to_bytes()), Some(one));
        assert_eq!(Sum::from_bytes(&one.to_bytes()[1..]), None);
    }

    #[test]
    fn equal_digests_of_different_keys_have_different_fingerprints() {
        let digest = Digest([7; 16]);
        let (one, other) = (KeyHash(1), KeyHash(2));
        assert_ne!(Fingerprint::of(one, digest), Fingerprint::of(other, digest));
    }
}
