//! Adjusts the compaction throttle to the backlog, to write stalls and to a low disk (decisions 83 and 87).

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use cartwheel::store::DiskPressure;

use crate::compaction_backlog::Backlog;
use crate::compaction_throttle::Urgency;
use crate::disk_watch::DiskWatch;
use crate::engine::Engine;
use crate::stats;

const SAMPLE_EVERY: Duration = Duration::from_millis(500);

/// Samples the store until the sender of `closed` is dropped.
pub(crate) fn watch(engine: &Engine, disk: &DiskWatch, closed: &Receiver<()>) {
    let sample = || {
        let (is_stalled, backlog) = (stats::is_stalled(engine), Backlog::of(engine));
        urgency(is_stalled, backlog.share, disk.usage().pressure())
    };
    while closed.recv_timeout(SAMPLE_EVERY) == Err(RecvTimeoutError::Timeout) {
        let urgency = engine.throttle.is_active().then(sample);
        engine.throttle.set_urgency(urgency.unwrap_or(Urgency::Backlog(0.0)));
    }
}

fn urgency(is_stalled: bool, backlog: f64, pressure: DiskPressure) -> Urgency {
    match is_stalled || pressure >= DiskPressure::Low {
        true => Urgency::Urgent,
        false => Urgency::Backlog(backlog),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_stall_or_a_low_disk_lifts_the_throttle() {
        assert_eq!(urgency(false, 0.5, DiskPressure::Normal), Urgency::Backlog(0.5));
        assert_eq!(urgency(true, 0.5, DiskPressure::Normal), Urgency::Urgent);
        assert_eq!(urgency(false, 0.0, DiskPressure::Low), Urgency::Urgent);
    }
}
