//! Latency histogram with three significant digits, in constant memory.

use std::time::Duration;

use hdrhistogram::Histogram;

/// Longest recorded latency, in nanoseconds: longer than any deadline.
const NANOS_MAX: u64 = 120_000_000_000;

const DIGITS: u8 = 3;

#[derive(Clone)]
pub struct Latencies {
    nanos: Histogram<u64>,
}

impl Default for Latencies {
    fn default() -> Self {
        // `saturating_record` of hdrhistogram 7.6 never grows a histogram: without bounds, all latencies would be 2 ns.
        let nanos = Histogram::new_with_bounds(1, NANOS_MAX, DIGITS).expect("these bounds and digits are allowed");
        Self { nanos }
    }
}

impl Latencies {
    /// Records a latency, capped at two minutes.
    pub fn record(&mut self, latency: Duration) {
        let nanos = u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX);
        self.nanos.saturating_record(nanos.max(1));
    }

    pub fn add(&mut self, other: &Self) {
        // Adding fails only if the two histograms have different bounds.
        let _ = self.nanos.add(&other.nanos);
    }

    pub fn count(&self) -> u64 {
        self.nanos.len()
    }

    /// The latency percentile, in milliseconds; `percent` has at most two decimals. `None` without a latency.
    pub fn percentile_ms(&self, percent: f64) -> Option<f64> {
        // In floating point, 99.9 / 100 is slightly more than 0.999 and would select the next rank.
        let quantile = (percent * 100.0).round() / 10_000.0;
        (self.count() > 0).then(|| to_ms(self.nanos.value_at_quantile(quantile)))
    }

    pub fn max_ms(&self) -> Option<f64> {
        (self.count() > 0).then(|| to_ms(self.nanos.max()))
    }

    pub fn nanos(&self) -> &Histogram<u64> {
        &self.nanos
    }
}

/// A latency for people.
pub fn shown(ms: Option<f64>) -> String {
    ms.map_or_else(|| "none".to_owned(), |ms| format!("{ms:.3}"))
}

/// Rounds down to microseconds, the precision of the clock.
fn to_ms(nanos: u64) -> f64 {
    #[expect(clippy::cast_precision_loss, reason = "a latency is far below 2^52 µs")]
    let micros = (nanos / 1000) as f64;
    micros / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_exact_to_three_digits() {
        let mut latencies = Latencies::default();
        for micros in 1..=10_000 {
            latencies.record(Duration::from_micros(micros));
        }
        for (percent, expected) in [(50.0, 5.0), (99.0, 9.9), (99.9, 9.99), (99.99, 9.999)] {
            let seen = latencies.percentile_ms(percent).unwrap();
            let error = (seen - expected).abs() / expected;
            assert!(error < 0.002, "{percent}: {seen}");
        }
    }

    #[test]
    fn a_latency_over_the_maximum_counts_as_the_maximum() {
        let mut latencies = Latencies::default();
        latencies.record(Duration::MAX);
        latencies.record(Duration::ZERO);
        let mut all = Latencies::default();
        all.add(&latencies);
        assert_eq!(all.count(), 2);
        assert!(all.max_ms() >= Some(120_000.0), "{:?}", all.max_ms());
        assert_eq!(Latencies::default().max_ms(), None);
    }

    #[test]
    fn the_slowest_of_a_thousand_is_above_the_99_9th_percentile() {
        let mut latencies = Latencies::default();
        for _ in 0..999 {
            latencies.record(Duration::from_millis(1));
        }
        latencies.record(Duration::from_millis(100));
        assert!(latencies.percentile_ms(99.9).unwrap() < 2.0);
        assert!(latencies.percentile_ms(99.99).unwrap() > 99.0);
    }
}
