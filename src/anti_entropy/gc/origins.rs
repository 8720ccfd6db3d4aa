//! Decides when to close an origin in a slice, so that all its dots count as processed (REPLICATION.md,
//! "Slice clocks and GC", rule c).
//!
//! ```text
//!   a record waits for the origin ─► 1: no shard mints dots from it
//!                                 ─► 2: no fallback has a record
//!                                 ─► 3: an exchange with each owner ─► closed
//! ```
//!
//! A clock covers the writes that an owner has coordinated, but neither the writes of a fallback nor writes that their
//! coordinator lost in a power failure. Each step above is a whole round of [`GcRounds`](super::GcRounds), which begins
//! by waiting for the maximum write age, so no message outlasts a step.
//!
//! The same steps close all origins of the old generations at once, which bounds the clocks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::generations::closable_before;
use super::{SliceClock, SliceClocks};
use crate::anti_entropy::repair::Exchanged;
use crate::failpoints::{self, PlantedBug};
use crate::store::SliceId;
use crate::version::{Dot, Generation, Origin};

/// The number of GC rounds that an origin must pass before it is closed.
const ROUNDS: u8 = 3;

/// The most origins of a slice that are queued for closing between two GC rounds. A later scrub pass finds the others.
const AWAITED_ORIGINS_MAX: usize = 256;

/// The origins that one sequence of GC rounds closes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Closable {
    Origin(Origin),
    GenerationsBefore(Generation),
}

impl Closable {
    /// Whether a shard that uses the origin `in_use` prevents this closing.
    fn is_blocked_by(self, in_use: Origin) -> bool {
        match self {
            Self::Origin(origin) => origin == in_use,
            Self::GenerationsBefore(oldest_open) => closable_before(in_use.tag().drawn_in()) < oldest_open,
        }
    }

    fn close_in(self, clock: &mut SliceClock) {
        match self {
            Self::Origin(origin) => clock.cover(Dot { origin, counter: u64::MAX }),
            Self::GenerationsBefore(oldest_open) => clock.close_before(oldest_open),
        }
    }
}

#[derive(Debug, Default)]
pub struct OriginClosing {
    /// The origins of this node's shards. If their nonces change, a shard may have lost a record.
    own: Vec<Origin>,
    /// The origins that records have waited for since the last GC round of each slice.
    awaited: BTreeMap<SliceId, BTreeSet<Origin>>,
    /// The number of GC rounds that each origin has passed, by slice.
    passed: BTreeMap<(SliceId, Closable), u8>,
}

impl OriginClosing {
    /// Notes a finished exchange. An origin stays open while a shard uses it. An origin also stays open in each slice
    /// for which the peer holds records as a fallback, or has records that this node lacks.
    pub fn exchanged(&mut self, exchanged: &Exchanged) {
        let nonce = |origin: &Origin| origin.nonce();
        if !self.own.iter().map(nonce).eq(exchanged.own_origins.iter().map(nonce)) {
            self.passed.clear();
        }
        self.own.clone_from(&exchanged.own_origins);
        if failpoints::is_planted(PlantedBug::CloseOriginInUse) {
            return;
        }
        let in_use = || self.own.iter().chain(&exchanged.origins);
        self.passed.retain(|(_, closable), _| !in_use().any(|origin| closable.is_blocked_by(*origin)));
        for ((slice, _), passed) in &mut self.passed {
            if exchanged.is_incomplete(*slice) || exchanged.stands_in.contains(slice) {
                *passed = 0;
            }
        }
    }

    /// Begins again for an origin that a bulk load uses. Once it is closed, the owners would discard the load's records.
    pub fn keep_open(&mut self, origin: Origin) {
        if !failpoints::is_planted(PlantedBug::CloseTheOriginOfALoad) {
            self.passed.retain(|(_, closable), _| !closable.is_blocked_by(origin));
        }
    }

    /// Notes that records wait for these origins, whose closing begins with the next GC round of the slice.
    pub fn await_origins(&mut self, slice: SliceId, origins: &BTreeSet<Origin>) {
        let awaited = self.awaited.entry(slice).or_default();
        let free = AWAITED_ORIGINS_MAX.saturating_sub(awaited.len());
        awaited.extend(origins.iter().take(free));
    }

    /// Forgets the slices whose GC rounds are void.
    pub fn forget(&mut self, slices: &BTreeSet<SliceId>) {
        self.awaited.retain(|slice, _| !slices.contains(slice));
        self.passed.retain(|(slice, _), _| !slices.contains(slice));
    }

