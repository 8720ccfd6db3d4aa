//! The generation of an origin (REPLICATION.md, "Slice clocks and GC", rule d).

use serde::{Deserialize, Serialize};

/// A counter of the cluster that groups origins by age, so that one entry of a slice clock can cover all old origins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Generation(pub u16);

impl Generation {
    /// The last generation that a cluster begins.
    pub const LAST: Self = Self(PROVISIONAL - 2);

    /// Follows every generation of a cluster, and is never closed.
    pub const UNKNOWN: Self = Self(u16::MAX);

    /// The tag for a generation that a node has read from its store, and that no peer has confirmed.
    pub fn provisional(self) -> GenerationTag {
        GenerationTag(self.0 | PROVISIONAL)
    }
}

/// The low 16 bits of an origin: a confirmed generation, a provisional generation (highest bit set), or all ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GenerationTag(pub u16);

const PROVISIONAL: u16 = 1 << 15;

impl GenerationTag {
    /// The tag of a node that has started without a complete store, until a peer has told it the generation.
    pub const UNKNOWN: Self = Self(u16::MAX);

    /// How many generations longer a provisional origin stays open, since its store may be an old copy. The number is
    /// part of the stored format: all owners must agree on which origins a slice clock has closed.
    pub const PROVISIONAL_GRACE: u16 = 8;

    pub fn is_confirmed(self) -> bool {
        self.0 < PROVISIONAL
    }

    /// The newest generation that the node knew when it drew the origin.
    pub fn drawn_in(self) -> Generation {
        if self == Self::UNKNOWN { Generation::UNKNOWN } else { Generation(self.0 & !PROVISIONAL) }
    }

    /// The generation whose closing closes the origin.
    pub fn closes_with(self) -> Generation {
        let grace = if self.is_confirmed() { 0 } else { Self::PROVISIONAL_GRACE };
        Generation(self.drawn_in().0.saturating_add(grace))
    }
}

impl From<Generation> for GenerationTag {
    fn from(confirmed: Generation) -> Self {
        Self(confirmed.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_provisional_origin_closes_eight_generations_later_and_an_unknown_origin_never() {
        let numbers = |tag: GenerationTag| (tag.drawn_in().0, tag.closes_with().0);
        assert_eq!(numbers(Generation(5).into()), (5, 5));
        assert_eq!(numbers(Generation(5).provisional()), (5, 13));
        assert_eq!(numbers(Generation::LAST.provisional()), (32_766, 32_774));
        assert_eq!(numbers(GenerationTag::UNKNOWN), (u16::MAX, u16::MAX));
    }
}
