//! The read of one owner for a query (TRANSACTIONS.md, "Queries").

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::gc::SliceClock;
use crate::key::BucketId;
use crate::layout::View;
use crate::register::{RecoveryState, Stage};

/// Reads a range of the keys of one partition key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ReplicaQuery {
    pub bucket: BucketId,
    /// The stage whose quorums the sender counts, in a linearizable bucket.
    pub stage: Stage,
    /// The least key.
    pub from: Bytes,
    /// The key before which the range ends.
    pub until: Bytes,
    pub reverse: bool,
    pub limit: u32,
    /// Whether the reply has all records, and not only the tombstones.
    pub wants_values: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ReplicaQueried {
    pub view: View,
    /// Always `Recovered` in a bucket that is not linearizable.
    pub recovery_state: RecoveryState,
    /// The slice clock before the read.
    pub clock: SliceClock,
    /// The first keys of the range that have a record, in the order of the query.
    pub entries: Vec<QueryEntry>,
    /// Whether the range has no further keys.
    pub is_whole: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueryEntry {
    pub key: Bytes,
    /// The ballot of a vote, or else half of the record's digest. `None` for a record that counts for no read: one that is
    /// corrupt or not yet committed, or the copy of a register.
    pub state: Option<u64>,
    /// Empty if the record is not wanted, or is corrupt.
    pub record: Bytes,
}

cartwheel_wire::extensible!(Refused: ReplicaQuery, ReplicaQueried);
