//! Orders the owners of each partition. A bucket with n = k uses the first k owners, so for every k the first k owners
//! must be balanced among the nodes too, and must span as many zones as possible.
//!
//! Each partition picks its last owner, then its last but one, and so on. Every node's share of the remaining positions
//! is known, so each pick is the flow problem of `balance.rs` with one choice per partition. If the nodes are well
//! mixed, a solution exists within the rounded shares; otherwise the closest solution is used.

use super::balance::{Balance, Rules};
use super::places::Places;
use super::request::{Former, Roster};
use super::shares::{Bounds, Shares};

/// The rules for choosing which owners of each partition come before the last owner.
struct Prefixes<'a> {
    roster: &'a Roster,
    former: &'a Former,
    zones: &'a [Bounds],
    depth: usize,
    /// The last owner of each partition.
    last: Vec<usize>,
}

/// The owners of each partition in order of preference.
pub fn ordered(sets: &Places, roster: &Roster, former: &Former) -> Vec<Vec<usize>> {
    let partitions = 0..sets.len() / sets.width();
    let mut rest: Vec<_> = partitions.map(|partition| sets.owners(partition).to_vec()).collect();
    let mut lists = vec![Vec::with_capacity(sets.width()); rest.len()];
    for depth in (1..sets.width()).rev() {
        let last = shorten(&mut rest, roster, former, depth);
        lists.iter_mut().zip(last).for_each(|(list, last)| list.push(last));
    }
    for (list, first) in lists.iter_mut().zip(rest) {
        list.extend(first);
        list.reverse();
    }
    lists
}

/// Chooses and removes the last owner of each partition, so that `depth` owners are left. Returns the removed owners.
fn shorten(rest: &mut [Vec<usize>], roster: &Roster, former: &Former, depth: usize) -> Vec<usize> {
    let shares = Shares::new(roster, rest.len(), depth);
    let mut prefixes = Prefixes { roster, former, zones: &shares.zones, depth, last: Vec::with_capacity(rest.len()) };
    prefixes.choose(rest, &shares.nodes);
    let mut places = Places::new(depth, roster.len(), rest.concat());
    Balance::new(&mut places, &mut prefixes, &shares.nodes).settle();
    for (partition, owners) in rest.iter_mut().enumerate() {
        owners.copy_from_slice(places.owners(partition));
    }
    prefixes.last
}

impl Prefixes<'_> {
    /// Picks each partition's initial last owner: preferably a node new to the prefix, then the most overloaded node.
    fn choose(&mut self, rest: &mut [Vec<usize>], shares: &[Bounds]) {
        let mut surplus: Vec<_> = shares.iter().map(|share| -(share.most as i64)).collect();
        rest.iter().flatten().for_each(|owner| surplus[*owner] += 1);
        for (partition, owners) in rest.iter_mut().enumerate() {
            let may_go = |at: &usize| self.may_be_last(owners, owners[*at]);
            let kept = |owner| self.former.kept(partition, self.depth, owner);
            let rank = |at: &usize| (kept(owners[*at]), -surplus[owners[*at]]);
            let last = (0..owners.len()).filter(may_go).min_by_key(rank);
            let last = owners.remove(last.unwrap_or(0));
            surplus[last] -= 1;
            self.last.push(last);
        }
    }

    /// Whether a partition's other owners still meet the shares of their zones if `owner` is last. Some owner can
    /// always be last, since the partition has one more owner than the zones' shares add up to.
    fn may_be_last(&self, owners: &[usize], owner: usize) -> bool {
        let zone_of = |owner: &usize| self.roster.zones[*owner];
        let in_zone = |zone| owners.iter().filter(|owner| zone_of(owner) == zone).count();
        let is_crowded = |zone: usize| in_zone(zone) > self.zones[zone].most;
        let zone = zone_of(&owner);
        if owners.iter().map(zone_of).any(is_crowded) {
            return is_crowded(zone);
        }
        in_zone(zone) > self.zones[zone].least
    }
}

impl Rules for Prefixes<'_> {
    fn takers(&self, places: &Places, place: usize, _: &[usize], _: i64, takers: &mut Vec<(usize, i64)>) {
        let (partition, owner) = (places.partition(place), places.owner(place));
        let last = self.last[partition];
        let all = [places.owners(partition), &[last]].concat();
        if self.may_be_last(&all, owner) {
            let kept = |node| self.former.kept(partition, self.depth, node);
            takers.push((last, kept(owner) - kept(last)));
        }
    }

    fn left(&mut self, partition: usize, node: usize) {
        self.last[partition] = node;
    }
}
