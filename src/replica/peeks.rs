//! Decides whether a command peeks (looks for its record in the store's memory) before loading the record from disk.
//!
//! A failed peek is wasted work: the load from disk searches the same Bloom filters and index again. With data far
//! larger than the caches, nearly all peeks fail.

/// Peeks are skipped once this many failed peeks have not been offset by successful peeks.
const DEBT_MAX: u8 = 64;

/// The number of failed peeks that one successful peek offsets: peeking continues while a quarter of peeks succeed.
const SUCCESS_WORTH: u8 = 3;

/// The number of peeks that are skipped before a trial peek tests whether the store's caches hit again.
const SKIPPED: u8 = 32;

/// The outcomes of the last peeks.
#[derive(Debug, Default)]
pub(super) struct Peeks {
    debt: u8,
    skips: u8,
}

impl Peeks {
    pub(super) fn skips_next(&mut self) -> bool {
        let left = self.skips.checked_sub(1);
        self.skips = left.unwrap_or(0);
        left.is_some()
    }

    pub(super) fn ended(&mut self, has_succeeded: bool) {
        match has_succeeded {
            true => self.debt = self.debt.saturating_sub(SUCCESS_WORTH),
            false if self.debt == DEBT_MAX => self.skips = SKIPPED,
            false => self.debt += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The peeks of 10 000 reads, if one in so many succeeds.
    fn made(peeks: &mut Peeks, one_in: u32) -> u32 {
        let mut made = 0;
        for _ in 0..10_000 {
            if !peeks.skips_next() {
                made += 1;
                peeks.ended(made % one_in == 0);
            }
        }
        made
    }

    #[test]
    fn memory_peeks_back_off_while_most_miss_and_resume_when_they_hit() {
        let peeks = &mut Peeks::default();
        assert_eq!(made(peeks, 3), 10_000);
        assert!(made(peeks, 20) < 500);
        assert!(made(peeks, 1) > 9_900);
    }
}
