//! Admission control for background jobs (the Dynamo paper, 6.5).
//!
//! ```text
//!   job ── request ──► queue by priority ── grant: size of the step ──► one bounded step ── report ──► throttle
//! ```

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::time::Duration;

use super::job::Job;
use super::{ClientLoad, JobProgress, StepReport};
use crate::message::client::{JobDescription, JobKind, JobState};
use crate::ring::layout::JobSettings;
use crate::time::Moment;

/// The most steps that the background jobs of a node may run at the same time.
const STEPS_MAX: usize = 4;
const STEPS_MAX_UNDER_LOAD: usize = 2;

/// A step that runs longer than this is assumed to wait for a slow peer, and frees its slot for other jobs. The
/// scheduler also notices changed settings within this time.
const OVERDUE_AFTER: Duration = Duration::from_millis(250);

/// The scrub goes faster if a pass would take longer. With the delays under client load, a pass then ends in two weeks.
const SCRUB_PASS_MAX: Duration = Duration::from_secs(13 * 24 * 3600);

/// A job counts as running for this long after a step.
const RUNNING_FOR: Duration = Duration::from_secs(1);

/// The scheduler's permission for a job to run one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    pub step: u64,
    /// The number of records or Merkle leaves that the step may process; at least one.
    pub size: u16,
    /// The deliveries that the step may have in flight, at least one.
    pub concurrency: u16,
    /// Whether the node is under client load, which a long step would slow.
    pub is_under_load: bool,
}

/// The refusal of a step: an operator has paused its kind of job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the job is paused: run `cartwheel jobs resume {0}`")]
pub struct Paused(pub JobKind);

/// `W` is the caller's handle on a waiting job.
#[derive(Debug)]
pub struct Scheduler<W> {
    settings: JobSettings,
    scrub_limit: Option<NonZeroU64>,
    /// The estimated size of all records.
    store_bytes: u64,
    jobs: [Job; JobKind::ALL.len()],
    /// The waiting jobs, ordered by priority and then by arrival.
    waiting: BTreeMap<(JobKind, u64), W>,
    running: BTreeMap<u64, (JobKind, Moment)>,
    steps: u64,
}

impl<W> Scheduler<W> {
    /// `scrub_bytes_per_second` applies unless an operator has throttled the scrub, or a pass would take two weeks.
    pub fn new(scrub_bytes_per_second: u64) -> Self {
        Self {
            settings: JobSettings::default(),
            scrub_limit: NonZeroU64::new(scrub_bytes_per_second),
            store_bytes: 0,
            jobs: Default::default(),
            waiting: BTreeMap::new(),
            running: BTreeMap::new(),
            steps: 0,
        }
    }

    pub fn configure(&mut self, settings: &JobSettings) {
        self.settings.clone_from(settings);
    }

    /// Sets the estimated size of all records, on which the rate of the scrub depends.
    pub fn set_store_bytes(&mut self, bytes: u64) {
        self.store_bytes = bytes;
    }

    pub fn request(&mut self, kind: JobKind, waiter: W) {
        self.steps += 1;
        self.waiting.insert((kind, self.steps), waiter);
    }

    /// Drops the requests of jobs that no longer wait.
    pub fn cancel(&mut self, has_left: impl Fn(&W) -> bool) {
        self.waiting.retain(|_, waiter| !has_left(waiter));
    }

    /// Drops all requests and running steps, after a restart of the scheduler's actor.
    pub fn clear(&mut self) {
        self.waiting.clear();
        self.running.clear();
    }

    /// The next waiting job that gets an answer: a grant, or a refusal because the job is paused.
    pub fn next(&mut self, now: Moment) -> Option<(W, Result<Grant, Paused>)> {
        let has_slot = self.has_slot(now);
        let is_due =
            |(kind, _): &&(JobKind, u64)| self.is_paused(*kind) || has_slot && self.blocked_for(*kind, now).is_zero();
        let (kind, step) = *self.waiting.keys().find(is_due)?;
        let waiter = self.waiting.remove(&(kind, step))?;
        if self.is_paused(kind) {
            return Some((waiter, Err(Paused(kind))));
        }
        Some((waiter, Ok(self.grant(kind, step, now))))
    }

    /// The time until [`next`](Self::next) may have an answer without any other input; `None` if no job waits.
    pub fn wake_in(&self, now: Moment) -> Option<Duration> {
        let blocked = |(kind, _): &(JobKind, u64)| match self.blocked_for(*kind, now) {
            Duration::ZERO => OVERDUE_AFTER,
            blocked => blocked.min(OVERDUE_AFTER),
        };
        self.waiting.keys().map(blocked).min()
    }

