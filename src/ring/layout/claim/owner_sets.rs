//! Which nodes may own a partition together: distinct nodes, and from each zone as many as the zone's share allows.

use super::balance::Rules;
use super::places::Places;
use super::request::{Former, Roster};
use super::shares::{Bounds, Shares};

/// The rules for choosing the full set of owners of each partition. A place without an owner belongs to *nobody*, a
/// placeholder whose number follows the number of the last node.
pub struct OwnerSets<'a> {
    roster: &'a Roster,
    former: &'a Former,
    zones: &'a [Bounds],
    /// How many places of each partition are reserved for the minimum shares of the zones.
    bound: usize,
    depth: usize,
}

/// A place to be filled, with the other owners of its partition.
struct Gap<'a, I> {
    sets: &'a OwnerSets<'a>,
    others: I,
    /// Whether all empty places of the partition are reserved for zones that lack an owner.
    is_bound: bool,
}

impl<'a> OwnerSets<'a> {
    pub fn new(roster: &'a Roster, former: &'a Former, shares: &'a Shares, depth: usize) -> Self {
        Self { roster, former, zones: &shares.zones, bound: shares.zones.iter().map(|zone| zone.least).sum(), depth }
    }

    /// The number that stands for no owner.
    pub fn nobody(&self) -> usize {
        self.roster.len()
    }

    /// The current layout without the owners that break the rules. Each partition keeps as many owners as possible.
    pub fn kept(&self, partitions: usize) -> Places {
        let all = (0..partitions).flat_map(|partition| {
            let mut owners = Vec::with_capacity(self.depth);
            for owner in self.former.owners(partition, self.depth) {
                if self.gap(owners.iter().copied()).admits(owner) {
                    owners.push(owner);
                }
            }
            owners.resize(self.depth, self.nobody());
            owners
        });
        Places::new(self.depth, self.nobody() + 1, all.collect())
    }

    /// Whether a node may take a place from its owner.
    pub fn admits(&self, places: &Places, place: usize, node: usize) -> bool {
        self.gap(self.owners_beside(places, place)).admits(node)
    }

    /// The number of replica transfers that are added when a partition's place passes from node `from` to node `to`.
    pub fn moves(&self, partition: usize, from: usize, to: usize) -> i64 {
        let kept = |node| self.former.kept(partition, self.depth, node);
        kept(from) - kept(to)
    }

    /// Whether the owner of a place is a new owner of the partition.
    pub fn is_new(&self, places: &Places, place: usize) -> bool {
        let partition = places.partition(place);
        self.former.kept(partition, self.depth, places.owner(place)) == 0
    }

    /// A node that no longer owns this partition, but still owns other partitions.
    pub fn lost(&self, places: &Places, partition: usize) -> Option<usize> {
        let is_lost = |node: &usize| !places.owners(partition).contains(node);
        self.former.owners(partition, self.depth).find(is_lost)
    }

    fn owners_beside(&self, places: &Places, place: usize) -> impl Iterator<Item = usize> + Clone {
        let nobody = self.nobody();
        places.others(place).filter(move |owner| *owner != nobody)
    }

    /// Describes an empty place in a partition whose other owners are `others`.
    fn gap<I: Iterator<Item = usize> + Clone>(&self, others: I) -> Gap<'_, I> {
        let others_after = self.depth - 1 - others.clone().count();
        let mut gap = Gap { sets: self, others, is_bound: false };
        gap.is_bound = self.bound - gap.in_bound_places() > others_after;
        gap
    }
}

impl Rules for OwnerSets<'_> {
    fn takers(&self, places: &Places, place: usize, open: &[usize], moves_max: i64, takers: &mut Vec<(usize, i64)>) {
        let (partition, owner) = (places.partition(place), places.owner(place));
        let gap = self.gap(self.owners_beside(places, place));
        let mut add = |node: usize| {
            if node != owner && gap.admits(node) {
                takers.push((node, self.moves(partition, owner, node)));
            }
        };
        if self.moves(partition, owner, self.nobody()) > moves_max {
            // Only a former owner of the partition can take the place with so few added moves.
            self.former.owners(partition, self.depth).for_each(add);
        } else {
            open.iter().for_each(|node| add(*node));
        }
    }

    fn left(&mut self, _: usize, _: usize) {}
}

impl<I: Iterator<Item = usize> + Clone> Gap<'_, I> {
    fn admits(&self, node: usize) -> bool {
        if node == self.sets.nobody() || self.others.clone().any(|other| other == node) {
            return false;
        }
        let zone = self.sets.roster.zones[node];
        let bounds = self.sets.zones[zone];
        let most = if self.is_bound { bounds.least } else { bounds.most };
        self.in_zone(self.others.clone(), zone) < most
    }

    /// How many of the partition's other owners are needed to meet the minimum shares of their zones.
    fn in_bound_places(&self) -> usize {
        let is_needed = |(before, node): &(usize, usize)| {
            let zone = self.sets.roster.zones[*node];
            self.in_zone(self.others.clone().take(*before), zone) < self.sets.zones[zone].least
        };
        self.others.clone().enumerate().filter(is_needed).count()
    }

    fn in_zone(&self, nodes: impl Iterator<Item = usize>, zone: usize) -> usize {
        nodes.filter(|node| self.sets.roster.zones[*node] == zone).count()
    }
}
