//! A set of dots. For each origin, the set has all dots up to a counter, plus single dots above the counter.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Dot, Origin};

/// The dots that a record or a client has seen.
///
/// A history is kept canonical: every single dot is above its origin's counter, with a gap in between. Joining
/// histories is commutative, associative and idempotent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    covered: VersionVector,
    dots: BTreeSet<Dot>,
}

impl History {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn contains(&self, dot: Dot) -> bool {
        dot.counter <= self.up_to(dot.origin) || self.dots.contains(&dot)
    }

    /// The counter up to which every dot of the origin is in the set; zero if the first dot is missing.
    pub fn up_to(&self, origin: Origin) -> u64 {
        self.covered.get(origin).unwrap_or(0)
    }

    /// Whether any dot of the origin is in the set.
    pub fn knows(&self, origin: Origin) -> bool {
        self.up_to(origin) > 0 || self.first_single(origin).is_some()
    }

    pub fn insert(&mut self, dot: Dot) {
        if !self.contains(dot) {
            self.dots.insert(dot);
            self.fold(dot.origin);
        }
    }

    /// Adds every dot of the origin up to the counter.
    pub fn cover(&mut self, origin: Origin, counter: u64) {
        if counter > self.up_to(origin) {
            self.covered.raise(Dot { origin, counter });
            self.fold(origin);
        }
    }

    pub fn join(&mut self, other: &Self) {
        for (origin, counter) in other.covered() {
            self.cover(origin, counter);
        }
        for &dot in &other.dots {
            self.insert(dot);
        }
    }

    /// Removes each of these counters, unless the history now has a higher counter for that origin.
    pub fn forget(&mut self, counters: &BTreeMap<Origin, u64>) {
        self.covered.retain(|dot| counters.get(&dot.origin) != Some(&dot.counter));
    }

    /// Whether every dot of another set is in this one.
    pub fn includes(&self, other: &Self) -> bool {
        let mut covered = other.covered();
        covered.all(|(origin, counter)| counter <= self.up_to(origin))
            && other.dots.iter().all(|&dot| self.contains(dot))
    }

    /// Whether `covers` is true for every counter and every single dot.
    pub fn is_within(&self, covers: impl Fn(Dot) -> bool) -> bool {
        self.beyond(covers).next().is_none()
    }

    /// The counters and single dots for which `covers` is false.
    pub fn beyond(&self, covers: impl Fn(Dot) -> bool) -> impl Iterator<Item = Dot> {
        let dots = self.covered().map(|(origin, counter)| Dot { origin, counter }).chain(self.dots());
        dots.filter(move |dot| !covers(*dot))
    }

    /// The number of counters plus the number of single dots.
    pub fn len(&self) -> usize {
        self.covered().len() + self.dots.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The counters, by origin.
    pub fn covered(&self) -> impl ExactSizeIterator<Item = (Origin, u64)> {
        self.covered.dots().map(|dot| (dot.origin, dot.counter))
    }

    /// The single dots beyond the counters, in order.
    pub fn dots(&self) -> impl ExactSizeIterator<Item = Dot> + Clone {
        self.dots.iter().copied()
    }

    fn first_single(&self, origin: Origin) -> Option<Dot> {
        self.dots.range(Dot { origin, counter: 0 }..).next().copied().filter(|dot| dot.origin == origin)
    }

    /// Restores the canonical form for one origin whose counter or dots have changed.
    fn fold(&mut self, origin: Origin) {
        if self.dots.is_empty() {
            return;
        }
        let mut up_to = self.up_to(origin);
        while let Some(dot) = self.first_single(origin).filter(|dot| dot.counter <= up_to.saturating_add(1)) {
            up_to = up_to.max(dot.counter);
            self.dots.remove(&dot);
        }
        if up_to > 0 {
            self.covered.raise(Dot { origin, counter: up_to });
        }
    }
}

/// The greatest dot of each origin, sorted by origin. The vector is short, and is copied and compared far more often
/// than it grows, so a list is faster than a tree. The vector is encoded as a map.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct VersionVector(Vec<Dot>);

impl VersionVector {
    pub(crate) fn get(&self, origin: Origin) -> Option<u64> {
        self.find(origin).ok().map(|at| self.0[at].counter)
    }

    /// Raises the counter of the dot's origin to the dot's counter; a higher counter is left unchanged.
    pub(crate) fn raise(&mut self, dot: Dot) {
        match self.find(dot.origin) {
            Ok(at) => self.0[at].counter = dot.counter.max(self.0[at].counter),
            Err(at) => self.0.insert(at, dot),
        }
    }

    pub(crate) fn retain(&mut self, keeps: impl FnMut(&Dot) -> bool) {
        self.0.retain(keeps);
    }

    pub(crate) fn dots(&self) -> impl ExactSizeIterator<Item = Dot> {
        self.0.iter().copied()
    }

    fn find(&self, origin: Origin) -> Result<usize, usize> {
        self.0.binary_search_by_key(&origin, |dot| dot.origin)
    }
}

impl FromIterator<(Origin, u64)> for VersionVector {
    fn from_iter<I: IntoIterator<Item = (Origin, u64)>>(counters: I) -> Self {
        let mut vector = Self::default();
        counters.into_iter().for_each(|(origin, counter)| vector.raise(Dot { origin, counter }));
        vector
    }
}

impl Serialize for VersionVector {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_map(self.dots().map(|dot| (dot.origin, dot.counter)))
    }
}

impl<'de> Deserialize<'de> for VersionVector {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        BTreeMap::deserialize(input).map(Self::from_iter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: Origin = Origin(1);

    fn dot(counter: u64) -> Dot {
        Dot { origin: A, counter }
    }

    #[test]
    fn a_single_dot_does_not_cover_earlier_ones() {
        let mut history = History::new();
        history.insert(dot(9));
        assert!(history.contains(dot(9)));
        assert!(!history.contains(dot(5)));
    }

    #[test]
    fn contiguous_dots_are_compacted_into_the_version_vector() {
        let mut history = History::new();
        for counter in [3, 2, 5, 1] {
            history.insert(dot(counter));
        }
        assert_eq!(history.up_to(A), 3);
        assert_eq!(history.dots().collect::<Vec<_>>(), [dot(5)]);
        history.cover(A, 4);
        assert_eq!(history.up_to(A), 5);
        assert_eq!(history.dots().len(), 0);
    }

    #[test]
    fn a_version_vector_entry_never_decreases() {
        let mut history = History::new();
        history.cover(A, 7);
        history.cover(A, 3);
        assert_eq!(history.up_to(A), 7);
    }
}
