//! When an owner may purge tombstones and dedup ids (REPLICATION.md, "Put" and "Slice clocks and GC").
//!
//! ```text
//!   floor ── maximum write age ──► no fallback has a record ── an exchange with each owner ──► GC watermark
//! ```
//!
//! The floor alone proves that every owner has seen the delete. But a record also keeps dedup ids, which stop a retry
//! of a superseded write from restoring its value; no clock covers such a retry. A retry is either in flight for a
//! limited time, or stored on a fallback, or stored on an owner. The three steps above rule out these cases in order.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;
use std::time::Duration;

use bytes::Bytes;

use super::SliceClock;
use super::watermark::{SliceClocks, floors};
use crate::failpoints::{self, PlantedBug};
use crate::message::client::TombstoneWait;
use crate::node::NodeId;
use crate::repair::Exchanged;
use crate::store::{SliceId, StoredKey};
use crate::time::Moment;
use crate::version::{History, Record};

/// The GC rounds that turn a floor into the GC watermark. A single peer that is down blocks the rounds.
#[derive(Debug)]
pub struct GcRounds {
    /// The longest time after which a node still accepts a retry of a write, or a message with the write's record.
    max_write_age: Duration,
    peers: BTreeSet<NodeId>,
    /// The last clocks of each peer.
    reported: BTreeMap<NodeId, SliceClocks>,
    /// The slices for which each peer held records as a fallback.
    stands_in: BTreeMap<NodeId, BTreeSet<SliceId>>,
    /// The floors of the slices that have passed all steps of the current GC round so far.
    candidates: SliceClocks,
    step: RoundStep,
}

#[derive(Debug)]
enum RoundStep {
    /// The grace period: retries of the writes at or below the floor may still be in flight.
    Aging(Moment),
    /// The peers that have not reported their fallback slices since the grace period ended.
    Asking(BTreeSet<NodeId>),
    /// The peers with which this node still needs an exchange before the GC round ends.
    Exchanging(BTreeSet<NodeId>),
}

impl GcRounds {
    /// Starts without a watermark: nothing may be purged yet.
    pub fn new(max_write_age: Duration, peers: impl IntoIterator<Item = NodeId>) -> Self {
        Self {
            max_write_age,
            peers: peers.into_iter().collect(),
            reported: BTreeMap::new(),
            stands_in: BTreeMap::new(),
            candidates: SliceClocks::new(),
            step: RoundStep::Aging(Moment::default()),
        }
    }

    /// Notes the end of an exchange that began at `began`; `others` names the other owners of a slice. If the exchange
    /// completes the GC round, returns the GC watermark of each slice.
    pub fn exchanged(
        &mut self,
        peer: NodeId,
        began: Moment,
        exchanged: Exchanged,
        others: &dyn Fn(SliceId) -> Vec<NodeId>,
    ) -> Option<SliceClocks> {
        let mut gc_watermark = None;
        let ignores =
            [PlantedBug::PurgeWithoutDownOwner, PlantedBug::PurgeTombstonesByTime, PlantedBug::CloseOriginWithNodeDown];
        let ignores = ignores.into_iter().any(failpoints::is_planted);
        if let RoundStep::Aging(until) = self.step
            && began >= until
            && !self.candidates.is_empty()
        {
            self.step = RoundStep::Asking(self.peers.clone());
            if failpoints::is_planted(PlantedBug::SkipLastGcExchanges) {
                self.step = RoundStep::Exchanging(BTreeSet::new());
            }
        }
        let candidates = &mut self.candidates;
        match &mut self.step {
            RoundStep::Aging(_) => {}
            RoundStep::Asking(left) => {
                candidates.retain(|slice, _| !exchanged.stands_in.contains(slice));
                left.remove(&peer);
                if left.is_empty() || ignores {
                    self.step = RoundStep::Exchanging(self.peers.clone());
                }
            }
            RoundStep::Exchanging(left) => {
                let Exchanged { clocks, complete, .. } = &exchanged;
                candidates.retain(|slice, _| !clocks.contains_key(slice) || complete.contains_key(slice));
                left.remove(&peer);
                if left.is_empty() || ignores {
                    gc_watermark = Some(std::mem::take(candidates));
                }
            }
        }
        self.reported.insert(peer, exchanged.clocks);
        self.stands_in.insert(peer, exchanged.stands_in);
        if self.candidates.is_empty() {
            self.candidates = floors(&exchanged.own, &self.reported, others);
            self.step = RoundStep::Aging(began.after(self.max_write_age));
            if failpoints::is_planted(PlantedBug::SkipGcGracePeriod) {
                self.step = RoundStep::Aging(began);
            }
        }
        gc_watermark
    }
}

