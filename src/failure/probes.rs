//! Probes of a silent peer: single requests, sent with exponential back-off, that test whether the peer is back.

use std::time::Duration;

use crate::time::Moment;

/// The longest time between two probes.
const WAIT_MAX: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Probes {
    next: Moment,
    wait: Duration,
}

impl Probes {
    /// The first probe comes after `wait`.
    pub(super) fn starting(now: Moment, wait: Duration) -> Self {
        Self { next: now.after(wait), wait }
    }

    /// Whether a request may go to the peer as a probe. Each probe doubles the wait for the next probe.
    pub(super) fn take(&mut self, now: Moment) -> bool {
        let is_due = self.next <= now;
        if is_due {
            self.wait = (self.wait * 2).min(WAIT_MAX);
            self.next = now.after(self.wait);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_between_two_probes_doubles_up_to_a_bound() {
        let at = |secs: u64| Moment::from_micros(secs * 1_000_000);
        let mut probes = Probes::starting(at(10), Duration::from_secs(1));
        let taken: Vec<u64> = (10..130).filter(|secs| probes.take(at(*secs))).collect();
        assert_eq!(taken, [11, 13, 17, 25, 41, 71, 101]);
    }
}
