//! What the only writer of a key may find in it.

use std::collections::BTreeSet;

/// The values of a key, each named by a number.
pub type Values = BTreeSet<u64>;

/// The promises for a key whose writer reads before each write.
#[derive(Debug, Default)]
pub struct Register {
    /// The last acknowledged value, until a write with its context is sent.
    required: Option<u64>,
    /// Whether the key has a value for sure: one was acknowledged, and only puts may have replaced it.
    exists: bool,
    /// The values that were sent, and that no acknowledged write has replaced.
    allowed: Values,
}

impl Register {
    /// Notes a put of a value, or a delete, with the context of the values that were seen.
    pub fn wrote(&mut self, value: Option<u64>, seen: &Values, is_acknowledged: bool) {
        self.allowed.extend(value);
        self.required = value.filter(|_| is_acknowledged);
        self.exists = value.is_some() && (self.exists || is_acknowledged);
        if is_acknowledged {
            self.allowed.retain(|value| !seen.contains(value));
        }
    }

    /// Judges a read that has to see all acknowledged writes.
    pub fn check(&self, found: &Values) -> Result<(), String> {
        if self.required.is_some_and(|value| !found.contains(&value)) || self.exists && found.is_empty() {
            return Err(format!("a write is lost: found {found:?} in {self:?}"));
        }
        if !found.is_subset(&self.allowed) {
            return Err(format!("a value is back or invented: found {found:?} in {self:?}"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_replaced_and_deleted_values_are_noticed() {
        let allows = |register: &Register| {
            let reads: [&[u64]; 4] = [&[], &[1], &[2], &[1, 2]];
            reads.map(|found| register.check(&found.iter().copied().collect()).is_ok())
        };
        let mut register = Register::default();
        register.wrote(Some(1), &Values::new(), true);
        assert_eq!(allows(&register), [false, true, false, false]);
        register.wrote(Some(2), &[1].into(), false);
        assert_eq!(allows(&register), [false, true, true, true]);
        register.wrote(None, &[1].into(), true);
        assert_eq!(allows(&register), [true, false, true, false]);
    }
}
