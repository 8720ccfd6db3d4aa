//! The promises around a conditional write outside linearizable buckets (REPLICATION.md, "Conditional writes").
//!
//! ```text
//!   promises of a quorum ─► read ─► write, at the owners that have promised ─► release: all still open? ─► won
//!          ▲                          │ the condition fails ─► lost
//!          └─ another node has the key, or the stamp is too low: release, wait, and begin a new attempt
//! ```
//!
//! Each step is an operation of its own, so that a late reply never counts for a later step.

use std::time::Duration;

use super::read_first::NextStep;
use super::step::{Effect, Step};
use crate::consensus::messages::register::{
    AcceptorItem, AcceptorReply, AcceptorRequest, AttemptOfWrite, KeyPromise, KeyRelease,
};
use crate::consensus::register::Stage;
use crate::message::client::{ClientReply, RequestError};
use crate::replica::{Action, ClientWrite, Promised, ReplicaReply};
use crate::ring::quorum::{Places, QuorumState, Tracker};
use crate::time::{Moment, WallTime};
use crate::version::{ConflictRule, Issued, Stamp};

/// The longest first wait of a node that finds the key promised. Each further attempt doubles it.
const BACKOFF: Duration = Duration::from_millis(2);
const DOUBLINGS_MAX: u32 = 6;

/// A conditional write, across its attempts.
#[derive(Debug)]
pub(super) struct Conditional {
    write: Box<ClientWrite>,
    /// When the client has begun the write, if it may have sent the write before.
    retried_since: Option<WallTime>,
    /// The cluster time at the start of the request, which may be unverified.
    began: WallTime,
    /// Whether an owner has said that an earlier attempt may have written. A client with a request id of its own marks even
    /// its first attempt as a retry, so its mark alone would turn every false condition into an unknown outcome.
    is_retry: bool,
    /// The error of two clocks that are each within `lww.max_offset_ms`.
    clock_error: Duration,
    /// The stamp that the next attempt must exceed.
    floor: Stamp,
    attempts: u32,
    not_before: Moment,
}

/// The current attempt of a conditional write.
#[derive(Debug)]
pub(super) struct Attempt {
    conditional: Conditional,
    id: AttemptOfWrite,
    /// The owners that were asked for a promise.
    asked: Places,
    /// The owners that had promised before the read began. No other owner counts for the write.
    pub(super) granted: Places,
    /// Those of `granted` that have stored the write.
    pub(super) stored: Places,
    may_have_written: bool,
}

impl Conditional {
    pub(super) fn new(
        write: Box<ClientWrite>,
        retried_since: Option<WallTime>,
        (began, offset_max): (WallTime, Duration),
    ) -> Self {
        Self {
            retried_since,
            began,
            write,
            is_retry: false,
            clock_error: 2 * offset_max,
            floor: Stamp::ZERO,
            attempts: 0,
            not_before: Moment::default(),
        }
    }

    /// The cluster time, from its reading at the start of the request.
    fn time<C>(&self, step: &Step<'_, C>) -> WallTime {
        // A time that orders writes is capped while no majority agrees on it: to zero, after a start. Elsewhere the time
        // only tells whether an owner can remember a retry, and zero would turn each false condition into a doubt.
        let began = if step.common.target.bucket.conflict == ConflictRule::Lww { self.write.now } else { self.began };
        WallTime(began.0 + step.common.waits_since(step.now).as_millis() as u64)
    }

    /// Fixes the stamp of the next attempt; zero outside last-writer-wins buckets.
    fn stamp<C>(&mut self, step: &Step<'_, C>) -> Stamp {
        if step.common.target.bucket.conflict != ConflictRule::Lww {
            return Stamp::ZERO;
        }
        let least = self.floor.max(self.write.context.stamp);
        let issued = self.write.issued.map(|issued| issued.stamp).filter(|stamp| *stamp > least);
        let stamp = issued.unwrap_or_else(|| Stamp::next(self.time(step), least));
        // No client restamps the write: a later stamp at another owner is that of a concurrent write without a condition.
        self.write.issued = Some(Issued { stamp, is_final: true });
        stamp
    }

