//! Probes: gets that must succeed, since a majority of their key's owners is well.

use std::collections::BTreeMap;
use std::time::Duration;

use super::BucketKey;

/// The owners of a key that no fault concerns.
#[derive(Clone, Debug, Default)]
pub struct WellOwners {
    /// The number of all owners of the key.
    pub owners: usize,
    /// Since when each has been well, without a break.
    pub since: BTreeMap<u64, Duration>,
    /// How many of the well owners have an exhausted disk.
    pub exhausted: usize,
}

impl WellOwners {
    /// The owners that have been well since a time, if they are a majority.
    pub fn majority_since(&self, time: Duration) -> Option<Vec<u64>> {
        let well: Vec<_> = self.since.iter().filter(|(_, since)| **since <= time).map(|(owner, _)| *owner).collect();
        (well.len() > self.owners / 2).then_some(well)
    }
}

/// A key whose gets have all failed for seconds, while a majority of its owners was well.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedProbe {
    /// The key.
    pub key: BucketKey,
    /// When the first get was asked.
    pub asked: Duration,
    /// The owners that were well all the time, and got the gets.
    pub well: Vec<u64>,
    /// The error of the last get.
    pub error: String,
}
