//! The members of a cluster, and the changes of its layout.

use serde::{Deserialize, Serialize};

use super::{JobKind, MemberDescription};
use crate::bucket::{SCRIPTS_BUCKET, is_of_nodes};
use crate::history_buckets::DELETED_PREFIX;
use crate::keyspace::{Keyspace, Replication};
use crate::layout::View;
use crate::membership::MemberState;
use crate::message::hello::VersionRange;
use crate::node::NodeId;
use crate::quorum::QuorumKind;
use crate::store::DiskUsage;
use crate::version::SecretDigest;

/// Requests the members, and the progress of a layout change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {}

/// A change of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MemberChange {
    pub node: NodeId,
    pub state: MemberState,
}

/// Stages a change for the next layout. The reply shows the members afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LayoutStage {
    pub change: StagedChange,
}

/// A change that takes effect with the next layout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum StagedChange {
    /// Sets a node's capacity (its share of the data), overriding the node's configuration.
    Capacity {
        node: NodeId,
        /// The node's share of the data, relative to the other members.
        capacity: u32,
    },
    /// Sets a node's zone, overriding the node's configuration.
    Zone { node: NodeId, zone: String },
    /// A new node takes over the partitions of a member.
    Replace {
        old: NodeId,
        new: NodeId,
        /// Whether the old member is force-removed, which loses the writes that no other node has.
        is_lost: bool,
    },
    /// Force-removes a lost member, even if the member has the last copy of some keys.
    RemoveWithData { node: NodeId },
    /// Sets the replication of a bucket's keyspace, and so of all buckets in that keyspace. Needs a majority
    /// of the members.
    Replication { bucket: String, replication: Replication },
    /// Drops all changes staged since the last layout. Removed members stay removed.
    Clear,
}

/// Requests the recent layout changes, the oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutHistory {}

/// The members and the layout, as one node knows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterDescription {
    /// The epoch and phase of the replying node's layout.
    pub view: View,
    /// The number of slices that the current rebalance transfers.
    pub moving: u32,
    /// The nodes that the current phase waits for.
    pub waits_for: Vec<NodeId>,
    /// Decommissioned nodes that may still have records to drain.
    pub draining: Vec<NodeId>,
    /// Every node that the replying node knows, by id.
    pub members: Vec<ClusterMember>,
    /// The background jobs that an operator has paused, but for `Index` and `Compaction`.
    pub paused_jobs: Vec<JobKind>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")] // Only in maps.
    pub is_index_paused: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")] // Only in maps.
    pub is_compaction_paused: bool,
    /// The time of the last requested erasure, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub erase_before_ms: Option<u64>,
    /// The id of the backup whose restore has begun and not ended.
    pub restoring: Option<String>,
    /// The active cluster version: the newest protocol version whose features may be used.
    pub version: u16,
    /// The keyspaces that have buckets. Left out while each keyspace has the replicas of its number, and no staged change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub keyspaces: Vec<KeyspaceDescription>,
    /// The fallbacks of each slice in a large cluster; `None` in a small cluster, where all other members are fallbacks.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub fallbacks: Option<u8>,
    /// The linearizable buckets that refuse some keys until [`AcceptDataLoss`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub buckets_with_lost_slices: Vec<String>,
}

/// Serves the linearizable keys again of which a majority of the owners has lost its data, with the values that are
/// left. Needs a majority of the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AcceptDataLoss {
    /// A random number that is the same in all attempts of the command, so that it takes effect once; zero for none.
    #[serde(default)]
    pub request: u64,
}

impl ClusterDescription {
    /// The paused jobs of all kinds.
    pub fn all_paused_jobs(&self) -> impl Iterator<Item = JobKind> {
        let newer = [(JobKind::Index, self.is_index_paused), (JobKind::Compaction, self.is_compaction_paused)];
        self.paused_jobs
            .iter()
            .copied()
            .chain(newer.into_iter().filter(|(_, is_paused)| *is_paused).map(|(kind, _)| kind))
    }
}

/// A group of buckets with one replication.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KeyspaceDescription {
    pub keyspace: Keyspace,
    /// The replication in the newest epoch.
    pub replication: Replication,
    /// The replication that is staged for the next commit.
    pub staged: Option<Replication>,
}

/// One node of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterMember {
    pub node: NodeId,
    /// The node's membership state, as set by operators.
    pub state: MemberState,
    /// The node's address for clients; empty if the node has never started.
    pub client: String,
    /// The node's address for nodes.
    pub bridge: String,
    /// The node's zone in the layout; for a non-member, the zone with which the node would join.
    pub zone: String,
    /// The node's share of the data relative to the other members; for a non-member, the share after joining.
    pub capacity: u32,
    /// The member's new zone, if a change is staged for the next commit.
    pub staged_zone: Option<String>,
    /// The member's new capacity, if a change is staged for the next commit.
    pub staged_capacity: Option<u32>,
    /// Whether the node has a recent heartbeat.
    pub is_up: bool,
    /// The epoch and phase of the node's layout.
    pub view: View,
    /// The newest epoch for which the node has completed its transfers.
    pub copied: u64,
    /// Whether the node owns data, or may have records to drain. If false, the node may be stopped permanently.
    pub has_data: bool,
    /// The protocol versions that the node speaks; `None` if it has never started.
    pub versions: Option<VersionRange>,
}

