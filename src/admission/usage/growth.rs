//! The effect of a write on the size of its record, and the one rule by which full disks and quotas refuse writes.
//!
//! The size of a record is that of its live values with their attributes. Dedup entries, expiries, history and
//! tombstones are bounded and don't count, so a renewal of a lock, a `GETEX` and a delete add nothing.
//!
//! ```text
//!   refused from    Adds                       Replaces      Frees
//!   Coordinator     full, or over the quota    the floor     never
//!   Replica         exhausted                  the floor     never
//!   WriteBack       the floor                  never         never
//! ```
//!
//! Each row refuses less than the row above it. A write that its coordinator has stored can therefore be completed,
//! and its key stays readable.

use crate::failpoints::{self, PlantedBug};
use crate::message::client::{RequestError, Sibling};
use crate::node::NodeId;
use crate::store::{DiskPressure, DiskUsage};
use crate::version::{Attributes, Record};

/// The effect of a write on the size of a record, from the least to the most disk space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Growth {
    /// The record shrinks, or gets no new value.
    #[default]
    Frees,
    /// The record gets a new value, and keeps its size. The old value takes space until a compaction.
    Replaces,
    /// The record grows.
    Adds,
}

/// The part that an owner has in a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The owner applies a client's write, as its coordinator or proposer.
    Coordinator,
    /// The owner stores a record that another owner has written.
    Replica,
    /// The owner stores a record that a get or a retry needs on a quorum.
    WriteBack,
}

/// A lack of space that concerns all owners of a key, so that no other coordinator would do better.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OutOfSpace {
    /// No quorum has more room than this node's disk.
    Disk(NodeId, DiskUsage),
    /// The bucket's size is over its quota.
    Quota { name: String, bytes: u64, quota_bytes: u64 },
    /// The size of the bucket's history, which has this name, is over the bucket's quota.
    HistoryQuota { name: String, bytes: u64, quota_bytes: u64 },
}

impl Growth {
    /// The effect of a write that has changed the value of a register.
    pub(crate) fn of_values(before: Option<&Sibling>, after: Option<&Sibling>) -> Self {
        let size =
            |value: &Sibling| size_of(value.value.len() + value.attributes.as_deref().map_or(0, Attributes::len));
        Self::of_sizes(before.map_or(0, size), after.map_or(0, size))
    }

    /// The effect of a write or a merge on a record: `Frees` if it brings no new value or intent, or else by size.
    pub(crate) fn of_records(before: &Record, after: &Record) -> Self {
        let has_new_intent = after.intends_a_value() && !before.history().includes(after.history());
        if !has_new_intent && after.live().all(|version| before.history().contains(version.dot)) {
            return Self::Frees;
        }
        Self::of_sizes(size_of_record(before), size_of_record(after))
    }

    fn of_sizes(before: usize, after: usize) -> Self {
        if after > before {
            Self::Adds
        } else if after == before && after > 0 {
            Self::Replaces
        } else {
            Self::Frees
        }
    }

    /// Returns `disk` if it is too full for this growth in this role.
    pub(crate) fn refused_by(self, disk: Option<DiskUsage>, role: Role) -> Option<DiskUsage> {
        if role != Role::Coordinator && self != Self::Frees && failpoints::is_planted(PlantedBug::RefuseEveryNewVersion)
        {
            return DiskUsage::reaches(disk, DiskPressure::Exhausted);
        }
        let pressure = match (self, role) {
            (Self::Adds, Role::Coordinator) => DiskPressure::Full,
            (Self::Adds, Role::Replica) => DiskPressure::Exhausted,
            (Self::Adds, Role::WriteBack) | (Self::Replaces, Role::Coordinator | Role::Replica) => {
                DiskPressure::BelowFloor
            }
            (Self::Replaces, Role::WriteBack) | (Self::Frees, _) => return None,
        };
        DiskUsage::reaches(disk, pressure)
    }
}

/// The size of a record's live values, or of its intent if larger: an owner that stores an intent must store its
/// commit.
fn size_of_record(record: &Record) -> usize {
    let live: usize = record.live().map(|version| size_of(version.len())).sum();
    let intended = record.unresolved().and_then(|unresolved| unresolved.intended_len);
    live.max(intended.map_or(0, size_of))
}

/// An empty value counts as a byte, since it keeps its key on the disk.
fn size_of(value_len: usize) -> usize {
    value_len + 1
}

impl OutOfSpace {
    /// Fails with `DiskFull` or `QuotaExceeded` if a coordinator must refuse a write with this growth.
    pub(crate) fn check(&self, growth: Growth) -> Result<(), RequestError> {
        match *self {
            Self::Disk(node, disk) if growth.refused_by(Some(disk), Role::Coordinator).is_some() => {
                Err(RequestError::disk_full(node, disk))
            }
            Self::Quota { ref name, bytes, quota_bytes } if growth == Growth::Adds => {
                Err(RequestError::QuotaExceeded { name: name.clone(), bytes, quota_bytes })
            }
            // A history keeps the replaced value.
            Self::HistoryQuota { ref name, bytes, quota_bytes } if growth != Growth::Frees => {
                Err(RequestError::QuotaExceeded { name: name.clone(), bytes, quota_bytes })
            }
            Self::Disk(..) | Self::Quota { .. } | Self::HistoryQuota { .. } => Ok(()),
        }
    }
}
