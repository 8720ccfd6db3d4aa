//! How many requests a shard starts before it yields its thread. The other requests wait in the fair queue.

use std::time::Duration;

use crate::time::Moment;

/// The bytes of requests and expected replies in one quantum: a millisecond or two of work.
const QUANTUM_BYTES: usize = 2 * 1024 * 1024;

/// The fixed cost of a request. A quantum has at most 256 requests, which is half of a replica's limit of loads.
const REQUEST_BYTES: usize = 8 * 1024;

/// A shard that stays saturated for this long has a stuck disk or peer. Its requests then start, and get a reply or
/// `Overloaded` at once, so that clients can turn to another node.
const STALL: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub struct Quantum {
    spent_bytes: usize,
    /// A moving average, since the length of a reply is unknown until its record is read.
    reply_len: usize,
    saturated_since: Option<Moment>,
    completed_loads: u64,
}

impl Quantum {
    /// Notes whether the shard is so near its limits that another quantum could be refused.
    pub fn set_saturated(&mut self, is_saturated: bool, now: Moment) {
        if !is_saturated {
            self.saturated_since = None;
        } else if self.saturated_since.is_none() {
            self.saturated_since = Some(now);
        }
    }

    /// Notes how many loads a saturated disk has completed in all. A disk that makes progress has not stalled, however
    /// long a flood keeps it saturated.
    pub fn note_loads(&mut self, completed: u64, now: Moment) {
        if completed != self.completed_loads && self.saturated_since.is_some() {
            self.saturated_since = Some(now);
        }
        self.completed_loads = completed;
    }

    /// Whether requests have to wait for those in flight, even in a new quantum.
    pub fn is_blocked(&self, now: Moment) -> bool {
        self.saturated_since.is_some_and(|since| now.since(since) < STALL)
    }

    pub fn has_room(&self, now: Moment) -> bool {
        self.spent_bytes < QUANTUM_BYTES && !self.is_blocked(now)
    }

    /// Charges a request of `len` bytes that starts.
    pub fn spend(&mut self, len: usize) {
        self.spent_bytes += REQUEST_BYTES + len + self.reply_len;
    }

    /// Notes a reply with `len` bytes of values.
    pub fn note_reply(&mut self, len: usize) {
        self.reply_len = (7 * self.reply_len + len) / 8;
    }

    pub fn renew(&mut self) {
        self.spent_bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Moment = Moment::from_micros(0);

    fn requests_of(quantum: &mut Quantum) -> usize {
        quantum.renew();
        let mut requests = 0;
        while quantum.has_room(NOW) {
            quantum.spend(0);
            requests += 1;
        }
        requests
    }

    #[test]
    fn long_replies_shorten_a_quantum_down_to_one_request() {
        let mut quantum = Quantum::default();
        for (reply_len, requests) in [(0, 256), (60_000, 31), (8_000_000, 1), (0, 256)] {
            for _ in 0..200 {
                quantum.note_reply(reply_len);
            }
            assert_eq!(requests_of(&mut quantum), requests);
        }
    }

    #[test]
    fn requests_wait_their_turn_again_once_a_stalled_disk_makes_progress() {
        let mut quantum = Quantum::default();
        quantum.set_saturated(true, NOW);
        quantum.note_loads(7, NOW);
        let later = NOW.after(STALL);
        quantum.note_loads(7, later);
        assert!(quantum.has_room(later));
        quantum.note_loads(8, later);
        assert!(!quantum.has_room(later));
    }

    #[test]
    fn a_saturated_shard_starts_nothing_until_it_recovers_or_has_stalled() {
        let mut quantum = Quantum::default();
        quantum.set_saturated(true, NOW);
        quantum.set_saturated(true, NOW.after(STALL / 2));
        assert!(!quantum.has_room(NOW.after(STALL / 2)));
        assert!(quantum.has_room(NOW.after(STALL)));
        quantum.set_saturated(false, NOW);
        assert!(quantum.has_room(NOW));
    }
}
