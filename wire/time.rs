//! Time types. The core always receives the time as an argument, and never reads a clock.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A reading of a monotonic clock, in microseconds since a starting point that differs per node.
///
/// Readings of different nodes can't be compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(u64);

impl Moment {
    pub const fn from_micros(micros: u64) -> Self {
        Self(micros)
    }

    /// Microseconds since the clock's zero.
    pub const fn as_micros(self) -> u64 {
        self.0
    }

    /// The moment `wait` after this moment. The addition saturates instead of wrapping.
    pub fn after(self, wait: Duration) -> Self {
        let micros = u64::try_from(wait.as_micros()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(micros))
    }

    /// The time since `earlier`; zero if `earlier` is after this moment.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

/// A reading of the wall clock in milliseconds since 1970. The wall clock jumps and drifts, so only last-writer-wins
/// stamps and the age of hints are derived from wall time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct WallTime(pub u64);

impl WallTime {
    /// The time of a node that never had a verified one. No value has expired at this time.
    pub const UNKNOWN: Self = Self(0);

    /// A known time at which no value has expired.
    pub const BEFORE_ALL_EXPIRIES: Self = Self(1);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_far_ahead_saturates() {
        let late = Moment::from_micros(u64::MAX - 1);
        assert_eq!(late.after(Duration::MAX).as_micros(), u64::MAX);
    }

    #[test]
    fn the_time_since_a_later_moment_is_zero() {
        assert_eq!(Moment::from_micros(5).since(Moment::from_micros(9)), Duration::ZERO);
    }
}