    fn grant(&mut self, kind: JobKind, step: u64, now: Moment) -> Grant {
        self.running.insert(step, (kind, now));
        let sharing = u16::try_from(self.running_of(kind)).unwrap_or(u16::MAX);
        let job = &mut self.jobs[kind as usize];
        job.begin_step(now);
        Grant {
            step,
            size: job.throttle.at_once(),
            concurrency: (job.throttle.concurrency() / sharing).max(1),
            is_under_load: job.throttle.is_under_load(),
        }
    }

    /// Ends a step. A step without a report has moved no records. `local` counts the client requests of this node.
    pub fn finish(&mut self, step: u64, report: Option<StepReport>, local: ClientLoad, now: Moment) {
        if let (Some((kind, began)), Some(report)) = (self.running.remove(&step), report) {
            let (took, limit) = (now.since(began), self.limit(kind));
            let job = &mut self.jobs[kind as usize];
            job.end_step(&report, took, local, limit, now);
            if is_transfer(kind) {
                job.waits_for = None;
            }
        }
    }

    pub fn set_progress(&mut self, kind: JobKind, progress: JobProgress) {
        self.jobs[kind as usize].progress = progress;
    }

    /// Sets the reason why a job waits between its steps; `None` if it is idle. A transfer's next step ends the wait.
    pub fn set_wait(&mut self, kind: JobKind, waits_for: Option<String>) {
        self.jobs[kind as usize].waits_for = waits_for;
    }

    fn has_slot(&self, now: Moment) -> bool {
        let is_on_time = |(_, began): &&(JobKind, Moment)| now.since(*began) < OVERDUE_AFTER;
        let is_under_load = self.jobs.iter().any(|job| job.is_under_load(now));
        let slots = if is_under_load { STEPS_MAX_UNDER_LOAD } else { STEPS_MAX };
        self.running.values().filter(is_on_time).count() < slots
    }

    fn running_of(&self, kind: JobKind) -> usize {
        self.running.values().filter(|(own, _)| *own == kind).count()
    }

    fn blocked_for(&self, kind: JobKind, now: Moment) -> Duration {
        self.jobs[kind as usize].blocked_for(self.limit(kind), now)
    }

    fn is_paused(&self, kind: JobKind) -> bool {
        self.settings.of(kind).is_paused
    }

    fn limit(&self, kind: JobKind) -> Option<NonZeroU64> {
        match self.settings.of(kind).limit {
            None if kind == JobKind::Scrub => {
                let needed = NonZeroU64::new(self.store_bytes / SCRUB_PASS_MAX.as_secs());
                self.scrub_limit.max(needed)
            }
            limit => limit,
        }
    }

    pub fn describe(&self, kind: JobKind, now: Moment) -> JobDescription {
        let (job, (state, waits_for)) = (&self.jobs[kind as usize], self.state(kind, now));
        let JobProgress { done, total } = job.progress;
        JobDescription {
            kind,
            state,
            done: done.min(total),
            total,
            bytes_per_second: job.bytes.per_second(now),
            limit: self.limit(kind).map(NonZeroU64::get),
            eta_ms: job.eta_ms(now).filter(|_| state != JobState::Paused),
            waits_for,
        }
    }

    fn state(&self, kind: JobKind, now: Moment) -> (JobState, Option<String>) {
        let job = &self.jobs[kind as usize];
        let is_queued = self.waiting.keys().any(|(own, _)| *own == kind);
        let is_active = is_queued || self.running_of(kind) > 0 || job.idle_for(now) < RUNNING_FOR;
        let throttled = |cause: &str| (JobState::Throttled, Some(cause.to_owned()));
        if self.is_paused(kind) {
            (JobState::Paused, Some(format!("`cartwheel jobs resume {kind}`")))
        } else if is_queued && job.is_limited(self.limit(kind), now) {
            throttled("its rate limit")
        } else if is_active && job.throttle.is_yielding() || is_queued && !self.blocked_for(kind, now).is_zero() {
            throttled("client requests")
        } else if is_queued {
            throttled("other jobs")
        } else if job.waits_for.is_some() && (is_transfer(kind) || !is_active) {
            (JobState::Waiting, job.waits_for.clone())
        } else if is_active || is_transfer(kind) && job.progress.total > 0 {
            // A transfer ingests its tables between steps, and clears its progress when it ends.
            (JobState::Running, None)
        } else {
            (JobState::Idle, None)
        }
    }
}

fn is_transfer(kind: JobKind) -> bool {
    matches!(kind, JobKind::Rebuild | JobKind::Rebalance)
}

#[cfg(test)]
mod tests;
