//! Retry limit of a request, and the pauses between its attempts.

use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use cartwheel_wire::message::client::RequestError;

use crate::settings::Settings;

/// The pauses between the attempts of one request.
#[derive(Debug)]
pub(crate) struct Pauses {
    left: u32,
    /// The backoff delays, created at the first pause because most requests never pause.
    delays: Option<ExponentialBackoff>,
    settings: Arc<Settings>,
}

impl Pauses {
    pub(crate) fn new(settings: &Arc<Settings>) -> Self {
        Self { left: settings.retries, delays: None, settings: settings.clone() }
    }

    pub(crate) fn are_spent(&self) -> bool {
        self.left == 0
    }

    /// Uses up one retry, with a pause of zero. Returns `None` if no retry is left.
    pub(crate) fn none(&mut self) -> Option<Duration> {
        self.left = self.left.checked_sub(1)?;
        Some(Duration::ZERO)
    }

    /// Uses up one retry after a refusal, and returns the pause before it; `None` if the request must not be retried.
    pub(crate) fn after(&mut self, refusal: &RequestError) -> Option<Duration> {
        if !refusal.is_worth_a_retry() {
            return None;
        }
        self.left = self.left.checked_sub(1)?;
        let settings = &self.settings;
        let delays = self.delays.get_or_insert_with(|| growing(settings.entropy.seed()));
        let delay = delays.next().unwrap_or_default();
        match refusal {
            // Jitter spreads the retries: an overloaded node would refuse them again if all arrived together.
            RequestError::Overloaded { retry_after_ms } => {
                Some(Duration::from_millis(u64::from(*retry_after_ms)) + delay)
            }
            _ => Some(delay),
        }
    }
}

/// Exponential backoff with jitter, so that clients do not retry at the same time. Four delays span two seconds.
fn growing(seed: u64) -> ExponentialBackoff {
    ExponentialBuilder::new()
        .with_factor(4.0)
        .with_min_delay(Duration::from_millis(20))
        .with_max_delay(Duration::from_secs(1))
        .without_max_times()
        .with_jitter()
        .with_jitter_seed(seed)
        .build()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_grow_to_their_limit_and_are_the_same_for_the_same_seed() {
        let delays: Vec<Duration> = growing(7).take(20).collect();
        assert!(delays[0] < Duration::from_millis(40));
        assert!(delays.iter().all(|delay| *delay < Duration::from_secs(2)));
        assert!(delays[19] >= Duration::from_secs(1));
        assert_eq!(delays, growing(7).take(20).collect::<Vec<_>>());
        assert_ne!(delays, growing(8).take(20).collect::<Vec<_>>());
    }
}
