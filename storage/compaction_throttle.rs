//! Throttles the compactions that reclaim disk space (decision 83), and those of transfers (decisions 84 and 86).
//!
//! The rate limiter of RocksDB is fixed at the opening, and would slow the compactions that writes wait for. So the
//! throttle is a compaction filter that keeps every record, and rests on the thread of the compaction.

use std::ffi::CStr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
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

/// The tables in level 0 that make a backlog. The count is of all column families, each of which may rest below its own
/// compaction trigger.
const BACKLOG_TABLES: u64 = 26;

/// The leftover tables of a transfer make no backlog until level 0 has grown by this many: clients then write faster
/// than a throttled compaction could follow.
const BACKLOG_NEW_TABLES: u64 = 4;

#[derive(Clone, Default)]
pub(crate) struct CompactionThrottle(Arc<State>);

#[derive(Default)]
struct State {
    is_reclaiming: AtomicBool,
    is_ingesting: AtomicBool,
    /// The fewest tables that level 0 has had since a transfer ended; zero while no transfer has left tables.
    leftover_tables: AtomicU64,
    has_backlog: AtomicBool,
    is_urgent: AtomicBool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Rest,
    /// A transfer waits for the compaction, so the compaction only yields the CPU.
    Yield,
    FullSpeed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Urgency {
    Normal,
    /// Level 0 waits for a compaction, as is usual during a transfer beside writes.
    Backlog,
    /// Writes stall, or the disk is low.
    Urgent,
}

impl CompactionThrottle {
    /// While the store reclaims space, automatic compactions are throttled too: a flushed range deletion starts them.
    pub(crate) fn set_reclaiming(&self, is_reclaiming: bool) {
        self.0.is_reclaiming.store(is_reclaiming, Relaxed);
    }

    pub(crate) fn set_ingesting(&self, is_ingesting: bool) {
        self.0.is_ingesting.store(is_ingesting, Relaxed);
    }

    /// Throttles the compaction of the tables that a transfer has left in level 0, for which nothing waits.
    pub(crate) fn set_leftover_tables(&self, tables: u64) {
        self.0.leftover_tables.store(tables, Relaxed);
    }

    /// Follows level 0 as it shrinks, so that the tables of clients never count as leftover tables.
    pub(crate) fn observe_level_0(&self, tables: u64) {
        self.0.leftover_tables.fetch_min(tables, Relaxed);
    }

    /// The number of tables in level 0 from which a due compaction is a backlog.
    pub(crate) fn backlog_tables(&self) -> u64 {
        BACKLOG_TABLES.max(self.0.leftover_tables.load(Relaxed) + BACKLOG_NEW_TABLES)
    }

    /// Whether compactions are throttled, unless they are urgent.
    pub(crate) fn is_active(&self) -> bool {
        self.may_rest() || self.0.is_ingesting.load(Relaxed)
    }

    fn may_rest(&self) -> bool {
        self.0.is_reclaiming.load(Relaxed) || self.0.leftover_tables.load(Relaxed) > 0
    }

    pub(crate) fn set_urgency(&self, urgency: Urgency) {
        self.0
            .has_backlog
            .store(urgency == Urgency::Backlog, Relaxed);
        self.0.is_urgent.store(urgency == Urgency::Urgent, Relaxed);
    }

    fn mode(&self) -> Mode {
        if self.0.is_urgent.load(Relaxed) {
            Mode::FullSpeed
        } else if self.may_rest() && !self.0.has_backlog.load(Relaxed) {
            Mode::Rest
        } else if self.0.is_ingesting.load(Relaxed) {
            Mode::Yield
        } else {
            Mode::FullSpeed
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
        let mode = self.throttle.mode();
        if mode == Mode::Yield {
            self.cpu_yield.after(key, value);
        }
        self.bytes += key.len() + value.len();
        if self.bytes >= STEP_BYTES {
            if mode == Mode::Rest {
                thread::park_timeout(rest_after(self.began.elapsed()));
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

fn rest_after(work: Duration) -> Duration {
    work.saturating_mul(DELAY_FACTOR).min(REST_MAX)
}

#[cfg(test)]
mod tests {
    use super::Mode::{FullSpeed, Rest, Yield};
    use super::*;

    #[test]
    fn a_backlog_ends_the_rests_and_urgency_ends_the_yields() {
        let modes = |is_reclaiming, is_ingesting| {
            let throttle = CompactionThrottle::default();
            throttle.set_reclaiming(is_reclaiming);
            throttle.set_ingesting(is_ingesting);
            [Urgency::Normal, Urgency::Backlog, Urgency::Urgent].map(|urgency| {
                throttle.set_urgency(urgency);
                throttle.mode()
            })
        };
        assert_eq!(modes(false, false), [FullSpeed; 3]);
        assert_eq!(modes(true, false), [Rest, FullSpeed, FullSpeed]);
        assert_eq!(modes(false, true), [Yield, Yield, FullSpeed]);
        assert_eq!(modes(true, true), [Rest, Yield, FullSpeed]);
    }

    #[test]
    fn the_tables_that_a_transfer_has_left_are_compacted_with_rests_and_are_no_backlog() {
        let throttle = CompactionThrottle::default();
        throttle.set_ingesting(true);
        assert_eq!((throttle.mode(), throttle.backlog_tables()), (Yield, 26));
        throttle.set_leftover_tables(90);
        assert_eq!((throttle.mode(), throttle.backlog_tables()), (Rest, 94));
        throttle.set_urgency(Urgency::Backlog);
        assert_eq!(throttle.mode(), Yield);
        throttle.observe_level_0(3);
        throttle.observe_level_0(50);
        assert_eq!(throttle.backlog_tables(), 26);
    }

    #[test]
    fn a_rest_is_a_multiple_of_the_work_up_to_a_limit() {
        assert_eq!(rest_after(Duration::from_millis(2)).as_millis(), 14);
        assert_eq!(rest_after(Duration::MAX), REST_MAX);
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
