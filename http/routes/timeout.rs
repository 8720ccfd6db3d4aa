//! The timeout of a write, which is shared by the lookup of its bucket and by both of its rounds.

use std::time::Duration;

use cartwheel::limits::REQUEST_TIMEOUT_MAX;
use tokio::time::Instant;

/// Only the waits for the cluster count, so a slow upload does not shorten the timeout.
pub struct Timeout {
    /// The request's `timeout_ms`; zero is the node's default.
    asked_ms: u32,
    default: Duration,
    spent: Duration,
}

impl Timeout {
    pub fn new(asked_ms: u32, default: Duration) -> Self {
        Self { asked_ms: asked_ms.min(millis(REQUEST_TIMEOUT_MAX)), default, spent: Duration::ZERO }
    }

    /// Runs a wait, which gets the remaining time as its `timeout_ms`.
    pub async fn spend<F: Future>(&mut self, wait: impl FnOnce(u32) -> F) -> F::Output {
        let began = Instant::now();
        let outcome = wait(self.remaining_ms()).await;
        self.spent += began.elapsed();
        outcome
    }

    fn remaining_ms(&self) -> u32 {
        // A spent timeout must not become zero, which is the whole default.
        match (self.asked_ms, millis(self.spent)) {
            (asked, 0) => asked,
            (0, spent) => millis(self.default).saturating_sub(spent).max(1),
            (asked, spent) => asked.saturating_sub(spent).max(1),
        }
    }
}

fn millis(time: Duration) -> u32 {
    u32::try_from(time.as_millis()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The timeouts that four waits of 400 ms get, with a long upload after each.
    async fn timeouts(asked_ms: u32) -> Vec<u32> {
        let (mut timeout, mut given) = (Timeout::new(asked_ms, Duration::from_secs(5)), Vec::new());
        for _ in 0..4 {
            let wait = async |timeout_ms| {
                tokio::time::advance(Duration::from_millis(400)).await;
                timeout_ms
            };
            given.push(timeout.spend(wait).await);
            tokio::time::advance(Duration::from_secs(10)).await;
        }
        given
    }

    #[tokio::test(start_paused = true)]
    async fn each_wait_gets_the_remaining_time() {
        assert_eq!(timeouts(1000).await, [1000, 600, 200, 1]);
        assert_eq!(timeouts(0).await, [0, 4600, 4200, 3800]);
        assert_eq!(timeouts(200_000).await[..2], [60_000, 59_600]);
    }
}
