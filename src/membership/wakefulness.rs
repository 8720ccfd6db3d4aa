//! Measures how long this node has been running, not counting pauses of its process.
//!
//! After a local pause, such as a suspended machine, a node has received no heartbeats for a long time although its
//! peers are up. The silence of a peer is therefore measured only while this node is running.

use std::time::Duration;

use crate::time::Moment;

/// A clock that does not advance while this node's process is paused.
#[derive(Clone, Debug)]
pub struct Wakefulness {
    /// The longest gap between two gossip events that does not count as a pause of this node.
    pause_min: Duration,
    input: Moment,
    awake: Duration,
}

impl Wakefulness {
    /// A clock that starts at zero. A gap longer than `pause_min` between two gossip events counts as a pause.
    pub fn new(pause_min: Duration, now: Moment) -> Self {
        Self { pause_min, input: now, awake: Duration::ZERO }
    }

    /// Records a gossip event, which shows that this node is running.
    pub fn wake(&mut self, now: Moment) {
        self.awake = self.at(now);
        self.input = now;
    }

    /// The time for which this node has been running until `now`, not counting pauses.
    pub fn at(&self, now: Moment) -> Duration {
        self.awake + now.since(self.input).min(self.pause_min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_local_pause_adds_only_a_bounded_time_to_the_silence_of_peers() {
        let at = |secs: u64| Moment::from_micros(secs * 1_000_000);
        let mut awake = Wakefulness::new(Duration::from_secs(3), at(10));
        awake.wake(at(11));
        awake.wake(at(12));
        assert_eq!(awake.at(at(14)), Duration::from_secs(4));
        assert_eq!(awake.at(at(3600)), Duration::from_secs(5));
        awake.wake(at(3600));
        assert_eq!(awake.at(at(3601)), Duration::from_secs(6));
    }
}
