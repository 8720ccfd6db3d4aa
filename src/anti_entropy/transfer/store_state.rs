//! The store state: whether a store may lack acknowledged writes.
//!
//! ```text
//!   store, start 7, exchange 4 ── "my store has this age" ──► peer remembers 7.4
//!     the store is replaced by an old copy with the age 5.2
//!   store, start 6 ◄─ handshake: "your store had the age 7.4" ── peer          → it is rebuilt
//! ```
//!
//! A store that was restored from a backup can't detect the rollback by itself. Each store therefore saves its age
//! before telling a peer, and each peer saves the ages of other stores in its own store state.
//!
//! The age names each start. A single counter would not do, since a restored node that runs while its peers are down
//! would reach the old count again. Nor would slice clocks, which are reset when a record is lost.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::background::Compaction;
use crate::key::BucketId;
use crate::limits::STARTS_KEPT_MAX;
use crate::message::{DecodeError, decode_stored, encode_stored};
use crate::node::{IncarnationId, NodeId, StoreId};
use crate::ring::layout::Layout;
use crate::store::StoreAge;
use crate::version::Generation;

/// The saved state of a store. An empty store has no saved state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreState {
    /// Whether the store has every acknowledged write of its slices.
    pub is_complete: bool,
    /// Whether the store is known to have lost writes, which also proves that the cluster is not new.
    pub has_lost: bool,
    /// The epoch in which the store was rebuilt after data loss. The node may have lost its vote on the next layout.
    pub lost_vote_after: u64,
    /// The last deleted bucket whose records, and those of all buckets deleted before it, the store has discarded.
    pub swept: Option<BucketId>,
    /// The newest generation of origins that the node has heard of.
    pub generation: Generation,
    /// The last age that the store reached in each recent run of the node, with the current run last.
    starts: Vec<StoreAge>,
    /// Earlier stores of this node that peers have reported. Each report has caused a rebuild of this store.
    replaced: Vec<StoreId>,
    /// The last known age of each peer's store.
    peers: BTreeMap<NodeId, StoreAge>,
    /// In a large cluster: the newest epoch in which the store had no record of a preference list that the node has left.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub released_epoch: Option<u64>,
    /// The progress of the job `compaction`; `None` until the job has first run.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub compaction: Option<Compaction>,
}

impl StoreState {
    /// The key of the store state in the column family of node metadata.
    pub const KEY: &'static [u8] = b"store-mark";

    /// The key of the reason why no node may start with the store: the node was force-removed, or the store is outdated.
    pub const REFUSAL_KEY: &'static [u8] = b"declared-lost";

    pub fn to_bytes(&self) -> Bytes {
        encode_stored(self)
    }

    pub fn parse(bytes: &Bytes) -> Result<Self, DecodeError> {
        decode_stored(bytes)
    }

    #[must_use]
    pub fn started(mut self, store: StoreId, incarnation: IncarnationId) -> Self {
        let start = self.age().map_or(1, |age| age.start + 1);
        self.add(StoreAge { store, start, incarnation, exchanges: 0 });
        self
    }

    fn add(&mut self, start: StoreAge) {
        let dropped = (self.starts.len() + 1).saturating_sub(STARTS_KEPT_MAX);
        self.starts.drain(..dropped);
        self.starts.push(start);
    }

    pub fn age(&self) -> Option<StoreAge> {
        self.starts.last().copied()
    }

    /// Advances the store's age for an exchange, and returns the new age to send to the peer. `None` for an incomplete
    /// store: a backup of such a store already records that it may lack writes.
    pub fn begin_exchange(&mut self) -> Option<StoreAge> {
        let last = self.starts.last_mut().filter(|_| self.is_complete)?;
        last.exchanges += 1;
        Some(*last)
    }

    /// The last known age of a peer's store.
    pub fn of(&self, peer: NodeId) -> Option<StoreAge> {
        self.peers.get(&peer).copied()
    }

