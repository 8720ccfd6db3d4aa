//! Layouts: the owners of each partition, as numbered epochs (REPLICATION.md, "Layout epochs").
//!
//! Epoch 1 comes from the configuration. The members of each epoch choose the next epoch by Paxos, and a rebalance
//! moves records to their new owners phase by phase (`wire/layout.rs`).

pub mod claim;
mod delta;
mod epoch;
mod fallbacks;
mod former_holders;
pub(crate) mod growth;
mod history;
mod job_settings;
mod keyspaces;
mod leases;
mod lineage;
mod partitions;
pub mod paxos;
mod placement;
mod progress;
mod shared_buckets;
mod users;
mod zoning;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
pub(crate) use zoning::Zoning;

use crate::key::PartitionId;
use crate::keyspace::Keyspace;
use crate::message::{DecodeError, decode_stored, encode_stored};
use crate::node::NodeId;
use crate::ring::quorum::{Places, Zones};

pub use cartwheel_wire::layout::{EpochRecord, Growth, GrowthOutcome, MemberEvent, Phase, UnknownPhase, View};
pub use delta::MetadataDelta;
pub use epoch::{Epoch, FormerHolder, FormerMember, LayoutMember, Revision};
pub use growth::Descent;
pub use job_settings::{JobSetting, JobSettings};
pub use keyspaces::KeyspaceLayout;
use keyspaces::PreferenceLists;
pub use leases::{LeasedHistories, Leases, Load, Seal};
pub use lineage::Lineage;
pub use metadata::{FeedState, Metadata};
pub use partitions::{has_outgrown, partitions_for};
pub use placement::{Placement, PreferenceList};
pub use progress::LayoutProgress;
pub use shared_buckets::SharedBuckets;
pub use users::{Authority, Principal, User, Users, node_of};

/// A layout as nodes store and exchange it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutState {
    pub epoch: Epoch,
    pub phase: Phase,
    /// The previous epoch, until the phase is stable.
    pub former: Option<Epoch>,
}

/// The version of a node's layout, by which a peer tells what the node lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutMark {
    pub lineage: u64,
    pub revision: Revision,
    pub phase: Phase,
}

impl LayoutMark {
    /// Whether the layout `other` has nothing that this layout lacks.
    pub fn covers(self, other: Self) -> bool {
        let has_phase = self.revision.epoch > other.revision.epoch || self.phase >= other.phase;
        self.lineage == other.lineage && self.revision >= other.revision && has_phase
    }
}

/// What one node's layout has beyond the layout of a peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LayoutNews {
    Nothing,
    /// The same epoch, in this phase and with these further metadata revisions.
    Revised {
        phase: Phase,
        deltas: Vec<MetadataDelta>,
    },
    Whole(Box<LayoutState>),
}

impl LayoutState {
    /// The layout's key in the column family of node metadata. A node stores no layout before the first layout change.
    pub const KEY: &'static [u8] = b"layout";

    pub fn to_bytes(&self) -> Bytes {
        encode_stored(self)
    }

    pub fn parse(bytes: &Bytes) -> Result<Self, DecodeError> {
        decode_stored(bytes)
    }

    pub fn view(&self) -> View {
        View { epoch: self.epoch.number, phase: self.phase }
    }

    pub fn mark(&self) -> LayoutMark {
        LayoutMark { lineage: self.epoch.lineage.id(), revision: self.epoch.revision(), phase: self.phase }
    }

    /// This layout after some metadata revisions, and in `phase` or later; `None` if a delta has another base.
    pub fn revised(&self, phase: Phase, deltas: &[MetadataDelta]) -> Option<Self> {
        let mut state = self.clone().in_phase(self.phase.max(phase));
        for delta in deltas {
            state.epoch = delta.apply(&state.epoch)?;
        }
        Some(state)
    }

    /// Whether a linearizable bucket has n = 1 in either epoch, so that one store chooses its values.
    pub fn has_unreplicated_registers(&self) -> bool {
        let mut epochs = self.former.iter().chain([&self.epoch]);
        epochs.any(|epoch| epoch.has_unreplicated_registers(&self.epoch.metadata.buckets))
    }

    /// Whether a node may switch to `next`, which must descend from this layout and must not force-remove the node.
    pub fn leads_to(&self, next: &Self, node: NodeId) -> bool {
        let lineage = &next.epoch.lineage;
        let is_fork = self.has_forked_from(next) || next.has_forked_from(self);
        lineage.continues(&self.epoch.lineage) && !lineage.has_lost(node) && !is_fork
    }

    /// The state after Paxos has chosen `epoch`: a new epoch number begins or cancels a layout change, and a new
    /// metadata revision changes nothing else.
    #[must_use]
    pub fn next(&self, epoch: Epoch) -> Self {
        if epoch.number == self.epoch.number {
            return Self { epoch, ..self.clone() };
        }
        // A cancellation is stable at once, since the old owners still have all data.
        let phase = if epoch.is_cancellation() { Phase::Stable } else { Phase::Announced };
        Self { epoch, phase, former: Some(self.epoch.clone()) }.in_phase(phase)
    }

