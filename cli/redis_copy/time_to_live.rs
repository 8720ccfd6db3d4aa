//! The expiry of a copied key.

use std::time::{Duration, Instant};

/// Redis refuses a time to live that overflows 63 bits when it adds its clock.
const MILLIS_MAX: u64 = 1 << 62;

/// The time that a key has left. A copy passes this time on, and no absolute time, so that a difference between the
/// clocks of Redis and Cartwheel can't end a lock early.
#[derive(Clone, Copy, Debug)]
pub struct TimeToLive {
    left: Duration,
    since: Instant,
}

impl TimeToLive {
    pub fn from_now(left: Duration) -> Self {
        Self { left, since: Instant::now() }
    }

    /// The milliseconds left: at least 1, so that a key that expires in transit still replaces the target's older
    /// value.
    pub fn millis(self) -> u64 {
        let left = self.left.saturating_sub(self.since.elapsed());
        u64::try_from(left.as_millis()).unwrap_or(MILLIS_MAX).clamp(1, MILLIS_MAX)
    }
}
