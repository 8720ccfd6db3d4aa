//! Replies of a replica.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::anti_entropy::merkle::LeafSum;
use crate::store::ReplicaError;
use crate::version::Digest;

/// A replica's reply to a get.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordReply {
    /// The replica has the same record as the coordinator.
    Same,
    Record(Bytes),
    /// The replica has no record of the key.
    Absent,
    Failed(ReplicaError),
}

// The summary that a coordinator sends in a digest read, so that other owners need not send or read their record.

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
        self.leaf.is_some() && self.leaf == sum
    }
}
