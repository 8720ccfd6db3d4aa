//! Messages about the layout, between nodes.

use serde::{Deserialize, Serialize};

use crate::node::NodeId;
use crate::ring::layout::paxos::Ballot;
use crate::ring::layout::{Epoch, LayoutMark, LayoutState, MetadataDelta, Revision};
use crate::store::DiskUsage;
use crate::time::WallTime;

/// Requests the newest layout that a node has saved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutPull {}

/// Requests what the receiver's layout has beyond the sender's layout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutSince {
    pub known: LayoutMark,
}

/// Like [`LayoutPush`], for the layout `mark` that `delta` leads to. The reply is false if the receiver needs the whole
/// layout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutPushDelta {
    pub mark: LayoutMark,
    pub delta: MetadataDelta,
}

/// Like [`LayoutAccept`], for the epoch that `delta` leads to. The reply is `None` if the receiver needs the whole epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutAcceptDelta {
    pub delta: MetadataDelta,
    pub ballot: Ballot,
}

/// Announces a new layout to a node, ahead of gossip.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutPush {
    pub state: LayoutState,
}

/// Asks a member to propose the next epoch on behalf of a non-member. The reply is the epoch that Paxos chose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutPropose {
    pub epoch: Epoch,
}

/// Forwards an operator's force-removal to the member that serializes all removals.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutRemove {
    pub node: NodeId,
    pub removal: Removal,
    /// The cluster time when the command was sent. A command that arrives after its deadline is refused.
    pub sent: WallTime,
}

/// How a lost member is force-removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Removal {
    /// Removes the member only if other members have copies of all its keys.
    Plain,
    /// Removes the member even if the member has the last copy of some keys.
    WithData,
    /// Like `Plain`, and a new node takes over the removed member's partitions.
    Replace { new: NodeId },
}

/// Paxos prepare: asks a member of the previous epoch to promise to accept nothing older than a ballot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutPrepare {
    /// The revision of the previous layout.
    pub after: Revision,
    pub ballot: Ballot,
}

/// Paxos accept: asks a member of the previous epoch to accept the next epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutAccept {
    pub epoch: Epoch,
    pub ballot: Ballot,
}

/// Asks an old member to cancel a layout change. The reply is its layout, or `None` if it has confirmed the change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CancelVote {
    /// The epoch that the change leads to.
    pub epoch: u64,
}

/// Requests a node's links and disk usage, for the checks before a commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadinessQuery {}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Readiness {
    /// The peers to which the node has a working link.
    pub connected: Vec<NodeId>,
    /// The node's disk usage; `None` for a store without a disk.
    pub disk: Option<DiskUsage>,
}
