//! The zones of the members, as committed with the layout.

use std::collections::BTreeMap;

use super::Layout;
use super::claim::Candidate;
use crate::node::NodeId;
use crate::ring::quorum::{Places, QuorumKind, Zones, majority};
use crate::store::SliceId;

/// The zone of each member, as a number; empty if all are in one zone. Members without a zone name share one zone.
type Numbers = BTreeMap<NodeId, usize>;

/// The zones in the newest epoch, and in the previous epoch during a layout change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Zoning {
    zones: Numbers,
    /// Each node's zone in the previous epoch, or in the newest epoch for a node that has just joined.
    former: Numbers,
}

impl Zoning {
    /// The zones of these members. If a member is listed twice, its last entry counts.
    pub(super) fn new<'a>(candidates: impl Iterator<Item = &'a Candidate>) -> Self {
        Self::of_names(&Vec::from_iter(candidates.map(|candidate| (candidate.node, candidate.zone.as_str()))))
    }

    /// Like [`Self::new`], from the name of each member's zone.
    pub(crate) fn of_names(names: &[(NodeId, &str)]) -> Self {
        Self { zones: numbers(names.iter().copied().collect()), former: numbers(names.iter().rev().copied().collect()) }
    }

    /// The places of the owners in the zone of `node`; none if there is only one zone.
    pub(super) fn near(&self, owners: &[NodeId], node: NodeId) -> Places {
        let mut near = Places::default();
        if let Some(own) = self.zones.get(&node) {
            let owners = owners.iter().enumerate().filter(|(_, owner)| self.zones.get(owner) == Some(own));
            owners.for_each(|(place, _)| near.insert(place));
        }
        near
    }

    /// The places of the owners, grouped by zone, with the zone of `node` first.
    pub(crate) fn zones(&self, owners: &[NodeId], node: NodeId) -> Zones {
        if self.zones.is_empty() {
            let own = Places::first(u8::try_from(owners.len()).unwrap_or(u8::MAX));
            return Zones { own, ..Zones::default() };
        }
        let mut zones = sorted(&self.zones, owners);
        let own = self.zones.get(&node).and_then(|own| zones.remove(own));
        Zones { own: own.unwrap_or_default(), others: zones.into_values().collect(), lost: Places::default() }
    }

    /// The size of the smallest per-zone majority of these owners, over all zones of the old and the new epoch.
    fn least_majority(&self, owners: &[NodeId]) -> u8 {
        let all = u8::try_from(owners.len()).unwrap_or(u8::MAX);
        let zones = [&self.zones, &self.former].map(|numbers| sorted(numbers, owners));
        let least = zones.iter().flat_map(BTreeMap::values).map(|zone| zone.len()).min().unwrap_or(all);
        majority(least)
    }
}

/// Numbers the zones, and returns each node's number; empty if there is only one zone.
fn numbers(names: BTreeMap<NodeId, &str>) -> Numbers {
    let mut numbers: BTreeMap<&str, usize> = BTreeMap::new();
    for name in names.values() {
        let next = numbers.len();
        numbers.entry(name).or_insert(next);
    }
    let zones = names.iter().map(|(node, name)| (*node, numbers[name]));
    match numbers.len() {
        0 | 1 => Numbers::new(),
        _ => zones.collect(),
    }
}

/// The places of the owners, grouped by zone. An owner that left just as zones were introduced is in no zone.
fn sorted(numbers: &Numbers, owners: &[NodeId]) -> BTreeMap<usize, Places> {
    let mut zones: BTreeMap<usize, Places> = BTreeMap::new();
    for (place, owner) in owners.iter().enumerate() {
        if let Some(zone) = numbers.get(owner) {
            zones.entry(*zone).or_default().insert(place);
        }
    }
    zones
}

impl Layout {
    /// Whether the members are in several zones.
    pub fn has_zones(&self) -> bool {
        !self.zoning.zones.is_empty()
    }

