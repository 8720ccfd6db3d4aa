//! Sets of places in a preference list.

/// The most places of one request: twice the largest replication factor.
pub const PLACES_MAX: u8 = 32;

/// A set of places. A place is an index into the preference list of a key: the first n places belong to the owners. A
/// fallback counts for the place of the owner that it stands in for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Places(u32);

impl Places {
    /// The first `n` places, at most 32.
    pub const fn first(n: u8) -> Self {
        if n >= PLACES_MAX {
            return Self(u32::MAX);
        }
        Self((1 << n) - 1)
    }

    pub fn contains(self, place: usize) -> bool {
        self.0 & bit(place) != 0
    }

    pub fn insert(&mut self, place: usize) {
        self.0 |= bit(place);
    }

    /// Removes a place. Returns whether the place was in the set.
    pub fn remove(&mut self, place: usize) -> bool {
        let contained = self.contains(place);
        self.0 &= !bit(place);
        contained
    }

    /// The places that are in both sets.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// The places that are in either set.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    #[must_use]
    pub fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    pub fn len(self) -> u8 {
        u8::try_from(self.0.count_ones()).unwrap_or(PLACES_MAX)
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The places in order of preference.
    pub fn iter(self) -> impl Iterator<Item = usize> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            let first = rest.trailing_zeros();
            // Clears the lowest set bit; `?` ends the iteration once no bit is left.
            rest &= rest.checked_sub(1)?;
            Some(first as usize)
        })
    }
}

/// The bit of a place; zero for a place beyond the maximum.
fn bit(place: usize) -> u32 {
    u32::try_from(place).map_or(0, |place| 1_u32.checked_shl(place).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_a_set_in_order() {
        let mut places = Places::default();
        for place in [2, 0, 2, 31, 32, 1000] {
            places.insert(place);
        }
        assert_eq!(places.iter().collect::<Vec<_>>(), [0, 2, 31]);
        assert!(places.remove(2) && !places.remove(2) && !places.remove(32));
        assert_eq!(places.len(), 2);
        let first = Places::first(3).without(places);
        assert_eq!(first.iter().collect::<Vec<_>>(), [1, 2]);
        assert_eq!(Places::first(200).len(), PLACES_MAX);
    }
}
