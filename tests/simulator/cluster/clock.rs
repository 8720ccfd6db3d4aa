//! The simulated time, as nodes read it: the wall clock may be wrong, and the monotonic clock stands still in a suspend.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cartwheel::time::{Moment, WallTime};
use cartwheel_actors::runtime::Clock;
use tokio::time::Instant;

/// Both clocks of a simulated node.
pub struct SimulatedClock {
    zero: Instant,
    /// The length of the machine's suspends before `zero`.
    suspended_before: Duration,
    wall: WallClock,
}

impl SimulatedClock {
    /// A clock whose zero is now.
    pub fn new(wall: WallClock) -> Self {
        let zero = Instant::now();
        let suspended_before = wall.suspends().total;
        Self { zero, suspended_before, wall }
    }
}

impl Clock for SimulatedClock {
    fn now(&self) -> Moment {
        let suspended = self.wall.suspends().total - self.suspended_before;
        Moment::default().after(self.zero.elapsed().saturating_sub(suspended))
    }

    fn wall(&self) -> WallTime {
        // A node that is being crashed is outside the simulation already.
        let since = turmoil::since_epoch().unwrap_or(Duration::ZERO);
        self.wall.read(since)
    }
}

/// How far the wall clock of a machine is off, and for how long the machine was suspended. It outlives the node.
#[derive(Clone, Default)]
pub struct WallClock {
    error: Arc<Mutex<Error>>,
    suspends: Arc<Mutex<Suspends>>,
}

#[derive(Default)]
struct Suspends {
    /// The length of those that have ended.
    total: Duration,
    /// When the current one began, since the epoch.
    since: Option<Duration>,
}

#[derive(Default)]
struct Error {
    /// In microseconds, so that what drifts of little are built up of is not rounded away.
    off_us: i64,
    /// Since that time, since the epoch, it gains or loses so many milliseconds a second.
    drift: Option<(Duration, i64)>,
}

impl Error {
    /// By how many microseconds it is off at a time since the epoch.
    fn at(&self, since_epoch: Duration) -> i64 {
        let drifted = self.drift.map_or(0, |(from, ms_per_second)| {
            let drifting = since_epoch.saturating_sub(from).as_micros();
            let drifting = i64::try_from(drifting).unwrap_or(i64::MAX);
            drifting.saturating_mul(ms_per_second) / 1_000
        });
        self.off_us.saturating_add(drifted)
    }
}

impl WallClock {
    /// It jumps by so many milliseconds.
    pub fn jump(&self, by_ms: i64) {
        self.error().off_us += by_ms * 1_000;
    }

    /// From that time since the epoch on it gains or loses so many milliseconds a second, beside
    /// what it is off by then.
    pub fn drift(&self, from: Duration, ms_per_second: i64) {
        let mut error = self.error();
        error.off_us = error.at(from);
        error.drift = Some((from, ms_per_second));
    }

    /// It is right from now on, as after a look at a time server.
    pub fn set_right(&self) {
        *self.error() = Error::default();
    }

    /// The machine is suspended from this time since the epoch, unless it is already.
    pub fn suspend(&self, since_epoch: Duration) {
        self.suspends().since.get_or_insert(since_epoch);
    }

    /// Ends a suspend, if there is one.
    pub fn resume(&self, since_epoch: Duration) {
        let mut suspends = self.suspends();
        if let Some(since) = suspends.since.take() {
            suspends.total += since_epoch - since;
        }
    }

    fn suspends(&self) -> MutexGuard<'_, Suspends> {
        self.suspends.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read(&self, since_epoch: Duration) -> WallTime {
        let off_us = self.error().at(since_epoch);
        let right_us = u64::try_from(since_epoch.as_micros()).unwrap_or(u64::MAX);
        WallTime(right_us.saturating_add_signed(off_us) / 1_000)
    }

    fn error(&self) -> MutexGuard<'_, Error> {
        self.error.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_jumps_drifts_and_is_set_right() {
        let at = Duration::from_secs;
        let clock = WallClock::default();
        assert_eq!(clock.read(at(10)), WallTime(10_000));
        clock.jump(-3_000);
        assert_eq!(clock.read(at(10)), WallTime(7_000));
        clock.drift(at(10), 200);
        assert_eq!(clock.read(at(15)), WallTime(13_000));
        clock.set_right();
        assert_eq!(clock.read(at(15)), WallTime(15_000));
    }
    #[test]
    fn clock_drift_applies_within_its_first_second() {
        let at = Duration::from_millis;
        let clock = WallClock::default();
        clock.drift(at(10_000), 200);
        assert_eq!(clock.read(at(10_005)), WallTime(10_006));
        assert_eq!(clock.read(at(10_500)), WallTime(10_600));
        clock.set_right();
        clock.drift(at(11_000), -200);
        assert_eq!(clock.read(at(11_500)), WallTime(11_400));
    }

    #[test]
    fn a_new_drift_and_a_jump_keep_the_accumulated_clock_skew() {
        let at = Duration::from_millis;
        let clock = WallClock::default();
        clock.drift(at(10_000), 100);
        clock.drift(at(12_500), -40);
        assert_eq!(clock.read(at(12_500)), WallTime(12_750));
        assert_eq!(clock.read(at(15_000)), WallTime(15_150));
        clock.jump(1_000);
        assert_eq!(clock.read(at(15_000)), WallTime(16_150));
    }
}
