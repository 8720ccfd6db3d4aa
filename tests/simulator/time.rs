//! Durations of simulated time.

use std::time::Duration;

/// So many seconds of simulated time.
pub const fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

/// So many milliseconds of simulated time.
pub const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
