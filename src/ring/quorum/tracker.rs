//! The replies of one request, counted by place (REPLICATION.md, "Put", step 6).
//!
//! An owner and the fallback that stands in for it are one place. During a layout change, a request needs a quorum
//! among the old owners and a quorum among the new owners; a place in both sets counts for both. A zone quorum also
//! needs a majority in each required zone.

use super::places::Places;
use super::zones::Majority;
use crate::failpoints::{self, PlantedBug};

/// Whether a request has its quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuorumState {
    /// The quorum is not met yet, but enough replies may still come.
    Pending,
    /// The quorum is met in every owner set.
    Met,
    /// The quorum can't be met: too many replicas of one owner set have failed.
    Unreachable,
}

/// The reply counts from which [`QuorumState`] is derived, for error messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tally {
    pub required: u8,
    pub acknowledged: u8,
    pub failed: u8,
}

/// Counts the replies of one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tracker {
    acknowledged: Places,
    failed: Places,
    /// Places whose fallback has acknowledged.
    stood_in: Places,
    /// Places whose fallback may still reply.
    awaited: Places,
    owners: OwnerSet,
    joint: Option<OwnerSet>,
    /// The owner sets that each need a majority for a zone quorum; empty if the quorum is a plain number.
    zones: Vec<OwnerSet>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct OwnerSet {
    places: Places,
    required: u8,
    /// How many of the required acknowledgements must come from owners rather than fallbacks.
    by_owners: u8,
}

impl OwnerSet {
    /// If the set has fewer places than `required`, as in a small cluster, all must reply. An empty set has no quorum.
    fn new(places: Places, required: u8) -> Self {
        Self { places, required: required.min(places.len().max(1)), by_owners: 0 }
    }
}

impl Tracker {
    /// Tracks a request that needs replies from `required` of these places, or from all places if there are fewer.
    pub fn new(places: Places, required: u8) -> Self {
        Self {
            acknowledged: Places::default(),
            failed: Places::default(),
            stood_in: Places::default(),
            awaited: Places::default(),
            owners: OwnerSet::new(places, required),
            joint: None,
            zones: Vec::new(),
        }
    }

    /// Requires `by_owners` acknowledgements from owners rather than fallbacks, in the owner set that was added last.
    #[must_use]
    pub fn of_owners(mut self, by_owners: u8) -> Self {
        let owners = self.joint.as_mut().unwrap_or(&mut self.owners);
        owners.by_owners = by_owners.min(owners.places.len());
        self
    }

    /// Adds the owners of the other epoch during a layout change. Those owners need a separate quorum.
    #[must_use]
    pub fn joined_by(mut self, places: Places, required: u8) -> Self {
        self.joint = Some(OwnerSet::new(places, required));
        self
    }

    /// Adds these zone majorities to the quorum. Fallbacks don't count towards a zone majority.
    #[must_use]
    pub fn with_majorities(mut self, sets: impl IntoIterator<Item = Majority>) -> Self {
        let sets = sets.into_iter();
        self.zones.extend(sets.map(|Majority { places, required }| OwnerSet { places, required, by_owners: required }));
        self
    }

    /// Counts a place as acknowledged by its owner, even if the owner had failed before.
    pub fn acknowledge(&mut self, place: usize) {
        self.acknowledged.insert(place);
        self.failed.remove(place);
    }

    /// Counts the owner of a place as failed, unless the owner has acknowledged.
    pub fn fail(&mut self, place: usize) {
        if !self.acknowledged.contains(place) {
            self.failed.insert(place);
        }
    }

    /// Counts the owner of a place as failed despite its acknowledgement, because the owner has lost its copy.
    pub fn lose(&mut self, place: usize) {
        self.acknowledged.remove(place);
        self.failed.insert(place);
    }

    /// Counts a failed owner as pending again, so that the request waits for the owner's reply.
    pub fn retry(&mut self, place: usize) {
        self.failed.remove(place);
    }

    /// Notes that a fallback was asked in place of this owner, and may still reply.
    pub fn await_fallback(&mut self, place: usize) {
        self.awaited.insert(place);
    }

