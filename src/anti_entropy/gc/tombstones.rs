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
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::SliceClock;
use super::watermark::{SliceClocks, floor};
use crate::anti_entropy::repair::Exchanged;
use crate::failpoints::{self, PlantedBug};
use crate::message::client::TombstoneWait;
use crate::node::NodeId;
use crate::ring::layout::View;
use crate::store::{SliceId, StoredKey};
use crate::time::Moment;
use crate::version::{History, Record};

/// The GC rounds that turn the floor of each slice into its GC watermark. A holder that is down blocks only the rounds of
/// its own slices.
#[derive(Debug)]
pub struct GcRounds {
    /// The longest time after which a node still accepts a retry of a write, or a message with the write's record.
    max_write_age: Duration,
    slices: BTreeMap<SliceId, SliceRound>,
    /// The last clocks of each peer.
    reported: BTreeMap<NodeId, SliceClocks>,
    /// The slices for which each peer held records as a fallback.
    stands_in: BTreeMap<NodeId, BTreeSet<SliceId>>,
}

/// The peers that the GC rounds of a slice wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlicePeers {
    /// The other owners.
    pub owners: BTreeSet<NodeId>,
    /// The other nodes that may have records of the slice, including the owners.
    pub holders: BTreeSet<NodeId>,
    /// The view of the layout, if the open layout change moves the slice.
    pub moves_in: Option<View>,
}

#[derive(Debug)]
struct SliceRound {
    peers: SlicePeers,
    /// The floor at the start of the round, and the round's step; `None` until every owner has reported a clock.
    round: Option<(Arc<SliceClock>, RoundStep)>,
    /// The start of `round`, and of the last round that has passed.
    began: Moment,
    passed: Option<Moment>,
}

#[derive(Debug)]
enum RoundStep {
    /// The grace period: retries of the writes at or below the floor may still be in flight.
    Aging(Moment),
    /// The peers that have reported no fallback record of the slice since the grace period ended.
    Asking(BTreeSet<NodeId>),
    /// The owners with which this node still needs an exchange before the GC round ends.
    Exchanging(BTreeSet<NodeId>),
}

/// The GC rounds that one exchange has ended.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct EndedRounds {
    /// The new GC watermark of each slice that has passed all steps.
    pub passed: SliceClocks,
    /// The slices whose rounds begin again, since a fallback has records or an exchange was incomplete.
    pub failed: BTreeSet<SliceId>,
}

enum Outcome {
    Pending,
    Passed,
    Failed,
}

impl GcRounds {
    pub fn new(max_write_age: Duration) -> Self {
        Self { max_write_age, slices: BTreeMap::new(), reported: BTreeMap::new(), stands_in: BTreeMap::new() }
    }

    /// Sets the slices that this node owns. Returns the slices whose rounds are void, since they move or have moved. The
    /// round of any other slice goes on, and asks its new holders too.
    pub fn follow(&mut self, slices: BTreeMap<SliceId, SlicePeers>) -> BTreeSet<SliceId> {
        let mut former = std::mem::take(&mut self.slices);
        let mut void = BTreeSet::new();
        for (slice, peers) in slices {
            let mut own = SliceRound { peers, round: None, began: Moment::default(), passed: None };
            if let Some(known) = former.remove(&slice) {
                if (&known.peers.owners, known.peers.moves_in) == (&own.peers.owners, own.peers.moves_in) {
                    own = SliceRound { peers: own.peers, ..known };
                } else {
                    void.insert(slice);
                }
            }
            self.slices.insert(slice, own);
        }
        void.extend(former.into_keys());
        let holders = BTreeSet::from_iter(self.slices.values().flat_map(|slice| &slice.peers.holders));
        self.stands_in.retain(|peer, _| holders.contains(peer));
        self.reported.retain(|peer, clocks| {
            clocks.retain(|slice, _| !void.contains(slice));
            holders.contains(peer)
        });
        void
    }

    pub fn slices(&self) -> impl Iterator<Item = SliceId> {
        self.slices.keys().copied()
    }

    /// For each slice that has passed a round, the start of the last such round. This node has every write of the slice
    /// that was acknowledged before that time.
    pub fn passed(&self) -> BTreeMap<SliceId, Moment> {
        self.slices.iter().filter_map(|(slice, own)| Some((*slice, own.passed?))).collect()
    }

    /// Advances each slice's round by a finished exchange, starts the missing rounds, and returns the ended ones.
    /// `began` must be after the end of the previous exchange.
    pub fn exchanged(&mut self, peer: NodeId, began: Moment, mut exchanged: Exchanged) -> EndedRounds {
        let mut ended = EndedRounds::default();
        for (slice, own) in &mut self.slices {
            match own.advance(*slice, peer, began, &exchanged) {
                Outcome::Pending => {}
                Outcome::Passed => {
                    own.passed = Some(own.began);
                    ended.passed.extend(own.round.take().map(|(floor, _)| (*slice, floor)));
                }
                Outcome::Failed => {
                    own.round = None;
                    ended.failed.insert(*slice);
                }
            }
        }
        self.reported.insert(peer, std::mem::take(&mut exchanged.clocks));
        self.stands_in.insert(peer, exchanged.stands_in);
        let skips_grace = failpoints::is_planted(PlantedBug::SkipGcGracePeriod);
        let until = if skips_grace { began } else { began.after(self.max_write_age) };
        for (slice, own) in self.slices.iter_mut().filter(|(_, own)| own.round.is_none()) {
            if let Some(clock) = exchanged.own.get(slice)
                && let Some(floor) = floor(*slice, clock, &own.peers.owners, &self.reported)
            {
                own.round = Some((Arc::new(floor), RoundStep::Aging(until)));
                own.began = began;
            }
        }
        ended
    }
}

