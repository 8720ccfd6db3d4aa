//! Sets of the Merkle leaves of one slice.

use std::ops::Range;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use cartwheel::anti_entropy::merkle::LEAVES;
use serde::{Deserialize, Serialize};

const LEN: usize = LEAVES as usize / 8;

/// A bitmap of leaves; base64 in a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Leaves([u8; LEN]);

impl Leaves {
    pub const NONE: Self = Self([0; LEN]);

    pub fn insert(&mut self, leaf: u16) {
        self.0[usize::from(leaf / 8)] |= 1 << (leaf % 8);
    }

    pub fn contains(&self, leaf: u16) -> bool {
        self.0[usize::from(leaf / 8)] & 1 << (leaf % 8) != 0
    }

    pub fn count(&self) -> u32 {
        self.0.iter().map(|byte| byte.count_ones()).sum()
    }

    pub fn with(self, other: Self) -> Self {
        Self(std::array::from_fn(|at| self.0[at] | other.0[at]))
    }

    pub fn without(self, other: Self) -> Self {
        Self(std::array::from_fn(|at| self.0[at] & !other.0[at]))
    }

    /// Ranges that cover the set. A range spans gaps of up to `gap_max` leaves.
    pub fn runs(&self, gap_max: u16) -> Vec<Range<u16>> {
        let mut runs: Vec<Range<u16>> = Vec::new();
        for leaf in (0..LEAVES).filter(|leaf| self.contains(*leaf)) {
            match runs.last_mut() {
                Some(run) if leaf - run.end <= gap_max => run.end = leaf + 1,
                _ => runs.push(leaf..leaf + 1),
            }
        }
        runs
    }
}

impl FromIterator<u16> for Leaves {
    fn from_iter<I: IntoIterator<Item = u16>>(leaves: I) -> Self {
        let mut set = Self::NONE;
        leaves.into_iter().for_each(|leaf| set.insert(leaf));
        set
    }
}

impl From<Leaves> for String {
    fn from(leaves: Leaves) -> Self {
        BASE64_STANDARD.encode(leaves.0)
    }
}

impl TryFrom<String> for Leaves {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        decode(&text).map(Self)
    }
}

/// The short sums of all leaves of a slice; base64 in a manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct LeafSums(pub Vec<u64>);

impl From<LeafSums> for String {
    fn from(sums: LeafSums) -> Self {
        let sums: Vec<[u8; 8]> = sums.0.into_iter().map(u64::to_be_bytes).collect();
        BASE64_STANDARD.encode(sums.as_flattened())
    }
}

impl TryFrom<String> for LeafSums {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let bytes: [u8; LEAVES as usize * 8] = decode(&text)?;
        let sums = bytes.as_chunks().0.iter().copied();
        Ok(Self(sums.map(u64::from_be_bytes).collect()))
    }
}

fn decode<const N: usize>(text: &str) -> Result<[u8; N], &'static str> {
    let bytes = BASE64_STANDARD.decode(text).map_err(|_| "not base64")?;
    bytes.try_into().map_err(|_| "another number of leaves")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merkle_leaf_ranges_are_coalesced_across_short_gaps_only() {
        let leaves = Leaves::from_iter([0, 1, 4, 1023]);
        assert_eq!(leaves.runs(1), [0..2, 4..5, 1023..1024]);
        assert_eq!(leaves.runs(2), [0..5, 1023..1024]);
    }
}
