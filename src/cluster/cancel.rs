//! The cancellation of an open layout change.
//!
//! ```text
//!   copying ── a majority of the old members confirm ──► reading new: too late
//!           └─ half of them cancel ── Paxos among them ► the next epoch, with the old owners
//! ```
//!
//! Each old member casts one durable vote on a change, so a change is never both confirmed and cancelled. Until the
//! vote is decided, the old owners have every acknowledged write, and serve all reads. The cancelling epoch is the
//! next layout after a metadata revision like any other, so it has every revision that was ever chosen.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Move;
use crate::gossip::membership::{Member, MemberList, MemberState};
use crate::limits::EPOCHS_KEPT_MAX;
use crate::message::client::RequestError;
use crate::message::{DecodeError, decode_stored, encode_stored};
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::{Epoch, EpochRecord, FormerMember, GrowthOutcome, MemberEvent, Phase, View};

/// The vote of a node on the newest change that it has voted on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeVote {
    /// The epoch that the change leads to.
    pub epoch: u64,
    /// False for a vote to confirm the change.
    pub cancels: bool,
}

impl ChangeVote {
    /// The key of the vote in the column family of node metadata.
    pub const KEY: &'static [u8] = b"change-vote";

    pub fn to_bytes(&self) -> Bytes {
        encode_stored(self)
    }

    pub fn parse(bytes: &Bytes) -> Result<Self, DecodeError> {
        decode_stored(bytes)
    }

    /// Whether a node with this last vote and the view `own` may cast `wanted`: either as a repeat, or as its first
    /// vote on a later change that is not past `Copying`.
    pub fn allows(self, wanted: Self, own: View) -> bool {
        let (epoch, phase) = (wanted.epoch, Phase::Copying);
        self == wanted || self.epoch < epoch && own <= View { epoch, phase }
    }
}

/// Why a change can't be cancelled.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CancelError {
    /// No layout change is open.
    #[error("epoch {epoch} is stable, so there is no layout change to cancel: {WAY_ON}")]
    Stable { epoch: u64 },
    /// Reads may have switched to the new owners.
    #[error(
        "the new owners of epoch {epoch} have finished their transfers, so it is too late to cancel: wait until the layout is stable, then {WAY_ON}"
    )]
    TooLate { epoch: u64 },
    /// The commit has force-removed a majority of the members, or all owners of some keys.
    #[error(
        "epoch {epoch} has force-removed members that the previous layout needs, so it can't be cancelled: start or remove the nodes that the change waits for"
    )]
    Irreversible { epoch: u64 },
    /// The outcome depends on members that did not reply.
    #[error(
        "{cancelled} of the {voters} old members have cancelled, and {silent} did not reply, but a majority must: start these members or force-remove them with `cluster remove`, then cancel again"
    )]
    TooFew {
        cancelled: usize,
        silent: usize,
        /// The old members that are not removed.
        voters: usize,
    },
}

const WAY_ON: &str = "`cluster join` the nodes that should own the data, `cluster remove` the lost nodes, and `cluster commit`, with `--without` if most members are lost";

impl From<CancelError> for RequestError {
    fn from(error: CancelError) -> Self {
        let cause = error.to_string();
        match error {
            CancelError::TooFew { .. } => Self::LayoutUndecided { cause },
            _ => Self::LayoutRefused { cause },
        }
    }
}

impl Ring {
    /// The members of the epoch before the open change, without the force-removed ones.
    pub fn change_voters(&self, is_lost: impl Fn(NodeId) -> bool) -> BTreeSet<NodeId> {
        let former = self.layout.state().former.iter();
        let nodes = former.flat_map(|former| &former.members).map(|member| member.node);
        nodes.filter(|node| !is_lost(*node) && !self.layout.lost().contains(node)).collect()
    }

    /// Whether the old owners still have every acknowledged write, so that the open layout change can be cancelled.
    pub(super) fn is_reversible(&self) -> bool {
        let (state, lost) = (self.layout.state(), self.layout.lost());
        let is_same_lineage = state.former.as_ref().is_some_and(|former| former.lineage == state.epoch.lineage);
        let has_old_owners = |moved: Move| moved.from.iter().any(|node| !lost.contains(node));
        is_same_lineage && (lost.is_empty() || self.moves().all(has_old_owners))
    }

