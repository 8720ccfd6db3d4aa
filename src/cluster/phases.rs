//! The phases of a layout change: which phase is next, and when (REPLICATION.md, "Layout epochs").
//!
//! Every node decides on the next phase by itself, from the progress that all nodes have gossiped. Phases only advance,
//! so a node with newer information is merely in a later phase than its peers.

use std::collections::{BTreeMap, BTreeSet};

use crate::failpoints::{self, PlantedBug};
use crate::gossip::membership::{Gossip, PHI_DOWN};
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::LayoutProgress;
use crate::ring::layout::{Epoch, Lineage, Phase, Revision, View};
use crate::store::SliceId;
use crate::time::Moment;

/// The progress and liveness of the nodes, as one node sees them.
#[derive(Clone, Debug, Default)]
pub struct Reports {
    pub progress: BTreeMap<NodeId, LayoutProgress>,
    /// The nodes that the failure detector considers down.
    pub away: BTreeSet<NodeId>,
    /// The force-removed nodes, which no phase waits for.
    pub lost: BTreeSet<NodeId>,
}

impl Reports {
    pub fn of(gossip: &Gossip, now: Moment) -> Self {
        let mut reports = Self::default();
        for member in gossip.list().iter() {
            let node = member.node;
            if gossip.list().is_lost(node) {
                reports.lost.insert(node);
                continue;
            }
            if gossip.phi(node, now) >= PHI_DOWN {
                reports.away.insert(node);
            }
            let progress = member.published.iter().map(|own| (node, own.profile.progress));
            reports.progress.extend(progress);
        }
        reports
    }

    /// Keeps only the progress of nodes in this lineage: epochs of two lineages may have the same number.
    #[must_use]
    pub fn within(mut self, lineage: &Lineage) -> Self {
        let is_within = |progress: &mut LayoutProgress| progress.lineage == lineage.id();
        self.progress.retain(|_, progress| is_within(progress));
        self
    }

    /// The nodes with a newer layout, in the order in which to ask them. Any of these nodes may be down permanently.
    pub fn newer_than(&self, own: Revision) -> Vec<NodeId> {
        let mut newer: Vec<_> = self.progress.iter().filter(|(_, progress)| progress.revision() > own).collect();
        newer.sort_by_key(|(node, progress)| (self.away.contains(node), std::cmp::Reverse(progress.revision())));
        newer.into_iter().map(|(node, _)| *node).collect()
    }

    fn has_reached(&self, node: NodeId, view: View) -> bool {
        let progress = self.progress.get(&node);
        self.lost.contains(&node) || progress.is_some_and(|progress| progress.view >= view)
    }

    fn has_copied(&self, node: NodeId, epoch: u64) -> bool {
        let progress = self.progress.get(&node);
        progress.is_some_and(|progress| progress.copied >= epoch)
    }

    fn has_confirmed(&self, node: NodeId, epoch: u64) -> bool {
        let progress = self.progress.get(&node);
        progress.is_some_and(|progress| progress.confirmed >= epoch)
    }
}

/// The old and new owners of a slice that is transferred.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    pub slice: SliceId,
    pub from: Vec<NodeId>,
    pub to: Vec<NodeId>,
    /// The replication factor in the previous epoch.
    pub from_n: u8,
    /// The replication factor in the newest epoch.
    pub to_n: u8,
    /// Whether the slice gets fewer owners, or loses an owner to a change of replication, which may shrink one zone. A
    /// write may then be on a quorum of the old owners, and yet on too few of those that stay.
    pub shrinks: bool,
}

impl Move {
    /// The nodes that must copy the slice from its old owners: those that gain the slice, or all new owners if it shrinks.
    pub fn gaining(&self) -> impl Iterator<Item = NodeId> {
        let shrinks = self.shrinks && !failpoints::is_planted(PlantedBug::ShrinkWithoutATransfer);
        self.to.iter().filter(move |node| shrinks || !self.from.contains(node)).copied()
    }
}

