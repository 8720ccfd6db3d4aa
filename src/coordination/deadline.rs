//! Deadlines of requests.

use std::time::Duration;

use super::machine::Coordinator;
use crate::failpoints::{self, PlantedBug};
use crate::limits::{FORWARD_AGE_TOLERANCE, REPLY_TRAVEL_SHARE, REPLY_TRAVEL_TIME};
use crate::message::client::RequestError;
use crate::time::Moment;

/// The time budget for a request: the sender's `remaining` wait, minus the travel time of the reply.
pub fn time_to_answer(remaining: Duration) -> Duration {
    remaining - REPLY_TRAVEL_TIME.min(remaining / REPLY_TRAVEL_SHARE)
}

/// Refuses a forwarded write that was in flight for longer than its client waits (decision 66).
///
/// If the refusal reaches a forwarding node that is still waiting, the write only seemed late because of clock skew.
pub fn check_forwarded_write(age_ms: u64, remaining: Duration) -> Result<(), RequestError> {
    let offset_ms = age_ms.saturating_sub(remaining.as_millis() as u64);
    let limit_ms = FORWARD_AGE_TOLERANCE.as_millis() as u64;
    match offset_ms > limit_ms && !failpoints::is_planted(PlantedBug::AcceptLateForward) {
        true => Err(RequestError::ClockOff { offset_ms, limit_ms }),
        false => Ok(()),
    }
}

impl<C> Coordinator<C> {
    /// The earliest deadline before `until` among the operations that have not replied to their client.
    pub fn next_deadline(&self, until: Moment) -> Option<Moment> {
        let waiting = self.operations.iter().map(|operation| &operation.common);
        let deadlines = waiting.filter(|common| !common.is_answered());
        let deadlines = deadlines.map(|common| common.deadline);
        deadlines.filter(|deadline| *deadline < until).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forwarded_write_is_accepted_until_half_a_second_after_its_deadline() {
        let remaining = Duration::from_secs(2);
        assert_eq!(check_forwarded_write(0, remaining), Ok(()));
        assert_eq!(check_forwarded_write(2500, remaining), Ok(()));
        let (offset_ms, limit_ms) = (501, 500);
        let late = RequestError::ClockOff { offset_ms, limit_ms };
        assert_eq!(check_forwarded_write(2501, remaining), Err(late));
    }

    #[test]
    fn the_deadline_reserves_at_most_a_tenth_of_the_time_for_the_reply() {
        let millis = Duration::from_millis;
        for (remaining, expected) in [(0, 0), (10, 9), (50, 45), (500, 490), (60_000, 59_990)] {
            assert_eq!(time_to_answer(millis(remaining)), millis(expected));
        }
    }
}
