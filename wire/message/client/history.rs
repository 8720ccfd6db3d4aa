//! The history of a bucket: every change with its old and new value.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::data::Sibling;
use crate::extensible;
use crate::key::BucketId;

/// Requests the changes after a cursor. The node replies at once, also if it has no change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct HistoryRead {
    pub bucket: String,
    /// The cursor of the previous reply, from any node. Without a cursor, the read begins at `from_ms`.
    pub cursor: Bytes,
    /// Leaves out the changes before this time, in milliseconds since 1970; zero for all that the history still has.
    pub from_ms: u64,
    /// Leaves out the changes of all other keys.
    pub key: Option<Bytes>,
    /// The most changes of the reply: 1 to 1000, and zero for 1000.
    pub limit: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct HistoryPage {
    /// The changes of one key are in the order in which they took effect.
    pub changes: Vec<KeyChange>,
    /// The position after these changes.
    pub cursor: Bytes,
    /// Whether the read has reached the end of the log. The newest changes may not be in the log yet.
    pub is_caught_up: bool,
}

/// One change of one key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct KeyChange {
    /// The number of a segment, and an index in that segment. Positions rise within a history.
    pub position: (u64, u32),
    /// In milliseconds since 1970. All changes of a transaction have the same time.
    pub time_ms: u64,
    pub key: Bytes,
    pub cause: ChangeCause,
    pub old: Option<Sibling>,
    /// 0 without an old value.
    pub old_version: u64,
    pub new: Option<Sibling>,
    /// 0 without a new value.
    pub new_version: u64,
    /// Only in a temporary history: the change stands for all changes of its key since this time.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
    pub merged_from_ms: Option<u64>,
}

impl KeyChange {
    /// Whether the key's value at this time is unknown, since the change stands for some before it and some after it.
    pub fn hides(&self, time_ms: u64) -> bool {
        self.merged_from_ms.is_some_and(|from_ms| from_ms <= time_ms && time_ms < self.time_ms)
    }
}

/// What has changed a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum ChangeCause {
    /// A write of this key alone, by any protocol.
    Write,
    Transaction,
    Expiry,
}

impl std::fmt::Display for ChangeCause {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.pad(match self {
            Self::Write => "write",
            Self::Transaction => "transaction",
            Self::Expiry => "expiry",
        })
    }
}

/// Gives linearizable buckets a temporary history, for the time of a copy. Needs the role `read` on each bucket. The reply
/// has the ids of the buckets that have got one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryLease {
    /// A random number that names the lease.
    pub lease: u64,
    pub step: LeaseStep,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaseStep {
    /// Buckets that have a history, or exceed the limit of temporary histories, are left out.
    Begin(Vec<String>),
    /// Keeps the histories for another two minutes.
    Renew,
    End,
}

/// Closes the present in some histories: afterwards they have every write that was acknowledged before this request, and
/// get no further change at or before the reply's time. Needs the role `read` on each bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryClose {
    /// At most one name for each history that a cluster can have.
    pub buckets: Vec<String>,
    /// Unless zero, the time up to which a backup has these histories, for the metric of its age. Needs the role `backup`.
    pub backed_up_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryClosed {
    /// In milliseconds since 1970. The changes up to this time have each transaction on these buckets whole or not at all.
    pub time_ms: u64,
    /// In the order of the request's buckets.
    pub histories: Vec<ClosedHistory>,
    /// The ranges, without their bounds, in which the times of these histories are wrong, since the clocks were set back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub clock_steps_ms: Vec<(u64, u64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosedHistory {
    /// The id of the bucket of segments, which changes when a new history begins.
    pub id: BucketId,
    /// The earliest time to which the bucket can be restored; `None` until the history has begun.
    pub earliest_ms: Option<u64>,
    /// The number after the last segment.
    pub end: u64,
}

/// A history whose drainer is behind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LaggingHistory {
    pub bucket: String,
    /// The time for which the drainer has not caught up with the bucket's change feed.
    pub lag_ms: u64,
    /// The error of the drainer's last pass, if that has failed.
    pub error: Option<String>,
}

extensible!(Refused: HistoryRead);
extensible!(Skipped: HistoryPage, KeyChange);
