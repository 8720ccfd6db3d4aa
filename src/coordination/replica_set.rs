//! The nodes of an operation, by place.

use std::sync::Arc;

use super::read_merge::Verdict;
use crate::failpoints::{self, PlantedBug};
use crate::node::NodeId;
use crate::ring::Target;
use crate::ring::layout::PreferenceList;
use crate::ring::quorum::{PLACES_MAX, Places, Quorum, QuorumKind, Tracker, Zones, majority};

/// The nodes of an operation, fixed when the operation starts, so that a layout change does not affect how replies
/// count. A place is an index into the preference list. Fallbacks come after the owners in that list, and each fallback
/// counts for the owner that it stands in for.
#[derive(Clone, Debug)]
pub(super) struct ReplicaSet {
    nodes: PreferenceList,
    owners: Places,
    /// The owners that serve reads.
    readers: Places,
    /// The owners in the other epoch; empty unless the slice is being transferred.
    joint: Places,
    /// The quorum among the owners in the other epoch, if that epoch has another n.
    joint_quorum: Option<Quorum>,
    /// The owners grouped by zone, as far as the request's quorum needs zones.
    zones: Zones,
    /// The fallbacks in use, as pairs of the fallback's place and the owner's place.
    fallbacks: Vec<(u8, u8)>,
}

impl ReplicaSet {
    pub(super) fn of(target: &Target) -> Self {
        let first = |nodes: &[NodeId]| Places::first(u8::try_from(nodes.len()).unwrap_or(u8::MAX));
        Self {
            nodes: Arc::clone(&target.placement.nodes),
            owners: first(target.owners()),
            readers: first(target.readers()),
            joint: target.placement.joint(),
            joint_quorum: target.joint_quorum,
            zones: target.zones.clone(),
            fallbacks: Vec::new(),
        }
    }

    pub(super) fn owners(&self) -> Places {
        self.owners
    }

    pub(super) fn readers(&self) -> Places {
        self.readers
    }

    /// Iterates over `places`, starting with the zone of the node that the client contacted.
    pub(super) fn nearest_first(&self, places: Places) -> impl Iterator<Item = usize> + use<> {
        self.zones.nearest_first(places)
    }

    /// Whether a place is in the zone of the node that the client contacted.
    pub(super) fn is_near(&self, place: usize) -> bool {
        self.zones.own.contains(place)
    }

    /// Whether the request needs one quorum among the old owners and another among the new owners.
    pub(super) fn are_joint(&self) -> bool {
        !self.joint.is_empty()
    }

    pub(super) fn track_read(&self, quorum: &Quorum) -> Tracker {
        let tracker = Tracker::new(self.readers, quorum.read_quorum()).of_owners(quorum.pr);
        let readers = self.zones.with_lost(self.readers);
        tracker.with_majorities(self.zones.majorities(quorum.r, readers))
    }

    pub(super) fn track_write(&self, quorum: &Quorum) -> Tracker {
        self.track_puts(quorum, self.joint_quorum.as_ref(), |quorum| (quorum.w, quorum.write_quorum(), quorum.pw))
    }

    /// A tracker that counts the replicas which hold a read's merged record. If the replies have agreed, a majority of
    /// each epoch's owners is enough; `n` is that of the epoch that serves reads.
    pub(super) fn track_repair(&self, mut quorum: Quorum, verdict: Verdict, n: u8) -> Tracker {
        let mut joint_quorum = self.joint_quorum;
        if verdict == Verdict::Agreed {
            quorum = quorum.writing_to_at_most(majority(n));
            joint_quorum = joint_quorum.map(|joint| joint.writing_to_at_most(majority(self.joint.len())));
        }
        self.track_puts(&quorum, joint_quorum.as_ref(), |quorum| match quorum.of_repairs() {
            QuorumKind::Count(w) => (QuorumKind::Count(w), w.max(quorum.pw), quorum.pw),
            by_zone => (by_zone, 0, 0),
        })
    }

