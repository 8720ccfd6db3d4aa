//! The recent stalls of a node or a link, and how long requests avoid it afterwards (flap damping).

use std::time::Duration;

use crate::time::Moment;

/// Each of the last 32 seconds that had a stall adds this much to the hold-down time.
const HOLD_DOWN_STEP: Duration = Duration::from_secs(2);
const HOLD_DOWN_MAX: Duration = Duration::from_secs(10);

/// Stalls are lasting if this many of the last eight seconds had one.
const LASTING_SECONDS: u32 = 5;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stalls {
    /// One bit for each second that had a stall. The lowest bit is the second of `last`.
    seconds: u32,
    last: Moment,
}

impl Stalls {
    pub(super) fn count(&mut self, now: Moment) {
        self.seconds = self.seconds_at(now) | 1;
        self.last = now;
    }

    pub(super) fn is_held_down(&self, now: Moment) -> bool {
        now.since(self.last) < (HOLD_DOWN_STEP * self.seconds.count_ones()).min(HOLD_DOWN_MAX)
    }

    pub(super) fn are_lasting(&self, now: Moment) -> bool {
        (self.seconds_at(now) & 0xff).count_ones() >= LASTING_SECONDS
    }

    /// The bitmap `seconds`, shifted so that its lowest bit is the second of `now`.
    fn seconds_at(&self, now: Moment) -> u32 {
        let second = |moment: Moment| moment.as_micros() / 1_000_000;
        let passed = second(now).saturating_sub(second(self.last));
        if passed < u64::from(u32::BITS) { self.seconds << passed } else { 0 }
    }
}
