//! The step size and delay of a background job, chosen so that the job barely delays client requests.
//!
//! A step has a fixed cost (a round trip and a sync, like a client's write) and a cost for its records. Under client
//! load the throttle keeps the cost of the records below the fixed cost. Small probes measure the fixed cost, as in BBR
//! (Cardwell et al., "BBR: Congestion-Based Congestion Control", 2016), so no setting depends on network or disk.

use std::time::Duration;

use super::{ClientLoad, ConcurrencyLimit, Delivered};
use crate::message::client::JobKind;
use crate::time::Moment;

/// One in this many steps is a probe: a minimal step that measures the fixed cost.
const STEPS_PER_PROBE: u64 = 16;

/// The size of a probe, and of the smallest step.
const PROBE: f64 = 1.0;

/// Slow client requests alone never shrink a step below this size: they may be due to distance, and transfers must end.
const BOUND_MIN: u16 = 16;

/// A step with at most this many records never counts as too long. If most Merkle leaves are empty, a probe writes
/// nothing to disk, and any step that syncs the disk would seem too long by comparison.
const RECORDS_MIN: u64 = 16;

/// The factor by which the step size grows or shrinks after each step.
const GAIN: f64 = 1.1;

/// The least rise of the estimated fixed cost, so that an estimate of zero (from a coarse clock) can grow again.
const RISE_MIN: Duration = Duration::from_micros(100);

/// The longest delay at a delay factor of 1. A step that took longer mostly waited for I/O, which slows no client.
const DELAY_MAX: Duration = Duration::from_millis(2);

/// This many client requests within `WINDOW` count as client load, so health checks alone throttle no job.
const WINDOW_REQUESTS: u64 = 10;
const WINDOW: Duration = Duration::from_millis(250);

/// Each window multiplies the delay factor by the first number if client requests were slow, and else by the second.
/// The factor therefore settles where about one window in four is slow.
const BACKOFF: f64 = 2.0;
const RECOVERY: f64 = 0.8;

/// What one step of a job has done.
#[derive(Clone, Copy, Debug, Default)]
pub struct StepReport {
    /// The records that the step has processed.
    pub outcome: Delivered,
    /// The records that the step has read for anti-entropy.
    pub read: u64,
    /// The bytes that count against the rate limit.
    pub bytes: u64,
    /// The client requests of the peer since the last step.
    pub remote: ClientLoad,
    /// The longest delay before the next step, as a multiple of the step's duration. While client requests are fast,
    /// the multiple falls to one.
    pub delay_factor: u32,
}

/// Controls the size of a job's steps, and the delay between them.
#[derive(Debug)]
pub struct Throttle {
    /// The upper bound of the step size. Slow client requests and failed deliveries lower the bound.
    bound: ConcurrencyLimit,
    size: f64,
    steps: u64,
    /// The smoothed duration of a probe: the fixed cost of a step.
    fixed: Option<Duration>,
    /// The start of the window in which client load is measured, and the counts of client requests at that time.
    window: Option<(Moment, ClientLoad)>,
    is_under_load: bool,
    /// Whether client requests were slow in the last window. Most steps are too short to see a slow request end.
    was_slow: bool,
    /// The delay as a multiple of a step's duration, unless the step's own factor is lower.
    delay_factor: f64,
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
            was_slow: false,
            // Slow start: several nodes begin a rebalance at once, and none knows the spare capacity yet.
            delay_factor: f64::INFINITY,
        }
    }
}

impl Throttle {
    /// The number of records or Merkle leaves for the next step; at least one.
    pub fn at_once(&self) -> u16 {
        let size = if self.is_probe() { PROBE } else { self.size };
        if self.is_under_load { self.size_max().min(size as u16) } else { self.size_max() }
    }

    /// Whether slow client requests throttle the job.
    pub fn is_yielding(&self) -> bool {
        self.bound.is_yielding() || self.was_slow
    }

    /// The number of deliveries that may be in flight. Slow client requests lower this number.
    pub fn concurrency(&self) -> u16 {
        self.bound.at_once()
    }

