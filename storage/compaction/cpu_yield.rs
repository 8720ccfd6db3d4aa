//! Cooperative scheduling for threads that copy records in bulk.
//!
//! Linux lets a busy thread finish its time slice, often 4 ms, while a woken thread waits for the core. A request wakes
//! several threads in turn, so these waits add up.
//!
//! A lower thread priority does not shorten them, and `SCHED_IDLE` starves a transfer on saturated cores.

use std::thread;
use std::time::{Duration, Instant};

/// The work between two yields, in bytes of records: about a tenth of a millisecond.
const STEP_BYTES: usize = 32 * 1024;

/// Handling a record costs about as much as copying this many bytes.
const RECORD_COST: usize = 256;

/// A task waits in yields at most this many times as long as it works. On saturated cores each yield costs whole time
/// slices, which would starve a transfer, and the commands that wait for its hold.
const WAIT_FACTOR_MAX: u32 = 3;

/// The yields of one task: a range read, a table file or a compaction.
pub(crate) struct CpuYield {
    began: Instant,
    waited: Duration,
    /// The work in the current step.
    bytes: usize,
}

impl CpuYield {
    pub(crate) fn begin() -> Self {
        Self { began: Instant::now(), waited: Duration::ZERO, bytes: 0 }
    }

    /// Counts a record, and offers the core to other threads after each step. On an idle core a yield returns at once.
    pub(crate) fn after(&mut self, key: &[u8], value: &[u8]) {
        self.bytes += RECORD_COST + key.len() + value.len();
        if self.bytes >= STEP_BYTES {
            let now = Instant::now();
            self.end_step(now, || {
                thread::yield_now();
                now.elapsed()
            });
        }
    }

    /// Yields, unless the task has used up its allowance for waiting. `timed_yield` returns how long the yield took.
    fn end_step(&mut self, now: Instant, timed_yield: impl FnOnce() -> Duration) {
        #[cfg(test)]
        tests::STEPS.set(tests::STEPS.get() + 1);
        self.bytes = 0;
        let worked = (now - self.began).saturating_sub(self.waited);
        if self.waited <= worked * WAIT_FACTOR_MAX {
            self.waited += timed_yield();
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