    /// Sets the start of the next attempt, after a refusal.
    fn back_off<C>(&mut self, step: &Step<'_, C>) {
        // Two nodes that have refused each other must not return together.
        let jitter = xxhash_rust::xxh3::xxh3_64_with_seed(&self.write.request.0, self.attempts.into()) % 100;
        let mut wait = BACKOFF * (1 << self.attempts.min(DOUBLINGS_MAX)) * jitter as u32 / 100;
        // A stamp in the future would outrank later puts, so wait for the floor, unless a wrong clock has set it.
        let lead = Duration::from_millis(self.floor.time().0.saturating_sub(self.time(step).0));
        if lead <= self.clock_error {
            wait = wait.max(lead);
        }
        self.attempts += 1;
        self.not_before = step.now.after(wait);
    }
}

impl Attempt {
    /// Takes the outcome of the read or the write, and plans the release of the promises.
    pub(super) fn end<C>(mut self: Box<Self>, outcome: Result<ClientReply, RequestError>, step: &mut Step<'_, C>) {
        self.may_have_written = match &outcome {
            // The replica has refused this attempt.
            Err(RequestError::Outranked { .. } | RequestError::RetryTooLate) => false,
            Err(error) => error.kind() == crate::message::client::ErrorKind::OutcomeUnknown,
            Ok(_) => true,
        };
        let then = match outcome {
            Ok(reply) => Then::Confirm(Box::new(reply)),
            Err(RequestError::Outranked { time_ms, .. }) => {
                // The last stamp of that millisecond.
                let floor = Stamp(Stamp::next(WallTime(time_ms + 1), Stamp::ZERO).0 - 1);
                self.conditional.floor = self.conditional.floor.max(floor);
                Then::TryAgain
            }
            Err(error) => Then::Fail(error),
        };
        step.common.hand_over(NextStep::Release(self, then));
    }
}

/// What follows the release of an attempt's promises.
#[derive(Debug)]
pub(super) enum Then {
    /// The write is stored, and has won if its promises were still open.
    Confirm(Box<ClientReply>),
    /// Nothing was written.
    TryAgain,
    Fail(RequestError),
}

/// One request to some owners, and the count of their replies.
#[derive(Debug)]
struct Poll {
    tracker: Tracker,
    agreed: Places,
    has_local_refusal: bool,
}

impl Poll {
    /// Sends a request to `asked`, of which only `counted` count. `request` is told whether the owner is this node.
    /// Returns the poll, and the owners that it has reached.
    fn start<C>(
        request: impl Fn(bool) -> AcceptorRequest,
        (asked, counted): (Places, Places),
        step: &mut Step<'_, C>,
    ) -> (Self, Places) {
        let tracker = step.common.replica_set.track_write(&step.common.quorum);
        let mut poll = Self { tracker, agreed: Places::default(), has_local_refusal: false };
        let mut reached = Places::default();
        for place in step.common.replica_set.owners().iter() {
            let is_sent = asked.contains(place) && send(place, request(step.is_local(place)), step);
            if is_sent {
                reached.insert(place);
            }
            if !is_sent || !counted.contains(place) {
                step.common.replica_set.fail(place, &mut poll.tracker);
            }
        }
        (poll, reached)
    }

    fn count<C>(&mut self, place: usize, reply: &ReplicaReply, step: &mut Step<'_, C>) {
        if matches!(reply, ReplicaReply::Acceptor(AcceptorReply::KeyPromised | AcceptorReply::KeyPromisedAgain)) {
            self.agreed.insert(place);
            step.common.replica_set.acknowledge(place, &mut self.tracker);
        } else {
            self.has_local_refusal |= step.is_local(place);
            step.common.replica_set.fail(place, &mut self.tracker);
        }
    }