    /// `needs` gives the level of a quorum, its number of acknowledgements, and how many of them must come from owners.
    fn track_puts(
        &self,
        quorum: &Quorum,
        joint_quorum: Option<&Quorum>,
        needs: impl Fn(&Quorum) -> (QuorumKind, u8, u8),
    ) -> Tracker {
        let (kind, required, by_owners) = needs(quorum);
        if self.are_joint() && failpoints::is_planted(PlantedBug::SkipOldOwnerQuorum) {
            return Tracker::new(self.joint, required);
        }
        let tracker = Tracker::new(self.readers, required).of_owners(by_owners);
        let readers = self.zones.with_lost(self.readers);
        let tracker = tracker.with_majorities(self.zones.majorities(kind, readers));
        if !self.are_joint() {
            return tracker;
        }
        let (kind, required, by_owners) = needs(joint_quorum.unwrap_or(quorum));
        let tracker = tracker.joined_by(self.joint, required).of_owners(by_owners);
        tracker.with_majorities(self.zones.majorities(kind, self.joint))
    }

    pub(super) fn is_owner(&self, place: usize) -> bool {
        self.owners.contains(place)
    }

    pub(super) fn node(&self, place: usize) -> NodeId {
        self.nodes[place]
    }

    /// The place of a node; `None` if the node is too far down the preference list to be a fallback.
    pub(super) fn place(&self, node: NodeId) -> Option<usize> {
        self.nodes.iter().take(usize::from(PLACES_MAX)).into_iter().position(|seat| *seat == node)
    }

    pub(super) fn stand_in(&mut self, fallback: usize, owner: usize) {
        let narrow = |place| u8::try_from(place).unwrap_or(u8::MAX);
        self.fallbacks.push((narrow(fallback), narrow(owner)));
    }

    /// The place for which a reply counts: an owner's own place, or for a fallback the place of the owner it replaces.
    pub(super) fn counts_for(&self, place: usize) -> Option<usize> {
        if self.is_owner(place) {
            return Some(place);
        }
        let mut fallbacks = self.fallbacks.iter();
        fallbacks.find(|(fallback, _)| usize::from(*fallback) == place).map(|(_, owner)| usize::from(*owner))
    }

    /// The owner for which the fallback in a place stands in.
    pub(super) fn stands_in_for(&self, place: usize) -> Option<NodeId> {
        self.owner_behind(place).map(|owner| self.node(owner))
    }

    /// If `place` is a fallback, tells the tracker to expect its reply instead of the owner's reply.
    pub(super) fn expect(&self, place: usize, tracker: &mut Tracker) {
        if let Some(owner) = self.owner_behind(place) {
            tracker.await_fallback(owner);
        }
    }

    pub(super) fn acknowledge(&self, place: usize, tracker: &mut Tracker) {
        match self.owner_behind(place) {
            Some(owner) => tracker.acknowledge_by_fallback(owner),
            None => tracker.acknowledge(place),
        }
    }

    pub(super) fn fail(&self, place: usize, tracker: &mut Tracker) {
        match self.owner_behind(place) {
            Some(owner) => tracker.fail_fallback(owner),
            None => tracker.fail(place),
        }
    }

    /// Withdraws the acknowledgement of a replica that has since lost its copy.
    pub(super) fn lose(&self, place: usize, tracker: &mut Tracker) {
        match self.owner_behind(place) {
            Some(owner) => tracker.lose_fallback(owner),
            None => tracker.lose(place),
        }
    }

    /// The place of the owner for which a fallback stands in.
    fn owner_behind(&self, place: usize) -> Option<usize> {
        self.counts_for(place).filter(|owner| *owner != place)
    }

    pub(super) fn uses_fallbacks(&self) -> bool {
        !self.fallbacks.is_empty()
    }

    /// The places of the owners and of the fallbacks in use.
    pub(super) fn in_use(&self) -> Places {
        let mut places = self.owners;
        self.fallbacks.iter().for_each(|(fallback, _)| places.insert(usize::from(*fallback)));
        places
    }

    /// The places of the first n fallbacks. Requests use these fallbacks unless they are down.
    pub(super) fn first_fallbacks(&self) -> Places {
        let all = u8::try_from(self.nodes.len()).unwrap_or(u8::MAX);
        let with_owners = 2 * self.owners.len();
        Places::first(all.min(with_owners)).without(self.owners)
    }

    /// The places of the fallbacks that are not in use, in order of preference.
    pub(super) fn unused_fallbacks(&self) -> Places {
        let all = u8::try_from(self.nodes.len()).unwrap_or(u8::MAX);
        Places::first(all).without(self.in_use())
    }
}
