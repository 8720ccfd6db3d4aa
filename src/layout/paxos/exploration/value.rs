//! Letters as values.

use super::super::Value;

/// Capital letters begin a lineage: `A` without the first voter, `C` and `D` without the last.
impl Value for char {
    fn must_adopt(&self, accepted: &Self) -> bool {
        self == accepted || self.replaces(accepted) && (lost(*self) != lost(*accepted) || lost(*self).is_none())
    }

    fn replaces(&self, accepted: &Self) -> bool {
        lost(*self).is_some() == lost(*accepted).is_some()
    }
}

/// The voter that a value force-removes.
pub fn lost(value: char) -> Option<usize> {
    match value {
        'A' => Some(0),
        'C' | 'D' => Some(2),
        _ => None,
    }
}
