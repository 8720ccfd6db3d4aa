//! The clock of a slice: the writes that an owner has processed (REPLICATION.md, "Slice clocks and GC").
//!
//! After Gonçalves, Almeida, Baquero, Fonte: "DottedDB: Anti-Entropy without Merkle Trees, Deletes without
//! Tombstones" (SRDS 2017), section IV.

use serde::{Deserialize, Serialize};

use crate::version::{Dot, Origin, Record, VersionVector};

/// For each origin, the counter up to which an owner has processed every dot in the slice: the owner has stored the
/// write, or found it superseded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceClock(VersionVector);

impl SliceClock {
    /// Whether the owner has processed the write with this dot.
    pub fn covers(&self, dot: Dot) -> bool {
        let up_to = self.0.get(dot.origin);
        up_to.is_some_and(|up_to| dot.counter <= up_to)
    }

    /// The counter up to which the dots of an origin were processed; zero if none was.
    pub fn up_to(&self, origin: Origin) -> u64 {
        self.0.get(origin).unwrap_or(0)
    }

    /// Advances the clock to cover `dot` and all earlier dots of the same origin.
    pub fn cover(&mut self, dot: Dot) {
        self.0.raise(dot);
    }

    /// Adds everything that another clock covers.
    pub fn join(&mut self, other: &Self) {
        other.dots().for_each(|dot| self.cover(dot));
    }

    /// The dots that both clocks cover: their minimum.
    pub fn common(&self, other: &Self) -> Self {
        let dots = self.dots().filter_map(|own| {
            let up_to = other.0.get(own.origin)?;
            Some((own.origin, own.counter.min(up_to)))
        });
        Self(dots.collect())
    }

    /// Whether this clock covers every dot that `other` covers.
    pub fn includes(&self, other: &Self) -> bool {
        self == other || other.dots().all(|dot| self.covers(dot))
    }

    /// Whether a node with this clock can do without the record: the node has processed each write in the record's
    /// history, so the node has the values or knows that they are obsolete. A tombstone is always needed, since the
    /// tombstone may be the only record that makes other values obsolete.
    pub fn implies(&self, record: &Record) -> bool {
        let has_values = !record.versions().is_empty();
        has_values && record.history().is_within(|dot| self.covers(dot))
    }

    /// The greatest dot of each origin.
    pub fn dots(&self) -> impl Iterator<Item = Dot> {
        self.0.dots()
    }
}
