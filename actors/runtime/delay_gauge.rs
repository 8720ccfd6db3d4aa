//! A delay that one thread causes, and that another thread can read while the first is stuck.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use cartwheel::time::Moment;

/// A moment that never comes, for a gauge without pending work.
const NEVER: u64 = u64::MAX;

#[derive(Debug)]
pub struct DelayGauge {
    due_us: AtomicU64,
    peak_us: AtomicU64,
}

impl Default for DelayGauge {
    fn default() -> Self {
        Self { due_us: AtomicU64::new(NEVER), peak_us: AtomicU64::new(0) }
    }
}

impl DelayGauge {
    /// Sets the time from which the pending work counts as delayed; `None` if no work is pending.
    pub fn set_due(&self, due: Option<Moment>, now: Moment) {
        let earlier_us = self.due_us.swap(due.map_or(NEVER, Moment::as_micros), Relaxed);
        if earlier_us < now.as_micros() {
            self.peak_us.fetch_max(now.as_micros() - earlier_us, Relaxed);
        }
    }

    /// The longest delay since the last call, including that of the pending work.
    pub fn take(&self, now: Moment) -> Duration {
        let pending_us = now.as_micros().saturating_sub(self.due_us.load(Relaxed));
        Duration::from_micros(pending_us.max(self.peak_us.swap(0, Relaxed)))
    }
}

/// The delays of one shard, by which a node finds itself sick.
#[derive(Debug, Default)]
pub struct ShardDelays {
    pub sync: DelayGauge,
    pub read: DelayGauge,
    /// The lag of the shard's event loop.
    pub lag: DelayGauge,
}
