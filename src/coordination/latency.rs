//! The observed 95th percentile of reply latency, which decides when a read is hedged.

use std::time::Duration;

use crate::ring::quorum::Places;
use crate::time::Moment;

/// A running estimate of the 95th percentile. A larger sample raises the estimate by 19 steps and a smaller sample
/// lowers it by one, so it converges where 1 sample in 20 is larger (Robbins-Monro stochastic approximation).
#[derive(Clone, Copy, Debug)]
pub(super) struct ObservedP95 {
    micros: f64,
}

/// The size of one step of the p95 estimate, as a fraction of the estimate.
const STEP: f64 = 0.02;

impl ObservedP95 {
    pub(super) fn starting_at(guess: Duration) -> Self {
        Self { micros: guess.as_micros().max(1) as f64 }
    }

    pub(super) fn observe(&mut self, sample: Duration) {
        let above = sample.as_micros() as f64 > self.micros;
        let share = if above { 0.95 } else { -0.05 };
        self.micros = (self.micros * (1.0 + STEP * share)).max(1.0);
    }

    pub(super) fn get(&self) -> Duration {
        Duration::from_micros(self.micros as u64)
    }
}

/// Times the owners of a read's first fan-out. Owners that are asked later are not timed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stopwatch {
    started: Moment,
    asked: Places,
}

impl Stopwatch {
    pub(super) fn start(&mut self, place: usize, now: Moment) {
        if self.asked.is_empty() {
            self.started = now;
        }
        if self.started == now {
            self.asked.insert(place);
        }
    }

    pub(super) fn latency(&self, place: usize, now: Moment) -> Option<Duration> {
        let asked = self.asked.contains(place);
        asked.then(|| now.since(self.started))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latency_estimate_converges_to_the_95th_percentile() {
        let mut p95 = ObservedP95::starting_at(Duration::from_millis(50));
        for at in 0..40_000_u64 {
            p95.observe(Duration::from_micros(at * 7919 % 1000));
        }
        let estimate = p95.get().as_micros();
        assert!((850..1000).contains(&estimate), "{estimate}");
    }
}
