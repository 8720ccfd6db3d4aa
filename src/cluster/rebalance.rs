//! The transfers of the slices that a node gains in a layout change (REPLICATION.md, "Layout epochs").
//!
//! Once an old owner is in the copying phase, its reply counts only for writes that also go to the new owners. A new
//! owner therefore only has to copy from enough old owners in that phase that each earlier write is on one of them.

use std::collections::{BTreeMap, BTreeSet};

use crate::anti_entropy::repair::Exchanged;
use crate::cluster::Move;
use crate::consensus::register::{Fenced, Stage};
use crate::gossip::membership::MemberList;
use crate::message::hello::RebuildState;
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::{Phase, View};
use crate::store::SliceId;

/// The progress of a node's incoming transfers.
#[derive(Clone, Debug, Default)]
pub struct Rebalance {
    epoch: u64,
    /// By slice, the old owners whose records are merged, and whether each owner could read all its records.
    merged: BTreeMap<SliceId, BTreeMap<NodeId, bool>>,
    /// The peers from which this node has tried to pull records, with or without success.
    asked: BTreeSet<NodeId>,
    /// The stage in which each old owner has last promised a fence of this node, by slice.
    fences: BTreeMap<(SliceId, NodeId), Stage>,
}

impl Rebalance {
    /// The slices that a node gains in the open change.
    pub fn slices(ring: &Ring, node: NodeId) -> BTreeSet<SliceId> {
        gained(ring, node).map(|moved| moved.slice).collect()
    }

    /// The old owners of the slices that a node gains, except force-removed owners.
    pub fn sources(ring: &Ring, list: &MemberList, node: NodeId) -> BTreeSet<NodeId> {
        gained(ring, node).flat_map(|moved| moved.from).filter(|source| !list.is_lost(*source)).collect()
    }

    /// The slices with registers that a node gains from `source`, and whose exchange needs a fence first.
    pub fn unfenced(&self, ring: &Ring, node: NodeId, source: NodeId) -> Vec<SliceId> {
        let stage = Stage::of(ring.layout().view());
        let has_registers = |slice: &SliceId| ring.buckets_in(slice.keyspace).any(|bucket| bucket.is_linearizable());
        let slices = gained(ring, node).filter(|moved| moved.from.contains(&source)).map(|moved| moved.slice);
        slices.filter(|slice| has_registers(slice) && self.fences.get(&(*slice, source)) != Some(&stage)).collect()
    }

    /// Notes the fences that `node` has set. The node has promised them too, and is its own source if a slice shrinks.
    pub fn fenced(&mut self, node: NodeId, fences: Vec<Fenced>) {
        for Fenced { slice, stage, peers, .. } in fences {
            self.fences.extend(peers.into_iter().chain([node]).map(|owner| ((slice, owner), stage)));
        }
    }

    /// Counts the slices that an exchange has copied from `peer`, if the peer had reached the copying phase of `view`.
    pub fn exchanged(&mut self, peer: NodeId, view: View, exchanged: &Exchanged) {
        let (epoch, phase) = (view.epoch, Phase::Copying);
        if view.phase == Phase::Stable || exchanged.view < (View { epoch, phase }) {
            return;
        }
        self.follow(epoch);
        self.asked.insert(peer);
        if exchanged.state != RebuildState::Complete || !exchanged.knows_all {
            // The peer may have lost writes that it had acknowledged, or the peer has slices of a bucket that this node
            // does not know.
            return;
        }
        for slice in &exchanged.readable {
            let merged = self.merged.entry(*slice).or_default();
            *merged.entry(peer).or_default() |= exchanged.complete.contains_key(slice);
        }
    }

    /// Counts `node` as merged in the slices of which it is an old owner itself. Its store must be complete.
    pub fn count_own_records(&mut self, ring: &Ring, node: NodeId) {
        self.follow(ring.layout().view().epoch);
        self.asked.insert(node);
        let unfenced = self.unfenced(ring, node, node);
        for moved in gained(ring, node) {
            if moved.from.contains(&node) && !unfenced.contains(&moved.slice) {
                self.merged.entry(moved.slice).or_default().insert(node, true);
            }
        }
    }

