//! The clock of a slice: the writes that an owner has processed (REPLICATION.md, "Slice clocks and GC").
//!
//! After Gonçalves, Almeida, Baquero, Fonte: "DottedDB: Anti-Entropy without Merkle Trees, Deletes without
//! Tombstones" (SRDS 2017), section IV.

use serde::{Deserialize, Serialize};

use crate::version::{Dot, Generation, History, Origin, Record, VersionVector};

/// For each origin, the counter up to which an owner has processed every dot in the slice: the owner has stored the
/// write, or found it superseded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceClock {
    /// The oldest generation that is not closed. The clock covers all dots of earlier generations.
    oldest_open: Generation,
    /// Has no origin of a closed generation.
    counters: VersionVector,
}

impl SliceClock {
    /// Whether the owner has processed the write with this dot.
    pub fn covers(&self, dot: Dot) -> bool {
        self.entry(dot.origin).is_some_and(|up_to| dot.counter <= up_to)
    }

    /// The counter up to which the dots of an origin were processed; zero if none was, `u64::MAX` if it is closed.
    pub fn up_to(&self, origin: Origin) -> u64 {
        self.entry(origin).unwrap_or(0)
    }

    fn entry(&self, origin: Origin) -> Option<u64> {
        if origin.generation() < self.oldest_open { Some(u64::MAX) } else { self.counters.get(origin) }
    }

    /// Whether the clock covers a dot of any origin of `history`.
    pub fn shares_origin(&self, history: &History) -> bool {
        !history.is_within(|dot| self.entry(dot.origin).is_none())
    }

    /// Advances the clock to cover `dot` and all earlier dots of the same origin.
    pub fn cover(&mut self, dot: Dot) {
        if dot.origin.generation() >= self.oldest_open {
            self.counters.raise(dot);
        }
    }

    pub fn oldest_open(&self) -> Generation {
        self.oldest_open
    }

    /// Advances the clock to cover all dots of the generations before `generation`, and drops their entries.
    pub fn close_before(&mut self, generation: Generation) {
        if generation > self.oldest_open {
            self.oldest_open = generation;
            self.counters.retain(|dot| dot.origin.generation() >= generation);
        }
    }

    pub fn join(&mut self, other: &Self) {
        self.close_before(other.oldest_open);
        other.dots().for_each(|dot| self.cover(dot));
    }

    /// The dots that both clocks cover: their minimum.
    pub fn common(&self, other: &Self) -> Self {
        let origins = self.dots().chain(other.dots()).map(|dot| dot.origin);
        let counters = origins.filter_map(|origin| Some((origin, self.entry(origin)?.min(other.entry(origin)?))));
        Self { oldest_open: self.oldest_open.min(other.oldest_open), counters: counters.collect() }
    }

    /// Whether this clock covers every dot that `other` covers.
    pub fn includes(&self, other: &Self) -> bool {
        self == other || self.oldest_open >= other.oldest_open && other.dots().all(|dot| self.covers(dot))
    }

    /// Whether a node with this clock can do without the record: the node has processed each write in the record's
    /// history, so the node has the values or knows that they are obsolete. A tombstone is always needed, since the
    /// tombstone may be the only record that makes other values obsolete.
    pub fn implies(&self, record: &Record) -> bool {
        let has_values = !record.versions().is_empty();
        has_values && record.history().is_within(|dot| self.covers(dot))
    }

    /// Like [`Self::implies`], but a closed origin does not count: an owner still stores a write of such an origin that
    /// replaces one of its values.
    pub fn has_received(&self, record: &Record) -> bool {
        self.implies(record) && record.history().is_within(|dot| self.up_to(dot.origin) != u64::MAX)
    }

    /// The greatest dot of each origin whose generation is open.
    pub fn dots(&self) -> impl ExactSizeIterator<Item = Dot> {
        self.counters.dots()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origins() -> impl Iterator<Item = Origin> {
        let generations = [Generation(0), Generation(1), Generation::UNKNOWN];
        generations.into_iter().map(|generation| Origin::new(7, generation))
    }

    /// Every clock over three origins with counters up to two.
    fn clocks() -> impl Iterator<Item = SliceClock> {
        (0..81u16).map(|number| {
            let mut clock = SliceClock::default();
            let counters = [1, 3, 9].map(|digit| u64::from(number / digit % 3));
            let dots = origins().zip(counters).map(|(origin, counter)| Dot { origin, counter });
            dots.filter(|dot| dot.counter > 0).for_each(|dot| clock.cover(dot));
            clock.close_before(Generation(number / 27));
            clock
        })
    }

    #[test]
    fn join_and_common_are_the_maximum_and_the_minimum_also_across_closed_generations() {
        for (left, right) in clocks().flat_map(|left| clocks().map(move |right| (left.clone(), right))) {
            let (mut joined, common) = (left.clone(), left.common(&right));
            joined.join(&right);
            for origin in origins() {
                assert_eq!(joined.up_to(origin), left.up_to(origin).max(right.up_to(origin)));
                assert_eq!(common.up_to(origin), left.up_to(origin).min(right.up_to(origin)));
            }
            assert_eq!(left.includes(&right), joined == left);
            assert_eq!(common, right.common(&left));
        }
    }

    #[test]
    fn a_closed_generation_takes_no_entries_and_the_unknown_generation_stays_open() {
        let mut clock = SliceClock::default();
        origins().for_each(|origin| clock.cover(Dot { origin, counter: 5 }));
        clock.close_before(Generation::UNKNOWN);
        origins().for_each(|origin| clock.cover(Dot { origin, counter: 6 }));
        assert_eq!(Vec::from_iter(origins().map(|origin| clock.up_to(origin))), [u64::MAX, u64::MAX, 6]);
        assert_eq!(clock.dots().len(), 1);
    }
}
