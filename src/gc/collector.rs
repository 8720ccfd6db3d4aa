//! The tombstone GC of one node: which exchanges count, when GC starts over, and the result of a round.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{GcRounds, OriginClosing, SliceClocks};
use crate::layout::View;
use crate::membership::MemberList;
use crate::node::NodeId;
use crate::repair::Exchanged;
use crate::ring::Ring;
use crate::time::Moment;
use crate::version::Origin;

/// The most awaited origins that are kept between two rounds. A later pass of the scrub finds the rest again.
const AWAITED_ORIGINS_MAX: usize = 256;

#[derive(Debug)]
pub struct Collector {
    node: NodeId,
    grace: Duration,
    /// The view and the peers for which the rounds are valid.
    following: Option<(View, Vec<NodeId>)>,
    pub rounds: GcRounds,
    closing: OriginClosing,
    awaited: BTreeSet<Origin>,
}

/// The result of a complete round.
#[derive(Debug)]
pub struct GcRound {
    /// Tombstones at or below it can be purged.
    pub watermark: SliceClocks,
    /// Clocks that cover all dots of the origins that are closed now.
    pub closed: SliceClocks,
    /// The origins of this node's shards: `closed` is valid only while they stay the same.
    pub own_origins: Vec<Origin>,
}

impl Collector {
    /// `grace` is the maximum write age, our `gc_grace`.
    pub fn new(node: NodeId, grace: Duration) -> Self {
        Self {
            node,
            grace,
            following: None,
            rounds: GcRounds::new(grace, []),
            closing: OriginClosing::default(),
            awaited: BTreeSet::new(),
        }
    }

    /// Starts over in each phase of a layout change, since other nodes may own the slices. Returns true if GC has
    /// started over: the watermark is then invalid.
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

    /// Notes origins whose closing would let records be purged or pruned.
    pub fn await_origins(&mut self, origins: BTreeSet<Origin>) {
        let free = AWAITED_ORIGINS_MAX.saturating_sub(self.awaited.len());
        self.awaited.extend(origins.into_iter().take(free));
    }

    /// Takes an exchange, which must have begun after the previous one had ended. Call [`follow`](Self::follow) first.
    pub fn exchanged(
        &mut self,
        ring: &Ring,
        peer: NodeId,
        began: Moment,
        exchanged: Exchanged,
    ) -> Option<GcRound> {
        // A peer with another layout does not know which slices this node needs.
        if exchanged.view != ring.layout().view() {
            return None;
        }
        self.closing.exchanged(&exchanged);
        let own_origins = exchanged.own_origins.clone();
        let others = |slice| ring.other_owners(slice, self.node);
        let watermark = self.rounds.exchanged(peer, began, exchanged, &others)?;
        let awaited = std::mem::take(&mut self.awaited);
        Some(GcRound {
            closed: self.closing.round_ended(&watermark, &awaited),
            watermark,
            own_origins,
        })
    }
}
