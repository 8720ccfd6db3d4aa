//! Generations of origins, which bound the slice clocks (REPLICATION.md, "Slice clocks and GC", rule d).
//!
//! ```text
//!   generation     … 3      4          5
//!                  closed   previous   current     the current one has many origins ─► 6 begins
//!   slice clock    1 entry  an entry per origin    every node uses 6, three GC rounds ─► 4 is closed
//! ```
//!
//! Generations are counted, not timed: by wall time, a new node whose clock is behind would write into a closed one.

use super::SliceClocks;
use crate::ring::layout::Layout;
use crate::version::Generation;

/// A generation is full at this many origins for each owner of a slice: after at most as many rolling restarts.
pub const GENERATION_ORIGINS: u16 = 12;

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
pub(super) fn next_if_full(
    current: Generation,
    clocks: &SliceClocks,
    origins_per_owner: u16,
    layout: &Layout,
) -> Option<Generation> {
    let is_full = clocks.iter().any(|(slice, clock)| {
        let origins = clock.dots().filter(|dot| dot.origin.tag().drawn_in() == current);
        origins.count() > usize::from(origins_per_owner) * usize::from(layout.state().epoch.n(slice.keyspace))
    });
    (is_full && current < Generation::LAST).then(|| Generation(current.0 + 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::anti_entropy::gc::SliceClock;
    use crate::key::PartitionId;
    use crate::keyspace::Keyspace;
    use crate::store::SliceId;
    use crate::version::{Dot, GenerationTag, Origin};

    fn next(current: u16, (tag, origins): (u16, u64)) -> Option<u16> {
        let mut clock = SliceClock::default();
        for nonce in 0..origins {
            clock.cover(Dot { origin: Origin::new(nonce, GenerationTag(tag)), counter: 1 });
        }
        let clocks = SliceClocks::from([(SliceId { partition: PartitionId(0), keyspace: Keyspace(3) }, clock.into())]);
        next_if_full(Generation(current), &clocks, 2, &Layout::first(Vec::new(), 0)).map(|next| next.0)
    }

    #[test]
    fn a_generation_begins_when_the_current_generation_is_full() {
        assert_eq!([next(4, (4, 6)), next(4, (4, 7)), next(5, (4, 7))], [None, Some(5), None]);
        assert_eq!(next(4, (Generation(4).provisional().0, 7)), Some(5));
        for last in [Generation::LAST.0, Generation::UNKNOWN.0] {
            assert_eq!(next(last, (last, 7)), None);
        }
    }
}
