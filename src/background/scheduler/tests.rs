use JobKind::{Cleanup, Hints, Rebalance, Rebuild, Repair, Scrub};

use super::*;
use crate::background::Delivered;
use crate::message::client::{JobChange, JobsChange};

fn at(millis: u64) -> Moment {
    Moment::default().after(Duration::from_millis(millis))
}

fn change(scheduler: &mut Scheduler<JobKind>, kind: JobKind, change: JobChange) {
    let settings = scheduler.settings.changed(JobsChange { kind, change, request: 0 });
    scheduler.configure(&settings);
}

fn granted(scheduler: &mut Scheduler<JobKind>, now: Moment) -> Vec<JobKind> {
    let answers = std::iter::from_fn(|| scheduler.next(now));
    answers.filter_map(|(kind, grant)| grant.ok().map(|_| kind)).collect()
}

/// One step of 100 records that takes no time.
fn step(scheduler: &mut Scheduler<JobKind>, kind: JobKind, bytes: u64, now: Moment) {
    scheduler.request(kind, kind);
    let grant = scheduler.next(now).unwrap().1.unwrap();
    let outcome = Delivered { tried: 100, delivered: 100 };
    let report = StepReport { outcome, bytes, ..StepReport::default() };
    scheduler.finish(grant.step, Some(report), ClientLoad::default(), now);
}

#[test]
fn slots_go_to_the_highest_priority_and_overdue_steps_free_theirs() {
    let mut scheduler = Scheduler::new(0);
    for kind in [Scrub, Repair, Cleanup, Rebalance, Hints, Rebuild] {
        scheduler.request(kind, kind);
    }
    assert_eq!(granted(&mut scheduler, at(0)), [Rebuild, Hints, Rebalance, Cleanup]);
    assert_eq!(scheduler.describe(Scrub, at(0)).state, JobState::Throttled);
    assert_eq!(scheduler.wake_in(at(0)), Some(OVERDUE_AFTER));
    assert_eq!(granted(&mut scheduler, at(249)), []);
    assert_eq!(granted(&mut scheduler, at(250)), [Repair, Scrub]);
    assert_eq!(scheduler.wake_in(at(250)), None);
}

#[test]
fn client_load_seen_by_one_job_throttles_all_jobs() {
    let mut scheduler = Scheduler::new(0);
    step(&mut scheduler, Rebalance, 0, at(0));
    for kind in [Hints, Repair, Scrub] {
        scheduler.request(kind, kind);
    }
    assert_eq!(granted(&mut scheduler, at(1)), [Hints, Repair]);
}

#[test]
fn the_delays_of_concurrent_steps_add_up() {
    let mut scheduler = Scheduler::new(0);
    let report = StepReport { delay_factor: 1, ..StepReport::default() };
    let grants = [(); 2].map(|()| {
        scheduler.request(Rebalance, Rebalance);
        scheduler.next(at(0)).unwrap().1.unwrap()
    });
    for (grant, end) in grants.into_iter().zip([2, 3]) {
        scheduler.finish(grant.step, Some(report), ClientLoad::default(), at(end));
    }
    scheduler.request(Rebalance, Rebalance);
    assert_eq!(granted(&mut scheduler, at(5)), []);
    assert_eq!(granted(&mut scheduler, at(6)), [Rebalance]);
}

#[test]
fn a_pause_refuses_one_kind_and_a_resume_deletes_its_setting() {
    let mut scheduler = Scheduler::new(0);
    change(&mut scheduler, Repair, JobChange::Pause);
    scheduler.request(Repair, Repair);
    assert_eq!(scheduler.next(at(0)), Some((Repair, Err(Paused(Repair)))));
    step(&mut scheduler, Rebuild, 0, at(0));
    change(&mut scheduler, Repair, JobChange::Resume);
    assert_eq!(scheduler.settings, JobSettings::default());
    step(&mut scheduler, Repair, 0, at(0));
}

#[test]
fn a_rate_limit_delays_the_next_step_until_it_is_paid_or_lifted() {
    let mut scheduler = Scheduler::new(0);
    let limit = JobChange::Throttle(NonZeroU64::new(1000).unwrap());
    change(&mut scheduler, Rebalance, limit);
    step(&mut scheduler, Rebalance, 3000, at(0));
    scheduler.request(Rebalance, Rebalance);
    assert_eq!(granted(&mut scheduler, at(2999)), []);
    let waits_for = scheduler.describe(Rebalance, at(2999)).waits_for;
    assert_eq!(waits_for.as_deref(), Some("its rate limit"));
    assert_eq!(granted(&mut scheduler, at(3000)), [Rebalance]);

    step(&mut scheduler, Rebalance, 3000, at(4000));
    scheduler.request(Rebalance, Rebalance);
    change(&mut scheduler, Rebalance, JobChange::Unthrottle);
    assert_eq!(granted(&mut scheduler, at(4000)), [Rebalance]);
}

#[test]
fn steps_advance_the_progress_and_give_rate_and_eta() {
    let mut scheduler = Scheduler::new(0);
    scheduler.set_progress(Rebuild, JobProgress { done: 100, total: 1000 });
    step(&mut scheduler, Rebuild, 5000, at(0));
    let job = scheduler.describe(Rebuild, at(500));
    assert_eq!((job.state, job.done, job.total), (JobState::Running, 200, 1000));
    assert_eq!((job.bytes_per_second, job.eta_ms), (5000, Some(8000)));
    scheduler.set_wait(Rebuild, Some("node-2".to_owned()));
    assert_eq!(scheduler.describe(Rebuild, at(2000)).state, JobState::Waiting);
}

#[test]
fn a_transfer_is_reported_as_running_between_its_steps() {
    let state = |kind, total| {
        let mut scheduler = Scheduler::new(0);
        step(&mut scheduler, kind, 5000, at(0));
        scheduler.set_progress(kind, JobProgress { done: 0, total });
        scheduler.describe(kind, at(60_000)).state
    };
    for kind in [Rebuild, Rebalance] {
        assert_eq!(state(kind, 1000), JobState::Running);
        assert_eq!(state(kind, 0), JobState::Idle);
    }
    assert_eq!(state(JobKind::Scrub, 1000), JobState::Idle);
}

#[test]
fn the_next_step_of_a_transfer_clears_its_wait_reason() {
    let mut scheduler = Scheduler::new(0);
    step(&mut scheduler, Rebalance, 5000, at(0));
    scheduler.set_wait(Rebalance, Some("node-2".to_owned()));
    assert_eq!(scheduler.describe(Rebalance, at(1)).state, JobState::Waiting);
    step(&mut scheduler, Rebalance, 5000, at(1000));
    assert_eq!(scheduler.describe(Rebalance, at(9000)).waits_for, None);
}

#[test]
fn the_scrub_of_a_large_store_goes_faster_unless_an_operator_has_throttled_it() {
    let mut scheduler = Scheduler::<()>::new(1 << 20);
    let mut limit = |store_bytes, settings: &JobSettings| {
        scheduler.set_store_bytes(store_bytes);
        scheduler.configure(settings);
        scheduler.describe(JobKind::Scrub, Moment::default()).limit.unwrap()
    };
    assert_eq!(limit(1 << 30, &JobSettings::default()), 1 << 20);
    assert_eq!((10 << 40) / limit(10 << 40, &JobSettings::default()) / 86_400, 13);
    let change = JobChange::Throttle(NonZeroU64::new(1000).unwrap());
    let throttled = JobSettings::default().changed(JobsChange { kind: JobKind::Scrub, change, request: 0 });
    assert_eq!(limit(10 << 40, &throttled), 1000);
}