    /// Notes that these slices have passed a GC round. Returns the closed origins, as clocks that cover all their dots.
    /// The generations from `oldest_open_elsewhere` on stay open for the members that no round asks.
    pub fn round_ended(&mut self, slices: &SliceClocks, oldest_open_elsewhere: Generation) -> SliceClocks {
        let mut closed: BTreeMap<SliceId, SliceClock> = BTreeMap::new();
        self.passed.retain(|&(slice, closable), passed| {
            if matches!(closable, Closable::GenerationsBefore(oldest_open) if oldest_open > oldest_open_elsewhere) {
                return false;
            }
            *passed += u8::from(slices.contains_key(&slice));
            let is_closed = *passed >= ROUNDS;
            if is_closed {
                closable.close_in(closed.entry(slice).or_default());
            }
            !is_closed
        });
        let own = self.own.iter().map(|origin| closable_before(origin.tag().drawn_in())).min();
        let oldest_open = own.unwrap_or_default().min(oldest_open_elsewhere);
        for (slice, clock) in slices {
            let generations = (clock.oldest_open() < oldest_open).then_some(Closable::GenerationsBefore(oldest_open));
            let awaited = self.awaited.remove(slice).unwrap_or_default();
            for closable in awaited.into_iter().map(Closable::Origin).chain(generations) {
                self.passed.entry((*slice, closable)).or_default();
            }
        }
        closed.into_iter().map(|(slice, clock)| (slice, Arc::new(clock))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::PartitionId;
    use crate::keyspace::Keyspace;
    use crate::version::GenerationTag;

    const SLICE: SliceId = SliceId { partition: PartitionId(1), keyspace: Keyspace(3) };

    fn origin(nonce: u64) -> Origin {
        Origin::new(nonce, Generation(0))
    }

    fn exchanged(own: u64, peer: u64) -> Exchanged {
        Exchanged { own_origins: vec![origin(own)], origins: vec![origin(peer)], ..Exchanged::default() }
    }

    /// The number of rounds until an origin is closed, of ten in which these slices pass.
    fn rounds(closing: &mut OriginClosing, nonce: u64, exchanged: &Exchanged, passes: bool) -> Option<u64> {
        let slices = SliceClocks::from([(SLICE, Arc::default())]);
        let slices = if passes { slices } else { SliceClocks::new() };
        (0..10).find(|_| {
            closing.exchanged(exchanged);
            closing.await_origins(SLICE, &BTreeSet::from([origin(nonce)]));
            let closed = closing.round_ended(&slices, Generation::LAST);
            closed.get(&SLICE).is_some_and(|clock| clock.covers(Dot { origin: origin(nonce), counter: 1 << 60 }))
        })
    }

    #[test]
    fn an_origin_is_closed_after_three_gc_rounds_without_use() {
        let mut closing = OriginClosing::default();
        assert_eq!(rounds(&mut closing, 7, &exchanged(1, 2), true), Some(3));
        for in_use in [1, 2] {
            assert_eq!(rounds(&mut closing, in_use, &exchanged(1, 2), true), None);
        }
        assert_eq!(rounds(&mut closing, 7, &exchanged(1, 2), false), None);
    }

    /// The oldest open generation after each of six rounds, in which this node and its peer use these generations.
    fn oldest_open(generations: impl Fn(u16) -> (u16, u16)) -> Vec<u16> {
        oldest_open_beside(Generation::LAST, generations)
    }

    fn oldest_open_beside(oldest_open_elsewhere: Generation, generations: impl Fn(u16) -> (u16, u16)) -> Vec<u16> {
        let (mut closing, slices) = (OriginClosing::default(), SliceClocks::from([(SLICE, Arc::default())]));
        let round = |round| {
            let (own, peer) = generations(round);
            let (own, peer) = (Origin::new(1, GenerationTag(own)), Origin::new(2, GenerationTag(peer)));
            closing.exchanged(&Exchanged { own_origins: vec![own], origins: vec![peer], ..Exchanged::default() });
            closing.round_ended(&slices, oldest_open_elsewhere).get(&SLICE).map_or(0, |clock| clock.oldest_open().0)
        };
        (0..6).map(round).collect()
    }

    #[test]
    fn generations_are_closed_three_gc_rounds_after_every_node_is_two_generations_further() {
        assert_eq!(oldest_open(|_| (5, 5))[..4], [0, 0, 0, 4]);
        assert_eq!(oldest_open(|round| (5 + round, 5 + round)), [0, 0, 0, 4, 5, 6]);
        let (unknown, provisional) = (GenerationTag::UNKNOWN.0, |number| Generation(number).provisional().0);
        assert_eq!(oldest_open(|_| (provisional(5), provisional(5)))[..4], [0, 0, 0, 4]);
        assert_eq!(oldest_open_beside(Generation(2), |_| (5, 5))[..4], [0, 0, 0, 2], "a member that holds nothing");
        for held_up in [(1, 1), (5, 4), (5, provisional(4)), (5, unknown), (unknown, 5)] {
            assert_eq!(oldest_open(|_| held_up), [0; 6], "{held_up:?}");
        }
    }

    #[test]
    fn closing_an_origin_restarts_when_the_node_may_have_lost_a_record() {
        let (mut closing, slices) = (OriginClosing::default(), SliceClocks::from([(SLICE, Arc::default())]));
        let awaited = BTreeSet::from([origin(7)]);
        for own in 1..20 {
            closing.exchanged(&exchanged(own / 3, 90));
            closing.await_origins(SLICE, &awaited);
            assert_eq!(closing.round_ended(&slices, Generation::LAST), SliceClocks::new());
        }
    }
}