    #[must_use]
    pub fn without_peers(self) -> Self {
        Self { peers: BTreeMap::new(), ..self }
    }

    /// Notes the age of a peer's store. Returns whether the age has changed. A late request never lowers the age:
    /// otherwise the restore of a backup taken between the two ages would go undetected.
    pub fn hear(&mut self, peer: NodeId, age: StoreAge) -> bool {
        let is_late = self.of(peer).is_some_and(|known| age.is_before(known));
        !is_late && self.peers.insert(peer, age) != Some(age)
    }

    /// Checks the age that a peer remembers of this node's store. Returns whether the store has lost writes since that
    /// age, because the store started empty or was replaced by an older copy.
    pub fn check(&mut self, remembered: StoreAge) -> bool {
        let Some(now) = self.age() else {
            return false;
        };
        if remembered.store != now.store {
            return self.check_other(remembered.store);
        }
        let mut starts = self.starts.iter();
        let is_known = match starts.find(|start| start.start == remembered.start) {
            Some(start) => {
                let is_same = start.incarnation == remembered.incarnation;
                is_same && start.exchanges >= remembered.exchanges
            }
            // A start before the oldest kept one is trusted. Any other unknown start shows a rollback.
            None => self.starts[0].start > remembered.start,
        };
        if is_known {
            return false;
        }
        // Earlier ages, which other peers may remember, must not restart the rebuild.
        self.starts.clear();
        self.add(StoreAge { start: remembered.start.max(now.start) + 1, exchanges: 0, ..now });
        self.lose();
        true
    }

    /// Handles a peer that remembers a different store for this node. An unknown store may be newer than this store,
    /// which then counts as having lost writes. Returns whether that loss is newly detected.
    fn check_other(&mut self, store: StoreId) -> bool {
        // The peer remembers the store of another node, which had this node's address before.
        if self.peers.values().any(|age| age.store == store) {
            return false;
        }
        let is_earlier = self.replaced.contains(&store);
        if !is_earlier {
            let dropped = (self.replaced.len() + 1).saturating_sub(STARTS_KEPT_MAX);
            self.replaced.drain(..dropped);
            self.replaced.push(store);
        }
        let is_rebuilt = self.is_complete && is_earlier;
        let is_news = !is_rebuilt && !self.has_lost;
        if is_news {
            self.lose();
        }
        is_news
    }

    /// Whether `layout` is only the configured single-member epoch 1, though a peer has proved that this node lost the
    /// store of a larger cluster. In a later epoch, a single member may really be the only survivor.
    pub fn is_behind(&self, layout: &Layout) -> bool {
        self.has_lost && layout.members().len() == 1 && layout.view().epoch == 1
    }