    /// The layout to follow after a peer has sent `other`; `None` if `other` has nothing newer.
    #[must_use]
    pub fn heard(&self, other: Self) -> Option<Self> {
        let (own, new) = (self.epoch.revision(), other.epoch.revision());
        if own.epoch != new.epoch {
            return (own < new).then_some(other);
        }
        let phase = self.phase.max(other.phase);
        let newer = if own < new { other } else { self.clone() };
        let is_news = own < new || self.phase < phase;
        is_news.then(|| newer.in_phase(phase))
    }

    /// The same layout in a later phase.
    #[must_use]
    pub fn in_phase(mut self, phase: Phase) -> Self {
        self.phase = phase;
        if phase == Phase::Stable {
            self.former = None;
        }
        self
    }
}

/// The owners of every partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    state: LayoutState,
    /// The members of the newest epoch, and of the previous epoch during a layout change.
    members: Vec<LayoutMember>,
    lists: PreferenceLists,
    /// The preference lists of the previous epoch, until the phase is stable.
    former: Option<PreferenceLists>,
    /// The force-removed members of the previous epoch.
    lost: BTreeSet<NodeId>,
    zoning: Zoning,
}

impl Layout {
    /// The first layout: `2^partition_bits` partitions, assigned round-robin to the members.
    pub fn first(members: Vec<LayoutMember>, partition_bits: u8) -> Self {
        Self::new(LayoutState { epoch: Epoch::first(members, partition_bits), phase: Phase::Stable, former: None })
    }

    pub fn new(state: LayoutState) -> Self {
        let former = state.former.as_ref();
        let lost = former.map(|former| state.epoch.lost_since(former)).unwrap_or_default();
        let mut members = state.epoch.members.clone();
        let before = former.into_iter().flat_map(|former| &former.members);
        members.extend(before.filter(|own| !lost.contains(&own.node)).cloned());
        // The sort is stable, so a member of both epochs keeps its address from the newest epoch.
        members.sort_by_key(|member| member.node);
        members.dedup_by_key(|member| member.node);
        Self {
            members,
            lists: PreferenceLists::new(&state.epoch),
            former: former.map(PreferenceLists::new),
            lost,
            zoning: Zoning::new(former.into_iter().chain([&state.epoch]).flat_map(|epoch| &epoch.candidates)),
            state,
        }
    }

    pub fn state(&self) -> &LayoutState {
        &self.state
    }

    pub fn view(&self) -> View {
        self.state.view()
    }

    /// The forced commits that have excluded lost members.
    pub fn lineage(&self) -> &Lineage {
        &self.state.epoch.lineage
    }

    /// The base-2 logarithm of the number of partitions.
    pub fn partition_bits(&self) -> u8 {
        // At most 16, as partitions have ids of 16 bits.
        u8::try_from(self.partitions().trailing_zeros()).unwrap_or(0)
    }

    /// The members of the newest and the previous epoch, sorted by id, except force-removed members.
    pub fn members(&self) -> &[LayoutMember] {
        &self.members
    }

    pub fn member(&self, node: NodeId) -> Option<&LayoutMember> {
        self.members.get(self.members.binary_search_by_key(&node, |member| member.node).ok()?)
    }

    pub fn partitions(&self) -> usize {
        self.lists.shared.len()
    }

    /// A slice's preference list in the newest epoch, and how many nodes at its front are owners, at most.
    pub fn preference_list(&self, partition: PartitionId, keyspace: Keyspace) -> (&PreferenceList, u8) {
        self.lists.of(partition, keyspace)
    }

    /// The preference list of every partition in the newest epoch, for the keyspaces without a replication by zone.
    pub fn preference_lists(&self) -> &[PreferenceList] {
        &self.lists.shared
    }

    /// Like `preference_list`, for all partitions of a keyspace.
    pub fn preference_lists_of(&self, keyspace: Keyspace) -> (&[PreferenceList], u8) {
        self.lists.of_keyspace(keyspace)
    }

    /// Whether the newest epoch bounds the fallbacks (REPLICATION.md, "Large clusters").
    pub fn is_large(&self) -> bool {
        self.state.epoch.is_large()
    }

    /// The preference list of a slice in the previous epoch; empty unless a layout change is open.
    pub fn former_list(&self, partition: PartitionId, keyspace: Keyspace) -> &[NodeId] {
        self.former.as_ref().map_or(&[], |lists| lists.of(partition, keyspace).0)
    }

    /// The owners of a slice in the newest epoch.
    pub fn new_owners(&self, partition: PartitionId, keyspace: Keyspace) -> &[NodeId] {
        self.lists.owners(partition, keyspace)
    }

    /// The owners of a slice in both epochs, during a layout change.
    pub fn old_and_new(&self, partition: PartitionId, keyspace: Keyspace) -> Option<(&[NodeId], &[NodeId])> {
        Some((self.former.as_ref()?.owners(partition, keyspace), self.new_owners(partition, keyspace)))
    }