    pub fn is_under_load(&self) -> bool {
        self.is_under_load
    }

    /// Adjusts the throttle to a finished step and the client request counts. Returns the delay before the next step.
    #[must_use]
    pub fn observe(&mut self, step: &StepReport, took: Duration, requests: ClientLoad, now: Moment) -> Duration {
        self.bound.observe(step.outcome, requests);
        if self.is_under_load {
            self.resize(took, step.read.max(step.outcome.tried.into()));
        }
        if self.end_window(requests, now) {
            let gain = if self.was_slow { BACKOFF } else { RECOVERY };
            self.delay_factor = (self.delay_factor(step) * gain).max(1.0);
        }
        let work = took.min(DELAY_MAX + working_time(step.bytes));
        if self.is_under_load { work.mul_f64(self.delay_factor(step)) } else { Duration::ZERO }
    }

    fn delay_factor(&self, step: &StepReport) -> f64 {
        self.delay_factor.min(step.delay_factor.into())
    }

    fn size_max(&self) -> u16 {
        self.bound.at_once().max(BOUND_MIN)
    }

    fn is_probe(&self) -> bool {
        self.steps.is_multiple_of(STEPS_PER_PROBE)
    }

    /// Updates the fixed cost after a probe. After any other step, shrinks the step size if the step took over twice
    /// the fixed cost and had over `RECORDS_MIN` records, and otherwise grows it.
    fn resize(&mut self, took: Duration, records: u64) {
        match (self.is_probe(), self.fixed) {
            (true, None) => self.fixed = Some(took),
            // A single probe that hit a disk stall must not raise the fixed cost enough to allow long steps.
            (true, Some(fixed)) => self.fixed = Some((fixed * 7 + took.min(fixed * 2 + RISE_MIN)) / 8),
            (false, Some(fixed)) if took > fixed * 2 && records > RECORDS_MIN => self.size /= GAIN,
            (false, Some(_)) => self.size *= GAIN,
            (false, None) => {}
        }
        self.size = self.size.min(self.size_max().into()).max(PROBE);
        self.steps += 1;
    }

    /// Measures the client load if the window is over. Returns whether the window was over.
    fn end_window(&mut self, requests: ClientLoad, now: Moment) -> bool {
        let (since, before) = *self.window.get_or_insert((now, requests));
        let is_over = now.since(since) >= WINDOW;
        if is_over {
            let new = requests.since(before);
            self.is_under_load = new.answered >= WINDOW_REQUESTS;
            self.was_slow = self.is_under_load && new.is_often_slow();
            self.window = Some((now, requests));
        }
        is_over
    }
}

/// The longest time for which a step of so many bytes keeps a core busy: ten nanoseconds a byte.
fn working_time(bytes: u64) -> Duration {
    Duration::from_nanos(bytes.saturating_mul(10))
}

// The floors of the jobs that move or remove records in bulk.

/// The largest delay factor of a job that restores replicas or frees disk space.
const URGENT: u32 = 3;

/// The [`StepReport::delay_factor`](super::StepReport::delay_factor) of a job. `configured` is
/// `repair.rebalance_delay_factor`, and `only_moves` says that a layout change runs that has lost no replica.
pub fn delay_factor(kind: JobKind, only_moves: bool, configured: u32) -> u32 {
    match (kind, only_moves) {
        (JobKind::Rebalance, true) => configured,
        (JobKind::Rebalance | JobKind::Rebuild | JobKind::Cleanup, _) | (_, true) => configured.min(URGENT),
        _ => 1,
    }
}

#[cfg(test)]
mod tests {

    use JobKind::{Cleanup, Rebalance, Rebuild, Repair};

    use super::*;
    use crate::limits::HANDOFFS_MAX;

