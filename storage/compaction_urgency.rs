//! Lifts the compaction throttle while writes or a low disk wait for compactions (decision 83).

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use cartwheel::store::{CommitStats, DiskPressure, StoreStats};

use crate::compaction_throttle::Urgency;
use crate::disk_watch::DiskWatch;
use crate::engine::Engine;
use crate::stats;

const SAMPLE_EVERY: Duration = Duration::from_millis(500);

/// Samples the store until the sender of `closed` is dropped.
pub(crate) fn watch(engine: &Engine, disk: &DiskWatch, closed: &Receiver<()>) {
    let sample = || {
        urgency(
            &stats::of(engine, CommitStats::default()),
            disk.usage().pressure(),
        )
    };
    while closed.recv_timeout(SAMPLE_EVERY) == Err(RecvTimeoutError::Timeout) {
        let urgency = engine.throttle.is_active().then(sample);
        engine
            .throttle
            .set_urgency(urgency.unwrap_or(Urgency::Normal));
    }
}

/// RocksDB runs one compaction at a time, so a throttled compaction delays all others.
fn urgency(stats: &StoreStats, pressure: DiskPressure) -> Urgency {
    if stats.is_stalled || pressure >= DiskPressure::Low {
        Urgency::Urgent
    } else if stats.has_backlog() {
        Urgency::Backlog
    } else {
        Urgency::Normal
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backlog_a_write_stall_or_a_low_disk_lifts_the_throttle() {
        let stats = |tables, pending_compaction_bytes, is_stalled| StoreStats {
            level_files: [tables, 0, 0, 0, 0, 0, 0],
            pending_compaction_bytes,
            is_stalled,
            ..StoreStats::default()
        };
        for (stats, pressure, expected) in [
            (stats(25, 1, false), DiskPressure::Normal, Urgency::Normal),
            (stats(26, 0, false), DiskPressure::Normal, Urgency::Normal),
            (stats(26, 1, false), DiskPressure::Normal, Urgency::Backlog),
            (stats(26, 1, true), DiskPressure::Normal, Urgency::Urgent),
            (stats(0, 0, false), DiskPressure::Low, Urgency::Urgent),
        ] {
            assert_eq!(urgency(&stats, pressure), expected);
        }
    }
}
