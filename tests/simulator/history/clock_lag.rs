//! The time in which a node's cluster time lags, since both of its clocks have stood still.

use std::time::Duration;

/// A node measures the clocks of its peers this often.
const MEASURED_WITHIN: Duration = Duration::from_secs(3);

/// The lag after the pause of a virtual machine; zero in a run without such a pause.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClockLag {
    /// The end of the pause.
    pub resumed: Duration,
    /// The length of the pause.
    pub lag: Duration,
}

impl ClockLag {
    /// How far the time of a request may lag.
    pub fn during(self, asked: Duration, ended: Duration) -> Duration {
        if asked <= self.resumed + MEASURED_WITHIN && ended >= self.resumed { self.lag } else { Duration::ZERO }
    }
}