impl Ring {
    /// The slices whose owners differ between the epochs of an open change.
    pub fn moves(&self) -> impl Iterator<Item = Move> {
        let slices = self.slices();
        slices.filter_map(|slice| {
            let (from, to) = self.layout.old_and_new(slice.partition, slice.keyspace)?;
            let (from, to) = (from.to_vec(), to.to_vec());
            let (from_n, to_n) = self.layout.old_and_new_n(slice.keyspace);
            let loses_an_owner = from.iter().any(|owner| !to.contains(owner));
            let shrinks = to.len() < from.len() || loses_an_owner && self.layout.changes_replication(slice.keyspace);
            let moved = Move { slice, from, to, from_n, to_n, shrinks };
            let is_same = moved.to.len() == moved.from.len() && moved.gaining().next().is_none();
            (!is_same).then_some(moved)
        })
    }

    /// The phase that a node advances to within its epoch: a phase that a peer has reached, or the next phase once the
    /// current phase waits for no node. `reports` must be limited to the node's lineage.
    pub fn phase_to_follow(&self, reports: &Reports) -> Option<Phase> {
        let own = self.layout.view();
        match reports.progress.values().map(|progress| progress.view).max() {
            Some(newest) if newest.epoch > own.epoch => None,
            Some(newest) if newest > own => Some(newest.phase),
            _ => self.next_phase(reports),
        }
    }

    /// The progress to publish. While `missing_slices` are still to be transferred, `copied` is the previous epoch.
    pub fn progress(&self, missing_slices: usize, confirmed: u64, drained_epoch: u64) -> LayoutProgress {
        let view = self.layout.view();
        LayoutProgress {
            view,
            copied: view.epoch - u64::from(missing_slices > 0),
            confirmed,
            drained_epoch,
            lineage: self.layout.lineage().id(),
            metadata: self.layout.state().epoch.metadata.revision,
        }
    }

    /// The next phase of the open layout change, once the current phase waits for no node.
    pub fn next_phase(&self, reports: &Reports) -> Option<Phase> {
        let next = self.layout.view().phase.next()?;
        self.awaited(reports).is_empty().then_some(next)
    }

    /// The nodes that the current phase of the open change waits for.
    pub fn awaited(&self, reports: &Reports) -> BTreeSet<NodeId> {
        let view = self.layout.view();
        let is_behind = |node: &NodeId| !reports.has_reached(*node, view);
        match view.phase {
            Phase::Announced => self.gaining().filter(is_behind).chain(self.unaware_lists(reports)).collect(),
            // Skipping the nodes that are down is safe: in the next phase their replies don't count for a quorum.
            Phase::WritingBoth | Phase::ReadingNew => self.up(reports).filter(is_behind).collect(),
            Phase::Copying => self.unconfirmed(reports),
            Phase::Closing => self.unclosed(view, reports).collect(),
            Phase::Stable => BTreeSet::new(),
        }
    }

    fn gaining(&self) -> impl Iterator<Item = NodeId> {
        let gaining: BTreeSet<_> = self.moves().flat_map(|moved| moved.gaining().collect::<Vec<_>>()).collect();
        gaining.into_iter()
    }

    /// In a large cluster, the nodes of each old preference list that gains a node, while none of them knows of the
    /// change. Tombstone GC asks only the nodes of a list, so one of them must know the new fallbacks before those
    /// store a record.
    fn unaware_lists(&self, reports: &Reports) -> BTreeSet<NodeId> {
        let (view, mut unaware) = (self.layout.view(), BTreeSet::new());
        if !self.layout.state().former.as_ref().is_some_and(Epoch::is_large) {
            return unaware;
        }
        for SliceId { partition, keyspace } in self.slices() {
            let old = self.layout.former_list(partition, keyspace);
            let gets_a_node = self.layout.preference_list(partition, keyspace).0.iter().any(|node| !old.contains(node));
            let left = old.iter().filter(|node| !reports.lost.contains(node));
            if gets_a_node && !left.clone().any(|node| reports.has_reached(*node, view)) {
                unaware.extend(left);
            }
        }
        unaware
    }

