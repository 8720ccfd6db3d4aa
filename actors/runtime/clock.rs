//! The clocks of a node.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cartwheel::time::{Moment, WallTime};

pub trait Clock: Send + Sync {
    fn now(&self) -> Moment;

    fn wall(&self) -> WallTime;
}

/// The clocks of the machine.
#[derive(Debug)]
pub struct MonotonicClock {
    zero: std::time::Instant,
}

impl MonotonicClock {
    /// A clock whose monotonic time starts at zero now.
    #[allow(clippy::disallowed_methods)] // The only code that reads the time.
    pub fn new() -> Self {
        Self { zero: std::time::Instant::now() }
    }
}

impl Default for MonotonicClock {
    fn default() -> Self {
        Self::new()
    }
}

impl Clock for MonotonicClock {
    #[allow(clippy::disallowed_methods)] // The only code that reads the time.
    fn now(&self) -> Moment {
        Moment::default().after(self.zero.elapsed())
    }

    #[allow(clippy::disallowed_methods)] // The only code that reads the time.
    fn wall(&self) -> WallTime {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO).as_millis();
        WallTime(u64::try_from(since).unwrap_or(u64::MAX))
    }
}