/// Whether a record is a tombstone at or below the GC watermark. The caller must have verified the checksum.
pub(crate) fn is_below_watermark(gc_watermark: &SliceClocks, key: &StoredKey, record: &Bytes) -> bool {
    let clock = gc_watermark.get(&key.slice());
    clock.filter(|_| !Record::is_plain(record)).is_some_and(|clock| {
        let record = Record::decode_unchecked(record);
        record.is_ok_and(|record| record.is_purgeable(|dot| clock.covers(dot)))
    })
}

/// A tombstone in the store of an owner.
#[derive(Debug)]
pub struct KeptTombstone {
    pub node: NodeId,
    pub others: Vec<NodeId>,
    /// The slice of the tombstone's key.
    pub slice: SliceId,
    /// The owner's clock of the slice.
    pub clock: SliceClock,
    /// The dots of the record.
    pub history: History,
    /// The time for which the bucket's change feed still needs the tombstone.
    pub retention_left_ms: Option<u64>,
}

impl GcRounds {
    /// The reasons why a tombstone has not passed its next GC step; at least one.
    pub fn waits_of(&self, tombstone: &KeptTombstone, gc_watermark: &SliceClocks, now: Moment) -> Vec<TombstoneWait> {
        if let Some(left_ms) = tombstone.retention_left_ms {
            return vec![TombstoneWait::FeedRetention { left_ms }];
        }
        let clock = gc_watermark.get(&tombstone.slice);
        if clock.is_some_and(|clock| tombstone.history.is_within(|dot| clock.covers(dot))) {
            return vec![TombstoneWait::Scrub];
        }
        let steps = [self.clocks_below(tombstone), self.fallbacks(tombstone.slice), self.stage_waits(now)];
        let first = steps.into_iter().find(|waits| !waits.is_empty());
        // No peer blocks the tombstone, so GC continues with the node's next round.
        first.unwrap_or_else(|| vec![TombstoneWait::GracePeriod { left_ms: 0 }])
    }

    fn clocks_below(&self, tombstone: &KeptTombstone) -> Vec<TombstoneWait> {
        let unknown = SliceClock::default();
        let reported = |owner: &NodeId| Some(&**self.reported.get(owner)?.get(&tombstone.slice)?);
        let others = tombstone.others.iter().map(|owner| (*owner, reported(owner).unwrap_or(&unknown)));
        let clocks = iter::once((tombstone.node, &tombstone.clock)).chain(others);
        let below = clocks.filter_map(|(owner, clock)| {
            let dot = tombstone.history.beyond(|dot| clock.covers(dot)).next()?;
            let counter = clock.up_to(dot.origin);
            Some(TombstoneWait::Clock { owner, dot, counter })
        });
        below.collect()
    }

    fn fallbacks(&self, slice: SliceId) -> Vec<TombstoneWait> {
        let holding = self.stands_in.iter().filter(|(_, slices)| slices.contains(&slice));
        holding.map(|(&node, _)| TombstoneWait::Fallback { node }).collect()
    }