    pub fn acknowledge_by_fallback(&mut self, place: usize) {
        self.awaited.remove(place);
        self.stood_in.insert(place);
    }

    pub fn fail_fallback(&mut self, place: usize) {
        self.awaited.remove(place);
    }

    /// Counts the fallback in a place as failed despite its acknowledgement, because it has lost its copy.
    pub fn lose_fallback(&mut self, place: usize) {
        self.stood_in.remove(place);
        self.awaited.remove(place);
    }

    /// Places that have acknowledged or have a fallback.
    pub fn covered(&self) -> Places {
        self.acknowledged.or(self.stood_in).or(self.awaited)
    }

    /// Places whose owner has failed and has no fallback.
    pub fn lost(&self) -> Places {
        self.failed.without(self.stood_in.or(self.awaited))
    }

    /// The places whose replies can count.
    pub fn places(&self) -> Places {
        self.sets().filter(|owners| owners.required > 0).fold(Places::default(), |all, owners| all.or(owners.places))
    }

    /// The places of the owner sets that miss their quorum even if all `expected` places reply.
    pub fn lacking(&self, expected: Places) -> Places {
        let (held, own) = (self.covered().or(expected), self.acknowledged.or(expected));
        let lacking = self.sets().filter(|owners| {
            held.and(owners.places).len() < owners.required || own.and(owners.places).len() < owners.by_owners
        });
        lacking.fold(Places::default(), |all, owners| all.or(owners.places))
    }

    /// Whether the request has its quorum.
    pub fn progress(&self) -> QuorumState {
        debug_assert!(self.acknowledged.and(self.failed).is_empty(), "a place has acknowledged and failed: {self:?}");
        let mut progress = QuorumState::Met;
        for (owners, tally) in self.tallies() {
            match progress_of(owners, tally) {
                QuorumState::Unreachable => return QuorumState::Unreachable,
                QuorumState::Pending => progress = QuorumState::Pending,
                QuorumState::Met => {}
            }
        }
        progress
    }

    /// The tally of the quorum condition that lacks the most acknowledgements.
    pub fn tally(&self) -> Tally {
        let missing = |tally: &Tally| tally.required.saturating_sub(tally.acknowledged);
        let tallies = self.tallies().map(|(_, tally)| tally);
        let first = self.tally_of(&self.owners);
        tallies.fold(first, |most, tally| if missing(&tally) > missing(&most) { tally } else { most })
    }

    /// For each condition of the quorum, the number of places involved and the tally of their replies.
    fn tallies(&self) -> impl Iterator<Item = (u8, Tally)> {
        self.sets().flat_map(|owners| {
            let by_owners = (owners.by_owners > 0).then(|| self.tally_by_owners(owners));
            std::iter::once(self.tally_of(owners)).chain(by_owners).map(|tally| (owners.places.len(), tally))
        })
    }

    fn sets(&self) -> impl Iterator<Item = &OwnerSet> {
        std::iter::once(&self.owners).chain(&self.joint).chain(&self.zones)
    }

    fn tally_of(&self, owners: &OwnerSet) -> Tally {
        let held = self.acknowledged.or(self.stood_in);
        let mut acknowledged = held.and(owners.places).len();
        if failpoints::is_planted(PlantedBug::CountAFallbackTwice) {
            let both = self.acknowledged.and(self.stood_in);
            acknowledged += both.and(owners.places).len();
        }
        Tally { required: owners.required, acknowledged, failed: self.lost().and(owners.places).len() }
    }

    fn tally_by_owners(&self, owners: &OwnerSet) -> Tally {
        Tally {
            required: owners.by_owners,
            acknowledged: self.acknowledged.and(owners.places).len(),
            failed: self.failed.and(owners.places).len(),
        }
    }
}

