//! Each node's ideal number of places (partition replicas), rounded down and up. The number is proportional to the
//! node's capacity, as far as the rules on distinct owners and zones allow.
//!
//! A node has at most one place in a partition, and any excess share goes to the other nodes by capacity. A zone also
//! has at most one place in a partition, if there are at least as many zones as owners. With fewer zones, every zone
//! has at least one place in each partition, even if the zone's nodes are small.
//!
//! If nodes could own fractions of a replica, these shares would meet all limits exactly. By the integrality of flows,
//! a layout of whole replicas therefore exists in which each node and each zone has its share rounded down or up
//! (Ahuja, Magnanti, Orlin: Network Flows, chapter 9).

use super::request::Roster;

/// A share, rounded down and up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    pub least: usize,
    pub most: usize,
}

/// The shares of all nodes and zones, for one number of owners per partition.
pub struct Shares {
    /// The places of each node, in all partitions together.
    pub nodes: Vec<Bounds>,
    /// The places of each zone, in each partition.
    pub zones: Vec<Bounds>,
}

/// The number of places per unit of capacity, as an exact fraction of two `u128`.
#[derive(Clone, Copy)]
struct Rate {
    places: u128,
    capacity: u128,
}

impl Shares {
    /// The shares of all nodes if each partition has `depth` owners.
    pub fn new(roster: &Roster, partitions: usize, depth: usize) -> Self {
        let rates = zone_rates(roster, partitions, depth);
        let node = |(capacity, zone): (&u32, &usize)| {
            let rate = rates[*zone];
            bounds(rate.share(*capacity, partitions), rate.capacity)
        };
        let nodes = roster.capacities.iter().zip(&roster.zones).map(node);
        let zones = zone_places(roster, &rates, partitions).into_iter().zip(&rates);
        let zone = |(places, rate): (u128, &Rate)| bounds(places, rate.capacity * partitions as u128);
        Self { nodes: nodes.collect(), zones: zones.map(zone).collect() }
    }
}

fn bounds(places: u128, of: u128) -> Bounds {
    let whole = |places: u128| usize::try_from(places).unwrap_or(usize::MAX);
    Bounds { least: whole(places / of), most: whole(places.div_ceil(of)) }
}

impl Rate {
    /// The rate at which the nodes own `places` places in total, if no node has two places in one partition.
    fn new(mut capacities: Vec<u32>, places: usize, partitions: usize) -> Self {
        capacities.sort_unstable_by(|one, other| other.cmp(one));
        let partitions = partitions as u128;
        let mut rate = Self { places: places as u128, capacity: capacities.iter().copied().map(u128::from).sum() };
        for capacity in capacities.into_iter().map(u128::from) {
            if capacity * rate.places < partitions * rate.capacity {
                return rate;
            }
            rate.places -= partitions;
            rate.capacity -= capacity;
        }
        // Every node is in every partition.
        Self { places: partitions, capacity: 1 }
    }

    /// The places of one node, times [`Rate::capacity`].
    fn share(self, capacity: u32, partitions: usize) -> u128 {
        let whole = partitions as u128 * self.capacity;
        whole.min(u128::from(capacity) * self.places)
    }
}

/// The places per unit of capacity in each zone. All zones have the same rate, except that a zone that would exceed its
/// maximum or miss its minimum gets exactly one place in each partition.
fn zone_rates(roster: &Roster, partitions: usize, depth: usize) -> Vec<Rate> {
    let scarce = roster.zone_count < depth;
    let mut single = vec![false; roster.zone_count];
    loop {
        let singles = single.iter().filter(|single| **single).count();
        let others = capacities(roster, |zone| !single[zone]);
        let common = Rate::new(others, (depth - singles) * partitions, partitions);
        let one = common.capacity * partitions as u128;
        let places = zone_places(roster, &vec![common; roster.zone_count], partitions);
        let is_wrong = |places: u128| if scarce { places < one } else { places > one };
        let wrong = |zone: &usize| !single[*zone] && is_wrong(places[*zone]);
        let wrong: Vec<_> = (0..roster.zone_count).filter(wrong).collect();
        if wrong.is_empty() {
            let own = |zone| Rate::new(capacities(roster, |of| of == zone), partitions, partitions);
            let rate = |zone: usize| if single[zone] { own(zone) } else { common };
            return (0..roster.zone_count).map(rate).collect();
        }
        wrong.into_iter().for_each(|zone| single[zone] = true);
    }
}

/// The places of each zone in all partitions, times the [`Rate::capacity`] of its rate.
fn zone_places(roster: &Roster, rates: &[Rate], partitions: usize) -> Vec<u128> {
    let mut places = vec![0; roster.zone_count];
    for (zone, capacity) in roster.zones.iter().zip(&roster.capacities) {
        places[*zone] += rates[*zone].share(*capacity, partitions);
    }
    places
}

fn capacities(roster: &Roster, of_zone: impl Fn(usize) -> bool) -> Vec<u32> {
    let nodes = roster.zones.iter().zip(&roster.capacities);
    nodes.filter(|(zone, _)| of_zone(**zone)).map(|(_, capacity)| *capacity).collect()
}