    /// For operators: what must happen before an exchange with this peer counts; `None` if the exchange counts.
    pub fn waits_for(peer: NodeId, view: View, exchanged: &Exchanged) -> Option<String> {
        let (epoch, phase) = (view.epoch, Phase::Copying);
        if exchanged.state != RebuildState::Complete {
            return Some(format!("the rebuild of {peer}"));
        }
        let is_outdated = exchanged.view < View { epoch, phase } || !exchanged.knows_all;
        is_outdated.then(|| format!("gossip with {peer}"))
    }

    /// Notes that an exchange with a peer has failed.
    pub fn failed(&mut self, peer: NodeId, view: View) {
        if view.phase == Phase::Copying {
            self.follow(view.epoch);
            self.asked.insert(peer);
        }
    }

    /// Resets the progress if the epoch has changed.
    fn follow(&mut self, epoch: u64) {
        if self.epoch != epoch {
            self.epoch = epoch;
            self.merged.clear();
            self.asked.clear();
        }
    }

    /// The number of slices that a node gains in the open change and has not received yet.
    pub fn missing(&self, ring: &Ring, list: &MemberList, node: NodeId) -> usize {
        let is_open = self.epoch == ring.layout().view().epoch;
        gained(ring, node).filter(|moved| !is_open || !self.has_copied(moved, ring, list)).count()
    }

    /// Any n − w + 1 of the n old owners include an owner of each acknowledged write. Once every old owner is copied
    /// from or force-removed, the transfer is complete even if some records were corrupt: no other source is left.
    ///
    /// A write may have used a lower w, so each old owner is tried once. An old owner that is down blocks nothing.
    fn has_copied(&self, moved: &Move, ring: &Ring, list: &MemberList) -> bool {
        let merged = self.merged.get(&moved.slice);
        let merged = |owner: &NodeId| merged.and_then(|merged| merged.get(owner)).copied();
        // `Some(true)`: the owner could read all its records.
        let whole = moved.from.iter().filter(|owner| merged(owner) == Some(true));
        let w = ring.least_w(moved.slice, &moved.from, moved.from_n);
        let mut from = moved.from.iter();
        let all = from.all(|owner| list.is_lost(*owner) || merged(owner).is_some());
        let mut from = moved.from.iter();
        let all_asked = from.all(|owner| list.is_lost(*owner) || self.asked.contains(owner));
        all || all_asked && whole.count() + w > moved.from.len()
    }
}

/// The slices that a node gains in the open change, with their owners.
fn gained(ring: &Ring, node: NodeId) -> impl Iterator<Item = Move> {
    ring.moves().filter(move |moved| {
        let mut gaining = moved.gaining();
        gaining.any(|gaining| gaining == node)
    })
}

#[cfg(test)]
mod tests {
    use crate::keyspace::Keyspace;
    use crate::ring::layout::Metadata;
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use super::*;
    use crate::bucket::Bucket;
    use crate::gossip::membership::{self, MemberState};
    use crate::key::PartitionId;
    use crate::ring::layout::{Epoch, Layout, LayoutMember, LayoutState, Lineage, Revision};

    const SLICE: SliceId = SliceId { partition: PartitionId(0), keyspace: Keyspace(3) };

    /// Node 4 takes the place of node 1.
    fn ring() -> Ring {
        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        let former = Epoch::first((1..=3).map(member).collect(), 0);
        let epoch = Epoch {
            number: 2,
            after: Revision::default(),
            metadata: Metadata::default(),
            lineage: Lineage::default(),
            members: (1..=4).map(member).collect(),
            owners: vec![[4, 2, 3].map(NodeId).to_vec()],
            decommissioned: Vec::new(),
            candidates: Vec::new(),
            history: Vec::new(),
            growths: Vec::new(),
            keyspaces: Default::default(),
            staged_replication: Default::default(),
            fallbacks: Default::default(),
            former_holders: Default::default(),
        };
        let state = LayoutState { epoch, phase: Phase::Copying, former: Some(former) };
        Ring::new(Arc::new(Layout::new(state)), [Bucket::default_bucket(3)])
    }

