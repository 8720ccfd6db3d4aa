//! Messages of anti-entropy: an owner compares its trees with those of another, and pulls the records that
//! it lacks.
//!
//! Sums are halves of [`Sum`](crate::merkle::Sum)s; `None` is unknown and differs from everything.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::gc::SliceClock;
use crate::layout::View;
use crate::merkle::TreeNode;
use crate::message::hello::RebuildState;
use crate::node::NodeId;
use crate::repair::SetSums;
use crate::store::{SliceId, StoreAge};
use crate::time::WallTime;
use crate::version::Origin;

/// Reads the sums and clocks of all slices that the sender owns as well.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeRoots {
    pub owner: NodeId,
    /// The age of the sender's store; nothing while it may lack writes.
    pub age: Option<StoreAge>,
    /// The time of the receiver up to which the sender has everything that it had: marks for the sender from
    /// before it go.
    pub complete_as_of: Option<WallTime>,
}

/// The sum of a slice, and the number of its records.
pub type SliceSum = (u64, u32);

/// The sum and the clock of each slice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeRootsRead {
    /// The time before the sums were read.
    pub as_of: WallTime,
    /// Whether the store may lack writes.
    pub state: RebuildState,
    /// The view of the layout before the sums were read.
    pub view: View,
    /// Changes when the node may have lost a record.
    pub origins_digest: u64,
    /// The origins of the next dots of its shards.
    pub origins: Vec<Origin>,
    /// The clocks of the slices, each once: most slices of a node have the same.
    pub clocks: Vec<SliceClock>,
    /// Slices, their sums, and the number of their clock in the list.
    pub slices: Vec<(SliceId, Option<SliceSum>, u16)>,
    /// Slices of the sender for which this node has records in place of an owner.
    pub stands_in: Vec<SliceId>,
}

/// Reads the sums of the children of inner nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeChildren {
    pub nodes: Vec<TreeNode>,
}

/// The sums of the children, in the order of the nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeChildrenRead {
    pub sums: Vec<Option<u64>>,
    /// Changes when the node may have lost a record.
    pub origins_digest: u64,
}

/// Reads the records of nodes that the sender lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordsPull {
    /// The nodes, in the order of their keys and without overlaps: else the reply is not whole.
    pub nodes: Vec<NodeContents>,
    /// What the sender has processed, each clock once: the receiver holds back values that bring nothing new.
    pub clocks: Vec<SliceClock>,
    /// Stored key after which to start, as the last reply named it; empty: the first.
    pub after: Bytes,
}

/// The records that the sender has of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeContents {
    pub node: TreeNode,
    /// The second half of each record's fingerprint: eight bytes, big-endian, in ascending order. Those of which the
    /// clock says enough are left out.
    pub fingerprints: Bytes,
    /// The sums of all of them, in place of a long list.
    pub sums: Option<SetSums>,
    /// The number of the clock of its slice in the list; nothing if every value is wanted.
    pub clock: Option<u16>,
}

/// Reads the clocks of the slices that the receiver owns. The sender has records of some of them, and owns them no more.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceClocksQuery;

/// What an owner has processed durably.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceClocksRead {
    /// The clocks, each once.
    pub clocks: Vec<SliceClock>,
    /// The slices, and the number of their clock in the list.
    pub slices: Vec<(SliceId, u16)>,
}

/// Records that the sender of a [`RecordsPull`] lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordsPulled {
    /// Stored keys and encoded records.
    pub records: Vec<(Bytes, Bytes)>,
    /// Stored key up to which this reply is complete; empty: the end of the last node.
    pub through: Bytes,
    /// A bit for each fingerprint of the request, the first one the lowest: whether both have it.
    pub common: Bytes,
    /// For each node with sums that this reply covers, the fingerprint that the sender of the request alone has, as
    /// [`SetSums::residue`] gives it; 0 if there is none. Nothing if the two nodes differ in more: then the receiver
    /// has to name its fingerprints.
    pub summed: Vec<Option<u64>>,
    /// Whether there are other values, all of which the sender has processed.
    pub holds_back: bool,
    /// False if a record could not be read.
    pub is_whole: bool,
    /// The requests of clients that the node has answered since its start, and the slow ones among them: a node that
    /// joins has no clients yet, and yields to those of the node that it copies from.
    pub requests: (u64, u64),
    /// Changes when the node may have lost a record.
    pub origins_digest: u64,
}