    /// A quorum must have the coordinator's own replica, which orders the writes that share a node's promises.
    fn progress<C>(&self, step: &Step<'_, C>) -> QuorumState {
        match (self.tracker.progress(), step.local_place()) {
            _ if self.has_local_refusal => QuorumState::Unreachable,
            (QuorumState::Met, Some(local)) if !self.agreed.contains(local) => QuorumState::Pending,
            (progress, _) => progress,
        }
    }
}

/// Sends a request that takes the credits of a get. Returns false if the owner can't take it.
fn send<C>(place: usize, request: AcceptorRequest, step: &mut Step<'_, C>) -> bool {
    if step.is_local(place) {
        step.read_locally(place, Action::Acceptor(Stage(0), request));
        return true;
    }
    if step.take_credits(place, 0).is_err() {
        return false;
    }
    step.common.gets.insert(place);
    let item = AcceptorItem {
        operation: step.id,
        address: step.common.address(),
        stage: Stage(0),
        request,
        knows_deletion: None,
    };
    step.effects.push(Effect::Acceptor(step.common.replica_set.node(place), item));
    true
}

/// Whether a reply ends the request to an owner. A broken link fails the request like a get.
fn ends_request<C>(place: usize, reply: &ReplicaReply, step: &mut Step<'_, C>) -> bool {
    matches!(reply, ReplicaReply::Acceptor(_) | ReplicaReply::Got(_)) && step.get_ended(place)
}

/// The first step: the wait before an attempt, and its request for promises.
#[derive(Debug)]
pub(super) struct Promising {
    /// `None` once the next step has it.
    attempt: Option<Box<Attempt>>,
    /// `None` during the wait.
    poll: Option<Poll>,
    /// When the attempt stops waiting for an owner, since its other promises keep other nodes out meanwhile.
    is_overdue_at: Moment,
}

impl Promising {
    pub(super) fn start<C>(conditional: Conditional, step: &mut Step<'_, C>) -> Self {
        let (id, none) = (AttemptOfWrite { node: step.node, operation: step.id }, Places::default());
        let attempt = Attempt { conditional, id, asked: none, granted: none, stored: none, may_have_written: false };
        let mut promising = Self { attempt: Some(Box::new(attempt)), poll: None, is_overdue_at: step.now };
        promising.on_time(step);
        promising
    }

    pub(super) fn on_time<C>(&mut self, step: &mut Step<'_, C>) {
        if step.common.deadline <= step.now {
            // Nothing was written, so the client may simply retry.
            return self.release(Then::Fail(RequestError::overloaded()), step);
        }
        let Some(attempt) = &mut self.attempt else { return };
        if self.poll.is_some() {
            return self.settle(step);
        }
        if step.now < attempt.conditional.not_before {
            return;
        }
        self.is_overdue_at = step.now.after(step.options.silent_after);
        let stamp = attempt.conditional.stamp(step);
        let Conditional { write, clock_error, retried_since, .. } = &attempt.conditional;
        let promise = KeyPromise {
            attempt: attempt.id,
            stamp,
            time: attempt.conditional.time(step),
            clock_error_ms: clock_error.as_millis() as u32,
            request: write.request,
            retried_since: *retried_since,
            // If too few owners have space, the local replica refuses the write with that cause.
            needs_space: write.value.is_some()
                && write.terms.as_ref().is_some_and(|terms| terms.out_of_space.is_none()),
        };
        let request = |is_local: bool| {
            AcceptorRequest::PromiseKey(Box::new(KeyPromise {
                needs_space: promise.needs_space && !is_local,
                ..promise
            }))
        };
        let owners = step.common.replica_set.owners();
        let (poll, asked) = Poll::start(request, (owners, owners), step);
        (self.poll, attempt.asked) = (Some(poll), asked);
        self.settle(step);
    }

    pub(super) fn on_reply<C>(&mut self, place: usize, reply: &ReplicaReply, step: &mut Step<'_, C>) {
        if ends_request(place, reply, step)
            && let (Some(attempt), Some(poll)) = (&mut self.attempt, &mut self.poll)
        {
            if let ReplicaReply::Acceptor(AcceptorReply::KeyRefused(floor)) = reply {
                attempt.conditional.floor = attempt.conditional.floor.max(*floor);
            }
            attempt.conditional.is_retry |= matches!(reply, ReplicaReply::Acceptor(AcceptorReply::KeyPromisedAgain));
            poll.count(place, reply, step);
            self.settle(step);
        }
    }

