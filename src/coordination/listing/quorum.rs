//! The owners whose replies complete one partition of a listing or a scan.

use crate::bucket::Bucket;
use crate::failpoints::{self, PlantedBug};
use crate::key::PartitionId;
use crate::node::NodeId;
use crate::ring::layout::Layout;
use crate::ring::quorum::{Places, QuorumKind};
use crate::store::SliceId;

/// A partition is complete with r of its owners. With r = `local`, a majority of the owners in the listing node's zone is
/// enough, and so is a majority of all owners if that zone has too few up.
#[derive(Clone, Debug, Default)]
pub(crate) struct ListingQuorum {
    /// The owners that serve reads, those in the listing node's zone first.
    pub(crate) owners: Vec<NodeId>,
    r: usize,
    /// For r = `local`: the owners in the zone, and how many of them are a majority.
    local: Option<(Vec<NodeId>, usize)>,
}

impl ListingQuorum {
    pub(crate) fn new(layout: &Layout, bucket: &Bucket, partition: PartitionId, node: NodeId) -> Self {
        let slice = SliceId { partition, keyspace: bucket.keyspace() };
        let placement = layout.placement(partition, slice.keyspace);
        let readers = placement.readers();
        let mut r = usize::from(bucket.r.without_zones(placement.readers_and_lost())).min(readers.len());
        if failpoints::is_planted(PlantedBug::ListOneOwner) {
            r = 1;
        }
        let mut local = None;
        if bucket.r == QuorumKind::Local {
            let zones = layout.zones_and_lost(slice, readers, node);
            let places = zones.with_lost(Places::first(u8::try_from(readers.len()).unwrap_or(u8::MAX)));
            if let Some(majority) = zones.majorities(bucket.r, places).first() {
                local = Some((majority.places.iter().map(|place| readers[place]).collect(), majority.required.into()));
            }
        }
        let mut owners = readers.to_vec();
        owners.sort_by_key(|owner| layout.are_in_different_zones(node, *owner));
        Self { owners, r, local }
    }

    /// Whether the replies of these distinct nodes complete the partition.
    pub(crate) fn is_met_by(&self, nodes: impl Iterator<Item = NodeId> + Clone) -> bool {
        if let Some((owners, majority)) = &self.local
            && nodes.clone().filter(|node| owners.contains(node)).count() >= *majority
        {
            return true;
        }
        nodes.filter(|node| self.owners.contains(node)).count() >= self.r
    }
}
