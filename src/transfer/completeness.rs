//! Whether a store has every acknowledged write: the store state, and the rebuild that makes the store complete.
//!
//! ```text
//!   rebuilding ── no slice is missing: complete ──► unsaved ── the state is saved: end ──► replies to all reads
//!    ▲                                                │                                     │
//!    └──────────────────── a peer remembers more than the store has: check ◄────────────────┘
//! ```

use super::{Rebuild, SliceState, StoreState};
use crate::failpoints::{self, PlantedBug};
use crate::gc::closable_before;
use crate::message::hello::RebuildState;
use crate::node::NodeId;
use crate::repair::Exchanged;
use crate::ring::Ring;
use crate::store::{SliceId, StoreAge};
use crate::version::{Generation, GenerationTag};

/// The store state and the progress of the rebuild. When data loss is detected, both change together.
#[derive(Debug)]
pub struct Completeness {
    node: NodeId,
    /// The current store state, which may not be saved yet.
    pub store_state: StoreState,
    /// Which records of the other owners the rebuild has merged so far.
    pub progress: Rebuild,
    is_rebuilding: bool,
    /// Whether a complete store has reported its generation since the start. This store may be an old copy.
    has_heard_generation: bool,
    /// Whether the store was complete at the start, so that it has a generation of its own.
    began_complete: bool,
    /// The generation of a complete store at its start, until a peer that remembers the store finds no rollback.
    unverified: Option<Generation>,
    /// Whether the node was the only member of its layout at the start.
    was_single: bool,
}

/// A rolled-back store whose exchanges could discard acknowledged writes, on its own node or on the other owners.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the data directory of {node} is an outdated copy: it has generation {}{}, and a peer has generation {}. Keep the directory: if the other nodes have the data, rebuild {node} from an empty directory and salvage the copy, or else reidentify the copy (\"An outdated copy\" in OPERATIONS.md)",
    stored.0,
    if *was_single { " of a single-node cluster that has since got other members" } else { "" },
    current.0
)]
pub struct OutdatedStore {
    node: NodeId,
    stored: Generation,
    was_single: bool,
    current: Generation,
}

impl Completeness {
    /// `store_state` is the state on the node's disk, and `members` are those of the layout with which the node starts.
    pub fn new(node: NodeId, store_state: StoreState, members: &[NodeId]) -> Self {
        let mut progress = Rebuild::new(node);
        if store_state.has_lost {
            progress.begin();
        }
        let began_complete = store_state.is_complete;
        let unverified = began_complete.then_some(store_state.generation);
        Self {
            node,
            is_rebuilding: !began_complete,
            store_state,
            progress,
            has_heard_generation: false,
            began_complete,
            unverified,
            was_single: members == [node],
        }
    }

    /// Whether the store started empty or was rolled back, and has not been saved as complete since.
    pub fn is_rebuilding(&self) -> bool {
        self.is_rebuilding
    }

    /// The generation of new origins. Until a peer confirms it, the cluster may have closed the stored generation.
    pub fn generation(&self) -> GenerationTag {
        let stored = self.store_state.generation;
        if self.has_heard_generation || failpoints::is_planted(PlantedBug::TrustAStoredGeneration) {
            return stored.into();
        }
        if self.began_complete { stored.provisional() } else { GenerationTag::UNKNOWN }
    }

    /// Refuses an outdated store, given the generation that a peer knows and the age that the peer remembers of this
    /// store. Call this before [`check`](Self::check), which records the rollback.
    pub fn check_outdated(&mut self, current: Generation, remembered: Option<StoreAge>) -> Result<(), OutdatedStore> {
        let (Some(began_in), Some(remembered)) = (self.unverified, remembered) else {
            return Ok(());
        };
        if !self.store_state.clone().check(remembered) {
            self.unverified = None;
            return Ok(());
        }
        // A copy of a single-node cluster counts generations by itself. It may have written in any of them, and its
        // slice clocks may have closed the generations that the cluster still uses.
        let was_single = self.was_single;
        let first_written = if was_single { Generation(0) } else { began_in };
        let has_closed = was_single && closable_before(self.store_state.generation) > Generation(0);
        let may_be_closed = first_written.provisional().closes_with() < closable_before(current);
        if (has_closed || may_be_closed) && !failpoints::is_planted(PlantedBug::AdmitAnOutdatedStore) {
            return Err(OutdatedStore { node: self.node, stored: began_in, was_single, current });
        }
        Ok(())
    }

    /// Notes the generation that a peer knows, and the state of that peer's store.
    pub fn hear_generation(&mut self, generation: Generation, state: RebuildState) {
        self.store_state.generation = self.store_state.generation.max(generation);
        self.has_heard_generation |= state == RebuildState::Complete;
    }

    /// Checks the age that a peer remembers of this store. Returns whether the rebuild has to start over.
    pub fn check(&mut self, remembered: StoreAge) -> bool {
        let has_lost = self.store_state.check(remembered);
        if has_lost {
            self.progress.begin();
            self.is_rebuilding = true;
        }
        has_lost
    }

    /// Notes the end of an exchange.
    pub fn exchanged(&mut self, peer: NodeId, exchanged: &Exchanged) {
        if self.is_rebuilding {
            self.progress.exchanged(peer, exchanged);
        }
    }

    /// The state of a slice while the store is rebuilding.
    pub fn state_of(&self, ring: &Ring, slice: SliceId) -> SliceState {
        let layout = ring.layout();
        if self.store_state.is_behind(layout) {
            return SliceState::Missing;
        }
        let owners = layout.readers_and_lost(slice.partition, slice.n);
        let w = ring.least_w(slice, owners);
        self.progress.state(slice, owners, w, layout.lost())
    }

