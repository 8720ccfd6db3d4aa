//! Time limit of a request with all its attempts.

use std::time::Duration;

use tokio::time::Instant;

#[derive(Clone, Copy, Debug)]
pub(crate) struct TimeLimit {
    began: Instant,
    pub(crate) timeout: Duration,
    /// The part of the timeout for which the node may hold a long poll.
    pub(crate) wait: Duration,
}

/// The longest timeout that a frame can encode, seven weeks. A much longer timeout would overflow the clock.
pub(crate) const TIMEOUT_MAX: Duration = Duration::from_millis(u32::MAX as u64);

impl TimeLimit {
    pub(crate) fn start(timeout: Duration) -> Self {
        Self { began: Instant::now(), timeout: timeout.min(TIMEOUT_MAX), wait: Duration::ZERO }
    }

    /// Extends the timeout by `wait`, for which the node may hold a long poll.
    pub(crate) fn waiting(self, wait: Duration) -> Self {
        Self { timeout: self.timeout + wait, wait, ..self }
    }

    pub(crate) fn deadline(&self) -> Instant {
        self.began + self.timeout
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Whether the request has time left for another attempt after this pause.
    pub(crate) fn allows(&self, pause: Duration) -> bool {
        Instant::now() + pause < self.deadline()
    }
}
