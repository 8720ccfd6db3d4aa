//! Version vector: a counter for each origin.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Dot, Origin};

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
