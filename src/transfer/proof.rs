//! The proof that a former owner may drop a whole slice (REPLICATION.md, section 12).

use bytes::Bytes;

use crate::failpoints::{self, PlantedBug};
use crate::gc::SliceClock;
use crate::merkle::{Fingerprint, Sum};
use crate::store::StoredKey;
use crate::version::Record;

/// The sum of the records that all owners can do without. A slice may be dropped once its Merkle root has this sum.
#[derive(Debug, Default)]
pub struct DropProof {
    pub sum: Sum,
}

impl DropProof {
    /// Adds a record if `common`, the minimum of the owners' slice clocks, implies it. Returns false for any other
    /// record, which has to be handed off.
    pub fn add(&mut self, key: &StoredKey, stored: &Bytes, common: &SliceClock) -> bool {
        let trusts = failpoints::is_planted(PlantedBug::DropUncoveredSlice);
        // The drop of a range would leave the index entries of an ordered bucket.
        let is_implied =
            !key.bucket().is_ordered() && Record::decode(stored).is_ok_and(|record| trusts || common.implies(&record));
        let digest = Record::digest_unchecked(stored).filter(|_| is_implied);
        digest.inspect(|digest| self.sum.add(Fingerprint::of(key.hash(), *digest))).is_some()
    }
}
