//! One numbered layout, as Paxos chooses it and nodes store it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::claim::Candidate;
use super::paxos::Value;
use super::{EpochRecord, Growth, KeyspaceLayout, Lineage, Metadata};
use crate::keyspace::{Keyspace, Replication};
use crate::limits::EPOCHS_PER_LINEAGE;
use crate::node::NodeId;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutMember {
    pub node: NodeId,
    /// The member's address for clients.
    pub client: String,
    /// The member's address for other nodes.
    pub bridge: String,
}

impl fmt::Display for Revision {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { epoch, metadata } = self;
        write!(out, "epoch {epoch}, metadata revision {metadata}")
    }
}

/// The members, and the owners of every partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Epoch {
    /// The number of the epoch; the first epoch is 1.
    pub number: u64,
    /// The revision of the previous layout, whose members chose this layout.
    pub after: Revision,
    /// The forced commits that have excluded lost members.
    pub lineage: Lineage,
    /// The members by id.
    pub members: Vec<LayoutMember>,
    /// The owners of each partition in order of preference: a bucket with n owners takes the first n.
    pub owners: Vec<Vec<NodeId>>,
    /// Decommissioned nodes that may still hold the only copy of a record.
    pub decommissioned: Vec<FormerMember>,
    /// The capacities and zones by which the owners were chosen; empty in the first epoch.
    pub candidates: Vec<Candidate>,
    /// The most recent commits, including the commit of this epoch; empty in the first epoch.
    pub history: Vec<EpochRecord>,
    /// The most recent changes that have left a layout of one member, the oldest first.
    pub growths: Vec<Growth>,
    /// The cluster's buckets and settings.
    pub metadata: Metadata,
    /// The keyspaces whose replication is not the one that they began with.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")] // Only in maps.
    pub keyspaces: BTreeMap<Keyspace, KeyspaceLayout>,
    /// The replications that operators have staged for the next epoch.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")] // Only in maps.
    pub staged_replication: BTreeMap<Keyspace, Replication>,
    /// The fallbacks of each slice in a large cluster; `None` if all other members are its fallbacks.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub fallbacks: Option<u8>,
    /// The members of a large cluster that may still have records of preference lists that they have left.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub former_holders: Vec<FormerHolder>,
}

/// A member that has left the preference lists of some partitions, as an owner or as a fallback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerHolder {
    pub node: NodeId,
    /// The last epoch in which the member has left a preference list.
    pub since: u64,
    /// One bit for each partition, lowest bit first.
    pub partitions: Bytes,
}

/// The position of a layout within its lineage. Each layout is chosen by its own Paxos instance, and advances either
/// the epoch or the metadata revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Revision {
    pub epoch: u64,
    pub metadata: u32,
}

/// A decommissioned node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerMember {
    pub node: NodeId,
    /// The first epoch in which the node is no longer a member.
    pub since: u64,
}

impl Epoch {
    /// The first epoch: `2^partition_bits` partitions, assigned round-robin to the members.
    pub fn first(mut members: Vec<LayoutMember>, partition_bits: u8) -> Self {
        members.sort_by_key(|member| member.node);
        members.dedup_by_key(|member| member.node);
        let owners = (0..1_usize << partition_bits).map(|at| rotated(&members, at));
        Self {
            number: 1,
            after: Revision::default(),
            metadata: Metadata::default(),
            lineage: Lineage::default(),
            owners: owners.collect(),
            keyspaces: BTreeMap::new(),
            staged_replication: BTreeMap::new(),
            fallbacks: None,
            former_holders: Vec::new(),
            decommissioned: Vec::new(),
            candidates: Vec::new(),
            history: Vec::new(),
            growths: Vec::new(),
            members,
        }
    }

    pub fn revision(&self) -> Revision {
        Revision { epoch: self.number, metadata: self.metadata.revision }
    }

    /// The same epoch with the next metadata revision. `change` may add, change and delete metadata entries.
    #[must_use]
    pub fn revised(&self, change: impl FnOnce(&mut Metadata)) -> Self {
        let mut next = self.clone();
        change(&mut next.metadata);
        next.metadata.revision = self.metadata.revision.saturating_add(1);
        next.after = self.revision();
        next
    }

    pub fn majority(&self) -> usize {
        self.members.len() / 2 + 1
    }

    /// The number of the next epoch. A new lineage skips some numbers, so that its epochs are newer than any epoch that
    /// the lost members may have committed in the previous lineage.
    pub fn next_number(&self, lineage: &Lineage) -> u64 {
        if *lineage == self.lineage { self.number + 1 } else { self.number + 1 + EPOCHS_PER_LINEAGE }
    }

    /// The members of the previous epoch that were force-removed. All other former members are listed as
    /// decommissioned, since they may still have records.
    pub fn lost_since(&self, former: &Self) -> BTreeSet<NodeId> {
        let members = self.members.iter().map(|member| member.node);
        let decommissioned = self.decommissioned.iter().map(|former| former.node);
        let known: BTreeSet<NodeId> = members.chain(decommissioned).collect();
        former.members.iter().map(|member| member.node).filter(|node| !known.contains(node)).collect()
    }
}

impl Value for Epoch {
    /// The proposer of a new lineage adopts no ordinary layout: the lost members may have chosen a different layout.
    ///
    /// The proposer of an ordinary layout adopts no new lineage. Nor does the proposer of a new lineage adopt an
    /// earlier lineage that excludes all the same members. The earlier proposer is a voter, and would not vote if it
    /// followed its own layout; once the earlier proposer has voted, it never follows that layout.
    fn must_adopt(&self, accepted: &Self) -> bool {
        let (own, other) = (&self.lineage, &accepted.lineage);
        let may_be_followed = || own.lost().any(|node| !other.has_lost(node));
        own == other || self.replaces(accepted) && may_be_followed()
    }

    /// A layout replaces only one of its own kind: a voter keeps the last ordinary layout, and the last new lineage.
    fn replaces(&self, accepted: &Self) -> bool {
        self.lineage.fork_count() == accepted.lineage.fork_count()
    }
}

fn rotated(members: &[LayoutMember], by: usize) -> Vec<NodeId> {
    let nodes = members.iter().map(|member| member.node);
    let start = by % members.len().max(1);
    nodes.clone().skip(start).chain(nodes.take(start)).collect()
}
