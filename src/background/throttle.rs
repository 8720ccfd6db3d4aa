//! The steps of a long copy, so that clients hardly wait behind them (decision 60).
//!
//! A step takes a fixed time, for a round trip and a sync like a client's write, and a time for its records. Beside
//! clients the second is kept below the first. Small probes measure the fixed time, as BBR measures that of an empty
//! path (Cardwell et al., "BBR: Congestion-Based Congestion Control", 2016), so no setting depends on network or disk.

use std::time::Duration;

use super::{ClientLoad, ConcurrencyLimit, Delivered};
use crate::time::Moment;

/// One step in so many is a probe.
const STEPS_PER_PROBE: u64 = 16;

/// The size of a probe, and of the smallest step.
const PROBE: f64 = 1.0;

/// Slow requests alone make no step smaller than this: they may be slow for their distance, and a copy has to end.
const BOUND_MIN: u16 = 16;

/// A step of so few records is never too long. Where most leaves are empty a probe syncs nothing, and any step that does
/// would seem so.
const RECORDS_MIN: u64 = 16;

/// The factor by which the size changes with each step.
const GAIN: f64 = 1.1;

/// A fixed time of zero, from a coarse clock, can still rise.
const RISE_MIN: Duration = Duration::from_micros(100);

/// The longest rest of an urgent copy. A longer step has mostly waited for network or disk, which has cost clients nothing.
const DELAY_MAX: Duration = Duration::from_millis(2);

/// There are clients if so many requests come in this time. A health check alone slows nothing down.
const WINDOW_REQUESTS: u64 = 10;
const WINDOW: Duration = Duration::from_millis(250);

/// What one step of a job has done.
#[derive(Clone, Copy, Debug, Default)]
pub struct StepReport {
    /// The records that it has processed.
    pub outcome: Delivered,
    /// The records that it has read to compare them.
    pub read: u64,
    /// The bytes that count against the rate limit.
    pub bytes: u64,
    /// The client requests of the peer since the last step.
    pub remote: ClientLoad,
    /// Under client load the next step waits so many times as long as this one took.
    pub delay_factor: u32,
}

/// Controls the size of the steps of one copy, and the rests between them.
#[derive(Debug)]
pub struct Throttle {
    /// The upper bound, by slow requests and failed deliveries.
    bound: ConcurrencyLimit,
    size: f64,
    steps: u64,
    /// The smoothed time of a probe.
    fixed: Option<Duration>,
    /// The start of the window, and the requests until then.
    window: Option<(Moment, u64)>,
    is_under_load: bool,
}

impl Default for Throttle {
    fn default() -> Self {
        let bound = ConcurrencyLimit::default();
        Self {
            size: bound.at_once().into(),
            bound,
            steps: 1,
            fixed: None,
            window: None,
            is_under_load: true,
        }
    }
}

impl Throttle {
    /// The records or leaves of the next step, at least one.
    pub fn at_once(&self) -> u16 {
        let size = if self.is_probe() { PROBE } else { self.size };
        match self.is_under_load {
            true => self.size_max().min(size as u16),
            false => self.size_max(),
        }
    }

    /// Whether slow requests of clients hold it up.
    pub fn is_yielding(&self) -> bool {
        self.bound.is_yielding()
    }

    /// The deliveries in flight, by feedback from slow client requests.
    pub fn concurrency(&self) -> u16 {
        self.bound.at_once()
    }

    pub fn is_under_load(&self) -> bool {
        self.is_under_load
    }

    /// Takes a step that has just ended, and the client requests until now. Returns the delay before the next step.
    #[must_use]
    pub fn observe(
        &mut self,
        step: &StepReport,
        took: Duration,
        requests: ClientLoad,
        now: Moment,
    ) -> Duration {
        self.bound.observe(step.outcome, requests);
        if self.is_under_load {
            self.resize(took, step.read.max(step.outcome.tried.into()));
        }
        self.count(requests.answered, now);
        match self.is_under_load {
            true => took.min(DELAY_MAX) * step.delay_factor,
            false => Duration::ZERO,
        }
    }

    fn size_max(&self) -> u16 {
        self.bound.at_once().max(BOUND_MIN)
    }

    fn is_probe(&self) -> bool {
        self.steps.is_multiple_of(STEPS_PER_PROBE)
    }

    fn resize(&mut self, took: Duration, records: u64) {
        match (self.is_probe(), self.fixed) {
            (true, None) => self.fixed = Some(took),
            // One stall of the disk must not allow long steps.
            (true, Some(fixed)) => {
                self.fixed = Some((fixed * 7 + took.min(fixed * 2 + RISE_MIN)) / 8)
            }
            (false, Some(fixed)) if took > fixed * 2 && records > RECORDS_MIN => self.size /= GAIN,
            (false, Some(_)) => self.size *= GAIN,
            (false, None) => {}
        }
        self.size = self.size.min(self.size_max().into()).max(PROBE);
        self.steps += 1;
    }

    fn count(&mut self, answered: u64, now: Moment) {
        let (since, before) = *self.window.get_or_insert((now, answered));
        if now.since(since) >= WINDOW {
            self.is_under_load = answered.saturating_sub(before) >= WINDOW_REQUESTS;
            self.window = Some((now, answered));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::HANDOFFS_MAX;

    /// The size and the rest after many steps with this fixed time and 20 µs a record, beside so many requests a second.
    fn settled(fixed_us: u64, rate: u64) -> (u16, Duration) {
        let (mut throttle, mut now, mut delay) =
            (Throttle::default(), Moment::default(), Duration::ZERO);
        for _ in 0..1000 {
            let began = now.after(delay);
            now = began.after(Duration::from_micros(
                fixed_us + 20 * u64::from(throttle.at_once()),
            ));
            let requests = ClientLoad {
                answered: now.as_micros() * rate / 1_000_000,
                slow: 0,
            };
            let step = StepReport {
                read: throttle.at_once().into(),
                delay_factor: 1,
                ..StepReport::default()
            };
            delay = throttle.observe(&step, now.since(began), requests, now);
        }
        (throttle.at_once(), delay)
    }

    #[test]
    fn beside_clients_the_records_of_a_step_take_as_long_as_a_write() {
        let (size, delay) = settled(500, 1000);
        assert!((23..=31).contains(&size), "{size}");
        assert!(delay > Duration::ZERO);
    }

    #[test]
    fn a_distant_peer_gets_full_steps() {
        assert_eq!(settled(50_000, 1000), (HANDOFFS_MAX, DELAY_MAX));
    }

    #[test]
    fn a_health_check_slows_nothing_down() {
        assert_eq!(settled(500, 2), (HANDOFFS_MAX, Duration::ZERO));
    }

    #[test]
    fn probes_that_cost_nothing_starve_no_copy() {
        assert!(settled(0, 1000).0 >= 15);
    }

    #[test]
    fn the_delay_factor_scales_the_delay() {
        let delay = |delay_factor| {
            let step = StepReport {
                delay_factor,
                ..StepReport::default()
            };
            Throttle::default().observe(&step, DELAY_MAX, ClientLoad::default(), Moment::default())
        };
        assert_eq!(
            [1, 10, 0].map(delay),
            [DELAY_MAX, DELAY_MAX * 10, Duration::ZERO]
        );
    }
}
