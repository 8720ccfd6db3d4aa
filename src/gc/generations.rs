//! Generations of origins, which bound the slice clocks (REPLICATION.md, "Slice clocks and GC", rule d).
//!
//! ```text
//!   generation     … 3      4          5
//!                  closed   previous   current     the current one has many origins ─► 6 begins
//!   slice clock    1 entry  an entry per origin    every node uses 6, three GC rounds ─► 4 is closed
//! ```

use super::SliceClocks;
use crate::version::Generation;

/// The origins for each owner of a slice that fill a generation: at most as many rolling restarts.
pub const GENERATION_ORIGINS: u16 = 12;

/// The origins of the unknown generation that a single-node cluster may collect, in full generations.
const UNKNOWN_GENERATIONS_MAX: u64 = 8;

/// Whether a node without peers confirms its own generation at the start with this number, counted from 1.
///
/// The confirmation delays the start, and is weaker than a peer's, so a node does without it while its clocks are short.
/// A seed is a sign that the cluster has other members.
pub fn confirms_own_generation(start: u64, has_seed: bool, origins_per_owner: u16) -> bool {
    !has_seed && start > UNKNOWN_GENERATIONS_MAX * u64::from(origins_per_owner.max(1))
}

/// The oldest generation that stays open while a shard uses `in_use`.
///
/// The previous generation stays open too: it is the margin for nodes that are restored from recent copies together.
pub fn closable_before(in_use: Generation) -> Generation {
    match in_use {
        // The shard's node may yet learn any generation.
        Generation::UNKNOWN => Generation(0),
        Generation(number) => Generation(number.saturating_sub(1)),
    }
}

/// The next generation, if a clock has more than `origins_per_owner` origins of `current` for each owner of its slice.
pub(super) fn next_if_full(current: Generation, clocks: &SliceClocks, origins_per_owner: u16) -> Option<Generation> {
    let is_full = clocks.iter().any(|(slice, clock)| {
        let origins = clock.dots().filter(|dot| dot.origin.generation() == current);
        origins.count() > usize::from(origins_per_owner) * usize::from(slice.n)
    });
    let next = Generation(current.0.saturating_add(1));
    (is_full && next != Generation::UNKNOWN).then_some(next)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gc::SliceClock;
    use crate::key::PartitionId;
    use crate::store::SliceId;
    use crate::version::{Dot, Origin};

    fn next(current: u16, (generation, origins): (u16, u64)) -> Option<u16> {
        let mut clock = SliceClock::default();
        for nonce in 0..origins {
            clock.cover(Dot { origin: Origin::new(nonce, Generation(generation)), counter: 1 });
        }
        let clocks = SliceClocks::from([(SliceId { partition: PartitionId(0), n: 3 }, clock.into())]);
        next_if_full(Generation(current), &clocks, 2).map(|next| next.0)
    }

    #[test]
    fn a_single_node_confirms_its_generation_after_96_starts_unless_it_has_a_seed() {
        let confirms = |start, has_seed| confirms_own_generation(start, has_seed, GENERATION_ORIGINS);
        assert_eq!([confirms(96, false), confirms(97, false), confirms(97, true)], [false, true, false]);
    }

    #[test]
    fn a_generation_begins_when_the_current_generation_is_full() {
        assert_eq!([next(4, (4, 6)), next(4, (4, 7)), next(5, (4, 7))], [None, Some(5), None]);
        for last in [u16::MAX - 1, u16::MAX] {
            assert_eq!(next(last, (last, 7)), None);
        }
    }
}
