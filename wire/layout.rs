//! The parts of a layout that clients see.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::keyspace::KeyspaceReplication;
use crate::node::NodeId;

// The view of a layout: its epoch, and the phase of its layout change (REPLICATION.md, "Layout epochs").
//
// ```text
//   phase          reads ask    writes go to     ends when
//   announced      old owners   old owners       each new owner has saved the layout
//   writing both   old owners   old and new      all nodes that are up write to both
//   copying        old owners   old and new      each new owner has the records of enough old ones
//   reading new    new owners   old and new      all nodes that are up read from the new owners
//   closing        new owners   old and new      enough old owners refuse to count for a read
//   stable         new owners   new owners
// ```
//
// Nodes reach a phase at different times. A replica that is in a later phase than an operation's coordinator may be
// excluded from the quorum, because the operation may miss the owners of the other epoch.

/// The phase of a layout change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "u8", try_from = "u8")]
pub enum Phase {
    /// The layout is committed; requests still go to the old owners.
    Announced,
    /// Writes need a quorum of the old owners and a quorum of the new owners.
    WritingBoth,
    /// Slices are transferred. Old owners no longer count for a write that the new owners may miss.
    Copying,
    /// The new owners have every record, and reply to reads.
    ReadingNew,
    /// Old owners no longer count for a read that may miss a write.
    Closing,
    /// The rebalance is complete; requests go only to the new owners.
    #[default]
    Stable,
}

impl Phase {
    const ALL: [Self; 6] =
        [Self::Announced, Self::WritingBoth, Self::Copying, Self::ReadingNew, Self::Closing, Self::Stable];

    pub fn next(self) -> Option<Self> {
        Self::ALL.get(usize::from(u8::from(self)) + 1).copied()
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Announced => "announced",
            Self::WritingBoth => "writing both",
            Self::Copying => "copying",
            Self::ReadingNew => "reading new",
            Self::Closing => "closing",
            Self::Stable => "stable",
        })
    }
}

impl From<Phase> for u8 {
    fn from(phase: Phase) -> Self {
        phase as Self
    }
}

/// A layout change that starts from a layout of one member: other nodes join or replace that member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Growth {
    /// The epoch that the change leads to.
    pub epoch: u64,
    /// The time of the commit in milliseconds since 1970, which tells two growths to the same epoch apart.
    pub committed_ms: u64,
    /// The ids of the forced commits up to that epoch, the oldest first.
    pub lineage: Vec<u64>,
    pub outcome: GrowthOutcome,
}

/// How a [`Growth`] has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GrowthOutcome {
    /// The only member may still cancel the change.
    Open,
    /// Reads have switched to the new owners.
    Confirmed,
    Cancelled,
}

/// A phase number that this build does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("phase {0} of a layout is unknown")]
pub struct UnknownPhase(u8);

impl TryFrom<u8> for Phase {
    type Error = UnknownPhase;

    fn try_from(number: u8) -> Result<Self, UnknownPhase> {
        Self::ALL.get(usize::from(number)).copied().ok_or(UnknownPhase(number))
    }
}

/// The view of the layout that a replica message was sent under.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct View {
    pub epoch: u64,
    #[cfg_attr(feature = "schema", schemars(with = "u8"))]
    pub phase: Phase,
}

impl View {
    /// Whether a replica counts for the quorum of a write that began under the view `self`. The replica counts if the
    /// transfers of its epoch have not begun, or if the write goes to the new owners too.
    pub fn counts_for_writes(self, replica: Self) -> bool {
        let epoch = self.newest_from(Phase::WritingBoth) + 1;
        let phase = Phase::Copying;
        replica < Self { epoch, phase }
    }

    /// Whether a replica counts for the quorum of a read that began under the view `self`. The replica counts if every
    /// write still goes to the owners that the read asks.
    pub fn counts_for_reads(self, replica: Self) -> bool {
        let epoch = self.newest_from(Phase::ReadingNew) + 1;
        let phase = Phase::Closing;
        replica < Self { epoch, phase }
    }

    /// This view's epoch if the layout change has reached `phase`, otherwise the previous epoch.
    fn newest_from(self, phase: Phase) -> u64 {
        self.epoch - u64::from(self.phase < phase && self.epoch > 0)
    }
}

/// The commit of an epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct EpochRecord {
    pub epoch: u64,
    /// The time of the commit, in milliseconds since 1970, by the clock of the committing node.
    pub committed_ms: u64,
    /// The committing node.
    pub through: NodeId,
    /// The number of partition replicas that got a new owner.
    pub moved: u32,
    pub events: Vec<MemberEvent>,
    /// The keyspaces whose replication the commit has changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub replication: Vec<KeyspaceReplication>,
}

/// The effect of a commit on a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum MemberEvent {
    /// The node became a member.
    Joined { node: NodeId },
    /// The node was decommissioned or removed.
    Left { node: NodeId },
    /// The node was force-removed by `cluster commit --without`.
    Lost { node: NodeId },
    /// The layout change to an epoch was cancelled, and the previous owners own the data again.
    Cancelled { epoch: u64 },
    /// The node's capacity changed.
    Capacity { node: NodeId, capacity: u32 },
    /// The node's zone changed.
    Zone { node: NodeId, zone: String },
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(epoch: u64, phase: Phase) -> View {
        View { epoch, phase }
    }

    #[test]
    fn phases_follow_each_other_and_keep_their_numbers() {
        let mut phase = Phase::Announced;
        for number in 0..5 {
            assert_eq!(u8::from(phase), number);
            assert_eq!(Phase::try_from(number), Ok(phase));
            phase = phase.next().unwrap();
        }
        assert_eq!(phase, Phase::Stable);
        assert_eq!(phase.next(), None);
        assert_eq!(Phase::try_from(6), Err(UnknownPhase(6)));
    }

    #[test]
    fn a_write_to_only_the_old_owners_counts_for_w_until_copying_starts() {
        for old in [view(1, Phase::Stable), view(2, Phase::Announced)] {
            assert!(old.counts_for_writes(view(2, Phase::WritingBoth)));
            assert!(!old.counts_for_writes(view(2, Phase::Copying)));
            assert!(!old.counts_for_writes(view(2, Phase::Stable)));
        }
        let both = view(2, Phase::WritingBoth);
        assert!(both.counts_for_writes(view(3, Phase::WritingBoth)));
        assert!(!both.counts_for_writes(view(3, Phase::Copying)));
        assert!(both.counts_for_writes(view(1, Phase::Stable)), "it is late");
    }

    #[test]
    fn a_read_from_the_old_owners_counts_for_r_until_the_closing_phase() {
        for old in [view(1, Phase::Stable), view(2, Phase::Copying)] {
            assert!(old.counts_for_reads(view(2, Phase::ReadingNew)));
            assert!(!old.counts_for_reads(view(2, Phase::Closing)));
        }
        let new = view(2, Phase::ReadingNew);
        assert!(new.counts_for_reads(view(3, Phase::ReadingNew)));
        assert!(!new.counts_for_reads(view(3, Phase::Closing)));
    }
}
