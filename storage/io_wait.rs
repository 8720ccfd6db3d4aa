//! Tells a read that has waited for the disk from a read that has used a CPU, or has waited for one.

use std::time::Duration;

/// A read is slow if it blocks its thread for this long. A healthy SSD takes under a millisecond.
const SLOW_READ: Duration = Duration::from_millis(5);

#[derive(Default)]
pub(crate) struct IoWait {
    /// The thread's runnable time after its last long read.
    runnable: Duration,
}

impl IoWait {
    /// Whether the disk was slow in a read that has just taken `elapsed`.
    ///
    /// Only a long read calls `runnable_time`, so a fast disk costs no system call. All runnable time since the last
    /// long read is subtracted, so a thread that is mostly CPU-bound has no slow reads.
    pub(crate) fn is_slow(&mut self, elapsed: Duration, runnable_time: impl FnOnce() -> Duration) -> bool {
        if elapsed < SLOW_READ {
            return false;
        }
        let before = std::mem::replace(&mut self.runnable, runnable_time());
        elapsed >= SLOW_READ + self.runnable.saturating_sub(before)
    }
}

/// The time that the calling thread has spent on a CPU or in a run queue; zero if the kernel does not tell.
pub(crate) fn runnable_time() -> Duration {
    let stats = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    Duration::from_nanos(stats.split_whitespace().take(2).filter_map(|nanos| nanos.parse::<u64>().ok()).sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_read_that_has_blocked_its_thread_is_slow() {
        let millis = Duration::from_millis;
        let mut wait = IoWait::default();
        assert!(!wait.is_slow(millis(1), || panic!("a fast read has asked the kernel")));
        assert!(!wait.is_slow(millis(200), || millis(198)));
        assert!(wait.is_slow(millis(200), || millis(199)));
    }
}