    /// The size and the rest after many steps with this fixed time and 20 µs a record, beside so many requests a second.
    fn settled(fixed_us: u64, rate: u64) -> (u16, Duration) {
        let (mut throttle, mut now, mut delay) = (Throttle::default(), Moment::default(), Duration::ZERO);
        for _ in 0..1000 {
            let began = now.after(delay);
            now = began.after(Duration::from_micros(fixed_us + 20 * u64::from(throttle.at_once())));
            let requests = ClientLoad { answered: now.as_micros() * rate / 1_000_000, slow: 0 };
            let step = StepReport { read: throttle.at_once().into(), delay_factor: 1, ..StepReport::default() };
            delay = throttle.observe(&step, now.since(began), requests, now);
        }
        (throttle.at_once(), delay)
    }

    #[test]
    fn under_client_load_the_throttle_sizes_a_step_by_the_write_latency() {
        let (size, delay) = settled(500, 1000);
        assert!((23..=31).contains(&size), "{size}");
        assert!(delay > Duration::ZERO);
    }

    #[test]
    fn the_throttle_keeps_full_steps_for_a_high_latency_peer() {
        assert_eq!(settled(50_000, 1000), (HANDOFFS_MAX, DELAY_MAX));
    }

    #[test]
    fn health_check_traffic_does_not_trigger_the_throttle() {
        assert_eq!(settled(500, 2), (HANDOFFS_MAX, Duration::ZERO));
    }

    #[test]
    fn zero_latency_probes_do_not_make_the_throttle_starve_a_transfer() {
        assert!(settled(0, 1000).0 >= 15);
    }

    #[test]
    fn the_throttle_stays_at_its_longest_delay_between_frequent_slow_requests() {
        let step = StepReport { delay_factor: 3, ..StepReport::default() };
        let delays = |requests_per_slow_one: u64| {
            let mut throttle = Throttle::default();
            // One request ends during each step of 2 ms.
            let delays = (0..1000).map(|answered: u64| {
                let slow = answered / requests_per_slow_one;
                let now = Moment::default().after(Duration::from_millis(2 * answered));
                throttle.observe(&step, DELAY_MAX, ClientLoad { answered, slow }, now)
            });
            delays.skip(500).filter(|delay| *delay == DELAY_MAX * 3).count()
        };
        assert_eq!([delays(10), delays(100)], [500, 0]);
    }

    /// The delays in milliseconds after steps of 2 ms, one in each window, with so many of a hundred requests slow.
    fn delays(delay_factor: u32, slow: &[u64]) -> Vec<u128> {
        let step = StepReport { delay_factor, ..StepReport::default() };
        let (mut throttle, mut now) = (Throttle::default(), Moment::default());
        let mut requests = ClientLoad::default();
        let delay = |&slow| {
            requests += ClientLoad { answered: 100, slow };
            now = now.after(WINDOW);
            throttle.observe(&step, DELAY_MAX, requests, now).as_millis()
        };
        slow.iter().map(delay).collect()
    }

    #[test]
    fn the_throttle_starts_slow_and_rises_to_half_duty_while_requests_are_fast() {
        assert_eq!(delays(10, &[0; 14]), [20, 16, 12, 10, 8, 6, 5, 4, 3, 2, 2, 2, 2, 2]);
    }

    #[test]
    fn slow_requests_double_the_throttle_delay_up_to_its_maximum() {
        let slow = [&[0; 20][..], &[3; 6], &[0]].concat();
        assert_eq!(delays(10, &slow)[19..], [2, 4, 8, 16, 20, 20, 20, 16]);
        assert_eq!(delays(0, &slow), [0; 27]);
    }

    #[test]
    fn only_a_planned_rebalance_gets_the_longest_throttle_delay() {
        let factors = |only_moves, configured| {
            [Rebalance, Rebuild, Cleanup, Repair].map(|kind| delay_factor(kind, only_moves, configured))
        };
        assert_eq!(factors(true, 10), [10, 3, 3, 3]);
        assert_eq!(factors(false, 10), [3, 3, 3, 1]);
        assert_eq!(factors(false, 0), [0, 0, 0, 1]);
    }
}
