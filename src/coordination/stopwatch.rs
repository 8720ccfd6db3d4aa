//! The latency of each owner that a read asks.

use std::time::Duration;

use crate::quorum::Places;
use crate::time::Moment;

/// Times the owners of a read's first fan-out. Owners that are asked later are not timed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stopwatch {
    started: Moment,
    asked: Places,
}

impl Stopwatch {
    pub(super) fn start(&mut self, place: usize, now: Moment) {
        if self.asked.is_empty() {
            self.started = now;
        }
        if self.started == now {
            self.asked.insert(place);
        }
    }

    pub(super) fn latency(&self, place: usize, now: Moment) -> Option<Duration> {
        let asked = self.asked.contains(place);
        asked.then(|| now.since(self.started))
    }
}
