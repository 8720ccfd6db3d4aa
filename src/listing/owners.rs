//! Chooses the owners that a listing asks: one owner per required reply, and one more for each slow owner.

use std::collections::BTreeSet;

use crate::limits::LIST_HEDGE;
use crate::node::NodeId;
use crate::time::Moment;

/// The requests of a listing, for one range at a time.
#[derive(Clone, Debug, Default)]
pub(super) struct Owners {
    /// Owners asked for the current range, in order.
    asked: Vec<NodeId>,
    /// Owners that were asked and have not replied.
    in_flight: Vec<NodeId>,
    /// The time after which the owners that have not replied count as slow.
    hedge_at: Moment,
    /// Slow owners. The listing asks a slow owner last, and does not rely on the owner until it replies.
    slow: BTreeSet<NodeId>,
}

impl Owners {
    /// The next owner to ask, if the requests in flight are too few to supply the missing replies.
    pub(super) fn next(&mut self, owners: &[NodeId], missing: usize, now: Moment) -> Option<NodeId> {
        if now >= self.hedge_at {
            self.slow.extend(&self.in_flight);
        }
        let in_flight = self.in_flight.iter();
        let expected = in_flight.filter(|owner| !self.slow.contains(owner));
        if expected.count() >= missing {
            return None;
        }
        let unasked = self.unasked(owners);
        let owner = unasked.min_by_key(|owner| self.slow.contains(owner))?;
        self.asked.push(owner);
        self.in_flight.push(owner);
        self.hedge_at = now.after(LIST_HEDGE);
        Some(owner)
    }

    /// The time until which to wait for the requests in flight, if any.
    pub(super) fn wait_until(&self, owners: &[NodeId], deadline: Moment) -> Option<Moment> {
        self.in_flight.first()?;
        match self.unasked(owners).next() {
            Some(_) => Some(self.hedge_at.min(deadline)),
            None => Some(deadline),
        }
    }

    /// Records a reply, possibly for an earlier range.
    pub(super) fn answered(&mut self, owner: NodeId) {
        self.slow.remove(&owner);
    }

    /// Records the end of the request for the current range.
    pub(super) fn ended(&mut self, owner: NodeId) {
        self.in_flight.retain(|other| *other != owner);
    }

    pub(super) fn next_range(&mut self) {
        self.asked.clear();
        self.in_flight.clear();
    }

    fn unasked(&self, owners: &[NodeId]) -> impl Iterator<Item = NodeId> {
        let owners = owners.iter().copied();
        owners.filter(|owner| !self.asked.contains(owner))
    }
}
