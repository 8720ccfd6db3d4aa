//! Forwarding of a request for a key that this node does not own. An owner coordinates the request, or else a fallback.

use super::peers::NoCredit;
use super::request::{EncodedRequest, KeyRequest};
use super::step::{Effect, Step};
use crate::gossip::failure::PeerState;
use crate::message::client::{ClientReply, RequestError};
use crate::node::NodeId;
use crate::replica::messages::ForwardItem;
use crate::ring::quorum::{Places, Tally};
use crate::time::Moment;
use crate::version::ConflictRule;

#[derive(Debug)]
pub(super) struct Forwarding {
    request: EncodedRequest,
    is_write: bool,
    /// Whether the first owner that is up must get the request, because that owner decides its condition.
    is_conditional: bool,
    /// Whether promises make it safe for a second owner to decide conditions.
    takes_promises: bool,
    /// Whether the client may have sent the request before, to any node.
    repeated: bool,
    tried: Places,
    /// The owners that have the request and have not replied.
    in_flight: Places,
    /// The sick owner from which the write has moved. Its reply counts only if the other owners refuse the write.
    superseded: Places,
    superseded_reply: Option<Box<Result<ClientReply, RequestError>>>,
    /// Whether the request is a write that may move away from a sick owner.
    may_move: bool,
    /// The time at which a slow read is also sent to another owner (hedged).
    hedge_at: Moment,
    /// Whether an owner was skipped because it had no credits left.
    credits_spent: bool,
    /// The error with which one owner refused the request; other owners may still accept the request.
    refusal: Option<RequestError>,
    /// Whether an owner that will never reply may have stored the write.
    may_be_kept: bool,
}

impl Forwarding {
    pub(super) fn start<C>(
        key_request: &KeyRequest,
        (repeated, takes_promises): (bool, bool),
        step: &mut Step<'_, C>,
    ) -> Self {
        let mut forward = Self {
            request: key_request.encoded(),
            is_write: key_request.is_write(),
            is_conditional: key_request.condition().is_some(),
            takes_promises,
            repeated,
            tried: Places::default(),
            in_flight: Places::default(),
            superseded: Places::default(),
            superseded_reply: None,
            may_move: may_move(key_request, step.common.target.bucket.conflict),
            hedge_at: step.now,
            credits_spent: false,
            refusal: None,
            may_be_kept: false,
        };
        forward.try_next(step);
        forward
    }

