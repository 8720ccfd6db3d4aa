//! Throttles the compactions that reclaim disk space, and those of transfers.
//!
//! The rate limiter of RocksDB is fixed at the opening, and would slow the compactions that writes wait for. So the
//! throttle is a compaction filter that keeps every record, and rests on the thread of the compaction.

use std::ffi::CStr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::thread;
use std::time::{Duration, Instant};

use rocksdb::CompactionDecision;
use rocksdb::compaction_filter::CompactionFilter;
use rocksdb::compaction_filter_factory::{CompactionFilterContext, CompactionFilterFactory};

use super::cpu_yield::CpuYield;

/// Without a backlog, a throttled compaction rests this many times as long as it works.
const DELAY_FACTOR_MAX: u32 = 7;

/// The bytes of records between two rests: about a millisecond of work.
const STEP_BYTES: usize = 128 * 1024;

/// Closing the store waits for the rest to end.
const REST_MAX: Duration = Duration::from_millis(500);

#[derive(Clone, Default)]
pub(crate) struct CompactionThrottle(Arc<State>);

#[derive(Default)]
struct State {
    is_reclaiming: AtomicBool,
    is_rewriting: AtomicBool,
    is_ingesting: AtomicBool,
    /// The amount by which the backlog lowers the delay factor.
    backlog: AtomicU32,
    is_urgent: AtomicBool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    /// Rests this many times as long as it works.
    Rest(u32),
    /// A transfer waits for the compaction, so the compaction only yields the CPU.
    Yield,
    FullSpeed,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Urgency {
    /// The share of the compaction backlog, from 0 to 1.
    Backlog(f64),
    /// Writes stall, or the disk is low.
    Urgent,
}

impl CompactionThrottle {
    /// While the store reclaims space, automatic compactions are throttled too: a flushed range deletion starts them.
    pub(crate) fn set_reclaiming(&self, is_reclaiming: bool) {
        self.0.is_reclaiming.store(is_reclaiming, Relaxed);
    }

    /// Like [`Self::set_reclaiming`], for a compaction that a job has requested.
    pub(crate) fn set_rewriting(&self, is_rewriting: bool) {
        self.0.is_rewriting.store(is_rewriting, Relaxed);
    }

    pub(crate) fn set_ingesting(&self, is_ingesting: bool) {
        self.0.is_ingesting.store(is_ingesting, Relaxed);
    }

    pub(crate) fn is_ingesting(&self) -> bool {
        self.0.is_ingesting.load(Relaxed)
    }

    /// Whether compactions are throttled, unless they are urgent.
    pub(crate) fn is_active(&self) -> bool {
        self.0.is_reclaiming.load(Relaxed) || self.0.is_rewriting.load(Relaxed) || self.is_ingesting()
    }

    pub(crate) fn set_urgency(&self, urgency: Urgency) {
        self.0.is_urgent.store(urgency == Urgency::Urgent, Relaxed);
        if let Urgency::Backlog(share) = urgency {
            let backlog = share * f64::from(DELAY_FACTOR_MAX);
            self.0.backlog.store(backlog as u32, Relaxed);
        }
    }

    fn mode(&self) -> Mode {
        if !self.is_active() || self.0.is_urgent.load(Relaxed) {
            return Mode::FullSpeed;
        }
        match DELAY_FACTOR_MAX.saturating_sub(self.0.backlog.load(Relaxed)) {
            0 if self.is_ingesting() => Mode::Yield,
            0 => Mode::FullSpeed,
            delay_factor => Mode::Rest(delay_factor),
        }
    }
}

impl CompactionFilterFactory for CompactionThrottle {
    type Filter = Step;

    fn create(&mut self, _: CompactionFilterContext) -> Step {
        Step { throttle: self.clone(), began: Instant::now(), bytes: 0, cpu_yield: CpuYield::begin() }
    }

    fn name(&self) -> &CStr {
        c"cartwheel.throttle"
    }
}

/// The work of one compaction since its last rest.
pub(crate) struct Step {
    throttle: CompactionThrottle,
    began: Instant,
    bytes: usize,
    cpu_yield: CpuYield,
}

impl CompactionFilter for Step {
    fn filter(&mut self, _level: u32, key: &[u8], value: &[u8]) -> CompactionDecision {
        let mode = self.throttle.mode();
        if mode == Mode::Yield {
            self.cpu_yield.after(key, value);
        }
        self.bytes += key.len() + value.len();
        if self.bytes >= STEP_BYTES {
            if let Mode::Rest(delay_factor) = mode {
                thread::park_timeout(rest_after(self.began.elapsed(), delay_factor));
            }
            (self.began, self.bytes) = (Instant::now(), 0);
            if mode != Mode::Yield {
                // Earlier steps must not earn the right to wait in yields.
                self.cpu_yield = CpuYield::begin();
            }
        }
        CompactionDecision::Keep
    }

    fn name(&self) -> &CStr {
        CompactionFilterFactory::name(&self.throttle)
    }
}

fn rest_after(work: Duration, delay_factor: u32) -> Duration {
    work.saturating_mul(delay_factor).min(REST_MAX)
}

#[cfg(test)]
mod tests {
    use super::Mode::{FullSpeed, Rest, Yield};
    use super::Urgency::{Backlog, Urgent};
    use super::*;

    #[test]
    fn a_backlog_eases_the_compaction_throttle_and_urgency_lifts_it() {
        let modes = |is_reclaiming, is_ingesting| {
            let throttle = CompactionThrottle::default();
            throttle.set_reclaiming(is_reclaiming);
            throttle.set_ingesting(is_ingesting);
            [Backlog(0.0), Backlog(0.5), Backlog(0.99), Backlog(1.0), Urgent].map(|urgency| {
                throttle.set_urgency(urgency);
                throttle.mode()
            })
        };
        assert_eq!(modes(false, false), [FullSpeed; 5]);
        let reclaiming = [Rest(7), Rest(4), Rest(1), FullSpeed, FullSpeed];
        assert_eq!(modes(true, false), reclaiming);
        let ingesting = [Rest(7), Rest(4), Rest(1), Yield, FullSpeed];
        assert_eq!([modes(false, true), modes(true, true)], [ingesting; 2]);
    }

    #[test]
    fn a_compaction_throttle_sleep_is_a_multiple_of_the_work_up_to_a_limit() {
        assert_eq!(rest_after(Duration::from_millis(2), 7).as_millis(), 14);
        assert_eq!(rest_after(Duration::MAX, 7), REST_MAX);
    }

    #[test]
    fn the_compaction_filter_sleeps_after_a_step_and_keeps_the_record() {
        let (throttle, began) = (CompactionThrottle::default(), Instant::now());
        throttle.set_reclaiming(true);
        let mut step = Step {
            throttle,
            began: began - Duration::from_millis(10),
            bytes: STEP_BYTES - 1,
            cpu_yield: CpuYield::begin(),
        };
        assert!(matches!(step.filter(0, b"k", b""), CompactionDecision::Keep));
        assert!(began.elapsed() >= Duration::from_millis(70));
        assert_eq!(step.bytes, 0);
    }
}
