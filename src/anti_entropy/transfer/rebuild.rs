//! The rebuild of a store that has lost data (REPLICATION.md, "Get" and "Slice clocks and GC").
//!
//! ```text
//!   empty store ── some owner has data ───────────► merge the records of enough owners ──► reply to reads
//!               └─ all that are up are rebuilding ► merge their records: a new cluster, which replies at once
//! ```
//!
//! An acknowledged write is on w owners. If an empty store replied "not found", a read quorum could consist of that
//! store and the owners that missed the write. A rebuilding store therefore serves no read of a slice until it has
//! merged the records of enough owners that one of them must have the write.

use std::collections::{BTreeMap, BTreeSet};

use crate::anti_entropy::repair::Exchanged;
use crate::message::hello::RebuildState;
use crate::node::NodeId;
use crate::store::SliceId;

/// The progress of a rebuild: which records of the other owners the store has merged.
#[derive(Clone, Debug)]
pub struct Rebuild {
    node: NodeId,
    /// Whether the store is known to have lost writes. If not, the store may be empty because the cluster is new.
    has_lost: bool,
    /// By peer, whether its store was rebuilding when it last connected.
    peers: BTreeMap<NodeId, bool>,
    /// The peers that had no records when they connected.
    empty: BTreeSet<NodeId>,
    /// The force-removed peers. The layout shows a removal only after a commit, which may be waiting for this rebuild.
    pub removed: BTreeSet<NodeId>,
    /// By slice, the peers whose records are merged, and whether each peer's store was complete and fully readable.
    merged: BTreeMap<SliceId, BTreeMap<NodeId, bool>>,
}

/// The state of a slice in a rebuilding store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SliceState {
    /// The slice may lack an acknowledged write.
    Missing,
    /// The slice has the records of all owners that were ever up, but these owners may be rebuilding too.
    First,
    /// The slice has every acknowledged write.
    Complete,
}

