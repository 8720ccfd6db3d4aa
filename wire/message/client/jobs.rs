//! The background jobs of a node, and the commands that pause and throttle them.

use std::fmt;
use std::num::NonZeroU64;

use serde::{Deserialize, Serialize};

use crate::node::NodeId;

/// A kind of background work, in the order of priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum JobKind {
    /// Copies all slices to a store that is new or has lost data.
    Rebuild,
    /// Hinted handoff: delivers the writes that owners have missed.
    Hints,
    /// Copies the slices that a node gains in a layout change.
    Rebalance,
    /// Drains the slices that a node no longer owns.
    Cleanup,
    /// Anti-entropy between owners.
    Repair,
    /// Tombstone GC.
    Gc,
    /// Verifies the checksums of all records.
    Scrub,
    /// The indexer of DynamoDB tables: backfills, and the repair of index entries.
    Index,
    /// Rewrites the files of a store: after a migration, and for an erasure.
    Compaction,
}

impl JobKind {
    pub const ALL: [Self; 9] = [
        Self::Rebuild,
        Self::Hints,
        Self::Rebalance,
        Self::Cleanup,
        Self::Repair,
        Self::Gc,
        Self::Scrub,
        Self::Index,
        Self::Compaction,
    ];

    /// Whether replies have the kind in their lists of jobs, and not in a field of its own.
    pub fn is_in_lists(self) -> bool {
        !matches!(self, Self::Index | Self::Compaction)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Rebuild => "rebuild",
            Self::Hints => "hints",
            Self::Rebalance => "rebalance",
            Self::Cleanup => "cleanup",
            Self::Repair => "repair",
            Self::Gc => "gc",
            Self::Scrub => "scrub",
            Self::Index => "index",
            Self::Compaction => "compaction",
        }
    }
}

impl fmt::Display for JobKind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}

/// Requests the jobs of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Jobs {}

/// Pauses, resumes or throttles a kind of job on all present and future nodes. Needs a majority of the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct JobsChange {
    pub kind: JobKind,
    pub change: JobChange,
    /// A random number that is the same in all attempts of the command, so that it takes effect once; zero for none.
    #[serde(default)]
    pub request: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum JobChange {
    /// Pauses the job: the job begins no further step.
    Pause,
    Resume,
    /// Limits the job to this many bytes per second on each node.
    Throttle(NonZeroU64),
    /// Removes the limit. The scrub returns to its configured rate.
    Unthrottle,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct JobsDescription {
    pub node: NodeId,
    /// One entry for each kind of job but `Index` and `Compaction`.
    pub jobs: Vec<JobDescription>,
    /// The job `Index`.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub index: Option<JobDescription>,
    /// The job `Compaction`.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub compaction: Option<JobDescription>,
    /// The time of the last [`Erase`] that this node has completed, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub erased_before_ms: Option<u64>,
    /// Whether the cluster has requested a later erasure than that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")] // Only in maps.
    pub is_erasing: bool,
}

impl JobsDescription {
    /// The jobs of all kinds, by priority.
    pub fn all(&self) -> impl Iterator<Item = &JobDescription> {
        self.jobs.iter().chain(&self.index).chain(&self.compaction)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct JobDescription {
    pub kind: JobKind,
    pub state: JobState,
    /// Records of the current task that are done.
    pub done: u64,
    /// The estimated number of records in the current task; zero if unknown.
    pub total: u64,
    /// The job's mean throughput over the last ten seconds.
    pub bytes_per_second: u64,
    /// The rate limit in bytes per second.
    pub limit: Option<u64>,
    /// Milliseconds until the task is done at the current rate.
    pub eta_ms: Option<u64>,
    /// What the job waits for, as text for operators.
    pub waits_for: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum JobState {
    Idle,
    Running,
    /// The job is slowed by its rate limit, by client requests, or by jobs of higher priority.
    Throttled,
    /// The job waits for another node or for a timer.
    Waiting,
    Paused,
}

/// Makes every node remove from its files the values that were deleted or replaced until now. The job `Compaction` does
/// the work, and [`JobsDescription::erased_before_ms`] shows its end. Needs a majority of the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Erase {
    /// A random number that is the same in all attempts of the command, so that it takes effect once; zero for none.
    #[serde(default)]
    pub request: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Erasure {
    /// The erasure covers the deletes before this time, in milliseconds since 1970.
    pub before_ms: u64,
}
