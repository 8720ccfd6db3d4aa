//! The requests and replies for the keys of a partition after a stored key.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::merge::Reply;
use super::quorum::ListingQuorum;
use crate::node::NodeId;
use crate::replica::list_messages::{ListRole, ListTerms, ReplicaList, ReplicaListed};
use crate::store::successor;
use crate::time::Moment;

#[derive(Clone, Debug, Default)]
pub(super) struct RangeQuorum {
    pub(super) partition: u16,
    pub(super) after: Bytes,
    /// The terms of the first owner; `None` while every owner reads alone.
    terms: Option<ListTerms>,
    quorum: ListingQuorum,
    pub(super) unasked: Vec<NodeId>,
    /// Owners that were asked and have not replied.
    pub(super) in_flight: Vec<NodeId>,
    /// Owners that must be asked again once the page gets to this range.
    pub(super) deferred: Vec<NodeId>,
    /// The time after which the owners that have not replied count as slow.
    pub(super) hedge_at: Moment,
    pub(super) answers: BTreeMap<NodeId, Reply>,
    /// The owner whose reply the others confirm.
    first: Option<NodeId>,
    /// Whether an owner refused a request as overloaded.
    pub(super) busy: bool,
}

impl RangeQuorum {
    pub(super) fn new(node: NodeId, quorum: ListingQuorum, place: (u16, Bytes), terms: Option<ListTerms>) -> Self {
        let ((partition, after), mut unasked) = (place, quorum.owners.clone());
        // The records of the own node cross no link.
        unasked.sort_by_key(|owner| terms.is_some() && *owner != node);
        Self { partition, after, terms, quorum, unasked, ..Self::default() }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.quorum.is_met_by(self.answers.keys().copied())
    }

    /// The next owner to ask, if the requests in flight are too few to supply the missing replies.
    pub(super) fn next_owner(&mut self, slow: &BTreeSet<NodeId>) -> Option<NodeId> {
        let expected = self.in_flight.iter().filter(|owner| !slow.contains(owner)).chain(&self.deferred);
        let awaits_first = self.terms.is_some() && self.first.is_none() && expected.clone().next().is_some();
        if awaits_first || self.quorum.is_met_by(self.answers.keys().chain(expected).copied()) {
            return None;
        }
        let at = (0..self.unasked.len()).min_by_key(|at| slow.contains(&self.unasked[*at]))?;
        let owner = self.unasked.remove(at);
        self.in_flight.push(owner);
        Some(owner)
    }

    /// The terms for the next owner.
    pub(super) fn next_terms(&self) -> Option<ListTerms> {
        let mut terms = self.terms.clone()?;
        if let Some(Reply { listed, .. }) = self.first.and_then(|first| self.answers.get(&first)) {
            terms.role = ListRole::Confirms(listed.sums.clone());
            if !listed.through.is_empty() {
                terms.until = successor(&listed.through);
            }
        }
        Some(terms)
    }

    pub(super) fn add_reply(&mut self, owner: NodeId, request: &ReplicaList, listed: ReplicaListed) {
        if request.is_to_first() {
            self.first.get_or_insert(owner);
        }
        let confirms = request.terms.is_some() && !request.is_to_first();
        self.answers.insert(owner, Reply { listed, confirms });
    }

    /// The time until which to wait for the requests in flight, if any.
    pub(super) fn wait_until(&self, deadline: Moment) -> Option<Moment> {
        self.in_flight.first()?;
        Some(if self.unasked.is_empty() { deadline } else { self.hedge_at.min(deadline) })
    }
}
