//! Messages of anti-entropy: in an exchange, an owner compares its Merkle trees with those of a peer, and pulls the
//! records that it lacks.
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
    /// The age of the sender's store; `None` while it may lack writes.
    pub age: Option<StoreAge>,
    /// The sender has every record that the receiver had at this time, by the receiver's clock. The receiver clears the
    /// sender's dirty slices from before that time.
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
    /// The distinct slice clocks: most slices of a node have the same clock.
    pub clocks: Vec<SliceClock>,
    /// Slices, their sums, and their indexes into `clocks`.
    pub slices: Vec<(SliceId, Option<SliceSum>, u16)>,
    /// Slices of the sender for which this node holds records as a fallback.
    pub stands_in: Vec<SliceId>,
}

/// Reads the sums of the children of inner tree nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeChildren {
    pub nodes: Vec<TreeNode>,
}

/// The sums of the children, in the order of the tree nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeChildrenRead {
    pub sums: Vec<Option<u64>>,
    /// Changes when the node may have lost a record.
    pub origins_digest: u64,
}

/// Reads the records under tree nodes that the sender lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordsPull {
    /// The tree nodes, in key order and without overlaps: otherwise the reply is not whole.
    pub nodes: Vec<NodeContents>,
    /// The sender's distinct slice clocks: the receiver holds back values that they cover.
    pub clocks: Vec<SliceClock>,
    /// Stored key after which to start, as the last reply named it; empty: the first.
    pub after: Bytes,
}

/// The sender's records under one tree node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeContents {
    pub node: TreeNode,
    /// The second half of each record's fingerprint: eight bytes, big-endian, in ascending order. Records that the
    /// slice clock describes sufficiently are omitted.
    pub fingerprints: Bytes,
    /// The sums of all fingerprints, in place of a long list.
    pub sums: Option<SetSums>,
    /// The index of its slice's clock in `clocks`; `None` if every value is wanted.
    pub clock: Option<u16>,
}

/// Reads the clocks of the receiver's slices, for cleanup: the sender has records of slices that it no longer owns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceClocksQuery;

/// The slice clocks of an owner: the dots that it has processed durably.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceClocksRead {
    /// The distinct clocks.
    pub clocks: Vec<SliceClock>,
    /// The slices, and their indexes into `clocks`.
    pub slices: Vec<(SliceId, u16)>,
}

/// Records that the sender of a [`RecordsPull`] lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordsPulled {
    /// Stored keys and encoded records.
    pub records: Vec<(Bytes, Bytes)>,
    /// Stored key up to which this reply is complete; empty: the end of the last tree node.
    pub through: Bytes,
    /// A bit for each fingerprint of the request, lowest bit first: whether both sides have the record.
    pub common: Bytes,
    /// For each tree node with sums that this reply covers: the fingerprint that only the requester has, from
    /// [`SetSums::residue`], or 0 if there is none. `None` if the two sides differ in more: the requester then has to
    /// list its fingerprints.
    pub summed: Vec<Option<u64>>,
    /// Whether values were held back because the requester has processed them.
    pub holds_back: bool,
    /// False if a record could not be read.
    pub is_whole: bool,
    /// The node's answered and slow client requests since its start: a bootstrapping node has no clients yet, and
    /// throttles by the client load of its source.
    pub requests: (u64, u64),
    /// Changes when the node may have lost a record.
    pub origins_digest: u64,
}
