//! Whether a store has every acknowledged write: the store state, and the rebuild that makes the store complete.
//!
//! ```text
//!   rebuilding ── no slice is missing: complete ──► unsaved ── the state is saved: end ──► replies to all reads
//!    ▲                                                │                                     │
//!    └──────────────────── a peer remembers more than the store has: check ◄────────────────┘
//! ```

use super::{Rebuild, SliceState, StoreState};
use crate::anti_entropy::gc::{CopyCheck, CopyError, Greeting};
use crate::anti_entropy::repair::Exchanged;
use crate::message::hello::RebuildState;
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::{Growth, LayoutState};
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
    /// Whether the store may be an old copy.
    pub copy_check: CopyCheck,
}

impl Completeness {
    /// `store_state` is the state on the node's disk.
    pub fn new(node: NodeId, store_state: StoreState, copy_check: CopyCheck) -> Self {
        let mut progress = Rebuild::new(node);
        if store_state.has_lost {
            progress.begin();
        }
        Self { node, is_rebuilding: !store_state.is_complete, store_state, progress, copy_check }
    }

    /// Whether the store started empty or was rolled back, and has not been saved as complete since.
    pub fn is_rebuilding(&self) -> bool {
        self.is_rebuilding
    }

    pub fn generation(&self) -> GenerationTag {
        self.copy_check.generation(self.store_state.generation)
    }

    /// Checks a peer's handshake. Call this before [`check`](Self::check), which records a rollback.
    pub fn meet(&mut self, layout: &LayoutState, peer: &Greeting) -> Result<(), CopyError> {
        self.copy_check.meet(&self.store_state, layout, peer)
    }

    /// Checks the last growth of a peer's layout, which may have changed since the handshake.
    pub fn check_growth(&mut self, layout: &LayoutState, growth: Option<&Growth>) -> Result<(), CopyError> {
        self.copy_check.check_growth(&self.store_state, layout, growth)
    }

    /// Notes the generation that a peer knows, and the state of that peer's store.
    pub fn hear_generation(&mut self, generation: Generation, state: RebuildState) {
        self.store_state.generation = self.store_state.generation.max(generation);
        self.copy_check.hear_generation(state);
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
        let owners = layout.readers_and_lost(slice.partition, slice.keyspace);
        let w = ring.least_w(slice, owners, layout.read_and_joint_n(slice.keyspace).0);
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
    use crate::message::hello::RebuildState;
    use crate::node::{IncarnationId, StoreId};
    use crate::ring::layout::{Layout, LayoutMember};

    const NODE: NodeId = NodeId(1);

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
        let copy_check = CopyCheck::new(NODE, &store_state(1), ring().layout().state(), [].into());
        let mut store = Completeness::new(NODE, store_state(1), copy_check);
        assert!(!store.complete(&ring()));
        merge_all(&mut store);
        store
    }

    fn find_loss(store: &mut Completeness) {
        assert!(store.check(store_state(2).age().unwrap()));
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
