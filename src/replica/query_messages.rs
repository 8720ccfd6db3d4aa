//! The read of one owner for a query (TRANSACTIONS.md, "Queries").

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::anti_entropy::gc::SliceClock;
use crate::consensus::register::{Ballot, RecoveryState, Stage};
use crate::key::BucketId;
use crate::ring::layout::View;
use crate::store::KeyRange;
use crate::version::RecordHeader;

/// The consecutive tombstones from which a query tells the owners of a dead range. Fewer cost less than that request.
pub const DEAD_RUN_MIN: usize = 16;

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
    /// Without a mode, the reply has the records, and names no dead range.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
    pub mode: Option<QueryMode>,
}

/// What an owner reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueryMode {
    /// The records. The reply names the dead ranges (TRANSACTIONS.md, "Dead ranges"), and lacks their tombstones.
    SkipDead,
    /// The records. The reply names the dead ranges, and has their tombstones too.
    ReportDead,
    /// The entries of a table's local indexes, with their removals (INDEXES.md). The reply has only keys.
    LocalIndex,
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
    /// The first dead ranges, in ascending order; `None` without any.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
    pub dead: Option<Vec<KeyRange>>,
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

/// What identifies a record in a query: the ballot of a register, or else half of the digest.
pub fn state_of(record: &Bytes, is_linearizable: bool) -> Option<u64> {
    if is_linearizable {
        return Some(Ballot::of(record).0);
    }
    Some(u128::from_be_bytes(RecordHeader::of(record)?.digest.0) as u64)
}

/// Tells an owner of tombstones that a query has found on a quorum, so that later queries can skip them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TombstonesConfirm {
    pub bucket: BucketId,
    /// The range, within one partition key, in which the owner looks for dead ranges.
    pub from: Bytes,
    pub until: Bytes,
    /// Each key with the [state](state_of) of its tombstone.
    pub tombstones: Vec<(Bytes, u64)>,
}

cartwheel_wire::extensible!(Refused: ReplicaQuery, ReplicaQueried);