    pub fn are_in_different_zones(&self, one: NodeId, other: NodeId) -> bool {
        self.zoning.zones.get(&one) != self.zoning.zones.get(&other)
    }

    /// The fewest of these owners that can satisfy a consistency level.
    pub fn least(&self, quorum: QuorumKind, owners: &[NodeId]) -> u8 {
        match quorum {
            QuorumKind::Local => self.zoning.least_majority(owners),
            other => other.least(u8::try_from(owners.len()).unwrap_or(u8::MAX)),
        }
    }

    /// The owners of a slice by zone, as `node` sees them, followed by the force-removed owners that reads would
    /// otherwise ask.
    pub fn zones_and_lost(&self, slice: SliceId, owners: &[NodeId], node: NodeId) -> Zones {
        let lost =
            self.readers_and_lost(slice.partition, slice.keyspace).iter().filter(|node| self.lost.contains(node));
        let all: Vec<NodeId> = owners.iter().chain(lost).copied().collect();
        let first = |nodes: &[NodeId]| Places::first(u8::try_from(nodes.len()).unwrap_or(u8::MAX));
        Zones { lost: first(&all).without(first(owners)), ..self.zones(&all, node) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn candidate((node, zone): (u64, &str)) -> Candidate {
        Candidate { node: NodeId(node), capacity: 1, zone: zone.to_owned() }
    }

    fn places(all: &[usize]) -> Places {
        let mut places = Places::default();
        all.iter().for_each(|place| places.insert(*place));
        places
    }

    #[test]
    fn owners_are_grouped_into_the_local_zone_and_the_other_zones() {
        let members = [(1, "south"), (5, "north"), (1, "north"), (2, "south")];
        let members: Vec<_> = members.into_iter().chain([(3, "south"), (4, "west")]).map(candidate).collect();
        let (zoning, owners) = (Zoning::new(members.iter()), [2, 1, 3].map(NodeId));
        let zones = |node| {
            let zones = zoning.zones(&owners, NodeId(node));
            (zones.own, zones.others)
        };
        let (north, south) = (places(&[1]), places(&[0, 2]));
        assert_eq!(zones(3), (south, vec![north]));
        assert_eq!(zoning.near(&owners, NodeId(3)), south);
        assert_eq!(zones(5), (north, vec![south]));
        let elsewhere = (Places::default(), vec![north, south]);
        assert_eq!(zones(4), elsewhere, "no owner is in the west");
    }

    #[test]
    fn a_node_decommissioned_as_zones_are_introduced_is_in_no_zone() {
        let members = [(1, "south"), (2, "north")].map(candidate);
        let zoning = Zoning::new(members.iter());
        let (owners, places) = ([1, 2, 3].map(NodeId), [&[0][..], &[1]].map(places));
        let zones = |node| zoning.zones(&owners, NodeId(node));
        assert_eq!(zones(1).others, [places[1]]);
        assert_eq!((zones(3).own, zones(3).others), (Places::default(), places.to_vec()));
    }

    #[test]
    fn the_smallest_local_quorum_considers_the_zones_of_both_epochs() {
        let (one, two) = ([(1, ""), (2, ""), (3, "")], [(1, ""), (2, ""), (3, "south")]);
        let least = |epochs: [[(u64, &str); 3]; 2]| {
            let candidates: Vec<_> = epochs.as_flattened().iter().copied().map(candidate).collect();
            Zoning::new(candidates.iter()).least_majority(&[1, 2, 3].map(NodeId))
        };
        assert_eq!(least([one, one]), 2);
        assert_eq!([least([one, two]), least([two, one]), least([two, two])], [1; 3]);
    }

    #[test]
    fn without_zones_all_owners_count_as_local() {
        for members in [vec![], [(1, ""), (2, ""), (3, "")].map(candidate).to_vec()] {
            let zones = Zoning::new(members.iter()).zones(&[1, 2, 3].map(NodeId), NodeId(9));
            let expected = Zones { own: Places::first(3), ..Zones::default() };
            assert_eq!(zones, expected);
        }
    }
}
