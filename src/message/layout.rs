//! Messages about the layout, between nodes.

use serde::{Deserialize, Serialize};

use crate::layout::paxos::Ballot;
use crate::layout::{Epoch, LayoutState, Revision};
use crate::node::NodeId;
use crate::store::DiskUsage;
use crate::time::WallTime;

/// Requests the newest layout that a node has saved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutPull;

/// Tells a node of a new layout, before others hear of it by gossip.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutPush {
    pub state: LayoutState,
}

/// Asks a member to propose the next epoch for a node that is none. The reply is the one that they agree on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutPropose {
    pub epoch: Epoch,
}

/// Hands the command of an operator to the member that checks all removals, one after the other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutRemove {
    pub node: NodeId,
    pub removal: Removal,
    /// The time of the cluster when it was sent: one that arrives after its deadline is refused.
    pub sent: WallTime,
}

/// How a lost member is given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Removal {
    /// Only if other members have copies of all its keys.
    Plain,
    /// Also with the last copy of some keys.
    WithData,
    /// Like the first, and a new node takes over its partitions.
    Replace { new: NodeId },
}

/// Asks a member of the epoch before for its promise to accept nothing older than a ballot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutPrepare {
    /// The turn of the layout before.
    pub after: Revision,
    pub ballot: Ballot,
}

/// Asks it to accept the next epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LayoutAccept {
    pub epoch: Epoch,
    pub ballot: Ballot,
}

/// Asks an old member to cancel a change. It replies with its layout, or with nothing if it has confirmed the change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CancelVote {
    /// The epoch that the change leads to.
    pub epoch: u64,
}

/// Requests what a commit has to know of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadinessQuery;

/// The reply to [`ReadinessQuery`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Readiness {
    /// The peers to which the node has a link that is up.
    pub connected: Vec<NodeId>,
    /// Its disk, if it has one.
    pub disk: Option<DiskUsage>,
}