    fn up(&self, reports: &Reports) -> impl Iterator<Item = NodeId> {
        self.layout.members().iter().map(|member| member.node).filter(|node| !reports.away.contains(node))
    }

    /// Whether a node may confirm the layout change: the node is an old member, and the new owners are ready for reads.
    pub fn may_confirm(&self, node: NodeId, reports: &Reports) -> bool {
        let voters = self.change_voters(|node| reports.lost.contains(&node));
        let is_copying = self.layout.view().phase == Phase::Copying;
        is_copying && voters.contains(&node) && self.unready(reports).is_empty()
    }

    /// The new owners that are not ready for reads; once all are ready, the old members that have not confirmed.
    fn unconfirmed(&self, reports: &Reports) -> BTreeSet<NodeId> {
        let mut voters = self.change_voters(|node| reports.lost.contains(&node));
        let (all, epoch) = (voters.len(), self.layout.view().epoch);
        voters.retain(|node| !reports.has_confirmed(*node, epoch));
        // A majority has confirmed.
        if 2 * voters.len() < all {
            return BTreeSet::new();
        }
        let unready = self.unready(reports);
        if unready.is_empty() { voters } else { unready }
    }

    /// The new owners with unfinished transfers, and the down or force-removed owners that a slice needs for a quorum.
    fn unready(&self, reports: &Reports) -> BTreeSet<NodeId> {
        if failpoints::is_planted(PlantedBug::ReadBeforeTransfer) {
            return BTreeSet::new();
        }
        let epoch = self.layout.view().epoch;
        let copies = |node: &NodeId| !reports.lost.contains(node) && !reports.has_copied(*node, epoch);
        let is_reversible = self.is_reversible();
        let missing = self.moves().filter(|_| is_reversible).flat_map(|moved| self.missing_quorum(&moved, reports));
        self.gaining().filter(copies).chain(missing).collect()
    }

    /// The new owners of a slice that are down or force-removed, if they block the change. They block the change if one
    /// of them gains the slice, and the other owners can't form a write quorum or may lack an earlier write.
    fn missing_quorum(&self, moved: &Move, reports: &Reports) -> Vec<NodeId> {
        let is_missing = |node: &NodeId| reports.lost.contains(node) || reports.away.contains(node);
        let missing: Vec<NodeId> = moved.to.iter().copied().filter(is_missing).collect();
        let (n, w) = (moved.to.len(), self.least_w(moved.slice, &moved.to, moved.to_n));
        // Every earlier write is on an owner that is up if fewer than w are missing, or if a gaining owner is up.
        let has_all = missing.len() < w || moved.gaining().any(|node| !is_missing(&node));
        let has_quorum = n - missing.len() >= w.min(n) && has_all;
        // Cancelling would not help if all gaining nodes are up, or if all old owners are force-removed.
        let is_no_better =
            moved.gaining().all(|node| !is_missing(&node)) || moved.from.iter().all(|node| reports.lost.contains(node));
        if has_quorum || is_no_better {
            return Vec::new();
        }
        missing
    }

