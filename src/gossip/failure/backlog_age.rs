//! The age of a queue of syncs or reads, without a timestamp for each of them.

use std::ops::RangeInclusive;

use crate::store::Ticket;
use crate::time::Moment;

/// Times one marker: the newest ticket in the queue, until that ticket and all earlier ones have completed.
#[derive(Clone, Copy, Debug, Default)]
pub struct BacklogAge(Option<(Ticket, Moment)>);

impl BacklogAge {
    /// Takes the oldest and the newest ticket in the queue. Returns a time at which the oldest one was already waiting;
    /// `None` for an empty queue.
    pub fn waiting_since(&mut self, queued: Option<RangeInclusive<Ticket>>, now: Moment) -> Option<Moment> {
        self.0 = match (self.0, queued) {
            (_, None) => None,
            (Some((marker, since)), Some(queued)) if *queued.start() <= marker => Some((marker, since)),
            (_, Some(queued)) => Some((*queued.end(), now)),
        };
        self.0.map(|(_, since)| since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_that_keeps_moving_still_shows_its_latency() {
        let mut age = BacklogAge::default();
        let mut since =
            |oldest| age.waiting_since(Some(Ticket(oldest)..=Ticket(oldest + 2)), Moment::from_micros(oldest));
        assert_eq!([1, 2, 3, 4, 5].map(|oldest| since(oldest).unwrap().as_micros()), [1, 1, 1, 4, 4]);
        assert_eq!(age.waiting_since(None, Moment::from_micros(6)), None);
    }
}
