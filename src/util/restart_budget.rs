//! The restart budget of an actor. A core actor restarts at once, and an extension restarts with exponential backoff.
//! No actor is restarted after too many failures within the window.
//!
//! ```text
//!   failure ─ 100 ms ─► failure ─ 200 ms ─► failure ─ 400 ms ─► … ─ 10 s ─► one too many: the end
//!   └────────────────────────────── within the window ──────────────────────────────────────────┘
//! ```

use std::collections::VecDeque;
use std::time::Duration;

use crate::limits::{EXTENSION_DELAY_MAX, EXTENSION_DELAY_MIN};
use crate::time::Moment;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestartRule {
    /// The most restarts within the window.
    pub restarts_max: u32,
    pub window: Duration,
}

/// The failures of one actor within the window.
#[derive(Clone, Debug)]
pub struct RestartBudget {
    rule: RestartRule,
    recent: VecDeque<Moment>,
}

impl RestartBudget {
    pub fn new(rule: RestartRule) -> Self {
        let recent = VecDeque::new();
        Self { rule, recent }
    }

    /// Counts a failure. Returns whether the actor restarts.
    pub fn failed(&mut self, now: Moment) -> bool {
        let window = self.rule.window;
        while self.recent.front().is_some_and(|at| now.since(*at) > window) {
            self.recent.pop_front();
        }
        self.recent.push_back(now);
        self.recent.len() <= self.rule.restarts_max as usize
    }

    /// The delay before an extension restarts, which doubles with each recent failure up to a limit.
    pub fn delay(&self) -> Duration {
        let earlier = u32::try_from(self.recent.len()).unwrap_or(u32::MAX);
        let doubled = 1_u32.checked_shl(earlier.saturating_sub(1));
        let delay = EXTENSION_DELAY_MIN.saturating_mul(doubled.unwrap_or(u32::MAX));
        delay.min(EXTENSION_DELAY_MAX)
    }

    /// Number of failures within the window.
    pub fn recent(&self) -> usize {
        self.recent.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULE: RestartRule = RestartRule { restarts_max: 9, window: Duration::from_secs(120) };

    #[test]
    fn delays_grow_to_their_maximum_until_the_budget_is_spent() {
        let mut restarts = RestartBudget::new(RULE);
        let mut now = Moment::default();
        let mut delays = Vec::new();
        while restarts.failed(now) {
            delays.push(restarts.delay().as_millis());
            now = now.after(restarts.delay());
        }
        let expected = [100, 200, 400, 800, 1600, 3200, 6400, 10_000, 10_000];
        assert_eq!(delays, expected);
        assert_eq!(restarts.recent(), 10);
    }

    #[test]
    fn failures_before_the_window_don_t_count() {
        let mut restarts = RestartBudget::new(RULE);
        let mut now = Moment::default();
        for _ in 0..50 {
            assert!(restarts.failed(now));
            assert_eq!(restarts.delay(), EXTENSION_DELAY_MIN);
            now = now.after(RULE.window + Duration::from_micros(1));
        }
    }

    #[test]
    fn a_budget_of_no_restarts_ends_at_the_first_failure() {
        let restarts_max = 0;
        let mut restarts = RestartBudget::new(RestartRule { restarts_max, ..RULE });
        assert!(!restarts.failed(Moment::default()));
    }

    #[test]
    fn the_delay_is_bounded_for_any_number_of_failures() {
        let restarts_max = u32::MAX;
        let mut restarts = RestartBudget::new(RestartRule { restarts_max, ..RULE });
        assert!((0..100).all(|_| restarts.failed(Moment::default())));
        assert_eq!(restarts.delay(), EXTENSION_DELAY_MAX);
    }
}
