//! Requests in flight on one connection, and the queue of frames to write.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_wire::message::Kind;
use cartwheel_wire::message::frame::{Flags, Frame};
use slab::Slab;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::connection_error::ConnectionError;

pub(super) type Outcome = Result<Frame, Lost>;

#[derive(Debug)]
pub(super) enum Lost {
    Expired,
    Broken(Arc<ConnectionError>),
}

/// State shared by the callers, the reader and the writer of a connection. One lock guards this state, and is held only
/// briefly.
#[derive(Debug)]
pub(super) struct Calls {
    /// The calls in flight, indexed by the lower half of the call id.
    slots: Slab<Waiting>,
    /// The upper half of the last call id, which keeps a late reply from matching a newer call in the same slot.
    generation: u32,
    outbox: Vec<Frame>,
    /// The time at which the timer fires next.
    armed: Option<Instant>,
    /// The time since which the node has sent nothing although calls are in flight.
    quiet_since: Option<Instant>,
    ended: Option<Arc<ConnectionError>>,
}

#[derive(Debug)]
struct Waiting {
    generation: u32,
    deadline: Instant,
    answer: oneshot::Sender<Outcome>,
}

/// A queued call, and the tasks to wake.
#[derive(Debug)]
pub(super) struct Entered {
    pub(super) call: u64,
    pub(super) answer: oneshot::Receiver<Outcome>,
    /// The outbox was empty, so the writer is waiting.
    pub(super) wake_writer: bool,
    /// The timer is not set, or would fire after this call's deadline.
    pub(super) wake_timer: bool,
}

impl Calls {
    pub(super) fn new() -> Self {
        Self { slots: Slab::new(), generation: 0, outbox: Vec::new(), armed: None, quiet_since: None, ended: None }
    }

    /// Queues a request and registers its call. Fails if the connection has ended.
    pub(super) fn enter(
        &mut self,
        kind: Kind,
        flags: Flags,
        body: Bytes,
        now: Instant,
        deadline: Instant,
    ) -> Result<Entered, Arc<ConnectionError>> {
        if let Some(cause) = &self.ended {
            return Err(cause.clone());
        }
        self.quiet_since.get_or_insert(now);
        // The generation is never zero, because call id 0 is reserved for errors of the whole connection.
        self.generation = self.generation.wrapping_add(1).max(1);
        let (sender, answer) = oneshot::channel();
        let slot = self.slots.insert(Waiting { generation: self.generation, deadline, answer: sender });
        let call = u64::from(self.generation) << 32 | slot as u64;
        let wake_writer = self.outbox.is_empty();
        self.outbox.push(Frame { kind, flags, call, remaining_ms: remaining_ms(deadline - now), body });
        Ok(Entered { call, answer, wake_writer, wake_timer: self.arm(deadline) })
    }

    /// Sets the timer to `deadline` unless it fires by then already. Returns whether the timer has changed.
    fn arm(&mut self, deadline: Instant) -> bool {
        let late = self.armed.is_none_or(|armed| deadline < armed);
        if late {
            self.armed = Some(deadline);
        }
        late
    }

    /// The time at which the timer fires next, if calls are in flight.
    pub(super) fn armed(&self) -> Option<Instant> {
        self.armed
    }

    /// Swaps the queued frames with an empty list, so that the list's memory is reused.
    pub(super) fn take_outbox(&mut self, empty: &mut Vec<Frame>) {
        std::mem::swap(&mut self.outbox, empty);
    }

    /// Passes a reply to its call. A reply to an ended call is dropped.
    pub(super) fn answer(&mut self, frame: Frame) {
        if let Some(waiting) = self.remove(frame.call) {
            // An error means that the caller has just stopped waiting.
            let _ = waiting.answer.send(Ok(frame));
        }
    }

    /// Removes a call, unless the call has already ended.
    pub(super) fn forget(&mut self, call: u64) {
        self.remove(call);
    }

    #[cfg(test)]
    pub(super) fn in_flight(&self) -> usize {
        self.slots.len()
    }

    fn remove(&mut self, call: u64) -> Option<Waiting> {
        let slot = usize::try_from(call & u64::from(u32::MAX)).ok()?;
        let generation = self.slots.get(slot)?.generation;
        let same = u64::from(generation) == call >> 32;
        same.then(|| self.slots.remove(slot))
    }

    /// Records that the node has sent data, which resets the silence timer if calls are in flight.
    pub(super) fn received(&mut self, now: Instant) {
        self.quiet_since = (!self.slots.is_empty()).then_some(now);
    }

    /// How long the node has sent nothing although calls are in flight.
    pub(super) fn quiet_for(&self, now: Instant) -> Duration {
        now - self.quiet_since.unwrap_or(now)
    }