    /// Checks that this node knows of an open change that may still be cancelled.
    pub fn check_cancellable(&self) -> Result<(), CancelError> {
        let View { epoch, phase } = self.layout.view();
        match phase {
            Phase::Stable => Err(CancelError::Stable { epoch }),
            Phase::ReadingNew | Phase::Closing => Err(CancelError::TooLate { epoch }),
            _ if !self.is_reversible() => Err(CancelError::Irreversible { epoch }),
            Phase::Announced | Phase::WritingBoth | Phase::Copying => Ok(()),
        }
    }

    /// Checks that enough of the `voters` have voted to cancel the open change, so that it can't be confirmed any more.
    pub fn check_cancel_votes(&self, cancelled: usize, confirmed: usize, voters: usize) -> Result<(), CancelError> {
        if voters == 0 || 2 * confirmed > voters {
            return Err(CancelError::TooLate { epoch: self.layout.view().epoch });
        }
        // Half of the votes prevent a confirmation, and the Paxos that follows needs a majority.
        if 2 * cancelled < voters || 2 * (cancelled + confirmed) <= voters {
            let silent = voters - cancelled - confirmed;
            return Err(CancelError::TooFew { cancelled, silent, voters });
        }
        Ok(())
    }

    /// The layout to propose once the votes have cancelled the change to `epoch`; `None` if it is chosen already.
    pub fn cancellation(&self, epoch: u64) -> Result<Option<Epoch>, CancelError> {
        let state = self.layout.state();
        if state.epoch.has_cancelled(epoch) {
            return Ok(None);
        }
        self.check_cancellable()?;
        let former = state.former.as_ref().filter(|_| state.epoch.number == epoch);
        Ok(Some(back_to(former.ok_or(CancelError::TooLate { epoch })?, &state.epoch)))
    }

    pub(super) fn is_cancelled_by(&self, next: &Epoch) -> bool {
        next.has_cancelled(self.layout.view().epoch)
    }

    /// The member list entries that undo the staged commands of a cancelled change. Joining nodes keep running.
    pub fn unstaged(&self, list: &MemberList) -> Vec<Member> {
        let mut members = self.cleared(list);
        for member in &mut members {
            let was_active = list.active().any(|active| active.node == member.node);
            if was_active && member.command.state == MemberState::Leaving {
                member.command.state = MemberState::Joining;
            }
        }
        members
    }
}

/// The epoch that undoes `open`.
fn back_to(former: &Epoch, open: &Epoch) -> Epoch {
    let number = open.number + 1;
    let is_member = |node| former.members.iter().any(|member| member.node == node);
    // List the new owners as decommissioned: they may hold writes that they acknowledged as part of a quorum.
    let new = open.members.iter().map(|member| member.node).map(|node| FormerMember { node, since: number });
    let decommissioned = open.decommissioned.iter().copied().chain(new);
    let mut history = open.history.clone();
    let commit = history.last().cloned();
    history.extend(commit.map(|commit| EpochRecord {
        epoch: number,
        moved: 0,
        events: vec![MemberEvent::Cancelled { epoch: open.number }],
        replication: Vec::new(),
        ..commit
    }));
    history.drain(..history.len().saturating_sub(EPOCHS_KEPT_MAX));
    let back = Epoch {
        number,
        after: open.revision(),
        lineage: open.lineage.clone(),
        decommissioned: decommissioned.filter(|former| !is_member(former.node)).collect(),
        history,
        growths: open.growths_ended_as(GrowthOutcome::Cancelled),
        metadata: open.metadata.clone(),
        staged_replication: BTreeMap::new(),
        ..former.clone()
    };
    back.with_former_holders(open, former.former_holders.iter().chain(&open.former_holders))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_votes_once_on_cancelling_a_change_and_not_after_reads_have_switched() {
        let vote = |epoch, cancels| ChangeVote { epoch, cancels };
        let view = |phase| View { epoch: 2, phase };
        let copying = view(Phase::Copying);
        assert!(vote(1, false).allows(vote(2, true), copying));
        assert!(vote(2, true).allows(vote(2, true), copying));
        assert!(!vote(2, false).allows(vote(2, true), copying));
        assert!(!vote(2, true).allows(vote(2, false), copying));
        assert!(!vote(1, false).allows(vote(2, true), view(Phase::ReadingNew)));
    }
}