    /// Marks the store complete if all its slices are complete. If true is returned, the caller saves the store state.
    pub fn complete(&mut self, ring: &Ring) -> bool {
        let mut slices = ring.slices_of(self.node, self.node).into_iter();
        if !self.is_rebuilding || slices.any(|slice| self.state_of(ring, slice) != SliceState::Complete) {
            return false;
        }
        if self.store_state.has_lost {
            self.store_state.lost_vote_after = ring.layout().view().epoch;
        }
        (self.store_state.is_complete, self.store_state.has_lost) = (true, false);
        true
    }

    /// Notes that the store state is saved. The store keeps rebuilding if data loss was detected during the save.
    pub fn end(&mut self) {
        self.is_rebuilding = !self.store_state.is_complete;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::bucket::Bucket;
    use crate::layout::{Layout, LayoutMember};
    use crate::message::hello::RebuildState;
    use crate::node::{IncarnationId, StoreId};

    const NODE: NodeId = NodeId(1);
    const MEMBERS: [NodeId; 3] = [NODE, NodeId(2), NodeId(3)];

    fn ring() -> Ring {
        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        let layout = Layout::first((1..=3).map(member).collect(), 2);
        Ring::new(Arc::new(layout), [Bucket::default_bucket(3)])
    }

    fn store_state(store: u64) -> StoreState {
        StoreState::default().started(StoreId(store), IncarnationId(1))
    }

    fn merge_all(store: &mut Completeness) {
        let exchanged = Exchanged {
            readable: ring().slices_of(NODE, NODE).into_iter().collect(),
            includes_queued: true,
            state: RebuildState::Complete,
            ..Exchanged::default()
        };
        store.exchanged(NodeId(2), &exchanged);
        store.exchanged(NodeId(3), &exchanged);
    }

    /// A new store that has merged the records of both other owners.
    fn merged() -> Completeness {
        let mut store = Completeness::new(NODE, store_state(1), &MEMBERS);
        assert!(!store.complete(&ring()));
        merge_all(&mut store);
        store
    }

    fn find_loss(store: &mut Completeness) {
        assert!(store.check(store_state(2).age().unwrap()));
    }

    fn restarted_with(members: &[NodeId], generation: u16) -> Completeness {
        let mut store_state = store_state(1);
        (store_state.is_complete, store_state.generation) = (true, Generation(generation));
        Completeness::new(NODE, store_state, members)
    }

    fn restarted_in(generation: u16) -> Completeness {
        restarted_with(&MEMBERS, generation)
    }

    /// Whether the store is refused by a peer of this generation that remembers the store with this id.
    fn is_refused(store: &mut Completeness, current: u16, remembered: u64) -> bool {
        store.check_outdated(Generation(current), store_state(remembered).age()).is_err()
    }

    #[test]
    fn only_a_peer_with_a_complete_store_confirms_the_generation() {
        let unconfirmed = [(restarted_in(3), Generation(4).provisional()), (merged(), GenerationTag::UNKNOWN)];
        for (mut store, tag) in unconfirmed {
            store.hear_generation(Generation(4), RebuildState::Partial);
            store.complete(&ring());
            assert_eq!(store.generation(), tag);
            store.hear_generation(Generation(2), RebuildState::Complete);
            assert_eq!(store.generation(), Generation(4).into());
        }
    }

    #[test]
    fn a_store_is_outdated_only_if_it_was_rolled_back_by_ten_generations() {
        assert!(is_refused(&mut restarted_in(3), 13, 2));
        assert!(!is_refused(&mut restarted_in(3), 12, 2));
        assert!(!is_refused(&mut restarted_in(3), 13, 1));
        assert!(!is_refused(&mut merged(), 13, 2), "an empty store uses the unknown generation");
    }

    #[test]
    fn only_a_peer_that_remembers_the_store_ends_the_check_for_an_outdated_store() {
        let mut store = restarted_in(3);
        assert_eq!(store.check_outdated(Generation(13), None), Ok(()));
        store.hear_generation(Generation(13), RebuildState::Complete);
        assert!(is_refused(&mut store, 13, 2));
        assert!(!is_refused(&mut store, 13, 1) && !is_refused(&mut store, 13, 2));
    }

    #[test]
    fn a_copy_of_a_single_node_cluster_is_outdated_once_it_may_have_closed_a_generation() {
        let is_outdated = |(stored, current)| is_refused(&mut restarted_with(&[NODE], stored), current, 2);
        assert_eq!([(1, 0), (1, 9), (1, 10), (2, 0)].map(is_outdated), [false, false, true, true]);
        assert!(!is_refused(&mut restarted_with(&[NODE], 20), 20, 1));
    }

    #[test]
    fn a_rebuild_ends_only_when_the_store_state_is_saved() {
        let mut store = merged();
        assert!(store.complete(&ring()) && store.is_rebuilding());
        store.end();
        assert!(!store.is_rebuilding() && !store.complete(&ring()));
    }

    #[test]
    fn exchanges_from_before_a_detected_data_loss_do_not_complete_a_rebuild() {
        let mut store = merged();
        find_loss(&mut store);
        assert!(!store.complete(&ring()));
        merge_all(&mut store);
        assert!(store.complete(&ring()));
        assert_eq!(store.store_state.lost_vote_after, ring().layout().view().epoch);
    }

    #[test]
    fn data_loss_detected_while_the_store_state_is_saved_continues_the_rebuild() {
        let mut store = merged();
        assert!(store.complete(&ring()));
        find_loss(&mut store);
        store.end();
        assert!(store.is_rebuilding() && store.store_state.has_lost);
    }
}
