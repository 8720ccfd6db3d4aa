//! Fallbacks: healthy nodes that stand in for owners that can't be reached (Dynamo, section 4.6).
//!
//! Fallbacks are chosen in preference list order, so that all coordinators choose the same nodes. A fallback stores the
//! record with a hint for the owner, and delivers the record later by hinted handoff (`handoff.rs`).

use bytes::Bytes;

use super::peers::NoCredit;
use super::step::Step;
use crate::message::client::ExplainStep;
use crate::replica::Summary;
use crate::ring::quorum::Places;

impl<C> Step<'_, C> {
    /// If a write's coordinator is not an owner, makes the coordinator the fallback for the first owner that is down,
    /// or for the last owner if all are up. Returns the coordinator's place.
    pub(super) fn take_place_of_a_writer(&mut self) -> Option<usize> {
        let last = self.common.replica_set.owners().iter().last();
        self.take_local_place(last)
    }

    /// Makes a read's coordinator a fallback. Returns `None` if no owner is down: the local data may be stale.
    pub(super) fn take_place_of_a_reader(&mut self) -> Option<usize> {
        self.take_local_place(None)
    }

    /// Returns the coordinator's place. A coordinator that is not an owner becomes the fallback for the first owner
    /// that is down, or else for the owner `otherwise`; `None` if there is neither.
    fn take_local_place(&mut self, otherwise: Option<usize>) -> Option<usize> {
        let local = self.local_place()?;
        if !self.common.replica_set.is_owner(local) {
            let mut owners = self.common.replica_set.owners().iter();
            let down = owners.find(|owner| self.is_down(*owner));
            self.stand_in(local, down.or(otherwise)?);
        }
        Some(local)
    }

    /// Sends a record to the next fallback in place of an owner. Returns the fallback's place.
    pub(super) fn put_to_fallback(&mut self, owner: usize, record: &Bytes) -> Option<usize> {
        let fallback = self.next_fallback()?;
        self.stand_in(fallback, owner);
        self.send_put(fallback, record).ok().map(|()| fallback)
    }

    /// Asks the next fallback for the record that it may hold for an owner. Returns the fallback's place.
    pub(super) fn get_from_fallback(&mut self, owner: usize, summary: Option<Summary>) -> Option<usize> {
        let fallback = self.next_fallback()?;
        self.stand_in(fallback, owner);
        self.send_get(fallback, summary).ok().map(|()| fallback)
    }

    /// The owners that have a request of this operation in flight and now count as down.
    pub(super) fn stuck(&self) -> Places {
        let in_flight = self.common.puts.or(self.common.gets);
        let mut stuck = in_flight.and(self.common.replica_set.owners());
        stuck.iter().filter(|owner| !self.is_down(*owner)).for_each(|owner| _ = stuck.remove(owner));
        stuck
    }

    fn next_fallback(&self) -> Option<usize> {
        let reachable = |place: &usize| {
            let node = self.common.replica_set.node(*place);
            self.peers.check_replica(node).is_ok()
        };
        self.common.replica_set.unused_fallbacks().iter().find(reachable)
    }

    fn is_down(&self, place: usize) -> bool {
        let node = self.common.replica_set.node(place);
        let checked = self.peers.check_replica(node);
        !self.is_local(place) && matches!(checked, Err(NoCredit::Down | NoCredit::Silent))
    }

    fn stand_in(&mut self, fallback: usize, owner: usize) {
        self.common.replica_set.stand_in(fallback, owner);
        let owner = self.common.replica_set.node(owner);
        self.note(fallback, || ExplainStep::StandsInFor(owner));
    }
}
