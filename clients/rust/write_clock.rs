//! The client's estimate of the cluster time, which supplies the timestamps of writes.

use std::sync::{Mutex, MutexGuard, PoisonError};

use cartwheel_wire::time::WallTime;
use cartwheel_wire::version::{Issued, Stamp};
use tokio::time::Instant;

/// The number of timestamp ticks per millisecond.
const TICKS_PER_MS: u128 = 1 << 16;

#[derive(Debug, Default)]
pub(crate) struct WriteClock(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The last cluster time that a node reported, and when it arrived. An estimate based on this time is never ahead.
    reading: Option<(Stamp, Instant)>,
    last: Stamp,
    /// The last time that a majority had agreed on, and when it arrived.
    verified: Option<(u64, Instant)>,
}

impl WriteClock {
    /// Records the cluster time from a node; zero means unknown.
    pub(crate) fn observe(&self, time_ms: u64) {
        if time_ms > 0 {
            let stamp = Stamp::next(WallTime(time_ms), Stamp::ZERO);
            self.state().reading = Some((stamp, Instant::now()));
        }
    }

    /// Resets the estimate after a node has refused a timestamp. The next timestamp may be lower than the previous one.
    pub(crate) fn correct(&self, time_ms: u64) {
        self.observe(time_ms);
        self.state().last = Stamp::ZERO;
    }

    pub(crate) fn observe_verified(&self, time_ms: u64) {
        self.state().verified = Some((time_ms, Instant::now()));
    }

    /// The verified cluster time, in milliseconds since 1970.
    pub(crate) fn time_ms(&self) -> Option<u64> {
        let (then, at) = self.state().verified?;
        Some(then.saturating_add(u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX)))
    }

    /// Issues a timestamp above those of this client's earlier writes; `None` until a node has reported the time.
    pub(crate) fn issue(&self) -> Option<Issued> {
        let mut state = self.state();
        let (Stamp(then), at) = state.reading?;
        let ticks = at.elapsed().as_nanos() * TICKS_PER_MS / 1_000_000;
        let now = then.saturating_add(u64::try_from(ticks).unwrap_or(u64::MAX));
        state.last = Stamp(now.max(state.last.0.saturating_add(1)));
        Some(Issued { stamp: state.last, is_final: false })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
