//! The rebuild state of the store, shared by all code that serves reads or learns the state of the peers' stores.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::time::Duration;

use cartwheel::anti_entropy::gc::{CopyCheck, CopyError, Greeting};
use cartwheel::anti_entropy::repair::Exchanged;
use cartwheel::anti_entropy::transfer::{Completeness, SliceState, StoreState};
use cartwheel::background::Compaction;
use cartwheel::config::Config;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::gossip::membership::MemberList;
use cartwheel::key::BucketId;
use cartwheel::message::client::RebuildStatus;
use cartwheel::message::hello::RebuildState;
use cartwheel::node::{IncarnationId, NodeId, StoreId};
use cartwheel::ring::Ring;
use cartwheel::ring::layout::{Growth, LayoutState};
use cartwheel::store::{Family, SliceId, StoreAge, StoreError};
use cartwheel::version::{Generation, GenerationTag};

use super::{Locked, Runtime, Snapshot, read_metadata};

/// The interval between exchanges during a rebuild. The interval is short because reads are waiting, or because the
/// store must become complete before the other owners go down.
const REBUILD_PAUSE: Duration = Duration::from_millis(100);

/// The interval between exchanges while the rebuild waits only for owners that have never been up.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// Tracks whether the store may lack acknowledged writes.
pub struct StoreRebuild {
    node: NodeId,
    ring: Snapshot<Ring>,

    completeness: Arc<Locked<Completeness>>,
    /// A lock-free copy of the rebuild flag, for the shards to read. The copy is written only under the lock.
    is_rebuilding: AtomicBool,
    /// A lock-free copy of the generation of new origins.
    generation: AtomicU16,
    /// A lock-free copy of whether the node waits for a seed.
    awaits_seed: AtomicBool,
    /// Whether the store had a record at the start, or a record was queued since.
    has_records: AtomicBool,
}

impl StoreRebuild {
    /// Reads the store state, and records the start of this incarnation.
    pub fn open(
        config: &Config,
        (id, incarnation): (StoreId, IncarnationId),
        ring: &Snapshot<Ring>,
        runtime: &Runtime,
    ) -> Result<Self, StoreError> {
        let (store, key) = (&*runtime.store, StoreState::KEY);
        let store_state = read_metadata(store, key, "store state", StoreState::parse)?.unwrap_or_default();
        // The ring has only the configured layout so far.
        let layout = read_metadata(store, LayoutState::KEY, "layout", LayoutState::parse)?;
        let layout = layout.unwrap_or_else(|| ring.read().layout().state().clone());
        let node = config.node.id;
        let seeds = config.seeds().filter(|seed| *seed != config.public_client());
        let copy_check = CopyCheck::new(node, &store_state, &layout, seeds.map(str::to_owned).collect());
        let completeness = Completeness::new(node, store_state.started(id, incarnation), copy_check);
        // Tolerate a scan error: a damaged first SST file must not keep the node from starting.
        let first = store.scan(Family::Objects, &[], &[u8::MAX; 4], 1);
        let has_records = !first.is_ok_and(|first| first.is_empty());
        Ok(Self {
            node,
            ring: ring.clone(),

            is_rebuilding: AtomicBool::new(completeness.is_rebuilding()),
            generation: AtomicU16::new(completeness.generation().0),
            awaits_seed: AtomicBool::new(completeness.copy_check.awaits_seed()),
            has_records: AtomicBool::new(has_records),
            completeness: Arc::new(Locked::new(completeness)),
        })
    }

    /// Whether the store was empty or rolled back, and is not yet known to be complete.
    pub fn is_rebuilding(&self) -> bool {
        self.is_rebuilding.load(Ordering::Relaxed)
    }

    pub fn completeness(&self) -> Arc<Locked<Completeness>> {
        Arc::clone(&self.completeness)
    }

    /// The store's age for the next exchange. The store state must be saved before a peer learns this age.
    pub fn next_age(&self) -> Option<StoreAge> {
        self.completeness.lock().store_state.begin_exchange()
    }

    /// Whether the store is known to have lost writes.
    pub fn has_lost(&self) -> bool {
        self.completeness.lock().store_state.has_lost
    }