    fn exchanged(phase: Phase, state: RebuildState, is_whole: bool) -> Exchanged {
        let complete = is_whole.then(|| (SLICE, Arc::default()));
        Exchanged {
            view: View { epoch: 2, phase },
            knows_all: true,
            state,
            readable: BTreeSet::from([SLICE]),
            complete: complete.into_iter().collect(),
            ..Exchanged::default()
        }
    }

    fn missing(exchanges: &[(u64, Exchanged)]) -> usize {
        missing_without(&[], exchanges)
    }

    fn missing_without(lost: &[u64], exchanges: &[(u64, Exchanged)]) -> usize {
        let mut list = MemberList::default();
        for node in lost {
            list.merge(membership::Member::new(NodeId(*node), MemberState::Removed));
        }
        let (mut rebalance, ring) = (Rebalance::default(), ring());
        let view = ring.layout().view();
        for (peer, exchanged) in exchanges {
            rebalance.exchanged(NodeId(*peer), view, exchanged);
        }
        for peer in 1..=3 {
            rebalance.failed(NodeId(peer), view);
        }
        rebalance.missing(&ring, &list, NodeId(4))
    }

    #[test]
    fn a_new_owner_must_copy_from_enough_old_owners_to_overlap_every_write_quorum() {
        let whole = || exchanged(Phase::Copying, RebuildState::Complete, true);
        assert_eq!(missing(&[]), 1);
        assert_eq!(missing(&[(1, whole())]), 1, "2 and 3 may have a write");
        assert_eq!(missing(&[(1, whole()), (3, whole())]), 0);
        assert_eq!(missing(&[(1, whole()), (4, whole())]), 1, "4 is no old owner");
        let part = || exchanged(Phase::Copying, RebuildState::Complete, false);
        assert_eq!(missing(&[(1, whole()), (3, part())]), 1);
        assert_eq!(missing(&[(1, whole()), (2, part()), (3, part())]), 0);
    }

    #[test]
    fn a_transfer_from_a_peer_in_an_earlier_phase_or_in_a_rebuild_does_not_count() {
        let early = exchanged(Phase::WritingBoth, RebuildState::Complete, true);
        let new = exchanged(Phase::Copying, RebuildState::Partial, true);
        let whole = exchanged(Phase::Copying, RebuildState::Complete, true);
        for other in [early, new] {
            assert_eq!(missing(&[(1, whole.clone()), (3, other)]), 1);
        }
    }

    #[test]
    fn a_rebalance_tries_every_old_owner_once_even_after_a_quorum() {
        let (mut rebalance, ring, list) = (Rebalance::default(), ring(), MemberList::default());
        for peer in [1, 3].map(NodeId) {
            let whole = exchanged(Phase::Copying, RebuildState::Complete, true);
            rebalance.exchanged(peer, ring.layout().view(), &whole);
        }
        let missing = rebalance.missing(&ring, &list, NodeId(4));
        assert_eq!(missing, 1, "2 may have a write with w = 1");
        rebalance.failed(NodeId(2), ring.layout().view());
        assert_eq!(rebalance.missing(&ring, &list, NodeId(4)), 0);
    }

    #[test]
    fn an_old_owner_needs_no_transfer() {
        let (rebalance, list) = (Rebalance::default(), MemberList::default());
        assert_eq!(rebalance.missing(&ring(), &list, NodeId(2)), 0);
    }

    #[test]
    fn a_rebalance_neither_waits_for_nor_counts_a_force_removed_owner() {
        let whole = || exchanged(Phase::Copying, RebuildState::Complete, true);
        assert_eq!(missing_without(&[1], &[(2, whole())]), 1, "3 may have a write");
        assert_eq!(missing_without(&[1, 3], &[(2, whole())]), 0);
    }
}
