//! The fallbacks of each partition (REPLICATION.md, "Large clusters").
//!
//! In a small cluster, all members that don't own a partition are its fallbacks. A *large* cluster bounds them, so that
//! tombstone GC need not wait for every member.
//!
//! The bound belongs to an epoch, and never begins with the activation of a cluster version. It changes the order of
//! the fallbacks, from which a bucket with a larger n takes its owners, so it needs the transfers of a layout change.

use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::epoch::{Epoch, LayoutMember};
use super::placement::PreferenceList;
use crate::limits::N_DEFAULT;
use crate::node::NodeId;

/// A slice of a large cluster has one fallback for each zone, within these limits.
const FALLBACKS_MIN: usize = 5;
const FALLBACKS_MAX: usize = 8;

/// The members of each zone, by id.
type ZoneMembers<'a> = BTreeMap<&'a str, Vec<NodeId>>;

impl Epoch {
    /// The first epoch of a cluster with the `cluster.founding_version` `version`, which may be older than any node's.
    pub fn founded(members: Vec<LayoutMember>, partition_bits: u8, version: u16) -> Self {
        let mut epoch = Self::first(members, partition_bits);
        // An empty node of a cluster that was founded at version 1 must compute the owners that its peers have.
        if version == 1 {
            return epoch;
        }
        epoch.metadata.version = epoch.metadata.version.max(version);
        epoch.fallbacks = epoch.fallbacks_beside(N_DEFAULT.into());
        if epoch.is_large() {
            epoch.owners = epoch.owners.iter().map(|owners| owners[..N_DEFAULT.into()].to_vec()).collect();
        }
        epoch
    }

    /// Whether the members are too many to be fallbacks of every slice.
    pub fn is_large(&self) -> bool {
        self.fallbacks.is_some()
    }

    /// The number of fallbacks for a partition with this many owners; `None` if the cluster is small enough to use all.
    pub(crate) fn fallbacks_beside(&self, owners: usize) -> Option<u8> {
        let fallbacks = self.zone_members().len().clamp(FALLBACKS_MIN, FALLBACKS_MAX);
        let is_large = self.members.len() > owners + fallbacks;
        is_large.then_some(fallbacks as u8)
    }

    /// The largest n that a keyspace can have without a layout change; `None` if only the members limit it.
    pub fn replicas_max(&self) -> Option<usize> {
        Some(self.owners.first()?.len() + usize::from(self.fallbacks?))
    }

    /// Each partition's owners, followed by its fallbacks.
    pub(super) fn with_fallbacks(&self, owners: &[Vec<NodeId>]) -> Vec<PreferenceList> {
        let mut lists = Vec::with_capacity(owners.len());
        if let Some(count) = self.fallbacks {
            let zones = self.zone_members();
            for owners in owners {
                lists.push(owners.iter().copied().chain(successors(owners, &zones, count.into())).collect());
            }
            return lists;
        }
        let zones = self.zones();
        for (partition, owners) in (0..).zip(owners) {
            let mut list = owners.clone();
            list.extend(self.all_others(partition, owners));
            spread(&mut list, owners.len(), &zones);
            lists.push(list.into());
        }
        lists
    }

    /// The zone of each member; empty if all are in one zone.
    fn zones(&self) -> BTreeMap<NodeId, &str> {
        if self.candidates.windows(2).all(|pair| pair[0].zone == pair[1].zone) {
            return BTreeMap::new();
        }
        self.candidates.iter().map(|own| (own.node, &*own.zone)).collect()
    }

    fn zone_members(&self) -> ZoneMembers<'_> {
        let (zones, mut members) = (self.zones(), ZoneMembers::new());
        for member in &self.members {
            members.entry(zones.get(&member.node).copied().unwrap_or("")).or_default().push(member.node);
        }
        members
    }

    /// The members that don't own a partition, ordered by a hash of node and partition. Removing a member keeps the
    /// order of the other members (rendezvous hashing: Thaler and Ravishankar, 1998).
    fn all_others(&self, partition: u64, owners: &[NodeId]) -> Vec<NodeId> {
        let members = self.members.iter().map(|member| member.node);
        let mut others: Vec<_> = members.filter(|node| !owners.contains(node)).collect();
        others.sort_by_cached_key(|node| xxh3_64_with_seed(&node.0.to_be_bytes(), partition));
        others
    }
}

/// The `count` fallbacks of a partition in a large cluster: the members whose ids follow those of the owners in each
/// zone. Every zone gets one fallback before any zone gets a second, and the zones with the fewest nodes in the list come
/// first. The choice ignores the partition, so that the slices of a node share few fallbacks.
fn successors(owners: &[NodeId], zones: &ZoneMembers<'_>, count: usize) -> impl Iterator<Item = NodeId> {
    let first_owner = owners.first().map_or(0, |owner| owner.0);
    let mut ranked = Vec::new();
    for (zone, members) in zones {
        let owning = Vec::from_iter(owners.iter().filter_map(|owner| members.binary_search(owner).ok()));
        let hash = xxh3_64_with_seed(zone.as_bytes(), first_owner);
        let start = owning.first().copied().unwrap_or((hash % members.len() as u64) as usize);
        let following = members[start..].iter().chain(&members[..start]).filter(|node| !owners.contains(node));
        for (index, node) in following.take(count).enumerate() {
            ranked.push((index > 0, owning.len() + index, hash, *node));
        }
    }
    ranked.sort_unstable();
    ranked.into_iter().take(count).map(|(.., node)| node)
}

/// Orders the fallbacks so that the zones with the fewest nodes earlier in the list come first. Writes then span
/// several zones even while an owner is down, or when a bucket with a larger n is created later.
fn spread(list: &mut [NodeId], owners: usize, zones: &BTreeMap<NodeId, &str>) {
    if zones.is_empty() {
        return;
    }
    let mut counts = BTreeMap::<_, usize>::new();
    let mut ranked = Vec::with_capacity(list.len());
    for node in &*list {
        let count = counts.entry(zones.get(node)).or_default();
        *count += 1;
        ranked.push((*count, *node));
    }
    ranked[owners..].sort_by_key(|(rank, _)| *rank);
    for (place, (_, node)) in list.iter_mut().zip(ranked) {
        *place = node;
    }
}
