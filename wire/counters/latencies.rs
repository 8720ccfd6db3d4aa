//! Histograms of durations.

use std::ops::AddAssign;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A histogram of durations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LatencyCounters {
    /// The durations up to each bound and over the previous bound, and then the durations over all bounds. The bounds
    /// are 100, 250 and 500 µs, and so on for each power of ten, up to 10 s.
    pub counts: [u64; LatencyCounters::BOUNDS_US.len() + 1],
    /// The sum of all durations, in microseconds.
    pub sum: u64,
}

impl LatencyCounters {
    pub const BOUNDS_US: [u64; 16] = [
        100, 250, 500, 1000, 2500, 5000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
        5_000_000, 10_000_000,
    ];

    pub fn count(&mut self, duration: Duration) {
        let micros = duration.as_micros() as u64;
        self.counts[Self::BOUNDS_US.partition_point(|bound| *bound < micros)] += 1;
        self.sum += micros;
    }
}

impl AddAssign for LatencyCounters {
    fn add_assign(&mut self, other: Self) {
        let counts = self.counts.iter_mut().zip(other.counts);
        counts.for_each(|(own, other)| *own += other);
        self.sum += other.sum;
    }
}

/// The latencies of a node's client requests, from the coordinator's receipt to its reply.
#[derive(derive_more::AddAssign, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RequestLatencies {
    pub get: LatencyCounters,
    pub put: LatencyCounters,
    pub delete: LatencyCounters,
}
