//! Staged changes for the next layout, other than joins and decommissions. Each is stored as member list entries.

use super::RemovalError;
use super::removal::DataLoss;
use crate::gossip::membership::{
    Member, MemberList, MemberSettings, MemberState, RefusedCommand, StateCommand, UnknownMember,
};
use crate::limits::{CAPACITY_MAX, ZONE_LEN_MAX};
use crate::message::client::StagedChange;
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::claim::Candidate;

/// Why a change can't be staged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StageError {
    #[error(transparent)]
    Unknown(#[from] UnknownMember),
    /// The state of the node does not allow the change.
    #[error(transparent)]
    Refused(#[from] RefusedCommand),
    /// Too few members or replicas would remain.
    #[error(transparent)]
    Removal(#[from] RemovalError),
    #[error("the capacity must be between 1 and {CAPACITY_MAX}, not {0}")]
    Capacity(u32),
    #[error("a zone name must have at most {ZONE_LEN_MAX} bytes, not {0}")]
    ZoneLength(usize),
    /// The node that was asked does not know the newest layout.
    #[error(
        "this node still follows epoch {own}, but other nodes follow epoch {newest}: try again in a moment, or at another node"
    )]
    Outdated {
        own: u64,
        /// The newest epoch that the node has heard of.
        newest: u64,
    },
    #[error("{old} owns no partitions that {new} could take over: let {new} join instead")]
    NothingToReplace { old: NodeId, new: NodeId },
    /// The successor has partitions of its own.
    #[error("{new} is a member already, and only a new node can replace a member")]
    AlreadyMember { new: NodeId },
}

impl Ring {
    /// The member list entries that stage a change for the next commit. The members in `rebuilding` don't count as
    /// replicas of a lost member's data.
    pub fn stage(
        &self,
        list: &MemberList,
        change: &StagedChange,
        rebuilding: &[NodeId],
    ) -> Result<Vec<Member>, StageError> {
        self.check_is_newest(list)?;
        match change {
            StagedChange::Capacity { node, capacity } => {
                if !(1..=CAPACITY_MAX).contains(capacity) {
                    return Err(StageError::Capacity(*capacity));
                }
                let capacity = Some(*capacity);
                Ok(vec![configured(list, *node, |settings| settings.capacity = capacity)?])
            }
            StagedChange::Zone { node, zone } => {
                if zone.len() > ZONE_LEN_MAX {
                    return Err(StageError::ZoneLength(zone.len()));
                }
                let zone = Some(zone.clone());
                Ok(vec![configured(list, *node, |settings| settings.zone = zone)?])
            }
            StagedChange::Replace { old, new, is_lost } => self.replace(list, (*old, *new), *is_lost, rebuilding),
            StagedChange::RemoveWithData { node } if list.is_lost(*node) => Ok(Vec::new()),
            StagedChange::RemoveWithData { node } => {
                let removed = known(list, *node)?.next_state(MemberState::Removed);
                self.check_removal(list, *node, DataLoss::Accepted)?;
                Ok(vec![removed])
            }
            // The layout holds this change: see `with_staged_replication`.
            StagedChange::Replication { .. } => Ok(Vec::new()),
            StagedChange::Clear => Ok(self.cleared(list)),
        }
    }

    /// Checks that a removal loses no last replica. The members in `rebuilding` don't count as replicas.
    pub fn check_plain_removal(
        &self,
        list: &MemberList,
        node: NodeId,
        rebuilding: &[NodeId],
    ) -> Result<(), StageError> {
        if list.is_lost(node) {
            return Ok(());
        }
        self.check_is_newest(list)?;
        Ok(self.check_removal(list, node, DataLoss::Refused { rebuilding })?)
    }

    /// Checks that this node has the newest layout: staging from an old layout would undo the last layout change.
    pub(super) fn check_is_newest(&self, list: &MemberList) -> Result<(), StageError> {
        let members = list.iter().filter(|member| !list.is_lost(member.node));
        let epochs = members.filter_map(|member| member.published.as_ref()).map(|own| own.profile.progress.view.epoch);
        let (own, newest) = (self.layout.view().epoch, epochs.max().unwrap_or_default());
        if newest > own { Err(StageError::Outdated { own, newest }) } else { Ok(()) }
    }