    /// Records the age of a peer's store. Returns whether the stored age changed.
    pub fn hear_age(&self, peer: NodeId, age: StoreAge) -> bool {
        self.completeness.lock().store_state.hear(peer, age)
    }

    /// The last known age of a peer's store.
    pub fn remembered(&self, peer: NodeId) -> Option<StoreAge> {
        self.completeness.lock().store_state.of(peer)
    }

    /// The last deleted bucket whose records this store has discarded.
    pub fn swept(&self) -> Option<BucketId> {
        self.completeness.lock().store_state.swept
    }

    pub fn set_swept(&self, swept: Option<BucketId>) {
        self.completeness.lock().store_state.swept = swept;
    }

    pub fn compaction(&self) -> Option<Compaction> {
        self.completeness.lock().store_state.compaction
    }

    pub fn set_compaction(&self, compaction: Compaction) {
        self.completeness.lock().store_state.compaction = Some(compaction);
    }

    pub fn released_epoch(&self) -> Option<u64> {
        self.completeness.lock().store_state.released_epoch
    }

    pub fn set_released_epoch(&self, epoch: u64) {
        self.completeness.lock().store_state.released_epoch = Some(epoch);
    }

    /// Starts a rebuild if the store was rolled back, judging by the store age that a peer remembers.
    fn check_age(&self, peer: NodeId, remembered: Option<StoreAge>) {
        let trusts = failpoints::is_planted(PlantedBug::TrustRestoredStore);
        let Some(remembered) = remembered.filter(|_| !trusts) else {
            return;
        };
        if self.change(|store| store.check(remembered)) {
            let message = "the store is new or an old copy: rebuilding it from the other owners";
            let StoreAge { store, start, .. } = remembered;
            tracing::warn!(%peer, remembered_store = %store, remembered_start = start, "{message}");
        }
    }

    /// Records that the store is no longer empty. Called when a record is queued, before a peer gets the record.
    pub fn note_queued(&self) {
        // All shards share the flag, so check it first to avoid repeated writes.
        if !self.has_records.load(Ordering::Relaxed) {
            self.has_records.store(true, Ordering::Relaxed);
        }
    }

    /// The rebuild state that this node reports to its peers.
    pub fn state(&self) -> RebuildState {
        if !self.is_rebuilding() {
            return RebuildState::Complete;
        }
        if self.has_records.load(Ordering::Relaxed) { RebuildState::Partial } else { RebuildState::Empty }
    }

    /// Notes what a peer tells in its handshake, before this node serves any read from that peer. After an error the
    /// store has learned nothing, and must not be connected to the peer.
    pub fn meet(&self, peer: NodeId, greeting: &Greeting) -> Result<(), CopyError> {
        self.change(|store| store.meet(self.ring.read().layout().state(), greeting))?;
        self.heard(peer, greeting.state, greeting.generation);
        self.check_age(peer, greeting.remembered);
        Ok(())
    }

    /// The last growth in this node's layout.
    pub fn last_growth(&self) -> Option<Growth> {
        self.ring.read().layout().state().last_growth()
    }

    /// Checks the last growth in the layout of a peer that is about to pull records.
    pub fn check_growth(&self, growth: Option<&Growth>) -> Result<(), CopyError> {
        self.completeness.lock().check_growth(self.ring.read().layout().state(), growth)
    }

    /// Whether the node is the only member of its layout, and has heard from none of its seeds.
    pub fn awaits_seed(&self) -> bool {
        self.awaits_seed.load(Ordering::Relaxed)
    }

    /// Notes that this node itself has replied at the address of a seed.
    pub fn note_own_seed(&self, address: &str) {
        self.change(|store| store.copy_check.note_own_seed(address));
    }

    /// Notes the state of a peer's store, and the generation that the peer knows.
    pub fn heard(&self, peer: NodeId, state: RebuildState, generation: Generation) {
        self.change(|store| {
            store.progress.heard(peer, state);
            store.hear_generation(generation, state);
        });
    }

    /// The generation of new origins.
    pub fn generation(&self) -> GenerationTag {
        GenerationTag(self.generation.load(Ordering::Relaxed))
    }

