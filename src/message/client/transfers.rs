//! The records that nodes copy in a change of the layout.

use serde::{Deserialize, Serialize};

use crate::layout::View;
use crate::node::NodeId;

/// Requests what a node copies in the open change of the layout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfers;

/// What a node copies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransfersDescription {
    /// The node.
    pub node: NodeId,
    /// The layout that it follows.
    pub view: View,
    /// The copy of the slices that it takes over; nothing if it has them all.
    pub transfer: Option<TransferDescription>,
}

/// The copy of all slices that a node takes over. In a rebuild these are all that it owns, the other owners are the
/// old ones, and the number of all records is an estimate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferDescription {
    /// The old owner that sends its records now; `None` between two of them.
    pub from: Option<NodeId>,
    /// The slices that the node takes over.
    pub slices: u32,
    /// Those that are complete: the records of enough old owners are merged.
    pub copied_slices: u32,
    /// The records that it has of those of this old owner, or the last one.
    pub records: u64,
    /// All records that the old owner has of these slices.
    pub of_records: u64,
    /// Records copied per second, over the last ten seconds.
    pub per_second: u64,
    /// Milliseconds until all are copied at this rate; `None` if none is.
    pub eta_ms: Option<u64>,
    /// What holds it up.
    pub waits_for: TransferWait,
}

/// The one thing that a copy waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransferWait {
    /// The change has not come to the phase in which nodes copy.
    Phase,
    /// The next comparison, which begins soon.
    Turn,
    /// An operator, who has paused the comparisons.
    Paused,
    /// The records of an old owner, which are on their way.
    Records {
        /// The old owner.
        from: NodeId,
    },
    /// Requests of clients, which go first.
    Clients,
    /// Another attempt with an old owner that could not send all.
    Retry {
        /// The old owner.
        from: NodeId,
        /// Why it could not.
        error: String,
    },
}