    /// The replication factor of a keyspace in the previous and in the newest epoch; equal without a layout change.
    pub fn old_and_new_n(&self, keyspace: Keyspace) -> (u8, u8) {
        let LayoutState { epoch, former, .. } = &self.state;
        (former.as_ref().unwrap_or(epoch).n(keyspace), epoch.n(keyspace))
    }

    /// Whether the open layout change gives a keyspace another replication.
    pub fn changes_replication(&self, keyspace: Keyspace) -> bool {
        let LayoutState { epoch, former, .. } = &self.state;
        former.as_ref().is_some_and(|former| former.replication(keyspace) != epoch.replication(keyspace))
    }

    /// The replication factor of a keyspace in the epoch that serves reads, and in the other epoch.
    pub fn read_and_joint_n(&self, keyspace: Keyspace) -> (u8, u8) {
        let (old, new) = self.old_and_new_n(keyspace);
        if self.state.phase < Phase::ReadingNew { (old, new) } else { (new, old) }
    }

    /// The places of these owners, grouped by zone, with the zone of `node` first.
    pub fn zones(&self, owners: &[NodeId], node: NodeId) -> Zones {
        self.zoning.zones(owners, node)
    }

    /// The places of the owners in the zone of `node`; none if there is only one zone.
    pub fn near(&self, owners: &[NodeId], node: NodeId) -> Places {
        self.zoning.near(owners, node)
    }

    /// The zone of a member in the newest epoch; empty if the member has no zone in that epoch.
    pub fn zone(&self, node: NodeId) -> &str {
        let mut candidates = self.state.epoch.candidates.iter();
        let member = candidates.find(|member| member.node == node);
        member.map_or("", |member| &member.zone)
    }

    /// The owners and fallbacks of a slice.
    pub fn placement(&self, partition: PartitionId, keyspace: Keyspace) -> Placement {
        let new = self.preference_list(partition, keyspace);
        let Some(OldOwners { nodes, left, lost }) = self.old_owners(partition, keyspace) else {
            return Placement::settled(new);
        };
        let old = (&nodes, left);
        match self.state.phase {
            Phase::Announced if lost == 0 => Placement::settled(old),
            // If an old owner is force-removed, a write would otherwise get too few copies while a new owner is down.
            Phase::Announced | Phase::WritingBoth | Phase::Copying => Placement::moving(old, new).with_lost(lost),
            Phase::ReadingNew | Phase::Closing => Placement::moving(new, old),
            Phase::Stable => Placement::settled(new),
        }
    }

    /// The owners of a partition before the current layout change. `None` if all these owners were force-removed: no
    /// node has the partition's keys any more, so requests need not ask an old owner.
    ///
    /// A read quorum of the remaining owners finds each write that any of them has. Both r and w are capped at the
    /// number of remaining owners, so with r + w > n a read quorum still overlaps a write quorum.
    fn old_owners(&self, partition: PartitionId, keyspace: Keyspace) -> Option<OldOwners> {
        let (old, n) = self.former.as_ref()?.of(partition, keyspace);
        if self.lost.is_empty() {
            let (nodes, left, lost) = (PreferenceList::clone(old), n, 0);
            return Some(OldOwners { nodes, left, lost });
        }
        let is_lost = |node: &&NodeId| self.lost.contains(node);
        let (lost, left): (Vec<&NodeId>, Vec<_>) = first_of(old, n).iter().partition(is_lost);
        let [lost, left] = [lost, left].map(|owners| u8::try_from(owners.len()).unwrap_or(n));
        let nodes = old.iter().filter(|node| !is_lost(node)).copied().collect();
        (left > 0).then_some(OldOwners { nodes, left, lost })
    }

    /// The owners that a read is sent to, plus the force-removed owners that a read would otherwise be sent to. A write
    /// from before the removal may be on any w of these nodes.
    pub fn readers_and_lost(&self, partition: PartitionId, keyspace: Keyspace) -> &[NodeId] {
        if let Some((old, _)) = self.old_and_new(partition, keyspace)
            && self.state.phase < Phase::ReadingNew
            && old.iter().any(|node| !self.lost.contains(node))
        {
            return old;
        }
        self.new_owners(partition, keyspace)
    }

    /// The force-removed members of the previous epoch, which the layout change does not wait for.
    pub fn lost(&self) -> &BTreeSet<NodeId> {
        &self.lost
    }
}

/// A preference list of the previous epoch, without force-removed members.
struct OldOwners {
    nodes: PreferenceList,
    /// The number of owners that are not force-removed. These owners come first in the list.
    left: u8,
    /// The number of force-removed owners.
    lost: u8,
}

fn first_of(list: &PreferenceList, n: u8) -> &[NodeId] {
    &list[..usize::from(n).min(list.len())]
}

pub type SharedLayout = Arc<Layout>;

mod metadata;
#[cfg(test)]
mod tests;