    /// The reasons why the current GC round can't advance.
    pub fn stage_waits(&self, now: Moment) -> Vec<TombstoneWait> {
        let peers = match &self.step {
            RoundStep::Aging(until) if now < *until => {
                let left_ms = until.since(now).as_millis() as u64;
                return vec![TombstoneWait::GracePeriod { left_ms }];
            }
            RoundStep::Aging(_) => &self.peers,
            RoundStep::Asking(left) | RoundStep::Exchanging(left) => left,
        };
        peers.iter().map(|&peer| TombstoneWait::Exchange { peer }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::SliceClock;
    use super::*;
    use crate::key::PartitionId;
    use crate::keyspace::Keyspace;
    use crate::message::client::TombstoneWait;
    use crate::version::{Dot, History, Origin};

    const SLICE: SliceId = SliceId { partition: PartitionId(1), keyspace: Keyspace(3) };

    const LIFE: Duration = Duration::from_secs(60);

    fn clocks(counter: u64) -> SliceClocks {
        let (origin, mut clock) = (Origin(1), SliceClock::default());
        clock.cover(Dot { origin, counter });
        SliceClocks::from([(SLICE, clock.into())])
    }

    /// An exchange in which both nodes have processed as much, and this one has got everything.
    fn exchanged(counter: u64) -> Exchanged {
        Exchanged {
            own: clocks(counter),
            clocks: clocks(counter),
            complete: clocks(counter),
            knows_all: true,
            ..Exchanged::default()
        }
    }

    /// A node with two peers, and the second in which the next exchange begins.
    struct Node(GcRounds, u64);

    impl Node {
        fn new() -> Self {
            Self(GcRounds::new(LIFE, [NodeId(2), NodeId(3)]), 0)
        }

        fn exchange(&mut self, peer: u64, exchanged: Exchanged) -> Option<SliceClocks> {
            self.1 += 10;
            let began = Moment::default().after(Duration::from_secs(self.1));
            let others = |_| vec![NodeId(2), NodeId(3)];
            self.0.exchanged(NodeId(peer), began, exchanged, &others)
        }

        /// Exchanges with both peers in turn, until something may be forgotten.
        fn rounds(&mut self, exchanged: &Exchanged) -> Option<(usize, SliceClocks)> {
            (1..40).find_map(|round| {
                let peer = 2 + round as u64 % 2;
                let gc_watermark = self.exchange(peer, exchanged.clone())?;
                Some((round, gc_watermark))
            })
        }
    }

    #[test]
    fn tombstone_gc_waits_for_the_maximum_write_age_and_two_exchanges_per_peer() {
        let mut node = Node::new();
        assert_eq!(node.exchange(2, exchanged(7)), None, "3 has not reported");
        // The floor of the second exchange, six until it has aged, two to ask, and two more.
        assert_eq!(node.rounds(&exchanged(7)), Some((10, clocks(7))));
    }

    #[test]
    fn an_unreachable_owner_blocks_tombstone_gc() {
        let mut node = Node::new();
        node.exchange(3, exchanged(7));
        let alone = (0..40).find_map(|_| node.exchange(2, exchanged(9)));
        assert_eq!(alone, None);
        let (_, gc_watermark) = node.rounds(&exchanged(9)).expect("it is back");
        assert_eq!(gc_watermark, clocks(7), "what it had reported before");
    }

    #[test]
    fn tombstone_gc_waits_for_fallback_records_and_incomplete_exchanges() {
        let stands_in = Exchanged { stands_in: BTreeSet::from([SLICE]), ..exchanged(7) };
        let partial = Exchanged { complete: SliceClocks::new(), ..exchanged(7) };
        for held_up in [stands_in, partial] {
            let mut node = Node::new();
            assert_eq!(node.rounds(&held_up), None);
            assert!(node.rounds(&exchanged(7)).is_some());
        }
    }

    #[test]
    fn tombstone_gc_reports_each_step_that_a_tombstone_waits_for() {
        let (mut node, mut history) = (Node::new(), History::new());
        let dot = Dot { origin: Origin(1), counter: 7 };
        history.insert(dot);
        let tombstone = KeptTombstone {
            retention_left_ms: None,
            node: NodeId(1),
            others: vec![NodeId(2), NodeId(3)],
            slice: SLICE,
            clock: SliceClock::clone(&clocks(7)[&SLICE]),
            history,
        };
        let waits = |node: &Node, gc_watermark| {
            let now = Moment::default().after(Duration::from_secs(node.1));
            node.0.waits_of(&tombstone, &clocks(gc_watermark), now)
        };
        node.exchange(2, exchanged(7));
        node.exchange(3, exchanged(5));
        let (owner, counter) = (NodeId(3), 5);
        assert_eq!(waits(&node, 0), [TombstoneWait::Clock { owner, dot, counter }]);
        let stands_in = BTreeSet::from([SLICE]);
        node.exchange(3, Exchanged { stands_in, ..exchanged(7) });
        assert_eq!(waits(&node, 0), [TombstoneWait::Fallback { node: owner }]);
        node.exchange(3, exchanged(7));
        assert_eq!(waits(&node, 0), [TombstoneWait::GracePeriod { left_ms: 40_000 }]);
        (0..4).for_each(|_| _ = node.exchange(2, exchanged(7)));
        assert_eq!(waits(&node, 0), [TombstoneWait::Exchange { peer: owner }]);
        assert_eq!(waits(&node, 7), [TombstoneWait::Scrub]);
    }
}
