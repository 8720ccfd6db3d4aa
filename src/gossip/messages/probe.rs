//! The probes by which nodes find a sick node or a slow link (SICK_NODES.md).

use serde::{Deserialize, Serialize};

use crate::node::NodeId;
use cartwheel_wire::failure::Sickness;

/// A node's report of its own health and of its links. The reply is the receiver's report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    pub node: NodeId,
    /// The node's longest sync, disk read or event loop lag of the last seconds.
    pub delay_ms: u32,
    pub sickness: Option<Sickness>,
    /// The members to which the node's link is down, or has stalled recently.
    pub avoids: Vec<NodeId>,
    /// The members whose reply to a probe is getting late. The receiver probes these members and the avoided ones, as
    /// in SWIM's indirect probes.
    pub doubts: Vec<NodeId>,
    /// The healthy members that have just answered a probe, and to which the node can therefore relay requests.
    pub reaches: Vec<NodeId>,
}
