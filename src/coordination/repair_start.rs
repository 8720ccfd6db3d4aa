//! The start of a repair for a record that anti-entropy, the scrub or a proposer has found corrupt.
//!
//! Read repair is not enough: an owner serves no reads during the transfer or rebuild of a slice, and a corrupt record
//! blocks that transfer or rebuild.

use std::time::Duration;

use super::corrupt_repair::CorruptRepair;
use super::machine::Coordinator;
use super::operation::State;
use super::step::{Common, Effect};
use crate::limits::OPERATIONS_MAX;
use crate::message::Message;
use crate::message::client::{Get, RequestError};
use crate::node::NodeId;
use crate::ring::Target;
use crate::ring::quorum::{Quorum, QuorumKind};
use crate::time::Moment;

/// How long the requesting task waits for a reply. The repair continues after this timeout.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// A placeholder: the repair of a corrupt record counts its replies without a quorum.
const NO_QUORUM: Quorum = Quorum { r: QuorumKind::Count(1), w: QuorumKind::Count(1), dw: 0, pr: 0, pw: 0 };

impl<C> Coordinator<C> {
    /// Replaces the local record with the merge of the other owners' records. Replies once the owners are read.
    pub fn repair_local(&mut self, client: C, target: Target, now: Moment, effects: &mut Vec<Effect<C>>) {
        self.repair_at(self.node, Some(client), target, now, effects);
    }

    /// Starts a repair of the record on the node `corrupt`, unless that node is no owner or this coordinator is full.
    pub(super) fn repair_at(
        &mut self,
        corrupt: NodeId,
        client: Option<C>,
        mut target: Target,
        now: Moment,
        effects: &mut Vec<Effect<C>>,
    ) {
        target.placement = self.ring.placement(target.stored.slice());
        let place = target.owners().iter().position(|owner| *owner == corrupt);
        let can_start = self.operations() < OPERATIONS_MAX;
        let Some(place) = place.filter(|_| can_start) else {
            // The next exchange or scrub finds the corrupt record again, if its node still owns the key.
            return effects.extend(client.map(|client| Effect::Reply(client, Err(RequestError::overloaded()))));
        };
        let view = self.ring.layout().view();
        let mut common = Common::new(client, Get::KIND, target, view, NO_QUORUM, (now, now.after(WAIT_MAX)));
        common.corrupt.insert(place);
        self.insert(common, now, effects, |step| State::CorruptRepair(Box::new(CorruptRepair::start(step))));
    }
}
