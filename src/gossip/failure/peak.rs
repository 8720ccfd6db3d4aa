//! The maximum of a delay over a sliding window.

use std::time::Duration;

use crate::time::Moment;

/// The longest delay in the current and the previous period of `PERIOD_MS`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Peak<const PERIOD_MS: u64> {
    period: u64,
    current: Duration,
    previous: Duration,
}

impl<const PERIOD_MS: u64> Peak<PERIOD_MS> {
    pub(super) fn observe(&mut self, delay: Duration, now: Moment) {
        *self = self.at(now);
        self.current = self.current.max(delay);
    }

    pub(super) fn get(&self, now: Moment) -> Duration {
        let Self { current, previous, .. } = self.at(now);
        current.max(previous)
    }

    fn at(self, now: Moment) -> Self {
        let period = now.as_micros() / 1000 / PERIOD_MS;
        match period.saturating_sub(self.period) {
            0 => self,
            1 => Self { period, current: Duration::ZERO, previous: self.current },
            _ => Self { period, ..Self::default() },
        }
    }
}