impl SliceRound {
    /// Advances the round by a finished exchange with `peer`. The exchange that ends `Asking` does not count for
    /// `Exchanging`, whose exchanges must begin after the last holder's reply.
    fn advance(&mut self, slice: SliceId, peer: NodeId, began: Moment, exchanged: &Exchanged) -> Outcome {
        let Some((_, step)) = &mut self.round else {
            return Outcome::Pending;
        };
        let ignores = failpoints::is_planted(PlantedBug::PurgeWithoutDownOwner);
        if matches!(step, RoundStep::Aging(until) if began >= *until) {
            *step = RoundStep::Asking(BTreeSet::new());
            if failpoints::is_planted(PlantedBug::SkipLastGcExchanges) {
                *step = RoundStep::Exchanging(BTreeSet::new());
            }
        }
        match step {
            RoundStep::Aging(_) => {}
            RoundStep::Asking(_) if exchanged.stands_in.contains(&slice) => return Outcome::Failed,
            RoundStep::Asking(asked) => {
                asked.insert(peer);
                if self.peers.holders.is_subset(asked) || ignores {
                    *step = RoundStep::Exchanging(self.peers.owners.clone());
                }
            }
            RoundStep::Exchanging(_) if exchanged.is_incomplete(slice) => return Outcome::Failed,
            RoundStep::Exchanging(left) => {
                left.remove(&peer);
                if left.is_empty() || ignores {
                    return Outcome::Passed;
                }
            }
        }
        Outcome::Pending
    }

    /// The reasons why the round can't advance.
    fn waits(&self, now: Moment) -> Vec<TombstoneWait> {
        let peers = match &self.round {
            None => self.peers.owners.clone(),
            Some((_, RoundStep::Aging(until))) if now < *until => {
                return vec![TombstoneWait::GracePeriod { left_ms: until.since(now).as_millis() as u64 }];
            }
            Some((_, RoundStep::Aging(_))) => self.peers.holders.clone(),
            Some((_, RoundStep::Asking(asked))) => &self.peers.holders - asked,
            Some((_, RoundStep::Exchanging(left))) => left.clone(),
        };
        peers.into_iter().map(|peer| TombstoneWait::Exchange { peer }).collect()
    }
}

/// Whether a record is a tombstone at or below the GC watermark. The caller must have verified the checksum.
pub fn is_below_watermark(gc_watermark: &SliceClocks, key: &StoredKey, record: &Bytes) -> bool {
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
        let round = self.slices.get(&tombstone.slice).map(|own| own.waits(now)).unwrap_or_default();
        let steps = [self.clocks_below(tombstone), self.fallbacks(tombstone.slice), round];
        let first = steps.into_iter().find(|waits| !waits.is_empty());
        // No peer blocks the tombstone, so GC continues with the node's next round.
        first.unwrap_or_else(|| vec![TombstoneWait::GracePeriod { left_ms: 0 }])
    }

    /// A wait for each owner whose last known clock does not cover the tombstone's history.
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

    /// The peer for which the rounds of most slices wait, or else the end of a grace period.
    pub fn main_wait(&self, now: Moment) -> Option<TombstoneWait> {
        let (mut slices_by_peer, mut grace) = (BTreeMap::<NodeId, usize>::new(), None);
        for wait in self.slices.values().flat_map(|own| own.waits(now)) {
            match wait {
                TombstoneWait::Exchange { peer } => *slices_by_peer.entry(peer).or_default() += 1,
                other => grace = Some(other),
            }
        }
        let peer = slices_by_peer.into_iter().rev().max_by_key(|(_, slices)| *slices);
        peer.map(|(peer, _)| TombstoneWait::Exchange { peer }).or(grace)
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
            let mut node = Self(GcRounds::new(LIFE), 0);
            node.follow(&[2, 3], &[2, 3]);
            node
        }

        /// Returns whether the round of the slice is void.
        fn follow(&mut self, owners: &[u64], holders: &[u64]) -> bool {
            let [owners, holders] = [owners, holders].map(|ids| ids.iter().copied().map(NodeId).collect());
            !self.0.follow(BTreeMap::from([(SLICE, SlicePeers { owners, holders, moves_in: None })])).is_empty()
        }

        fn exchange(&mut self, peer: u64, exchanged: Exchanged) -> Option<SliceClocks> {
            self.1 += 10;
            let began = Moment::default().after(Duration::from_secs(self.1));
            Some(self.0.exchanged(NodeId(peer), began, exchanged).passed).filter(|passed| !passed.is_empty())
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
    fn a_round_goes_on_across_a_change_of_the_fallbacks_and_asks_the_new_ones() {
        let mut node = Node::new();
        node.follow(&[2, 3], &[2, 3, 4]);
        assert_eq!(node.rounds(&exchanged(7)), None, "4 is down");
        assert!(!node.follow(&[2, 3], &[2, 3, 5]));
        assert_eq!(node.rounds(&exchanged(9)), None, "5 has not been asked");
        node.exchange(5, Exchanged { own: clocks(9), ..Exchanged::default() });
        assert_eq!(node.rounds(&exchanged(9)), Some((2, clocks(7))), "without another grace period");
        assert!(node.follow(&[2, 5], &[2, 3, 5]), "another owner");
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
