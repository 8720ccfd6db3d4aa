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

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{SliceClock, SliceClocks};
use crate::failpoints::{self, PlantedBug};
use crate::repair::Exchanged;
use crate::store::SliceId;
use crate::version::{Dot, Origin};

/// The number of GC rounds that an origin must pass before it is closed.
const ROUNDS: u8 = 3;

/// The origins that will be closed.
#[derive(Debug, Default)]
pub struct OriginClosing {
    /// The origins of this node's shards. If these origins change, a shard may have lost a record.
    own: Vec<Origin>,
    /// The number of GC rounds that each origin has passed, by slice.
    passed: BTreeMap<(SliceId, Origin), u8>,
}

impl OriginClosing {
    /// Notes a finished exchange. An origin stays open while a shard uses it. An origin also stays open in each slice
    /// for which the peer holds records as a fallback, or has records that this node lacks.
    pub fn exchanged(&mut self, exchanged: &Exchanged) {
        if self.own != exchanged.own_origins {
            self.own.clone_from(&exchanged.own_origins);
            self.passed.clear();
        }
        if failpoints::is_planted(PlantedBug::CloseOriginInUse) {
            return;
        }
        let in_use: BTreeSet<_> = self.own.iter().chain(&exchanged.origins).copied().collect();
        self.passed.retain(|(_, origin), _| !in_use.contains(origin));
        let Exchanged { clocks, complete, .. } = exchanged;
        for ((slice, _), passed) in &mut self.passed {
            let lacks = clocks.contains_key(slice) && !complete.contains_key(slice);
            if lacks || exchanged.stands_in.contains(slice) {
                *passed = 0;
            }
        }
    }

    /// Ends a GC round, given the slices that have passed the round and the origins that records wait for. Returns the
    /// closed origins, as clocks that cover all their dots.
    ///
    /// Closes an origin in all slices, even if only one slice waits: the clocks stay equal, and are sent only once.
    pub fn round_ended(&mut self, slices: &SliceClocks, awaited: &BTreeSet<Origin>) -> SliceClocks {
        let mut closed: BTreeMap<SliceId, SliceClock> = BTreeMap::new();
        self.passed.retain(|&(slice, origin), passed| {
            *passed = if slices.contains_key(&slice) { *passed + 1 } else { 0 };
            let is_closed = *passed >= ROUNDS;
            if is_closed {
                let counter = u64::MAX;
                closed.entry(slice).or_default().cover(Dot { origin, counter });
            }
            !is_closed
        });
        for origin in awaited {
            for slice in slices.keys() {
                self.passed.entry((*slice, *origin)).or_default();
            }
        }
        closed.into_iter().map(|(slice, clock)| (slice, Arc::new(clock))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::PartitionId;

    const SLICE: SliceId = SliceId { partition: PartitionId(1), n: 3 };

    fn exchanged(own: u64, peer: u64) -> Exchanged {
        Exchanged { own_origins: vec![Origin(own)], origins: vec![Origin(peer)], ..Exchanged::default() }
    }

    /// The number of rounds until an origin is closed, of ten in which these slices pass.
    fn rounds(closing: &mut OriginClosing, origin: u64, exchanged: &Exchanged, passes: bool) -> Option<u64> {
        let slices = SliceClocks::from([(SLICE, Arc::default())]);
        let slices = if passes { slices } else { SliceClocks::new() };
        (0..10).find(|_| {
            closing.exchanged(exchanged);
            let closed = closing.round_ended(&slices, &BTreeSet::from([Origin(origin)]));
            closed.get(&SLICE).is_some_and(|clock| clock.covers(Dot { origin: Origin(origin), counter: 1 << 60 }))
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

    #[test]
    fn closing_an_origin_restarts_when_the_node_may_have_lost_a_record() {
        let (mut closing, slices) = (OriginClosing::default(), SliceClocks::from([(SLICE, Arc::default())]));
        let awaited = BTreeSet::from([Origin(7)]);
        for own in 1..20 {
            closing.exchanged(&exchanged(own / 3, 90));
            assert_eq!(closing.round_ended(&slices, &awaited), SliceClocks::new());
        }
    }
}
