//! Which nodes may own a partition together: distinct ones, and in each zone as many as its share allows.

use super::balance::Rules;
use super::places::Places;
use super::roster::{Former, Roster};
use super::shares::{Bounds, Shares};

/// The rules of a table that has all owners of each partition. A place without an owner belongs to *nobody*,
/// the number after the last node.
pub struct OwnerSets<'a> {
    roster: &'a Roster,
    former: &'a Former,
    zones: &'a [Bounds],
    /// How many places of each partition are bound to some zone.
    bound: usize,
    depth: usize,
}

/// A place to be filled, with the other owners of its partition.
struct Gap<'a, I> {
    sets: &'a OwnerSets<'a>,
    others: I,
    /// Whether all empty places are needed for zones that lack an owner.
    is_bound: bool,
}

impl<'a> OwnerSets<'a> {
    pub fn new(roster: &'a Roster, former: &'a Former, shares: &'a Shares, depth: usize) -> Self {
        Self {
            roster,
            former,
            zones: &shares.zones,
            bound: shares.zones.iter().map(|zone| zone.least).sum(),
            depth,
        }
    }

    /// The number that stands for no owner.
    pub fn nobody(&self) -> usize {
        self.roster.len()
    }

    /// The current layout without the owners that the rules forbid: each partition keeps as many as it may.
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

    /// The moves that a change of owner adds.
    pub fn moves(&self, partition: usize, from: usize, to: usize) -> i64 {
        let kept = |node| self.former.kept(partition, self.depth, node);
        kept(from) - kept(to)
    }

    /// Whether a place has an owner that its partition did not have.
    pub fn is_new(&self, places: &Places, place: usize) -> bool {
        let partition = places.partition(place);
        self.former.kept(partition, self.depth, places.owner(place)) == 0
    }

    /// A former owner that a partition has lost, if that node still owns other partitions.
    pub fn lost(&self, places: &Places, partition: usize) -> Option<usize> {
        let is_lost = |node: &usize| !places.owners(partition).contains(node);
        self.former.owners(partition, self.depth).find(is_lost)
    }

    fn owners_beside(&self, places: &Places, place: usize) -> impl Iterator<Item = usize> + Clone {
        let nobody = self.nobody();
        places.others(place).filter(move |owner| *owner != nobody)
    }

    fn gap<I: Iterator<Item = usize> + Clone>(&self, others: I) -> Gap<'_, I> {
        let others_after = self.depth - 1 - others.clone().count();
        let mut gap = Gap {
            sets: self,
            others,
            is_bound: false,
        };
        gap.is_bound = self.bound - gap.in_bound_places() > others_after;
        gap
    }
}

impl Rules for OwnerSets<'_> {
    fn takers(
        &self,
        places: &Places,
        place: usize,
        open: &[usize],
        moves_max: i64,
        takers: &mut Vec<(usize, i64)>,
    ) {
        let (partition, owner) = (places.partition(place), places.owner(place));
        let gap = self.gap(self.owners_beside(places, place));
        let mut add = |node: usize| {
            if node != owner && gap.admits(node) {
                takers.push((node, self.moves(partition, owner, node)));
            }
        };
        if self.moves(partition, owner, self.nobody()) > moves_max {
            // Only former owners of the partition add fewer moves.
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
        let most = if self.is_bound {
            bounds.least
        } else {
            bounds.most
        };
        self.in_zone(self.others.clone(), zone) < most
    }

    /// How many of the other owners are needed to meet the minimum of their zones.
    fn in_bound_places(&self) -> usize {
        let is_needed = |(before, node): &(usize, usize)| {
            let zone = self.sets.roster.zones[*node];
            self.in_zone(self.others.clone().take(*before), zone) < self.sets.zones[zone].least
        };
        self.others.clone().enumerate().filter(is_needed).count()
    }

    fn in_zone(&self, nodes: impl Iterator<Item = usize>, zone: usize) -> usize {
        nodes
            .filter(|node| self.sets.roster.zones[*node] == zone)
            .count()
    }
}
