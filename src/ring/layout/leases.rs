//! What commands hold in the metadata for a while: temporary histories and bulk loads. The nodes end a lease that its
//! command does not renew.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::bucket::Bucket;
use crate::key::BucketId;
use crate::version::Origin;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leases {
    /// By the number that the command has drawn.
    pub histories: BTreeMap<u64, LeasedHistories>,
    /// The buckets in which acceptors refuse a write that lacks the temporary history (HISTORY.md, rule 26).
    pub fenced: BTreeSet<BucketId>,
    /// By the id of the bucket that is filled.
    pub loads: BTreeMap<BucketId, Load>,
    /// The last buckets that loads have replaced, in which a write that is still on its way must not succeed.
    pub replaced: Vec<BucketId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeasedHistories {
    pub buckets: BTreeSet<BucketId>,
    pub renewals: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// The name that the bucket gets at the end.
    pub name: String,
    pub source: u64,
    /// For a restore, the policy that the bucket gets if no other has its name.
    pub restored: Option<Box<Bucket>>,
    /// The origin of all its dots.
    pub origin: Origin,
    pub began_ms: u64,
    /// The time of the round in which its ballots begin, above all earlier rounds.
    pub round_ms: u64,
    /// All items below this number are stored.
    pub progress: u64,
    pub renewals: u64,
    pub seal: Option<Seal>,
}

/// Keeps clients from writing the bucket that a load is about to replace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seal {
    pub bucket: BucketId,
    /// The metadata revision that has set the seal. Between two seals, clients may have written.
    pub revision: u32,
}

impl Leases {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The buckets in which no write may succeed.
    pub fn sealed(&self) -> Vec<BucketId> {
        let mut sealed = self.replaced.clone();
        for load in self.loads.values() {
            sealed.extend(load.seal.map(|seal| seal.bucket));
        }
        sealed
    }
}