    /// The generation that this node reports to its peers.
    pub fn stored_generation(&self) -> Generation {
        self.completeness.lock().store_state.generation
    }

    /// Begins a generation. The peers learn it from their exchanges.
    pub fn begin_generation(&self, generation: Generation) {
        self.change(|store| store.store_state.generation = store.store_state.generation.max(generation));
    }

    /// Records the force-removed members, so that a rebuild does not wait for those members.
    pub fn note_removed(&self, list: &MemberList) {
        let nodes = list.iter().map(|member| member.node);
        self.completeness.lock().progress.removed = nodes.filter(|node| list.is_lost(*node)).collect();
    }

    pub fn exchanged(&self, peer: NodeId, exchanged: &Exchanged) {
        self.completeness.lock().exchanged(peer, exchanged);
    }

    /// Whether the store may lack an acknowledged write of a slice.
    pub fn lacks(&self, slice: SliceId) -> bool {
        self.is_rebuilding()
            && !failpoints::is_planted(PlantedBug::ReadBeforeRebuild)
            && self.state_of(&self.ring.read(), slice) == SliceState::Missing
    }

    fn state_of(&self, ring: &Ring, slice: SliceId) -> SliceState {
        self.completeness.lock().state_of(ring, slice)
    }

    /// The number of this node's slices in this state.
    pub fn count(&self, state: SliceState) -> usize {
        if !self.is_rebuilding() {
            return 0;
        }
        let ring = self.ring.current();
        ring.slices_of(self.node, self.node).into_iter().filter(|slice| self.state_of(&ring, *slice) == state).count()
    }

    /// The progress of the rebuild; `None` if the store is marked complete, or has no slices. Until the mark, a slice
    /// that is not missing may go missing again: a peer of a new cluster may reconnect with its first records.
    pub fn describe(&self) -> Option<RebuildStatus> {
        let slices = self.is_rebuilding().then(|| self.ring.current().slices_of(self.node, self.node).len())?;
        (slices > 0)
            .then(|| RebuildStatus { missing_slices: self.count(SliceState::Missing) as u64, slices: slices as u64 })
    }

    /// The longest delay until the next exchange; `None` unless the store is rebuilding.
    pub fn pause(&self) -> Option<Duration> {
        let waits = self.count(SliceState::First) > 0 && self.count(SliceState::Missing) == 0;
        let pause = if waits { FIRST_PAUSE } else { REBUILD_PAUSE };
        self.is_rebuilding().then_some(pause)
    }

    /// Whether the rebuild has copied all slices, so that the store can be marked complete.
    pub fn is_due(&self) -> bool {
        let states = [SliceState::Missing, SliceState::First];
        self.is_rebuilding() && states.into_iter().all(|state| self.count(state) == 0)
    }

    /// Marks the store complete, with effect once the store state is saved. Returns false if the rebuild is not
    /// finished: a handshake on another thread may restart the rebuild at any time.
    pub fn complete(&self) -> bool {
        self.change(|store| store.complete(&self.ring.current()))
    }

    /// Marks the store of a newly founded cluster complete, with effect once the store state is saved.
    pub fn found_cluster(&self) {
        self.change(|store| (store.store_state.is_complete, store.store_state.has_lost) = (true, false));
    }

    /// Records that the store has lost writes, although no peer has reported the loss yet.
    pub fn lose(&self) {
        self.change(|store| {
            store.store_state.lose();
            store.progress.begin();
        });
    }

    /// Ends the rebuild, after the store state was saved.
    pub fn end(&self) {
        self.change(Completeness::end);
    }

    fn change<T>(&self, change: impl FnOnce(&mut Completeness) -> T) -> T {
        let mut completeness = self.completeness.lock();
        let outcome = change(&mut completeness);
        self.is_rebuilding.store(completeness.is_rebuilding(), Ordering::Relaxed);
        self.generation.store(completeness.generation().0, Ordering::Relaxed);
        self.awaits_seed.store(completeness.copy_check.awaits_seed(), Ordering::Relaxed);
        outcome
    }
}