    pub(super) fn is_in_flight(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// The owners whose replies can end the request.
    fn awaited(&self) -> Places {
        self.in_flight.without(self.superseded)
    }

    /// Handles the reply of the coordinating node. If that node could not start the request, the request is forwarded
    /// to the next owner; the request id makes the retry safe.
    pub(super) fn on_outcome<C>(
        &mut self,
        from: NodeId,
        outcome: Result<ClientReply, RequestError>,
        step: &mut Step<'_, C>,
    ) {
        if !self.ended(from, step) {
            return;
        }
        let len = self.request.body.len();
        step.peers.give_forward(from, len, step.now);
        if step.common.replica_set.place(from).is_some_and(|place| self.superseded.contains(place)) {
            self.superseded_reply = Some(Box::new(outcome));
            return;
        }
        match outcome {
            Err(RequestError::NotServing { .. }) => self.try_next(step),
            // These errors concern one owner's clock, disk or links: another owner may succeed, but must not
            // decide conditions while the first owner is up.
            Err(
                error @ (RequestError::ClockOff { .. }
                | RequestError::TimeUnverified
                | RequestError::DiskFull { .. }
                | RequestError::OwnersDown { .. }
                | RequestError::NoOwnerReplied { .. }),
            ) if !self.is_conditional || self.takes_promises => {
                self.refusal = Some(error);
                self.try_next(step);
            }
            Err(RequestError::Restarted { .. }) => self.lost(step),
            Err(error) => self.refuse(error, step),
            Ok(reply) => step.reply(Ok(reply)),
        }
    }

    pub(super) fn on_peer_down<C>(&mut self, peer: NodeId, step: &mut Step<'_, C>) {
        if self.ended(peer, step) {
            self.lost(step);
        }
    }

    pub(super) fn on_peer_drained<C>(&mut self, peer: NodeId, step: &mut Step<'_, C>) {
        if self.ended(peer, step) {
            self.try_next(step);
        }
    }

    /// Removes an owner from `in_flight`. Returns false if the owner had no request in flight.
    fn ended<C>(&mut self, owner: NodeId, step: &Step<'_, C>) -> bool {
        let place = step.common.replica_set.place(owner);
        place.is_some_and(|place| self.in_flight.remove(place))
    }

    /// Hedges a slow read to another owner. A write moves to another owner only if its owner is sick. The new attempt is
    /// a retry, and only its reply counts.
    pub(super) fn hedge<C>(&mut self, step: &mut Step<'_, C>) {
        let awaited = self.awaited();
        step.watch_if_late(awaited);
        let untried = fit(step, step.common.replica_set.readers().without(self.tried));
        let has_better_owner = fit(step, awaited).is_empty() && !untried.is_empty();
        if !self.is_write && (has_better_owner || step.now >= self.hedge_at) {
            self.send_next(step);
        } else if self.may_move && has_better_owner {
            self.repeated = true;
            if self.send_next(step) {
                self.may_move = false;
                self.superseded = awaited;
            }
        }
    }

    /// Tries the next owner after an owner has received the request, may have applied it, and will not reply.
    fn lost<C>(&mut self, step: &mut Step<'_, C>) {
        self.may_be_kept |= self.is_write;
        self.try_next(step);
    }

    /// Passes an owner's refusal to the client. A refusal that means "nothing was written" is not passed on if an
    /// earlier owner may have stored the write: the client's error must be true of all attempts of the write.
    fn refuse<C>(&mut self, error: RequestError, step: &mut Step<'_, C>) {
        if self.may_be_kept && !error.is_ambiguous() {
            return step.unreachable(self.tally());
        }
        if !error.is_ambiguous() && !self.superseded.is_empty() {
            // The move has had no effect, so the first attempt is again the only one.
            self.superseded = Places::default();
            if let Some(reply) = self.superseded_reply.take() {
                return step.reply(*reply);
            }
            if self.is_in_flight() {
                return;
            }
        }
        step.reply(Err(error));
    }

    pub(super) fn time_out<C>(&mut self, step: &mut Step<'_, C>) {
        step.time_out(self.tally());
    }

    /// Sends the request to the next owner, or else to a fallback. Fails the request if none is left or awaited.
    fn try_next<C>(&mut self, step: &mut Step<'_, C>) {
        // The link of a superseded attempt may end while the latest attempt is in flight.
        if self.is_write && !self.awaited().is_empty() {
            return;
        }
        if step.common.is_answered() || self.send_next(step) || !self.awaited().is_empty() {
            return;
        }
        if self.send_to_fallback(step) {
            return;
        }
        step.counters.overloads.forward += u64::from(self.credits_spent);
        let overloaded = self.credits_spent.then(RequestError::overloaded);
        let refusal = self.refusal.take().or(overloaded);
        self.refuse(refusal.unwrap_or_else(|| no_owner_up(step)), step);
    }

    /// Sends the request to the next available owner. Returns false if there is none.
    fn send_next<C>(&mut self, step: &mut Step<'_, C>) -> bool {
        while let Some(owner) = self.next_owner(step) {
            if self.send(owner, step) {
                return true;
            }
            if self.is_conditional && self.credits_spent {
                break;
            }
        }
        false
    }

    /// The next owner to forward to, chosen by health and then by latency; owners in the local zone are preferred.
    fn next_owner<C>(&self, step: &Step<'_, C>) -> Option<usize> {
        let rank = |place: &usize| {
            let owner = step.common.replica_set.node(*place);
            let (state, latency) = step.peers.detector.rank(owner, step.now);
            (state, step.peers.detector.ranking.rank(owner), !step.common.replica_set.is_near(*place), latency)
        };
        let untried = step.common.replica_set.readers().without(self.tried);
        if self.is_conditional {
            let is_down =
                |place: &usize| step.peers.detector.state(step.common.replica_set.node(*place)) == PeerState::Down;
            return untried.iter().min_by_key(is_down);
        }
        untried.iter().min_by_key(rank)
    }

    /// Sends the request to the next fallback, unless an owner is merely busy. Returns whether the request was sent.
    fn send_to_fallback<C>(&mut self, step: &mut Step<'_, C>) -> bool {
        let quorum = &step.common.quorum;
        let allowed = if self.is_write { quorum.writes_to_fallbacks() } else { quorum.reads_from_fallbacks() };
        let owners_up =
            !matches!(self.refusal, None | Some(RequestError::OwnersDown { .. } | RequestError::TimeUnverified));
        if !allowed || owners_up || self.credits_spent {
            return false;
        }
        let fallbacks = step.common.replica_set.unused_fallbacks().without(self.tried);
        let mut others = fallbacks.iter();
        others.any(|place| !step.is_local(place) && self.send(place, step))
    }

    fn send<C>(&mut self, place: usize, step: &mut Step<'_, C>) -> bool {
        self.tried.insert(place);
        let owner = step.common.replica_set.node(place);
        let len = self.request.body.len();
        if let Err(reason) = step.peers.take_forward(owner, len, step.now) {
            self.credits_spent |= reason == NoCredit::Spent;
            return false;
        }
        let remaining = step.common.deadline.since(step.now).as_millis();
        let item = ForwardItem {
            operation: step.id,
            kind: self.request.kind,
            remaining_ms: u32::try_from(remaining).unwrap_or(u32::MAX).max(1),
            repeated: self.repeated || self.may_be_kept,
            body: self.request.body.clone(),
            relayed: None,
        };
        step.effects.push(Effect::Forward(owner, item));
        self.in_flight.insert(place);
        let ranking = &step.peers.detector.ranking;
        let mut wait = step.options.forward_hedge_after();
        if ranking.is_monitored(owner) {
            // An owner that ranks its peers has hedged its own read by then.
            wait = wait.min(step.options.hedge_max + 2 * ranking.round_trip(owner));
        }
        self.hedge_at = step.now.after(wait);
        true
    }

    fn tally(&self) -> Tally {
        Tally { required: 1, acknowledged: 0, failed: self.tried.len() }
    }
}

/// Those of `places` whose nodes are healthy, and not isolated from the key's other owners.
fn fit<C>(step: &Step<'_, C>, places: Places) -> Places {
    let mut fit = step.healthy(places);
    for place in fit.iter() {
        if step.peers.detector.ranking.is_isolated(step.common.replica_set.node(place), step.common.target.readers()) {
            fit.remove(place);
        }
    }
    fit
}

/// Whether two owners may coordinate a write at the same time. Not for an increment, which could count twice; a
/// conditional write, which only the first owner decides; or a write without a timestamp, whose late attempt would
/// replace newer writes.
fn may_move(request: &KeyRequest, conflict: ConflictRule) -> bool {
    // A retry is not stamped again if it loses to an earlier write from a fast clock, since its value may have been
    // read and overwritten since the first attempt.
    if conflict == ConflictRule::Lww {
        return false;
    }
    let is_idempotent = match request {
        KeyRequest::Get(_) => false,
        KeyRequest::Put(put) => put.operation.is_idempotent(),
        KeyRequest::Delete(_) => true,
    };
    is_idempotent && request.condition().is_none() && request.issued().is_some()
}

fn no_owner_up<C>(step: &Step<'_, C>) -> RequestError {
    RequestError::OwnersDown { required: 1, up: 0, owners: step.common.replica_set.readers().len() }
}

#[cfg(test)]
mod tests;
