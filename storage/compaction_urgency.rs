//! Lifts the compaction throttle while writes or a low disk wait for compactions (decision 83).

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use cartwheel::store::DiskPressure;

use crate::compaction_throttle::Urgency;
use crate::disk_watch::DiskWatch;
use crate::engine::Engine;
use crate::stats;

const SAMPLE_EVERY: Duration = Duration::from_millis(500);

/// Samples the store until the sender of `closed` is dropped.
pub(crate) fn watch(engine: &Engine, disk: &DiskWatch, closed: &Receiver<()>) {
    let sample = || {
        engine.throttle.observe_level_0(stats::tables_in(engine, 0));
        let (is_stalled, has_backlog) = (stats::is_stalled(engine), stats::has_backlog(engine));
        urgency(is_stalled, has_backlog, disk.usage().pressure())
    };
    while closed.recv_timeout(SAMPLE_EVERY) == Err(RecvTimeoutError::Timeout) {
        let urgency = engine.throttle.is_active().then(sample);
        engine
            .throttle
            .set_urgency(urgency.unwrap_or(Urgency::Normal));
    }
}

/// RocksDB runs one compaction at a time, so a throttled compaction delays all others.
fn urgency(is_stalled: bool, has_backlog: bool, pressure: DiskPressure) -> Urgency {
    if is_stalled || pressure >= DiskPressure::Low {
        Urgency::Urgent
    } else if has_backlog {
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
        assert_eq!(urgency(false, false, DiskPressure::Normal), Urgency::Normal);
        assert_eq!(urgency(false, true, DiskPressure::Normal), Urgency::Backlog);
        assert_eq!(urgency(true, true, DiskPressure::Normal), Urgency::Urgent);
        assert_eq!(urgency(false, false, DiskPressure::Low), Urgency::Urgent);
    }
}