impl ClusterMember {
    /// Whether the node is decommissioned or force-removed, and so is not expected to reply.
    pub fn is_gone(&self) -> bool {
        match self.state {
            MemberState::Removed => true,
            MemberState::Leaving => !self.has_data,
            MemberState::Joining | MemberState::Active => false,
        }
    }
}

/// Requests the plan of the next layout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutPlan {
    /// True to describe the plan even if [`LayoutCommit`] would refuse the plan without `force`.
    pub force: bool,
}

/// Cancels the current layout change: the old owners keep the data, and staged changes are dropped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LayoutCancel {
    /// A random number that is the same in all attempts of the command, so that it takes effect once; zero for none.
    #[serde(default)]
    pub request: u64,
}

/// Starts a layout change. The members choose one layout by Paxos, and the reply describes that layout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LayoutCommit {
    /// Members to force-remove when the remaining members are no majority. The remaining members begin a new lineage.
    pub without: Vec<NodeId>,
    /// True to give partitions to nodes that are down, that peers can't connect to, or that lack the disk space,
    /// and to commit despite the warnings `NoOverlap` and `ZoneLossStops`.
    pub force: bool,
}

/// The effects of a layout change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PlannedLayout {
    pub epoch: u64,
    /// The number of partitions, each of which has n owners.
    pub partitions: u32,
    /// The largest replication factor of all buckets.
    pub n: u8,
    /// The number of partition replicas that get a new owner.
    pub moved: u32,
    /// The number of partitions that lose a bucket's keys, because all owners of these keys are force-removed.
    pub lost: u32,
    /// How many partitions each node owns, ordered by node id.
    pub shares: Vec<MemberShare>,
    /// The bytes of one copy of a partition, estimated from the store of the replying node. `None` if that node owns no
    /// readable partition, and always `None` in the reply to a commit.
    pub partition_bytes: Option<u64>,
    pub warnings: Vec<PlanWarning>,
    /// The keyspaces whose replication changes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub replication: Vec<ReplicationChange>,
    /// The fallbacks of each slice, if the cluster is large after the change.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub fallbacks: Option<u8>,
}

/// The planned change of one keyspace's replication.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicationChange {
    pub keyspace: Keyspace,
    pub from: Replication,
    pub to: Replication,
    /// All buckets of the keyspace, with their consistency levels after the change.
    pub buckets: Vec<BucketQuorums>,
    /// The number of the keyspace's partition replicas that get a new owner.
    pub moved: u32,
    /// The bytes of keys and values in these replicas. `None` if the sizes are unknown, as in the reply to a commit.
    pub bytes: Option<u64>,
}

impl ReplicationChange {
    /// The buckets that lose replicas, if there is more than one. Such a plan needs `force`, since the operator has
    /// named only one bucket. Internal buckets are left out, except that of the scripts, and the deleted
    /// buckets, which can still be restored.
    pub fn shared_loss(&self) -> Option<Vec<&str>> {
        let names = self.buckets.iter().map(|bucket| bucket.name.as_str());
        let has_client_data =
            |name: &&str| !is_of_nodes(name) || *name == SCRIPTS_BUCKET || name.starts_with(DELETED_PREFIX);
        let names = Vec::from_iter(names.filter(has_client_data));
        (self.to.n() < self.from.n() && names.len() > 1).then_some(names)
    }
}

/// The consistency levels of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BucketQuorums {
    pub name: String,
    pub r: QuorumKind,
    pub w: QuorumKind,
}

/// A weakness of a planned layout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum PlanWarning {
    /// These linearizable buckets may lose acknowledged writes with the force-removed members.
    LostMajority { buckets: Vec<String> },
    /// With their new replication, these buckets no longer have r + w > n. Such a plan needs `force`.
    NoOverlap { buckets: Vec<String> },
    /// With their new replication, these linearizable buckets stop if one zone is lost. Such a plan needs `force`.
    ZoneLossStops { buckets: Vec<String> },
    /// With their new replication, the r or w of these buckets is more than a zone's replicas.
    CrossZoneQuorums { buckets: Vec<String> },
    /// Nodes have zones, but there are fewer zones than n.
    FewZones { zones: u32 },
    /// A node gets over 10% more than its share by capacity, since owners must be distinct nodes in distinct zones.
    Unbalanced {
        node: NodeId,
        /// The number of partitions that the node will own.
        partitions: u32,
        /// The number of partitions that the node's capacity would justify.
        fair: u32,
    },
}

/// The partitions of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MemberShare {
    pub node: NodeId,
    /// The number of partitions that the node owns now.
    pub before: u32,
    /// The number of partitions that the node will own.
    pub after: u32,
    /// The number of partitions that are transferred to the node.
    pub gained: u32,
    /// The node's disk usage; `None` without a disk or a reply, in a forced plan, and in the reply to a commit.
    pub disk: Option<DiskUsage>,
}

/// Activates the newest protocol version that all nodes speak. Every member has to be up, and no node can be rolled
/// back afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterUpgrade {}
/// Requests the settings with which the cluster was created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Founding {}

/// The settings that all nodes share. The secret itself is not included.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundingDescription {
    /// The cluster, in hex.
    pub cluster: String,
    /// The number of partitions.
    pub partitions: u32,
    /// The founding members, as listed in the node's configuration. Some of these nodes may be decommissioned.
    pub members: Vec<MemberDescription>,
    /// The digest of the secret.
    pub secret: SecretDigest,
    /// The cluster version of the first layout; `None` for version 1.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub founding_version: Option<u16>,
}
