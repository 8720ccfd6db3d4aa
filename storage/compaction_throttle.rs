//! Throttles the compactions that reclaim disk space (decision 83).
//!
//! The rate limiter of RocksDB is fixed at the opening, and would slow the compactions that writes wait for. So the
//! throttle is a compaction filter that keeps every record, and rests on the thread of the compaction.

use std::ffi::CStr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use rocksdb::CompactionDecision;
use rocksdb::compaction_filter::CompactionFilter;
use rocksdb::compaction_filter_factory::{CompactionFilterContext, CompactionFilterFactory};

use crate::cpu_yield::CpuYield;

/// A throttled compaction rests this many times as long as it works.
const DELAY_FACTOR: u32 = 7;

/// The bytes of records between two rests: about a millisecond of work.
const STEP_BYTES: usize = 128 * 1024;

/// Closing the store waits for the rest to end.
const REST_MAX: Duration = Duration::from_millis(500);

#[derive(Clone, Default)]
pub(crate) struct CompactionThrottle(Arc<State>);

#[derive(Default)]
struct State {
    is_reclaiming: AtomicBool,
    is_ingesting: AtomicBool,
    is_urgent: AtomicBool,
}

impl CompactionThrottle {
    /// While the store reclaims space, automatic compactions are throttled too: a flushed range deletion starts them.
    pub(crate) fn set_reclaiming(&self, is_reclaiming: bool) {
        self.0.is_reclaiming.store(is_reclaiming, Relaxed);
    }

    pub(crate) fn is_reclaiming(&self) -> bool {
        self.0.is_reclaiming.load(Relaxed)
    }

    /// The compactions of ingested tables yield the CPU, but never rest: the transfer waits for them.
    pub(crate) fn set_ingesting(&self, is_ingesting: bool) {
        self.0.is_ingesting.store(is_ingesting, Relaxed);
    }

    /// Urgent compactions are not throttled.
    pub(crate) fn set_urgent(&self, is_urgent: bool) {
        self.0.is_urgent.store(is_urgent, Relaxed);
    }

    fn rests(&self) -> bool {
        self.is_reclaiming() && !self.0.is_urgent.load(Relaxed)
    }

    fn yields(&self) -> bool {
        self.0.is_ingesting.load(Relaxed)
    }

    fn rest_after(&self, work: Duration) -> Duration {
        match self.rests() {
            true => work.saturating_mul(DELAY_FACTOR).min(REST_MAX),
            false => Duration::ZERO,
        }
    }
}

impl CompactionFilterFactory for CompactionThrottle {
    type Filter = Step;

    fn create(&mut self, _: CompactionFilterContext) -> Step {
        Step {
            throttle: self.clone(),
            began: Instant::now(),
            bytes: 0,
            cpu_yield: CpuYield::begin(),
        }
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
        if self.throttle.yields() {
            self.cpu_yield.after(key, value);
        }
        self.bytes += key.len() + value.len();
        if self.bytes >= STEP_BYTES {
            let rest = self.throttle.rest_after(self.began.elapsed());
            if !rest.is_zero() {
                thread::park_timeout(rest);
            }
            (self.began, self.bytes) = (Instant::now(), 0);
        }
        CompactionDecision::Keep
    }

    fn name(&self) -> &CStr {
        CompactionFilterFactory::name(&self.throttle)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_compaction_that_reclaims_space_and_is_not_urgent_rests() {
        let (throttle, work) = (CompactionThrottle::default(), Duration::from_millis(2));
        assert_eq!(throttle.rest_after(work), Duration::ZERO);
        throttle.set_reclaiming(true);
        assert_eq!(throttle.rest_after(work), Duration::from_millis(14));
        assert_eq!(throttle.rest_after(Duration::MAX), REST_MAX);
        throttle.set_urgent(true);
        assert_eq!(throttle.rest_after(work), Duration::ZERO);
    }

    #[test]
    fn the_filter_rests_after_a_step_and_keeps_the_record() {
        let (throttle, began) = (CompactionThrottle::default(), Instant::now());
        throttle.set_reclaiming(true);
        let mut step = Step {
            throttle,
            began: began - Duration::from_millis(10),
            bytes: STEP_BYTES - 1,
            cpu_yield: CpuYield::begin(),
        };
        assert!(matches!(
            step.filter(0, b"k", b""),
            CompactionDecision::Keep
        ));
        assert!(began.elapsed() >= Duration::from_millis(70));
        assert_eq!(step.bytes, 0);
    }
}
