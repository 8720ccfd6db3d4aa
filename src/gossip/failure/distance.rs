//! The round trips between zones, by which all nodes agree on the owners that are too remote to propose (CONSENSUS.md,
//! "The proposer").

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Ranking;
use crate::gossip::membership::MemberList;
use crate::node::NodeId;
use crate::ring::layout::Layout;

/// Two round trips differ only if the longer one exceeds twice the shorter one by this many milliseconds.
const MARGIN_MS: u32 = 20;

/// A node's shortest round trip to each other zone, in milliseconds. Gossip gives every node the same numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Distances(pub BTreeMap<String, u32>);

impl Distances {
    /// The distances of `node` to the zones in which it has probed a member.
    pub fn measured(ranking: &Ranking, layout: &Layout, node: NodeId) -> Self {
        let own_zone = layout.zone(node);
        let mut distances = Self::default();
        for candidate in &layout.state().epoch.candidates {
            if let Some(&round_trip_ms) = ranking.round_trips_ms.get(&candidate.node)
                && candidate.zone != own_zone
            {
                let shortest = distances.0.entry(candidate.zone.clone()).or_insert(round_trip_ms);
                *shortest = round_trip_ms.min(*shortest);
            }
        }
        distances
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether these distances should replace the published ones. Each change may move proposers, so jitter does not
    /// count, and neither does a zone whose members are all restarting.
    pub fn supersede(&self, published: &Self) -> bool {
        self.0.iter().any(|(zone, &new)| match published.0.get(zone) {
            Some(&old) => new.abs_diff(old) > new.min(old) / 2 + MARGIN_MS / 4,
            None => true,
        })
    }
}

/// The owners whose round trip to the nearest majority of `owners` is far longer than that of another owner.
pub fn remote_owners(owners: &[NodeId], layout: &Layout, members: &MemberList) -> Vec<NodeId> {
    let published = |owner: &NodeId| Some(&members.get(*owner)?.published.as_ref()?.profile.distances);
    // Most clusters have no zone that is remote enough.
    if !owners.iter().filter_map(published).any(|distances| distances.0.values().any(|ms| *ms > MARGIN_MS)) {
        return Vec::new();
    }
    let zones = Vec::from_iter(owners.iter().map(|owner| layout.zone(*owner)));
    // The round trip from one owner to its nearest majority; `None` if a distance is not published.
    let to_majority = |place: usize| {
        let distances = published(&owners[place])?;
        let mut round_trips = Vec::new();
        for zone in &zones {
            round_trips.push(if *zone == zones[place] { 0 } else { *distances.0.get(*zone)? });
        }
        round_trips.sort_unstable();
        Some(round_trips[round_trips.len() / 2])
    };
    let round_trips = Vec::from_iter((0..owners.len()).map(to_majority));
    let Some(shortest) = round_trips.iter().flatten().min() else {
        return Vec::new();
    };
    let limit = Some(shortest.saturating_mul(2).saturating_add(MARGIN_MS));
    owners.iter().zip(&round_trips).filter(|(_, round_trip)| **round_trip > limit).map(|(owner, _)| *owner).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn distances(round_trips: &[(&str, u32)]) -> Distances {
        Distances(round_trips.iter().map(|(zone, ms)| ((*zone).to_owned(), *ms)).collect())
    }

    #[test]
    fn distances_are_published_again_only_for_a_new_zone_or_a_large_change() {
        let published = distances(&[("a", 30), ("b", 1)]);
        assert!(!distances(&[("a", 45), ("b", 5)]).supersede(&published));
        assert!(!distances(&[("a", 30)]).supersede(&published));
        assert!(distances(&[("a", 60), ("b", 1)]).supersede(&published));
        assert!(distances(&[("a", 30), ("b", 1), ("c", 1)]).supersede(&published));
    }
}
