//! Sums that let two nodes find a single differing record in a Merkle leaf, however many records the leaf has.
//!
//! A variant of Minsky, Trachtenberg, Zippel: "Set Reconciliation with Nearly Optimal Communication Complexity" (IEEE
//! Transactions on Information Theory, 2003), with power sums and one difference per side.

use serde::{Deserialize, Serialize};

/// The sums are modulo this prime, 2^61 - 1.
const PRIME: u64 = (1 << 61) - 1;

/// The sum of some fingerprints, and the sum of their squares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetSums {
    sum: u64,
    squares: u64,
}

/// The only fingerprints that two sets don't share: at most one in each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Difference {
    /// The fingerprint that only the first set has.
    pub first: Option<u64>,
    /// The fingerprint that only the second set has.
    pub second: Option<u64>,
}

impl SetSums {
    pub fn of(fingerprints: impl IntoIterator<Item = u64>) -> Self {
        let mut sums = Self::default();
        for fingerprint in fingerprints {
            let residue = Self::residue(fingerprint);
            sums.sum = add(sums.sum, residue);
            sums.squares = add(sums.squares, multiply(residue, residue));
        }
        sums
    }

    /// The form of a fingerprint in a [`Difference`]. Never 0, which stands for no fingerprint.
    pub fn residue(fingerprint: u64) -> u64 {
        (fingerprint % PRIME).max(1)
    }

    /// The difference between two sets, if they differ in at most one fingerprint on each side. Otherwise the result is
    /// `None`, or names fingerprints that neither set has.
    pub fn difference(self, second: Self) -> Option<Difference> {
        // With x in the first set and y in the second: x - y, and x² - y² = (x - y)(x + y).
        let less = subtract(self.sum, second.sum);
        let squares = subtract(self.squares, second.squares);
        if less == 0 {
            return (squares == 0).then(Difference::default);
        }
        let more = multiply(squares, inverse(less));
        let named = |twice: u64| Some(half(twice)).filter(|residue| *residue != 0);
        Some(Difference { first: named(add(more, less)), second: named(subtract(more, less)) })
    }
}

// A peer may send any number, so each operation accepts any `u64`.

fn add(one: u64, other: u64) -> u64 {
    (one % PRIME + other % PRIME) % PRIME
}

fn subtract(one: u64, other: u64) -> u64 {
    add(one, PRIME - other % PRIME)
}

fn multiply(one: u64, other: u64) -> u64 {
    (u128::from(one) * u128::from(other) % u128::from(PRIME)) as u64
}

fn half(number: u64) -> u64 {
    multiply(number, PRIME.div_ceil(2))
}

/// The multiplicative inverse: the number to the power of `PRIME - 2` (Fermat).
fn inverse(number: u64) -> u64 {
    let (mut product, mut power, mut exponent) = (1, number, PRIME - 2);
    while exponent > 0 {
        if exponent & 1 == 1 {
            product = multiply(product, power);
        }
        power = multiply(power, power);
        exponent >>= 1;
    }
    product
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_sums_above_the_prime_modulus_do_not_overflow() {
        let wrong = SetSums { sum: u64::MAX, squares: u64::MAX };
        let _any = wrong.difference(SetSums::of([7]));
        let _any = SetSums::of([u64::MAX, PRIME]).difference(wrong);
        assert_eq!(wrong.difference(wrong), Some(Difference::default()));
    }
}