    /// The old owners that have not reached `view`, if they are enough for a read quorum. Removed owners don't count.
    fn unclosed(&self, view: View, reports: &Reports) -> impl Iterator<Item = NodeId> {
        self.moves().flat_map(move |moved| {
            let mut owners = moved.from;
            owners.retain(|node| !self.layout.lost().contains(node));
            let r = self.least_r(moved.slice, &owners, moved.from_n);
            owners.retain(|node| !reports.has_reached(*node, view));
            if owners.len() >= r { owners } else { Vec::new() }
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::ring::layout::Metadata;
    use std::sync::Arc;

    use super::*;
    use crate::bucket::Bucket;
    use crate::ring::layout::{Epoch, Layout, LayoutMember, LayoutState, Revision};
    use crate::ring::quorum::QuorumKind;

    /// Node 4 takes the place of node 1 in one partition of three owners.
    fn ring(phase: Phase) -> Ring {
        ring_of(phase, 3, [4, 2, 3])
    }

    /// The first members own the only partition, and then three nodes do.
    fn ring_of(phase: Phase, founding: u64, owners: [u64; 3]) -> Ring {
        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        let former = Epoch::first((1..=founding).map(member).collect(), 0);
        let epoch = Epoch {
            number: 2,
            after: Revision::default(),
            metadata: Metadata::default(),
            lineage: Lineage::default(),
            members: (1..=4).map(member).collect(),
            owners: vec![owners.map(NodeId).to_vec()],
            decommissioned: Vec::new(),
            candidates: Vec::new(),
            history: Vec::new(),
            growths: Vec::new(),
            keyspaces: Default::default(),
            staged_replication: Default::default(),
            fallbacks: Default::default(),
            former_holders: Default::default(),
        };
        let former = Some(former);
        let state = LayoutState { epoch, phase, former };
        Ring::new(Arc::new(Layout::new(state)), [Bucket::default_bucket(3)])
    }

    fn reports(phase: Phase, nodes: &[u64], copied: u64) -> Reports {
        let view = View { epoch: 2, phase };
        let nodes = nodes.iter().map(|node| NodeId(*node));
        let progress = LayoutProgress { view, copied, confirmed: 0, drained_epoch: 0, lineage: 0, metadata: 0 };
        Reports { progress: nodes.map(|node| (node, progress)).collect(), ..Reports::default() }
    }

    fn next(phase: Phase, nodes: &[u64], copied: u64) -> Option<Phase> {
        ring(phase).next_phase(&reports(phase, nodes, copied))
    }

    #[test]
    fn a_layout_stays_announced_until_its_new_owners_have_saved_it() {
        assert_eq!(next(Phase::Announced, &[1, 2, 3], 0), None);
        assert_eq!(next(Phase::Announced, &[4], 0), Some(Phase::WritingBoth));
    }

    #[test]
    fn copying_starts_only_after_all_live_nodes_write_to_old_and_new_owners() {
        let phase = Phase::WritingBoth;
        assert_eq!(next(phase, &[1, 2, 4], 0), None);
        let mut reports = reports(phase, &[1, 2, 4], 0);
        reports.away.insert(NodeId(3));
        assert_eq!(ring(phase).next_phase(&reports), Some(Phase::Copying));
    }

    #[test]
    fn reads_switch_to_new_owners_once_an_old_majority_confirms_the_transfers() {
        let ring = ring(Phase::Copying);
        assert!(!ring.may_confirm(NodeId(1), &reports(Phase::Copying, &[1, 2, 3, 4], 1)));
        let mut reports = reports(Phase::Copying, &[1, 2, 3, 4], 2);
        assert!(ring.may_confirm(NodeId(1), &reports) && !ring.may_confirm(NodeId(4), &reports));
        for node in [4, 1, 2].map(NodeId) {
            assert_eq!(ring.next_phase(&reports), None);
            reports.progress.get_mut(&node).unwrap().confirmed = 2;
        }
        assert_eq!(ring.next_phase(&reports), Some(Phase::ReadingNew));
    }

    #[test]
    fn a_rebalance_skips_force_removed_new_owners_only_if_a_quorum_remains() {
        let (ring, mut reports) = (ring(Phase::Copying), reports(Phase::Copying, &[1, 2, 3], 2));
        reports.lost.insert(NodeId(4));
        assert!(ring.may_confirm(NodeId(1), &reports));
        reports.away.insert(NodeId(3));
        assert!(!ring.may_confirm(NodeId(1), &reports));
        assert_eq!(ring.awaited(&reports), BTreeSet::from([3, 4].map(NodeId)));
    }

    /// An operator might remove a node that is named in vain.
    #[test]
    fn a_rebalance_waits_for_a_down_node_only_in_phases_that_need_it() {
        let awaited = |phase, reached: &[u64]| {
            let mut reports = reports(phase, reached, 1);
            reports.away.insert(NodeId(3));
            Vec::from_iter(ring(phase).awaited(&reports).iter().map(|node| node.0))
        };
        assert_eq!(awaited(Phase::WritingBoth, &[1, 4]), [2]);
        assert_eq!(awaited(Phase::Copying, &[1, 2, 4]), [4]);
        assert_eq!(awaited(Phase::Closing, &[1, 4]), [2, 3]);
    }

    #[test]
    fn closing_ends_once_the_lagging_old_owners_cannot_form_a_read_quorum() {
        assert_eq!(next(Phase::Closing, &[1, 4], 2), None, "2 and 3 may reply");
        assert_eq!(next(Phase::Closing, &[1, 2], 2), Some(Phase::Stable));
        assert_eq!(next(Phase::Stable, &[1, 2, 3, 4], 2), None);
    }

    /// Else one bucket that counts by zone makes each change wait for all that are down.
    #[test]
    fn without_zones_a_local_quorum_bucket_needs_only_a_majority_for_closing() {
        let phase = Phase::Closing;
        let r = QuorumKind::Local;
        let bucket = Bucket { r, w: r, ..Bucket::default_bucket(3) };
        let ring = Ring::new(Arc::clone(&ring(phase).layout), [bucket]);
        assert_eq!(ring.next_phase(&reports(phase, &[1, 4], 2)), None);
        let next = ring.next_phase(&reports(phase, &[1, 2], 2));
        assert_eq!(next, Some(Phase::Stable));
        let slice = ring.slices().next().unwrap();
        assert_eq!(ring.least_w(slice, &[1, 2, 3].map(NodeId), 3), 2);
    }

    #[test]
    fn closing_waits_for_the_sole_old_owner() {
        let phase = Phase::Closing;
        let next = |nodes| ring_of(phase, 1, [1, 2, 3]).next_phase(&reports(phase, nodes, 2));
        assert_eq!(next(&[2, 3]), None, "it alone counts for a read");
        assert_eq!(next(&[1]), Some(Phase::Stable));
    }

    /// Reads ask the only one that is left, and no other. So it has to refuse them before its data may be old.
    #[test]
    fn closing_waits_for_the_last_surviving_old_owner() {
        let phase = Phase::Closing;
        let mut state = ring(phase).layout.state().clone();
        state.epoch.members.drain(..2);
        let ring = Ring::new(Arc::new(Layout::new(state)), [Bucket::default_bucket(3)]);
        assert_eq!(ring.layout.lost(), &BTreeSet::from([1, 2].map(NodeId)));
        let next = |reached: &[u64]| {
            let mut reports = reports(phase, reached, 2);
            reports.lost.extend([1, 2].map(NodeId));
            ring.next_phase(&reports)
        };
        assert_eq!(next(&[4]), None);
        assert_eq!(next(&[3]), Some(Phase::Stable));
    }

    #[test]
    fn progress_reports_from_another_lineage_advance_no_phase() {
        let reached = reports(Phase::Announced, &[4], 0);
        let other = Lineage::default().without(&[NodeId(9)], 7);
        let ring = ring(Phase::Announced);
        assert_eq!(ring.next_phase(&reached.clone().within(&other)), None);
        let own = reached.within(&Lineage::default());
        assert_eq!(ring.next_phase(&own), Some(Phase::WritingBoth));
    }

    #[test]
    fn no_rebalance_phase_waits_for_a_force_removed_node() {
        let open = [
            (Phase::Announced, 4, &[][..]),
            (Phase::WritingBoth, 1, &[2, 3, 4]),
            (Phase::ReadingNew, 1, &[2, 3, 4]),
            (Phase::Closing, 1, &[2]),
        ];
        for (phase, lost, others) in open {
            let mut reports = reports(phase, others, 2);
            assert_eq!(ring(phase).next_phase(&reports), None);
            reports.lost.insert(NodeId(lost));
            assert_eq!(ring(phase).next_phase(&reports), phase.next());
        }
    }
}