    /// Ends the calls whose deadline has passed and sets the timer to the next deadline. If any call expired, returns
    /// how long the node has been silent.
    pub(super) fn expire(&mut self, now: Instant) -> Duration {
        let expired = self.slots.iter().filter(|(_, call)| call.deadline <= now);
        let expired: Vec<usize> = expired.map(|(slot, _)| slot).collect();
        for slot in &expired {
            let _ = self.slots.remove(*slot).answer.send(Err(Lost::Expired));
        }
        self.armed = self.slots.iter().map(|(_, call)| call.deadline).min();
        match self.quiet_since {
            Some(since) if !expired.is_empty() => now - since,
            _ => Duration::ZERO,
        }
    }

    /// Ends every call and refuses new calls.
    pub(super) fn end(&mut self, cause: &Arc<ConnectionError>) {
        self.ended = Some(cause.clone());
        self.outbox = Vec::new();
        for waiting in self.slots.drain() {
            let _ = waiting.answer.send(Err(Lost::Broken(cause.clone())));
        }
    }

    pub(super) fn ended(&self) -> Option<&Arc<ConnectionError>> {
        self.ended.as_ref()
    }
}

/// The timeout sent to the node: a little less than the remaining time, so that the node's own timeout error arrives
/// before the deadline.
fn remaining_ms(left: Duration) -> u32 {
    let reserve = (left / 10).min(ANSWER_RESERVE_MAX);
    let millis = (left - reserve).as_millis().max(1);
    u32::try_from(millis).unwrap_or(u32::MAX)
}

/// The most time reserved for the reply's way back: enough to cross a busy data centre.
const ANSWER_RESERVE_MAX: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use super::*;

    fn calls() -> (Calls, Instant) {
        (Calls::new(), Instant::now())
    }

    fn enter(calls: &mut Calls, now: Instant, millis: u64) -> Entered {
        let deadline = now + Duration::from_millis(millis);
        calls.enter(Kind(16), Flags::REQUEST, Bytes::new(), now, deadline).unwrap()
    }

    fn answer_to(call: u64) -> Frame {
        Frame { kind: Kind(16), flags: Flags::REPLY, call, remaining_ms: 0, body: Bytes::new() }
    }

    #[test]
    fn a_late_reply_does_not_reach_the_next_call_in_its_slot() {
        let (mut calls, now) = calls();
        let first = enter(&mut calls, now, 10);
        calls.expire(now + Duration::from_millis(10));
        let mut second = enter(&mut calls, now, 10);
        assert_eq!(first.call as u32, second.call as u32, "the slot is the same");
        calls.answer(answer_to(first.call));
        assert!(second.answer.try_recv().is_err());
        calls.answer(answer_to(second.call));
        std::assert_matches!(second.answer.try_recv(), Ok(Ok(_)));
    }

    #[test]
    fn the_timer_is_only_woken_for_an_earlier_deadline() {
        let (mut calls, now) = calls();
        assert!(enter(&mut calls, now, 100).wake_timer);
        assert!(!enter(&mut calls, now, 200).wake_timer);
        assert!(enter(&mut calls, now, 50).wake_timer);
        calls.expire(now + Duration::from_millis(60));
        assert_eq!(calls.armed(), Some(now + Duration::from_millis(100)));
    }

    #[test]
    fn silence_counts_from_the_last_data_of_the_node() {
        let (mut calls, now) = calls();
        let second = Duration::from_secs(1);
        let _entered = enter(&mut calls, now, 1_000);
        calls.received(now + second / 4);
        assert_eq!(calls.expire(now + second), second * 3 / 4);
    }

    #[test]
    fn silence_adds_up_over_several_short_calls() {
        let (mut calls, now) = calls();
        for start in [0, 100, 200] {
            let start = Duration::from_millis(start);
            let _entered = enter(&mut calls, now + start, 50);
            let silence = start + Duration::from_millis(50);
            assert_eq!(calls.expire(now + silence), silence);
        }
        calls.received(now);
        assert_eq!(calls.expire(now + Duration::from_secs(1)), Duration::ZERO);
    }

    #[test]
    fn the_deadline_sent_to_the_node_is_a_tenth_shorter_but_never_zero() {
        assert_eq!(remaining_ms(Duration::from_millis(500)), 450);
        assert_eq!(remaining_ms(Duration::from_secs(60)), 59_900);
        assert_eq!(remaining_ms(Duration::ZERO), 1);
        assert_eq!(remaining_ms(Duration::MAX), u32::MAX);
    }

    #[test]
    fn the_end_of_the_connection_ends_every_call_and_refuses_new_ones() {
        let (mut calls, now) = calls();
        let mut entered = enter(&mut calls, now, 10);
        let cause = Arc::new(ConnectionError::Closed { unread: 0 });
        calls.end(&cause);
        std::assert_matches!(entered.answer.try_recv(), Ok(Err(Lost::Broken(_))));
        assert!(calls.enter(Kind(16), Flags::REQUEST, Bytes::new(), now, now).is_err());
    }
}