    fn settle<C>(&mut self, step: &mut Step<'_, C>) {
        let Some(poll) = &self.poll else { return };
        // The write will wait for the disk of each owner that has promised, so a healthy one is worth a short wait.
        let awaits_healthy = step.healthy(poll.agreed) != poll.agreed && !step.healthy(step.common.gets).is_empty();
        let is_overdue = step.now >= self.is_overdue_at;
        // Without a refusal, the owners may just be far away.
        let is_stuck = is_overdue && poll.tracker.tally().failed > 0 && step.healthy(step.common.gets).is_empty();
        match poll.progress(step) {
            QuorumState::Met if awaits_healthy && !is_overdue => {}
            QuorumState::Met => self.read(poll.agreed, step),
            QuorumState::Pending if !is_stuck => {}
            QuorumState::Pending | QuorumState::Unreachable => self.release(Then::TryAgain, step),
        }
    }

    fn read<C>(&mut self, granted: Places, step: &mut Step<'_, C>) {
        let Some(mut attempt) = self.attempt.take() else { return };
        attempt.granted = granted;
        let mut write = attempt.conditional.write.clone();
        if let Some(terms) = &mut write.terms {
            terms.promised = Some(Promised { attempt: attempt.id, is_retry: attempt.conditional.is_retry });
        }
        step.common.attempt = Some(attempt);
        step.common.hand_over(NextStep::Read(write));
    }

    fn release<C>(&mut self, then: Then, step: &mut Step<'_, C>) {
        if let Some(attempt) = self.attempt.take() {
            step.common.hand_over(NextStep::Release(attempt, then));
        }
    }
}

/// The last step: the release of an attempt's promises.
#[derive(Debug)]
pub(super) struct Releasing {
    poll: Poll,
    counted: Places,
    /// The reply for a write that has won.
    reply: Option<Box<ClientReply>>,
}

impl Releasing {
    pub(super) fn start<C>(attempt: Attempt, then: Then, step: &mut Step<'_, C>) -> Self {
        let Attempt { mut conditional, id, asked, stored, may_have_written, .. } = attempt;
        // An owner that has turned silent must still be told, or its promise would keep other nodes out.
        step.common.needs_silent = true;
        let (poll, _) = Poll::start(
            |_| AcceptorRequest::ReleaseKey(Box::new(KeyRelease { attempt: id, may_have_written })),
            (asked, stored),
            step,
        );
        let mut releasing = Self { poll, counted: stored, reply: None };
        releasing.poll.has_local_refusal = step.local_place().is_some_and(|local| !stored.contains(local));
        match then {
            Then::Confirm(reply) => releasing.reply = Some(reply),
            Then::Fail(error) => step.reply(Err(error)),
            Then::TryAgain => {
                conditional.back_off(step);
                step.common.hand_over(NextStep::Promise(conditional));
            }
        }
        releasing.settle(step);
        releasing
    }

    pub(super) fn on_reply<C>(&mut self, place: usize, reply: &ReplicaReply, step: &mut Step<'_, C>) {
        if ends_request(place, reply, step) && self.counted.contains(place) {
            self.poll.count(place, reply, step);
            self.settle(step);
        }
    }

    fn settle<C>(&mut self, step: &mut Step<'_, C>) {
        match self.poll.progress(step) {
            QuorumState::Pending => {}
            QuorumState::Unreachable => step.unreachable(self.poll.tracker.tally()),
            QuorumState::Met => {
                if let Some(reply) = self.reply.take() {
                    step.reply(Ok(*reply));
                }
            }
        }
    }

    pub(super) fn time_out<C>(&mut self, step: &mut Step<'_, C>) {
        step.time_out(self.poll.tracker.tally());
    }
}
