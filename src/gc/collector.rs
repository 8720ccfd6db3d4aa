//! Tombstone GC on one node: which exchanges advance a GC round, when GC starts over, and the result of a round.

use std::collections::BTreeSet;
use std::time::Duration;

use super::generations::next_if_full;
use super::{GcRounds, OriginClosing, SliceClocks};
use crate::layout::View;
use crate::membership::MemberList;
use crate::node::NodeId;
use crate::repair::Exchanged;
use crate::ring::Ring;
use crate::time::Moment;
use crate::version::{Generation, Origin};

/// The most origins that are queued for closing between two GC rounds. A later scrub pass finds the others again.
const AWAITED_ORIGINS_MAX: usize = 256;

#[derive(Debug)]
pub struct Collector {
    node: NodeId,
    grace: Duration,
    generation_origins: u16,
    /// The layout view and the peers for which the GC rounds are valid.
    following: Option<(View, Vec<NodeId>)>,
    pub rounds: GcRounds,
    closing: OriginClosing,
    awaited: BTreeSet<Origin>,
}

/// The result of a complete round.
#[derive(Debug)]
pub struct GcRound {
    /// The new GC watermark: tombstones at or below the watermark can be purged.
    pub watermark: SliceClocks,
    /// Clocks that cover all dots of the origins that are closed now.
    pub closed: SliceClocks,
    /// The origins of this node's shards. `closed` is valid only while their nonces stay the same.
    pub own_origins: Vec<Origin>,
    /// The oldest generation that is open in any slice of this node.
    pub oldest_open: Generation,
    /// The generation that the cluster should begin, if the current generation is full.
    pub next_generation: Option<Generation>,
}

impl Collector {
    /// `grace` is the maximum write age, our `gc_grace`. `generation_origins` origins for each owner of a slice fill a
    /// generation.
    pub fn new(node: NodeId, grace: Duration, generation_origins: u16) -> Self {
        Self {
            node,
            grace,
            generation_origins,
            following: None,
            rounds: GcRounds::new(grace, []),
            closing: OriginClosing::default(),
            awaited: BTreeSet::new(),
        }
    }

    /// Restarts tombstone GC in each phase of a layout change, since the slices may have other owners. Returns true
    /// after a restart, which invalidates the GC watermark.
    pub fn follow(&mut self, ring: &Ring, list: &MemberList) -> bool {
        let peers = ring.exchange_peers(self.node, list);
        let following = Some((ring.layout().view(), peers.clone()));
        let has_changed = self.following != following;
        if has_changed {
            self.following = following;
            self.rounds = GcRounds::new(self.grace, peers);
            self.closing = OriginClosing::default();
        }
        has_changed
    }

    /// Notes origins that must be closed before some records can be purged or pruned.
    pub fn await_origins(&mut self, origins: BTreeSet<Origin>) {
        let free = AWAITED_ORIGINS_MAX.saturating_sub(self.awaited.len());
        self.awaited.extend(origins.into_iter().take(free));
    }

    /// Notes a finished exchange, which must not overlap the previous exchange. Call [`follow`](Self::follow) first.
    pub fn exchanged(&mut self, ring: &Ring, peer: NodeId, began: Moment, exchanged: Exchanged) -> Option<GcRound> {
        // A peer with another layout does not know which slices this node needs.
        if exchanged.view != ring.layout().view() {
            return None;
        }
        self.closing.exchanged(&exchanged);
        let own_origins = exchanged.own_origins.clone();
        let oldest_open = exchanged.own.values().map(|clock| clock.oldest_open()).min().unwrap_or_default();
        let others = |slice| ring.other_owners(slice, self.node);
        let watermark = self.rounds.exchanged(peer, began, exchanged, &others)?;
        let awaited = std::mem::take(&mut self.awaited);
        let closed = self.closing.round_ended(&watermark, &awaited);
        let current = own_origins.iter().map(|origin| origin.tag().drawn_in()).max();
        let next_generation =
            current.and_then(|current| next_if_full(current, &watermark, self.generation_origins, ring.layout()));
        Some(GcRound { watermark, closed, own_origins, oldest_open, next_generation })
    }
}