    /// Notes that the store is known to have lost writes, and must be rebuilt.
    pub fn lose(&mut self) {
        (self.is_complete, self.has_lost) = (false, true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::layout::LayoutMember;

    fn started(store_state: StoreState, incarnation: u64) -> StoreState {
        store_state.started(StoreId(1), IncarnationId(incarnation))
    }

    /// A complete store after a start and so many comparisons, and the age that its peers remember.
    fn grown(store_state: StoreState, incarnation: u64, exchanges: u64) -> (StoreState, StoreAge) {
        let mut store_state = started(store_state, incarnation);
        store_state.is_complete = true;
        (0..exchanges).for_each(|_| _ = store_state.begin_exchange());
        let age = store_state.age().unwrap();
        (store_state, age)
    }

    #[test]
    fn reconnects_and_restarts_trigger_no_rebuild() {
        let (mut store_state, age) = grown(StoreState::default(), 1, 5);
        assert!(!store_state.check(age), "a new connection");
        let mut restarted = started(store_state, 2);
        assert!(!restarted.check(age));
        let many = (3..200).fold(restarted, started);
        assert!(!many.clone().check(age), "long ago");
        assert_eq!(many.starts.len(), STARTS_KEPT_MAX);
    }

    #[test]
    fn a_store_restored_from_an_old_snapshot_is_detected_however_long_it_runs() {
        let (copy, _) = grown(StoreState::default(), 1, 5);
        let (older, same_start) = grown(StoreState::default(), 1, 9);
        let (_, later_start) = grown(older, 2, 1);
        for remembered in [same_start, later_start] {
            let (mut restored, _) = grown(copy.clone(), 3, 1000);
            assert!(restored.check(remembered), "{remembered:?}");
            assert!(!restored.is_complete && restored.has_lost);
            assert_eq!(restored.begin_exchange(), None);
            assert!(!restored.check(same_start), "it is known by then");
        }
    }

    #[test]
    fn a_wiped_store_learns_of_its_data_loss_from_a_peer() {
        let (_, remembered) = grown(StoreState::default(), 1, 5);
        let mut new = StoreState::default().started(StoreId(2), IncarnationId(2));
        assert!(new.check(remembered) && new.has_lost);
        assert!(!new.check(remembered), "it is known by then");
        (new.is_complete, new.has_lost) = (true, false);
        assert!(!new.check(remembered), "a peer that was away");
    }

    #[test]
    fn an_old_snapshot_of_a_replaced_store_is_rebuilt_once() {
        let (mut copy, age) = grown(StoreState::default(), 1, 5);
        let store = StoreId(2);
        let successor = StoreAge { store, ..age };
        assert!(copy.check(successor) && !copy.is_complete);
        (copy.is_complete, copy.has_lost) = (true, false);
        assert!(!copy.check(successor));
    }

    #[test]
    fn a_wiped_store_that_started_alone_rebuilds_once_a_peer_reports_its_old_age() {
        let (_, remembered) = grown(StoreState::default(), 1, 5);
        let mut alone = StoreState::default().started(StoreId(2), IncarnationId(2));
        alone.is_complete = true;
        assert!(alone.check(remembered));
        assert!(!alone.is_complete && alone.has_lost);
        assert!(!alone.check(remembered), "it is known by then");
        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        let layout = |members| Layout::first((1..=members).map(member).collect(), 0);
        assert!(alone.is_behind(&layout(1)) && !alone.is_behind(&layout(2)));
        let mut later = layout(1).state().clone();
        later.epoch.number = 1_000_002;
        assert!(!alone.is_behind(&Layout::new(later)), "the other is lost");
    }

    #[test]
    fn a_late_request_does_not_roll_back_the_known_store_age_of_a_peer() {
        let (mut store_state, peer) = (StoreState::default(), NodeId(2));
        let (_, early) = grown(StoreState::default(), 1, 5);
        let (store, later) = grown(StoreState::default(), 1, 9);
        let (_, restarted) = grown(store, 2, 1);
        assert!(store_state.hear(peer, later) && !store_state.hear(peer, early));
        assert!(store_state.hear(peer, restarted) && !store_state.hear(peer, later));
        assert_eq!(store_state.of(peer), Some(restarted));
        let store = StoreId(2);
        assert!(store_state.hear(peer, StoreAge { store, ..early }), "a new disk");
    }

    #[test]
    fn a_handshake_that_is_meant_for_another_node_begins_no_rebuild() {
        let (mut store_state, age) = grown(StoreState::default(), 1, 5);
        let store = StoreId(2);
        let of_peer = StoreAge { store, ..age };
        store_state.hear(NodeId(2), of_peer);
        assert!(!store_state.check(of_peer) && store_state.is_complete);
    }

    #[test]
    fn the_store_state_round_trips_with_the_store_ages_of_peers() {
        let (mut store_state, age) = grown(StoreState::default(), 1, 5);
        assert!(store_state.hear(NodeId(2), age));
        assert!(!store_state.hear(NodeId(2), age));
        assert_eq!(store_state.of(NodeId(2)), Some(age));
        assert_eq!(StoreState::parse(&store_state.to_bytes()), Ok(store_state));
    }
}