impl Rebuild {
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            has_lost: false,
            peers: BTreeMap::new(),
            empty: BTreeSet::new(),
            removed: BTreeSet::new(),
            merged: BTreeMap::new(),
        }
    }

    /// Restarts the rebuild, since the store is known to have lost data.
    pub fn begin(&mut self) {
        self.has_lost = true;
        self.merged.clear();
    }

    pub fn heard(&mut self, peer: NodeId, state: RebuildState) {
        self.peers.insert(peer, state != RebuildState::Complete);
        match state {
            RebuildState::Empty => _ = self.empty.insert(peer),
            RebuildState::Partial | RebuildState::Complete => _ = self.empty.remove(&peer),
        }
    }

    /// Counts the slices that an exchange has merged, but only if the peer stored its queued writes first. An exchange
    /// from before the data loss was detected may have missed such a write.
    pub fn exchanged(&mut self, peer: NodeId, exchanged: &Exchanged) {
        if !exchanged.includes_queued {
            return;
        }
        // A peer that was rebuilding may become complete later, with records that this exchange did not get.
        let was_complete = exchanged.state == RebuildState::Complete;
        for slice in &exchanged.readable {
            let were_all = was_complete && exchanged.complete.contains_key(slice);
            self.merged(*slice, peer, were_all);
        }
    }

    /// Notes that a peer's readable records of a slice are merged. `were_all` says that the peer had no other records.
    fn merged(&mut self, slice: SliceId, peer: NodeId, were_all: bool) {
        let merged = self.merged.entry(slice).or_default();
        *merged.entry(peer).or_default() |= were_all;
    }

    /// The rebuild state of a slice with these owners, where each acknowledged write is on `w` owners.
    ///
    /// Any n − w + 1 of the n owners include an owner of each acknowledged write. A rebuilding owner does not count,
    /// since it may have lost the write. Once every other owner is copied from or force-removed, the slice is complete
    /// even if some records were corrupt: no other source is left.
    pub fn state(&self, slice: SliceId, owners: &[NodeId], w: usize, lost: &BTreeSet<NodeId>) -> SliceState {
        let merged = self.merged.get(&slice);
        // `Some(true)`: all of the owner's records are merged. `Some(false)`: the owner may have had more.
        let merged = |owner: &NodeId| {
            if self.empty.contains(owner) { Some(true) } else { merged.and_then(|merged| merged.get(owner)).copied() }
        };
        let others = || owners.iter().filter(|owner| **owner != self.node);
        // Whether the owner was rebuilding when it last connected; `None` if it has never connected.
        let is_new = |owner: &NodeId| self.peers.get(owner).copied();
        let whole = others().filter(|owner| merged(owner) == Some(true) && is_new(owner) == Some(false));
        let lost_at_most = w.saturating_sub(1);
        let is_lost = |owner| lost.contains(owner) || self.removed.contains(owner);
        let all = others().all(|owner| is_lost(owner) || merged(owner).is_some());
        if !owners.contains(&self.node) || all || whole.count() + lost_at_most >= owners.len() {
            return SliceState::Complete;
        }
        // The cluster looks new if at least w owners, this one included, are rebuilding, and no loss is known.
        let new = others().filter(|owner| is_new(owner) == Some(true)).count();
        let all_known = others().all(|owner| merged(owner).is_some() || is_new(owner).is_none());
        if new + 1 > lost_at_most && new > 0 && all_known && !self.has_lost {
            SliceState::First
        } else {
            SliceState::Missing
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::PartitionId;
    use crate::keyspace::Keyspace;

    const SLICE: SliceId = SliceId { partition: PartitionId(1), keyspace: Keyspace(3) };

    const OWNERS: [NodeId; 5] = [NodeId(1), NodeId(2), NodeId(3), NodeId(4), NodeId(5)];

    /// The store of node 1, after it has heard of these nodes and merged their records.
    fn rebuild(heard: &[(u64, RebuildState)], merged: &[u64]) -> Rebuild {
        let mut rebuild = Rebuild::new(NodeId(1));
        let heard = heard.iter();
        heard.for_each(|(peer, state)| rebuild.heard(NodeId(*peer), *state));
        let merged = merged.iter();
        merged.for_each(|peer| rebuild.merged(SLICE, NodeId(*peer), true));
        rebuild
    }

    fn state(n: usize, w: usize, heard: &[(u64, RebuildState)], merged: &[u64]) -> SliceState {
        state_of(&rebuild(heard, merged), &OWNERS[..n], w)
    }

    fn state_of(rebuild: &Rebuild, owners: &[NodeId], w: usize) -> SliceState {
        rebuild.state(SLICE, owners, w, &BTreeSet::new())
    }

    /// Else no new owner could copy from it, and the change would never end.
    #[test]
    fn a_rebuild_does_not_wait_for_force_removed_owners() {
        let mut rebuild = rebuild(&[(2, RebuildState::Complete)], &[]);
        rebuild.begin();
        let lost = BTreeSet::from([NodeId(2)]);
        let state = |owners| rebuild.state(SLICE, &OWNERS[..owners], 2, &lost);
        assert_eq!(state(2), SliceState::Complete);
        assert_eq!(state(3), SliceState::Missing, "3 may have a write");
    }

    #[test]
    fn a_rebuild_must_copy_from_enough_owners_to_overlap_every_write_quorum() {
        let (old, new) = (RebuildState::Complete, RebuildState::Partial);
        let (missing, complete) = (SliceState::Missing, SliceState::Complete);
        assert_eq!(state(3, 2, &[], &[]), missing, "it knows of nobody");
        assert_eq!(state(3, 2, &[(2, old)], &[2]), missing, "2 may have missed it");
        assert_eq!(state(3, 2, &[(2, old), (3, old)], &[2, 3]), complete);
        let four = [(2, old), (3, old), (4, old)];
        assert_eq!(state(4, 2, &four, &[2, 3]), missing, "w is no majority");
        assert_eq!(state(4, 3, &four, &[2, 3]), complete);
        let five = [(2, new), (3, old), (4, old), (5, old)];
        assert_eq!(state(5, 3, &five, &[2, 3, 4]), missing, "2 has lost it, too");
        assert_eq!(state(5, 3, &five, &[3, 4, 5]), complete);
    }

    #[test]
    fn a_new_cluster_serves_reads_before_all_its_nodes_have_started() {
        let (old, new) = (RebuildState::Complete, RebuildState::Partial);
        assert_eq!(state(3, 2, &[(2, new)], &[]), SliceState::Missing);
        assert_eq!(state(3, 2, &[(2, new)], &[2]), SliceState::First);
        let empty = (2, RebuildState::Empty);
        assert_eq!(state(3, 2, &[empty], &[]), SliceState::First);
        let both = [empty, (3, RebuildState::Empty)];
        assert_eq!(state(3, 2, &both, &[]), SliceState::Complete);
        let data = [(2, new), (3, old)];
        assert_eq!(state(3, 2, &data, &[2]), SliceState::Missing, "3 has data");
        assert_eq!(state(3, 2, &data, &[3]), SliceState::Missing, "2 may have some");
        assert_eq!(state(3, 2, &data, &[2, 3]), SliceState::Complete);
    }

    #[test]
    fn a_rebuild_after_data_loss_does_not_assume_a_new_cluster() {
        let heard = [(2, RebuildState::Partial)];
        let mut rebuild = rebuild(&heard, &[]);
        rebuild.begin();
        rebuild.merged(SLICE, NodeId(2), true);
        assert_eq!(state_of(&rebuild, &OWNERS[..3], 2), SliceState::Missing);
    }

    #[test]
    fn a_sole_owner_and_a_fallback_need_no_rebuild() {
        assert_eq!(state(1, 1, &[], &[]), SliceState::Complete);
        let fallback = state_of(&Rebuild::new(NodeId(1)), &OWNERS[1..], 2);
        assert_eq!(fallback, SliceState::Complete);
    }

    /// Else its repair would wait for this store, and this store for the repair.
    #[test]
    fn a_corrupt_record_does_not_block_a_rebuild_once_all_owners_are_merged() {
        let mut rebuild = rebuild(&[(2, RebuildState::Complete), (3, RebuildState::Complete)], &[3]);
        rebuild.merged(SLICE, NodeId(2), false);
        assert_eq!(state_of(&rebuild, &OWNERS[..3], 2), SliceState::Complete);
        assert_eq!(state_of(&rebuild, &OWNERS[..4], 3), SliceState::Missing);
    }

    #[test]
    fn a_rebuild_counts_an_exchange_only_if_it_includes_the_queued_records() {
        let mut rebuild = rebuild(&[(2, RebuildState::Complete)], &[]);
        for (includes_queued, state) in [(false, SliceState::Missing), (true, SliceState::Complete)] {
            let exchanged = Exchanged { readable: [SLICE].into(), includes_queued, ..Exchanged::default() };
            rebuild.exchanged(NodeId(2), &exchanged);
            assert_eq!(state_of(&rebuild, &OWNERS[..2], 2), state);
        }
    }

    /// A write may be on 1, 2 and 5, of which the first two have lost their disks.
    #[test]
    fn a_rebuild_copies_again_from_a_peer_that_was_itself_rebuilding() {
        let old = RebuildState::Complete;
        let mut rebuild = rebuild(&[(2, old), (3, old), (4, old)], &[3, 4]);
        for (state, expected) in [(RebuildState::Partial, SliceState::Missing), (old, SliceState::Complete)] {
            let exchanged = Exchanged {
                readable: [SLICE].into(),
                complete: [(SLICE, Default::default())].into(),
                includes_queued: true,
                state,
                ..Exchanged::default()
            };
            rebuild.exchanged(NodeId(2), &exchanged);
            assert_eq!(state_of(&rebuild, &OWNERS, 3), expected);
        }
    }
}
