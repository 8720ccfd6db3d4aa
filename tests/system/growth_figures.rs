//! The figures of the changes of a growing cluster, and their limits.

use std::fmt;

use crate::outcome::{Outcome, ensure};

/// The p99 during a change may be this many times the p99 before, or this much more.
const P99_RATIO_MAX: f64 = 3.0;
const P99_RISE_MS_MAX: f64 = 10.0;
const BYTES_RATIO_MAX: f64 = 1.1;

/// What one change has cost.
#[derive(Clone, Copy)]
pub struct Cost {
    /// The p99 during the change against that before it.
    pub p99_ratio: f64,
    pub p99_rise_ms: f64,
    /// The bytes between the nodes against those of the new copies.
    pub bytes_ratio: f64,
    pub seconds_per_gigabyte: f64,
}

impl Cost {
    /// The result of at least one run: the most bytes, and else medians, since one stall of a shared machine decides the
    /// p99 of a run.
    pub fn of_all(runs: &[Self]) -> Self {
        let sorted = |figure: fn(&Self) -> f64| {
            let mut figures: Vec<f64> = runs.iter().map(figure).collect();
            figures.sort_by(f64::total_cmp);
            figures
        };
        let (middle, last) = (runs.len() / 2, runs.len() - 1);
        Self {
            p99_ratio: sorted(|cost| cost.p99_ratio)[middle],
            p99_rise_ms: sorted(|cost| cost.p99_rise_ms)[middle],
            bytes_ratio: sorted(|cost| cost.bytes_ratio)[last],
            seconds_per_gigabyte: sorted(|cost| cost.seconds_per_gigabyte)[middle],
        }
    }

    /// Fails if a figure is over its limit.
    pub fn check(self, changes: impl fmt::Debug) -> Outcome {
        ensure(
            (self.p99_ratio <= P99_RATIO_MAX || self.p99_rise_ms <= P99_RISE_MS_MAX)
                && self.bytes_ratio <= BYTES_RATIO_MAX,
            format!(
                "{changes:?}: {self}; the limits are {P99_RATIO_MAX} (or +{P99_RISE_MS_MAX} ms) and {BYTES_RATIO_MAX}"
            ),
        )
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "p99 {:.2} times that before ({:+.1} ms), bytes {:.2} times the new copies, {:.0} s/GB",
            self.p99_ratio, self.p99_rise_ms, self.bytes_ratio, self.seconds_per_gigabyte
        )
    }
}