    /// Stages a replacement: the successor joins, and the old member is decommissioned or force-removed.
    fn replace(
        &self,
        list: &MemberList,
        (old, new): (NodeId, NodeId),
        is_lost: bool,
        rebuilding: &[NodeId],
    ) -> Result<Vec<Member>, StageError> {
        if !self.is_in_epoch(old) {
            return Err(StageError::NothingToReplace { old, new });
        }
        if self.is_in_epoch(new) {
            return Err(StageError::AlreadyMember { new });
        }
        let mut joins = configured(list, new, |settings| settings.replaces = Some(old))?;
        joins.command.state = MemberState::Active;
        if is_lost && list.is_lost(old) {
            return Ok(vec![joins]);
        }
        let leaves = known(list, old)?.next_state(if is_lost { MemberState::Removed } else { MemberState::Leaving });
        if is_lost {
            let mut list = list.clone();
            list.merge(joins.clone());
            self.check_removal(&list, old, DataLoss::Refused { rebuilding })?;
        }
        Ok(vec![joins, leaves])
    }

    /// The member list entries that undo all staged commands. Force-removed members stay removed.
    pub(super) fn cleared(&self, list: &MemberList) -> Vec<Member> {
        let members = list.iter().filter(|member| !list.is_lost(member.node));
        let cleared = members.filter_map(|member| {
            let mut cleared = member.next_command();
            cleared.command.state = match (self.is_in_epoch(member.node), member.command.state) {
                (true, _) => MemberState::Active,
                // Not in the epoch, but staged to join: back to decommissioned if it may have data, or else to waiting.
                (false, MemberState::Active) if self.may_have_data(member.node, list) => MemberState::Leaving,
                (false, MemberState::Active) => MemberState::Joining,
                (false, state) => state,
            };
            cleared.command.settings = self.committed_settings(member);
            let StateCommand { state, settings, .. } = &member.command;
            let is_same = cleared.command.state == *state && cleared.command.settings == *settings;
            (!is_same).then_some(cleared)
        });
        cleared.collect()
    }

    /// A member's overrides of capacity and zone, reset to the values of the current epoch. An override that equals the
    /// node's published value is dropped.
    fn committed_settings(&self, member: &Member) -> MemberSettings {
        let staged = &member.command.settings;
        let candidates = self.layout.state().epoch.candidates.iter();
        let mut candidates = candidates.filter(|candidate| candidate.node == member.node);
        let published = member.published.as_ref().map(|own| &own.profile);
        let Some(Candidate { capacity, zone, .. }) = candidates.next() else {
            return MemberSettings::default();
        };
        let is_own_capacity = published.is_some_and(|own| own.capacity == *capacity);
        let is_own_zone = published.is_some_and(|own| own.zone == *zone);
        MemberSettings {
            capacity: staged.capacity.map(|_| *capacity).filter(|_| !is_own_capacity),
            zone: staged.zone.as_ref().map(|_| zone.clone()).filter(|_| !is_own_zone),
            replaces: None,
        }
    }

    /// Whether a node is a member of the newest epoch, and votes on the next layout.
    pub fn is_in_epoch(&self, node: NodeId) -> bool {
        let mut members = self.layout.state().epoch.members.iter();
        members.any(|member| member.node == node)
    }
}

fn known(list: &MemberList, node: NodeId) -> Result<&Member, StageError> {
    match list.get(node) {
        Some(_) if list.is_lost(node) => Err(RefusedCommand::Removed { node }.into()),
        Some(member) => Ok(member),
        None => Err(UnknownMember { node }.into()),
    }
}

/// The member's next entry, with changed settings.
fn configured(
    list: &MemberList,
    node: NodeId,
    configure: impl FnOnce(&mut MemberSettings),
) -> Result<Member, StageError> {
    let mut member = known(list, node)?.next_command();
    configure(&mut member.command.settings);
    Ok(member)
}

#[cfg(test)]
mod tests;
