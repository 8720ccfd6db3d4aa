//! One operation: the state common to all kinds, and the state machine of its kind.

use std::time::Duration;

use super::conditional::{Promising, Releasing};
use super::corrupt_repair::CorruptRepair;
use super::forward::Forwarding;
use super::handoff::Handoff;
use super::hinting::Hinting;
use super::read::Read;
use super::step::{Common, Step};
use super::write::Write;
use crate::gossip::failure::LATE_AFTER;
use crate::node::NodeId;
use crate::replica::{RecordReply, ReplicaReply};
use crate::store::ReplicaError;
use crate::time::Moment;

#[derive(Debug)]
pub(super) struct Operation<C> {
    pub(super) common: Common<C>,
    pub(super) state: State,
}

#[derive(Debug)]
pub(super) enum State {
    Write(Write),
    Read(Box<Read>),
    Promising(Box<Promising>),
    Releasing(Box<Releasing>),
    Forward(Forwarding),
    CorruptRepair(Box<CorruptRepair>),
    Hinting(Hinting),
    Handoff(Handoff),
}

impl<C> Operation<C> {
    /// Whether the client has its reply, and no request of the operation is in flight.
    pub(super) fn is_over(&self) -> bool {
        let forwarding = matches!(&self.state, State::Forward(forward) if forward.is_in_flight());
        self.common.is_over() && !forwarding
    }

    /// Whether the operation is affected when this peer's link goes down.
    pub(super) fn involves(&self, peer: NodeId) -> bool {
        let in_flight = self.common.puts.or(self.common.gets);
        let place = self.common.replica_set.place(peer);
        matches!(self.state, State::Forward(_)) || place.is_some_and(|place| in_flight.contains(place))
    }

    /// Whether a sweep must visit the operation: its deadline has passed, or it is a read or a late forward that may be
    /// hedged, or it is a write with an overdue acknowledgement.
    pub(super) fn is_due(&self, now: Moment, silent_after: Duration) -> bool {
        let slow = match &self.state {
            State::Read(_) | State::Promising(_) => true,
            State::Forward(_) => self.common.waits_since(now) >= LATE_AFTER,
            State::Write(_) => self.common.waits_since(now) >= silent_after,
            State::Releasing(_) | State::CorruptRepair(_) | State::Hinting(_) | State::Handoff(_) => false,
        };
        !self.common.is_answered() && (slow || self.common.deadline <= now)
    }
}

impl State {
    pub(super) fn on_reply<C>(&mut self, from: NodeId, reply: ReplicaReply, step: &mut Step<'_, C>) {
        let Some(place) = step.common.replica_set.place(from) else {
            return;
        };
        // If a further record is found corrupt during a repair, the next operation on the key repairs that record: the
        // replies of the other owners may predate the corruption.
        let of_owner = step.common.replica_set.is_owner(place);
        if of_owner && is_corrupt(&reply) && !matches!(self, Self::CorruptRepair(_)) {
            step.common.corrupt.insert(place);
        }
        match self {
            Self::Write(write) => write.on_reply(place, reply, step),
            Self::Read(read) => read.on_reply(place, reply, step),
            Self::Promising(promising) => promising.on_reply(place, &reply, step),
            Self::Releasing(releasing) => releasing.on_reply(place, &reply, step),
            Self::CorruptRepair(repair) => repair.on_reply(place, reply, step),
            Self::Hinting(hinting) => hinting.on_reply(place, reply, step),
            Self::Handoff(handoff) => handoff.on_reply(place, reply, step),
            Self::Forward(_) => {}
        }
    }

    pub(super) fn on_peer_down<C>(&mut self, peer: NodeId, step: &mut Step<'_, C>) {
        if let Self::Forward(forward) = self {
            return forward.on_peer_down(peer, step);
        }
        let unreachable = ReplicaError::Unreachable;
        self.on_failure(peer, &unreachable, step);
    }

    /// Fails every request in flight to an owner.
    pub(super) fn on_failure<C>(&mut self, from: NodeId, error: &ReplicaError, step: &mut Step<'_, C>) {
        self.on_reply(from, ReplicaReply::Stored(Err(error.clone())), step);
        let failed = RecordReply::Failed(error.clone());
        self.on_reply(from, ReplicaReply::Got(failed), step);
    }

    /// Times out the request, hedges slow reads, and uses fallbacks for silent owners.
    pub(super) fn on_time<C>(&mut self, step: &mut Step<'_, C>) {
        let late = step.common.deadline <= step.now;
        let is_old = step.common.waits_since(step.now) >= step.options.silent_after;
        match self {
            Self::Read(read) if late => read.time_out(step),
            Self::Read(read) if is_old => {
                // Hedge too: if this node was paused, no earlier sweep may have seen the read.
                read.hedge(step);
                read.on_silence(step);
            }
            Self::Read(read) => read.hedge(step),
            Self::Promising(promising) => promising.on_time(step),
            Self::Releasing(releasing) if late => releasing.time_out(step),
            Self::Write(write) if late => write.time_out(step),
            Self::Write(write) => write.on_silence(step),
            Self::Forward(forward) if late => forward.time_out(step),
            Self::Forward(forward) => forward.hedge(step),
            Self::Handoff(_) if late => Handoff::time_out(step),
            Self::CorruptRepair(_) if late => CorruptRepair::release(step),
            Self::Releasing(_) | Self::CorruptRepair(_) | Self::Hinting(_) | Self::Handoff(_) => {}
        }
    }

    /// Once an operation is over, records hints for the owners that missed its write, and then repairs any corrupt
    /// records that the operation found.
    pub(super) fn follow_up<C>(&mut self, step: &mut Step<'_, C>) {
        if !step.common.is_over() {
            return;
        }
        if !step.common.missed.is_empty() {
            *self = Self::Hinting(Hinting::start(step));
            return;
        }
        let repairs = matches!(self, Self::CorruptRepair(_));
        let corrupt = !step.common.corrupt.is_empty();
        if corrupt && !repairs {
            *self = Self::CorruptRepair(Box::new(CorruptRepair::start(step)));
        }
    }
}

fn is_corrupt(reply: &ReplicaReply) -> bool {
    match reply {
        ReplicaReply::Stored(Err(error)) | ReplicaReply::Got(RecordReply::Failed(error)) => {
            *error == ReplicaError::Corrupt
        }
        _ => false,
    }
}
