//! A rate per second over a sliding window.

use std::collections::VecDeque;
use std::time::Duration;

use crate::time::Moment;

/// The time over which the rate is averaged: long enough to span a few pulls of an owner.
const WINDOW: Duration = Duration::from_secs(10);

/// Deliveries within this time are counted together.
const SLOT: Duration = Duration::from_secs(1);

/// The deliveries of the last ten seconds.
#[derive(Clone, Debug, Default)]
pub struct Rate {
    /// For each second with deliveries: the start of the second, and the number of deliveries.
    slots: VecDeque<(Moment, u64)>,
}

impl Rate {
    pub fn add(&mut self, delivered: u64, now: Moment) {
        match self.slots.back_mut() {
            Some((start, count)) if now.since(*start) < SLOT => *count += delivered,
            _ => self.slots.push_back((now, delivered)),
        }
        while self.slots.front().is_some_and(|slot| is_old(slot, now)) {
            self.slots.pop_front();
        }
    }

    /// Deliveries per second, rounded up.
    pub fn per_second(&self, now: Moment) -> u64 {
        let slots = || self.slots.iter().filter(|slot| !is_old(slot, now));
        let Some((first, _)) = slots().next() else {
            return 0;
        };
        let delivered: u64 = slots().map(|(_, count)| count).sum();
        let millis = now.since(*first).max(SLOT).as_millis() as u64;
        (delivered * 1000).div_ceil(millis)
    }
}

fn is_old((start, _): &(Moment, u64), now: Moment) -> bool {
    now.since(*start) > WINDOW
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Moment {
        Moment::default().after(Duration::from_millis(millis))
    }

    #[test]
    fn the_rate_is_averaged_over_a_sliding_window() {
        let mut rate = Rate::default();
        assert_eq!(rate.per_second(at(0)), 0);
        for tenth in 0..600 {
            rate.add(5, at(tenth * 100));
        }
        assert_eq!(rate.per_second(at(60_000)), 50);
        assert!(rate.slots.len() <= 11);
        assert_eq!(rate.per_second(at(71_000)), 0, "nothing since");
    }

    #[test]
    fn the_rate_does_not_wait_for_a_full_window() {
        let mut rate = Rate::default();
        rate.add(300, at(100));
        rate.add(300, at(2_100));
        assert_eq!(rate.per_second(at(3_100)), 200);
    }
}
