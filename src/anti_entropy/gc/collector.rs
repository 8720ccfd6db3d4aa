//! Tombstone GC on one node: which exchanges advance the GC rounds, when a slice starts over, and the GC watermark.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::generations::{closable_before, next_if_full};
use super::origins::OriginClosing;
use super::tombstones::{GcRounds, SlicePeers};
use super::watermark::SliceClocks;
use crate::anti_entropy::repair::Exchanged;
use crate::gossip::membership::MemberList;
use crate::keyspace::Keyspace;
use crate::node::NodeId;
use crate::ring::Ring;
use crate::ring::layout::View;
use crate::store::SliceId;
use crate::time::Moment;
use crate::version::{Generation, Origin};

#[derive(Debug)]
pub struct Collector {
    node: NodeId,
    generation_origins: u16,
    /// What the slices and their holders were last computed from.
    following: Option<Following>,
    is_large: bool,
    pub rounds: GcRounds,
    closing: OriginClosing,
    watermark: SliceClocks,
}

#[derive(Debug, PartialEq, Eq)]
struct Following {
    view: View,
    keyspaces: BTreeSet<Keyspace>,
    /// The former holders and the decommissioned nodes that may still have records.
    undrained: Vec<NodeId>,
}

/// The result of an exchange that has ended the GC rounds of some slices, and so has changed the GC watermark.
#[derive(Debug)]
pub struct GcRound {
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
            generation_origins,
            following: None,
            is_large: false,
            rounds: GcRounds::new(grace),
            closing: OriginClosing::default(),
            watermark: SliceClocks::new(),
        }
    }

    /// Tombstones at or below the GC watermark can be purged.
    pub fn watermark(&self) -> &SliceClocks {
        &self.watermark
    }

    /// Updates this node's slices and their holders from the layout. A slice that moves restarts its GC round in each
    /// phase of the layout change. Returns true if the GC watermark may have changed.
    pub fn follow(&mut self, ring: &Ring, list: &MemberList) -> bool {
        let view = ring.layout().view();
        let former_holders = ring.former_holders(list).map(|former| former.node);
        let undrained = former_holders.chain(ring.decommissioned(list).map(|former| former.node)).collect();
        let following = Some(Following { view, keyspaces: ring.keyspaces(), undrained });
        if self.following == following {
            return false;
        }
        self.following = following;
        if self.is_large != ring.layout().is_large() {
            self.is_large = ring.layout().is_large();
            self.closing = OriginClosing::default();
        }
        let moving = BTreeSet::from_iter(ring.moves().map(|moved| moved.slice));
        let mut slices = BTreeMap::new();
        for (slice, holders) in ring.holders_beside(self.node, list) {
            let owners = BTreeSet::from_iter(ring.other_owners(slice, self.node));
            slices.insert(slice, SlicePeers { owners, holders, moves_in: moving.contains(&slice).then_some(view) });
        }
        let void = self.rounds.follow(slices);
        self.closing.forget(&void);
        self.watermark.retain(|slice, _| !void.contains(slice));
        true
    }

    /// Notes the origins that must be closed before some records of these slices can be purged or pruned.
    ///
    /// A small cluster closes an origin in all slices, so that their clocks stay equal and are sent only once. A large
    /// cluster must not: the rounds of another slice may never ask the origin's node, which may still use the origin,
    /// and may gain that slice later.
    pub fn await_origins(&mut self, awaited: BTreeSet<(SliceId, Origin)>) {
        if self.is_large {
            for (slice, origin) in awaited {
                self.closing.await_origins(slice, &BTreeSet::from([origin]));
            }
        } else if !awaited.is_empty() {
            let origins = BTreeSet::from_iter(awaited.into_iter().map(|(_, origin)| origin));
            for slice in self.rounds.slices() {
                self.closing.await_origins(slice, &origins);
            }
        }
    }

    /// Advances the GC rounds by a finished exchange, which must not overlap the previous one. Returns `None` if no
    /// round has ended. Call [`follow`](Self::follow) first.
    pub fn exchanged(
        &mut self,
        (ring, list): (&Ring, &MemberList),
        peer: NodeId,
        began: Moment,
        exchanged: Exchanged,
    ) -> Option<GcRound> {
        // A peer with another layout does not know which slices this node needs, or knows of other holders.
        if exchanged.view != ring.layout().view() {
            return None;
        }
        self.closing.exchanged(&exchanged);
        for load in ring.leases().loads.values() {
            self.closing.keep_open(load.origin);
        }
        let own_origins = exchanged.own_origins.clone();
        let oldest_open = exchanged.own.values().map(|clock| clock.oldest_open()).min().unwrap_or_default();
        let ended = self.rounds.exchanged(peer, began, exchanged);
        if ended.passed.is_empty() && ended.failed.is_empty() {
            return None;
        }
        let closed = self.closing.round_ended(&ended.passed, self.oldest_open_elsewhere(ring, list));
        let current = own_origins.iter().map(|origin| origin.tag().drawn_in()).max();
        let next_generation =
            current.and_then(|current| next_if_full(current, &ended.passed, self.generation_origins, ring.layout()));
        self.watermark.retain(|slice, _| !ended.failed.contains(slice));
        self.watermark.extend(ended.passed);
        Some(GcRound { closed, own_origins, oldest_open, next_generation })
    }

    /// The oldest generation of origins that another member may still use, according to gossip.
    ///
    /// In a large cluster, the GC rounds of a slice ask only the slice's holders, but a layout change can give the
    /// slice to any member. A round therefore counts towards closing a generation only if all members have left that
    /// generation. In a small cluster the rounds ask every member, so the result is `Generation::LAST`: no limit.
    fn oldest_open_elsewhere(&self, ring: &Ring, list: &MemberList) -> Generation {
        let mut oldest = Generation::LAST;
        if ring.layout().is_large() {
            for member in ring.layout().members().iter().filter(|member| member.node != self.node) {
                let published = list.get(member.node).and_then(|member| member.published.as_ref());
                let generation = published.and_then(|own| own.profile.generation).unwrap_or_default();
                oldest = oldest.min(closable_before(generation));
            }
        }
        oldest
    }
}
