//! The members of a cluster, and the changes of its layout.

use serde::{Deserialize, Serialize};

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

/// A change that counts from the next layout on.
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
        /// Whether the member never comes back: the writes that it alone has are given up.
        is_lost: bool,
    },
    /// A lost member is removed, although it has the last copy of some keys.
    RemoveWithData { node: NodeId },
    /// All changes since the last layout are dropped, except for removed members.
    Clear,
}

/// Requests the last changes of the layout, the oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutHistory {}

/// The members and the layout, as one node knows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterDescription {
    /// The layout that the node follows.
    pub view: View,
    /// The slices that move in the open change.
    pub moving: u32,
    /// The nodes that the phase of the open change waits for.
    pub waits_for: Vec<NodeId>,
    /// The nodes that are no members of the newest epoch, and may have records that they have not handed on.
    pub draining: Vec<NodeId>,
    /// Every node that it has heard of, by id.
    pub members: Vec<ClusterMember>,
}

/// One node of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMember {
    pub node: NodeId,
    /// What operators have decided.
    pub state: MemberState,
    /// Its address for clients; empty if it has never started.
    pub client: String,
    /// Its address for nodes.
    pub bridge: String,
    /// Its zone by the layout; of a node that is no member, the one with which it would join.
    pub zone: String,
    /// Its share of the data relative to the other members, likewise.
    pub capacity: u32,
    /// Another zone that the member gets with the next commit.
    pub staged_zone: Option<String>,
    /// Another capacity that the member gets with the next commit.
    pub staged_capacity: Option<u32>,
    /// Whether it was heard of lately.
    pub is_up: bool,
    /// The layout that it follows.
    pub view: View,
    /// The newest epoch whose new slices it has copied.
    pub copied: u64,
    /// Whether it owns data, or may have some that it has not handed on. A node without may be stopped for good.
    pub has_data: bool,
}

/// Requests what the next layout would change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutPlan {
    /// True to describe a layout that [`LayoutCommit`] refuses unless it is forced.
    pub force: bool,
}

/// Cancels the open change of the layout: the owners before it keep the data, and what was staged is dropped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutCancel {}

/// Starts the next layout. Its members agree on one, which the reply describes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutCommit {
    /// Members that are lost for good, if no majority is left without them: the others go on alone.
    pub without: Vec<NodeId>,
    /// True to give partitions to nodes that are down, that peers can't connect to, or that lack the disk space.
    pub force: bool,
}

/// What a layout changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedLayout {
    pub epoch: u64,
    /// The partitions, each of which has n owners.
    pub partitions: u32,
    /// The largest n of all buckets.
    pub n: u8,
    /// The owners that take over a partition, each counted once a partition.
    pub moved: u32,
    /// The partitions in which all owners of some bucket are lost for good, and its keys there with them.
    pub lost: u32,
    /// The partitions that each node owns, by id.
    pub shares: Vec<MemberShare>,
    /// The bytes of one copy of a partition, estimated from the store of the replying node. `None` if it owns no
    /// partition or can't read them, and in the reply to a commit.
    pub partition_bytes: Option<u64>,
    /// What the members can't provide.
    pub warnings: Vec<PlanWarning>,
}

/// A weakness of a planned layout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PlanWarning {
    /// Nodes have zones, but fewer than a key has owners.
    FewZones {
        /// The number of zones.
        zones: u32,
    },
    /// A node gets over a tenth more than its capacity asks for, since owners are in different nodes and zones.
    Unbalanced {
        node: NodeId,
        /// The partitions that it will own.
        partitions: u32,
        /// Those that its capacity asks for.
        fair: u32,
    },
}

/// The partitions of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberShare {
    pub node: NodeId,
    /// Those that it owns now.
    pub before: u32,
    /// Those that it will own.
    pub after: u32,
    /// Those that it has to copy.
    pub gained: u32,
    /// Its disk; `None` if it has none or did not reply, in a forced plan, and in the reply to a commit.
    pub disk: Option<DiskUsage>,
}
