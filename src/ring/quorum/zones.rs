//! The owners of one key by zone.
//!
//! Zones come from the layout, and not from gossip: two coordinators that disagreed on the zone of an owner would have
//! quorums that don't overlap.

use super::{Places, QuorumKind, majority};
use crate::failpoints::{self, PlantedBug};

/// The places of a key's owners by zone, as seen from one node. A numeric quorum uses only `own`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Zones {
    /// The places of the owners in the local zone.
    pub own: Places,
    /// The places of the owners in each other zone. An owner that leaves as zones are introduced has no zone.
    pub others: Vec<Places>,
    /// Places for force-removed owners, after the other owners' places. Force-removed owners get no requests, but
    /// earlier majorities may have counted them.
    pub lost: Places,
}

/// A set of places, and how many of them must reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Majority {
    pub places: Places,
    pub required: u8,
}

impl Majority {
    /// A majority of `all`, or all remaining owners if force-removals have left fewer than a majority. Either set sees
    /// every write that an earlier majority acknowledged and that a remaining owner still holds.
    fn of(all: Places, lost: Places) -> Self {
        let places = all.without(lost);
        Self { places, required: majority(all.len()).min(places.len()) }
    }
}

impl Zones {
    /// Iterates over `places`, starting with the local zone.
    pub fn nearest_first(&self, places: Places) -> impl Iterator<Item = usize> + use<> {
        let near = places.and(self.own);
        near.iter().chain(places.without(near).iter())
    }

    /// The owners that serve reads, plus the force-removed owners.
    pub fn with_lost(&self, readers: Places) -> Places {
        readers.or(self.lost)
    }

    /// The majorities among these places that a zone quorum needs; empty for a numeric quorum.
    ///
    /// If the local zone has no owner, a majority of all owners is required. A majority of all owners intersects every
    /// `each` quorum, and every other majority of all owners.
    pub fn majorities(&self, kind: QuorumKind, places: Places) -> Vec<Majority> {
        let is_left = |zone: &Places| !zone.without(self.lost).is_empty();
        let own = self.own.and(places);
        let sets = match kind {
            QuorumKind::Count(_) | QuorumKind::Quorum | QuorumKind::All => Vec::new(),
            QuorumKind::Local if is_left(&own) => vec![own],
            QuorumKind::Local => vec![places],
            QuorumKind::Each if failpoints::is_planted(PlantedBug::CountZonesTogether) => {
                vec![places]
            }
            QuorumKind::Each => {
                let others = self.others.iter().map(|zone| zone.and(places));
                let zones = std::iter::once(own).chain(others);
                let in_zones = zones.clone().fold(Places::default(), Places::or);
                // Owners without a zone could form a majority of all places, which must intersect this quorum.
                let all = (in_zones != places).then_some(places);
                zones.filter(is_left).chain(all).collect()
            }
        };
        sets.into_iter().map(|set| Majority::of(set, self.lost)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn places(all: &[usize]) -> Places {
        let mut places = Places::default();
        all.iter().for_each(|place| places.insert(*place));
        places
    }

    /// So many of these places.
    fn of(required: u8, all: &[usize]) -> Majority {
        let places = places(all);
        Majority { places, required }
    }

    #[test]
    fn local_and_each_quorums_need_majorities_of_the_zones_that_have_owners() {
        let zones =
            Zones { own: places(&[0, 3]), others: vec![places(&[1, 2]), places(&[4])], lost: Places::default() };
        let all = Places::first(3);
        assert_eq!(zones.majorities(QuorumKind::Count(2), all), []);
        assert_eq!(zones.majorities(QuorumKind::Local, all), [of(1, &[0])]);
        let each = [of(1, &[0]), of(2, &[1, 2])];
        assert_eq!(zones.majorities(QuorumKind::Each, all), each);
        let local = zones.majorities(QuorumKind::Local, places(&[1, 2, 4]));
        assert_eq!(local, [of(2, &[1, 2, 4])], "a majority of all");
    }

    #[test]
    fn each_quorum_counts_owners_without_a_zone_only_for_the_overall_majority() {
        let zones = Zones { own: places(&[0]), others: vec![places(&[1])], lost: Places::default() };
        let each = zones.majorities(QuorumKind::Each, Places::first(3));
        let all = of(2, &[0, 1, 2]);
        assert_eq!(each, [of(1, &[0]), of(1, &[1]), all], "without the third");
        let each = Zones::default().majorities(QuorumKind::Each, Places::first(3));
        assert_eq!(each, [all], "all of them leave");
    }

    /// Else two of three that are left may lack what the third has acknowledged with two lost ones.
    #[test]
    fn zone_quorums_of_survivors_overlap_those_that_included_force_removed_owners() {
        let zones = Zones {
            own: places(&[0, 1, 2, 5, 6]),
            others: vec![places(&[3, 7]), places(&[8])],
            lost: places(&[5, 6, 7, 8]),
        };
        let readers = zones.with_lost(Places::first(4));
        let local = zones.majorities(QuorumKind::Local, readers);
        assert_eq!(local, [of(3, &[0, 1, 2])]);
        let each = zones.majorities(QuorumKind::Each, readers);
        assert_eq!(each, [of(3, &[0, 1, 2]), of(1, &[3])]);
        let new = zones.majorities(QuorumKind::Local, Places::first(4));
        assert_eq!(new, [of(2, &[0, 1, 2])], "new owners have lost nobody");
    }
}
