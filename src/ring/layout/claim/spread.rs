//! Spreads the load of a failed node. The nodes that share partitions with a failed node take over its load, so every
//! pair of nodes should share equally many partitions, relative to their sizes.
//!
//! An optimal spread would take too long to find, so pairs of replicas swap owners while the spread improves. Only
//! replicas that move anyway are swapped. No swap adds a transfer, or changes how many replicas a node has.

use std::collections::BTreeSet;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::owner_sets::OwnerSets;
use super::places::Places;
use super::shares::Bounds;

/// The most swaps that are tried, in total and for each place: half a second of work.
const TRIALS_MAX: usize = 1 << 21;
const ROUNDS_MAX: usize = 32;

/// The weight of a node with one place. A node with k places has 1/k of this weight.
const WEIGHT: usize = 1 << 20;

struct Spread<'a> {
    places: &'a mut Places,
    sets: &'a OwnerSets<'a>,
    meetings: Meetings,
}

/// How many partitions each pair of nodes shares.
struct Meetings {
    counts: Vec<u32>,
    weights: Vec<u64>,
}

/// Swaps places for a more even spread.
pub fn spread(places: &mut Places, sets: &OwnerSets<'_>) {
    let mut new: Vec<_> = (0..places.len()).filter(|place| sets.is_new(places, *place)).collect();
    let meetings = Meetings::new(places, sets.nobody());
    let mut spread = Spread { places, sets, meetings };
    for round in 0..ROUNDS_MAX.min(TRIALS_MAX / new.len().max(1)) {
        for at in 0..new.len() {
            let place = new[at];
            let other = spread.partner(&new, place, random(place as u64, round as u64) as usize);
            if spread.exchange(place, other) && !sets.is_new(spread.places, place) {
                new[at] = other;
            }
        }
    }
}

impl Spread<'_> {
    /// Picks a place to swap owners with `place`: either another place that moves, or a place that is still held by the
    /// former owner of `place`. In the second case, the former owner gives away that other place instead.
    fn partner(&self, new: &[usize], place: usize, chance: usize) -> usize {
        let (kind, chance) = (chance % 2, chance / 2);
        let lost = self.sets.lost(self.places, self.places.partition(place));
        let held = lost.filter(|_| kind == 0).map(|node| self.places.held(node));
        let from = held.filter(|held| !held.is_empty()).unwrap_or(new);
        from[chance % from.len()]
    }

    /// Swaps the owners of two places if the rules allow it and the spread improves. Returns whether they were swapped.
    fn exchange(&mut self, one: usize, other: usize) -> bool {
        if !self.may_exchange(one, other) {
            return false;
        }
        let owners = (self.places.owner(one), self.places.owner(other));
        let before = self.meetings.part(owners.0, self.places.others(one))
            + self.meetings.part(owners.1, self.places.others(other));
        let after = self.meetings.meet(owners.1, self.places.others(one))
            + self.meetings.meet(owners.0, self.places.others(other));
        if after < before {
            self.places.give(one, owners.1);
            self.places.give(other, owners.0);
            return true;
        }
        self.meetings.part(owners.1, self.places.others(one));
        self.meetings.part(owners.0, self.places.others(other));
        self.meetings.meet(owners.0, self.places.others(one));
        self.meetings.meet(owners.1, self.places.others(other));
        false
    }

    fn may_exchange(&self, one: usize, other: usize) -> bool {
        let (places, sets) = (&*self.places, self.sets);
        let partitions = (places.partition(one), places.partition(other));
        let owners = (places.owner(one), places.owner(other));
        partitions.0 != partitions.1
            && sets.admits(places, one, owners.1)
            && sets.admits(places, other, owners.0)
            && sets.moves(partitions.0, owners.0, owners.1) + sets.moves(partitions.1, owners.1, owners.0) <= 0
    }
}

impl Meetings {
    fn new(places: &Places, nodes: usize) -> Self {
        let weight = |node| (WEIGHT / places.count(node).max(1)) as u64;
        let mut meetings = Self { counts: vec![0; nodes * nodes], weights: (0..nodes).map(weight).collect() };
        for place in 0..places.len() {
            for other in places.others(place) {
                meetings.counts[places.owner(place) * nodes + other] += 1;
            }
        }
        meetings
    }

    /// Counts one more partition that `node` shares with each of `others`. Returns how much worse the spread gets,
    /// measured as the weighted sum of the squared numbers of partitions that pairs of nodes share.
    fn meet(&mut self, node: usize, others: impl Iterator<Item = usize>) -> u64 {
        others.map(|other| self.change(node, other, 1)).sum()
    }

    /// Undoes [`Meetings::meet`]; returns how much better the spread gets.
    fn part(&mut self, node: usize, others: impl Iterator<Item = usize>) -> u64 {
        others.map(|other| self.change(node, other, -1)).sum()
    }

    /// Adds `by` (1 or -1) to the partitions that two nodes share. Returns the weighted change of that count's square.
    fn change(&mut self, node: usize, other: usize, by: i32) -> u64 {
        let nodes = self.weights.len();
        let before = self.counts[node * nodes + other];
        let after = before.wrapping_add_signed(by);
        self.counts[node * nodes + other] = after;
        self.counts[other * nodes + node] = after;
        u64::from(before + after) * self.weights[node] * self.weights[other]
    }
}
// Assigns unowned places (partition replicas) in turns to nodes below their share; a node of twice the capacity gets
// twice as many turns. Each round has another random order, so that every node shares partitions with all others.

/// The pending turns as (time, node), the earliest first. At its turn a node gets one place.
type Turns = BTreeSet<(u64, usize)>;

/// Assigns as many unowned places as possible without moving a place that has an owner.
pub fn fill(places: &mut Places, sets: &OwnerSets<'_>, bounds: &[Bounds]) {
    let mut turns: Turns = (0..sets.nobody()).filter_map(|node| turn(places, bounds, node)).collect();
    let mut empty = places.held(sets.nobody()).to_vec();
    empty.sort_unstable();
    for place in empty {
        let next = turns.iter().find(|(_, node)| sets.admits(places, place, *node));
        if let Some(next) = next.copied() {
            places.give(place, next.1);
            turns.remove(&next);
            turns.extend(turn(places, bounds, next.1));
        }
    }
}

/// The time at which a node below its share gets its next place: a random time within the interval for that place.
fn turn(places: &Places, bounds: &[Bounds], node: usize) -> Option<(u64, usize)> {
    let (count, share) = (places.count(node) as u64, bounds[node].least as u64);
    let time = (count << 32) + (random(node as u64, count) >> 32);
    (count < share).then(|| (time / share, node))
}

/// A number that looks random, and is the same on every machine.
pub fn random(number: u64, seed: u64) -> u64 {
    xxh3_64_with_seed(&number.to_le_bytes(), seed)
}
