//! The members of a cluster, and the changes of its layout.

use serde::{Deserialize, Serialize};

use super::JobKind;
use crate::layout::View;
use crate::membership::MemberState;
use crate::node::NodeId;
use crate::store::DiskUsage;

/// Requests the members, and the progress of a layout change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {}

/// A change of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberChange {
    pub node: NodeId,
    pub state: MemberState,
}

/// Stages a change for the next layout. The reply shows the members afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutStage {
    pub change: StagedChange,
}

/// A change that takes effect with the next layout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StagedChange {
    /// A node gets another share of the data, whatever its configuration says.
    Capacity {
        node: NodeId,
        /// Its share, relative to the other members.
        capacity: u32,
    },
    /// A node is in another zone, whatever its configuration says.
    Zone { node: NodeId, zone: String },
    /// A new node takes over the partitions of a member.
    Replace {
        old: NodeId,
        new: NodeId,
        /// Whether the member is force-removed: the writes that only it has are lost.
        is_lost: bool,
    },
    /// A lost member is force-removed, although it has the last copy of some keys.
    RemoveWithData { node: NodeId },
    /// All changes since the last layout are dropped, except for removed members.
    Clear,
}

/// Requests the recent layout changes, the oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutHistory {}

/// The members and the layout, as one node knows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterDescription {
    /// The layout that the node follows.
    pub view: View,
    /// The slices that the current rebalance transfers.
    pub moving: u32,
    /// The nodes that the current phase waits for.
    pub waits_for: Vec<NodeId>,
    /// Decommissioned nodes that may still have records to drain.
    pub draining: Vec<NodeId>,
    /// Every node that the replying node knows, by id.
    pub members: Vec<ClusterMember>,
    /// The background jobs that an operator has paused.
    pub paused_jobs: Vec<JobKind>,
}

/// One node of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMember {
    pub node: NodeId,
    /// The state that operators have given it.
    pub state: MemberState,
    /// Its address for clients; empty if it has never started.
    pub client: String,
    /// Its address for nodes.
    pub bridge: String,
    /// Its zone in the layout; for a non-member, the zone with which it would join.
    pub zone: String,
    /// Its share of the data relative to the other members; for a non-member, the share with which it would join.
    pub capacity: u32,
    /// Another zone that the member gets with the next commit.
    pub staged_zone: Option<String>,
    /// Another capacity that the member gets with the next commit.
    pub staged_capacity: Option<u32>,
    /// Whether it has a recent heartbeat.
    pub is_up: bool,
    /// The layout that it follows.
    pub view: View,
    /// The newest epoch whose transfers it has completed.
    pub copied: u64,
    /// Whether it owns data, or may have records to drain. If false, the node may be stopped permanently.
    pub has_data: bool,
}

/// Requests the plan of the next layout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutPlan {
    /// True to describe a layout that [`LayoutCommit`] refuses unless it is forced.
    pub force: bool,
}

/// Cancels the current layout change: the old owners keep the data, and staged changes are dropped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutCancel {}

/// Starts a layout change. The members choose one layout by Paxos, which the reply describes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutCommit {
    /// Members to force-remove, if no majority is left without them: the others begin a new lineage.
    pub without: Vec<NodeId>,
    /// True to give partitions to nodes that are down, that peers can't connect to, or that lack the disk space.
    pub force: bool,
}

/// The effects of a layout change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedLayout {
    pub epoch: u64,
    /// The partitions, each of which has n owners.
    pub partitions: u32,
    /// The largest replication factor of all buckets.
    pub n: u8,
    /// The partition replicas that get a new owner.
    pub moved: u32,
    /// The partitions in which all owners of some bucket are force-removed, so that its keys there are lost.
    pub lost: u32,
    /// The partitions that each node owns, by id.
    pub shares: Vec<MemberShare>,
    /// The bytes of one copy of a partition, estimated from the store of the replying node. `None` if it owns no
    /// partition or can't read them, and in the reply to a commit.
    pub partition_bytes: Option<u64>,
    pub warnings: Vec<PlanWarning>,
}

/// A weakness of a planned layout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PlanWarning {
    /// Nodes have zones, but there are fewer zones than n.
    FewZones { zones: u32 },
    /// A node gets over 10% more than its share by capacity, since owners must be distinct nodes in distinct zones.
    Unbalanced {
        node: NodeId,
        /// The partitions that it will own.
        partitions: u32,
        /// Its share of partitions by capacity.
        fair: u32,
    },
}

/// The partitions of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberShare {
    pub node: NodeId,
    /// Partitions that it owns now.
    pub before: u32,
    /// Partitions that it will own.
    pub after: u32,
    /// Partitions that are transferred to it.
    pub gained: u32,
    /// Its disk; `None` if it has none or did not reply, in a forced plan, and in the reply to a commit.
    pub disk: Option<DiskUsage>,
}
