//! Assigns unowned places (partition replicas) in turns to nodes below their share; a node of twice the capacity gets
//! twice as many turns. Each round has another random order, so that every node shares partitions with all others.

use std::collections::BTreeSet;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::owner_sets::OwnerSets;
use super::places::Places;
use super::shares::Bounds;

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
