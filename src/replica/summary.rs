//! The summary that a coordinator sends in a digest read, so that other owners need not send or read their record
//! (decision 67).

use serde::{Deserialize, Serialize};

use crate::failpoints::{self, PlantedBug};
use crate::merkle::LeafSum;
use crate::version::Digest;

/// A few bytes that identify one replica's record. Another replica with the same record replies `Same`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    pub digest: Digest,
    /// The sum of the record's Merkle leaf at the time of the read; `None` if unknown. A replica with the same sum has
    /// the same records in that leaf.
    pub leaf: Option<LeafSum>,
}

impl Summary {
    /// Whether `sum` and the summary's Merkle leaf sum are both known, and equal.
    pub(super) fn has_leaf(&self, sum: Option<LeafSum>) -> bool {
        let is_equal = self.leaf == sum || failpoints::is_planted(PlantedBug::ConfirmAnyLeaf);
        self.leaf.is_some() && is_equal
    }
}
