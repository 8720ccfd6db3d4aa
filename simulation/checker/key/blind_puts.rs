//! Where conflicts are refused: no put without a context is taken over a value that was kept
//! before the put began, and that nothing can have replaced until the put was kept.

use std::time::Duration;

use super::{NEVER, Sweep};
use crate::checker::Violation;
use crate::history::{LostFact, Write};

impl Sweep<'_> {
    pub(super) fn blind_puts(&mut self, writes: &[&Write]) {
        if !self.promise.refuses_blind_puts() {
            return;
        }
        for put in writes.iter().filter(|write| write.context_in.is_none()) {
            let value = put.value.as_deref();
            let lifetime = value.and_then(|value| self.lifetimes.get(value));
            let kept_from = lifetime.map_or(NEVER, |lifetime| lifetime.kept_from);
            if kept_from < NEVER {
                self.blind_put(put, (put.asked.at, kept_from));
            }
        }
    }

    fn blind_put(&mut self, put: &Write, during: (Duration, Duration)) {
        let (asked, kept) = during;
        let mut damages = self.damages.iter();
        if damages.any(|damage| damage.meets(asked, kept)) {
            return;
        }
        let there = |(value, lifetime): &(&&str, &super::Lifetime)| {
            let throughout = lifetime.kept_from <= asked && lifetime.replaceable_from > kept;
            throughout && !self.promise.excuses(LostFact::Value, value, during)
        };
        if let Some((over, _)) = self.lifetimes.iter().find(there) {
            self.violations.push(Violation::BlindPutAccepted {
                key: self.key.clone(),
                value: put.value.clone().unwrap_or_default(),
                over: (*over).to_owned(),
                at: kept,
            });
        }
    }
}