fn progress_of(places: u8, tally: Tally) -> QuorumState {
    debug_assert!(tally.failed <= places, "{tally:?} of {places} places");
    if tally.acknowledged >= tally.required {
        return QuorumState::Met;
    }
    if places - tally.failed >= tally.required {
        return QuorumState::Pending;
    }
    QuorumState::Unreachable
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_acks_of_three_meet_the_quorum_despite_one_failure() {
        let mut tracker = Tracker::new(Places::first(3), 2);
        tracker.acknowledge(0);
        assert_eq!(tracker.progress(), QuorumState::Pending);
        tracker.fail(1);
        assert_eq!(tracker.progress(), QuorumState::Pending);
        tracker.acknowledge(2);
        assert_eq!(tracker.progress(), QuorumState::Met);
    }

    #[test]
    fn duplicate_acks_and_acks_of_non_owners_do_not_count_for_the_quorum() {
        let mut tracker = Tracker::new(Places::first(3), 2);
        for place in [0, 0, 3] {
            tracker.acknowledge(place);
        }
        assert_eq!(tracker.tally().acknowledged, 1);
        assert_eq!(tracker.progress(), QuorumState::Pending);
    }

    #[test]
    fn a_rebalance_needs_a_quorum_of_both_the_old_and_the_new_owners() {
        let places = |all: [usize; 3]| {
            let mut places = Places::default();
            all.into_iter().for_each(|place| places.insert(place));
            places
        };
        let tracker = Tracker::new(places([0, 1, 2]), 2);
        let mut tracker = tracker.joined_by(places([2, 3, 4]), 2);
        tracker.acknowledge(0);
        tracker.acknowledge(2);
        assert_eq!(tracker.progress(), QuorumState::Pending);
        tracker.acknowledge(4);
        assert_eq!(tracker.progress(), QuorumState::Met);
    }

    #[test]
    fn each_zone_needs_its_own_majority() {
        let zone = |places: &[usize]| {
            let mut zone = Places::default();
            places.iter().for_each(|place| zone.insert(*place));
            zone
        };
        let (large, small) = (zone(&[0, 1, 2]), zone(&[3]));
        let majorities = [(large, 2), (small, 1)];
        let majorities = majorities.map(|(places, required)| Majority { places, required });
        let mut tracker = Tracker::new(Places::first(4), 0).with_majorities(majorities);
        assert_eq!(tracker.lacking(zone(&[0, 1])), small);
        for place in 0..3 {
            tracker.acknowledge(place);
        }
        assert_eq!(tracker.progress(), QuorumState::Pending, "one zone has nothing");
        tracker.fail(3);
        tracker.await_fallback(3);
        tracker.acknowledge_by_fallback(3);
        assert_eq!(tracker.progress(), QuorumState::Unreachable, "a fallback is elsewhere");
        let tally = tracker.tally();
        assert_eq!((tally.required, tally.acknowledged), (1, 0));
        tracker.acknowledge(3);
        assert_eq!(tracker.progress(), QuorumState::Met);
    }

    #[test]
    fn a_fallback_makes_an_unreachable_quorum_reachable_again() {
        let mut tracker = Tracker::new(Places::first(3), 2);
        tracker.fail(0);
        tracker.fail(1);
        assert_eq!(tracker.progress(), QuorumState::Unreachable);
        tracker.await_fallback(1);
        assert_eq!(tracker.progress(), QuorumState::Pending);
        tracker.acknowledge(2);
        tracker.acknowledge_by_fallback(1);
        assert_eq!(tracker.progress(), QuorumState::Met);
    }

    #[test]
    fn an_owner_and_its_fallback_count_once_for_a_sloppy_quorum() {
        let mut tracker = Tracker::new(Places::first(3), 2);
        tracker.await_fallback(1);
        tracker.acknowledge_by_fallback(1);
        tracker.acknowledge(1);
        assert_eq!(tracker.tally().acknowledged, 1);
        assert_eq!(tracker.progress(), QuorumState::Pending);
    }

    #[test]
    fn a_fallback_does_not_count_for_a_strict_quorum() {
        let mut tracker = Tracker::new(Places::first(3), 2).of_owners(2);
        tracker.acknowledge(0);
        tracker.fail(1);
        tracker.await_fallback(1);
        tracker.acknowledge_by_fallback(1);
        assert_eq!(tracker.progress(), QuorumState::Pending);
        tracker.fail(2);
        assert_eq!(tracker.progress(), QuorumState::Unreachable);
        tracker.acknowledge(2);
        assert_eq!(tracker.progress(), QuorumState::Met);
    }
}
