//! One kind of job as the scheduler sees it: its throttle, its rate limit and its progress.

use std::num::NonZeroU64;
use std::time::Duration;

use super::{ClientLoad, Rate, StepReport, Throttle};
use crate::time::Moment;

/// After a job is idle for this long, its throttle resets and assumes client load until it measures otherwise.
const IDLE_AFTER: Duration = Duration::from_secs(5);

/// The progress that a job reports of its current task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobProgress {
    /// The number of records processed so far. The scheduler adds the records of each step.
    pub done: u64,
    /// The number of records in the whole task; zero if unknown.
    pub total: u64,
}

#[derive(Debug, Default)]
pub(super) struct Job {
    pub(super) throttle: Throttle,
    pub(super) progress: JobProgress,
    pub(super) waits_for: Option<String>,
    pub(super) bytes: Rate,
    records: Rate,
    /// The client requests that peers have reported to the job's steps.
    remote: ClientLoad,
    last_step: Option<Moment>,
    delay: Duration,
    /// The level of the rate limit's leaky bucket at the job's last step, in bytes.
    debt: u64,
}

impl Job {
    /// The time until the next step may begin.
    pub(super) fn blocked_for(&self, limit: Option<NonZeroU64>, now: Moment) -> Duration {
        self.delay.max(self.time_to_pay(limit)).saturating_sub(self.idle_for(now))
    }

    /// Whether the job waits for its rate limit, as opposed to only the delay under client load.
    pub(super) fn is_limited(&self, limit: Option<NonZeroU64>, now: Moment) -> bool {
        self.time_to_pay(limit) > self.idle_for(now)
    }

    pub(super) fn idle_for(&self, now: Moment) -> Duration {
        self.last_step.map_or(Duration::MAX, |last| now.since(last))
    }

    pub(super) fn is_under_load(&self, now: Moment) -> bool {
        self.idle_for(now) < IDLE_AFTER && self.throttle.is_under_load()
    }

    /// The time that the leaky bucket needs to drain at `limit` bytes per second; zero without a limit.
    fn time_to_pay(&self, limit: Option<NonZeroU64>) -> Duration {
        let micros = limit.map_or(0, |limit| self.debt.saturating_mul(1_000_000) / limit);
        Duration::from_micros(micros)
    }

    pub(super) fn begin_step(&mut self, now: Moment) {
        if self.idle_for(now) >= IDLE_AFTER {
            self.throttle = Throttle::default();
        }
    }

    /// Updates the delay, the rate limit and the progress. `local` counts this node's client requests since its start.
    pub(super) fn end_step(
        &mut self,
        step: &StepReport,
        took: Duration,
        mut local: ClientLoad,
        limit: Option<NonZeroU64>,
        now: Moment,
    ) {
        self.remote += step.remote;
        local += self.remote;
        // Steps run concurrently, so an earlier step's delay may not be over.
        let remaining = self.delay.saturating_sub(self.idle_for(now));
        self.delay = remaining + self.throttle.observe(step, took, local, now);
        let unpaid = self.time_to_pay(limit).saturating_sub(self.idle_for(now));
        let unpaid = unpaid.as_secs_f64() * limit.map_or(0, NonZeroU64::get) as f64;
        self.debt = unpaid as u64 + step.bytes;
        self.last_step = Some(now);
        let records = u64::from(step.outcome.delivered);
        self.progress.done += records;
        self.records.add(records, now);
        self.bytes.add(step.bytes, now);
    }

    pub(super) fn eta_ms(&self, now: Moment) -> Option<u64> {
        let left = self.progress.total.checked_sub(self.progress.done)?;
        let eta = (left * 1000).checked_div(self.records.per_second(now));
        eta.filter(|_| left > 0)
    }
}
