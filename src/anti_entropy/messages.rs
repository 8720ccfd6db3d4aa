//! Messages of anti-entropy: in an exchange, an owner compares its Merkle trees with those of a peer, and pulls the
//! records that it lacks.
//!
//! A tree hash in these messages is half of a [`Sum`](crate::anti_entropy::merkle::Sum). An unknown hash (`None`) matches no hash.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::anti_entropy::gc::SliceClock;
use crate::anti_entropy::merkle::TreeNode;
use crate::anti_entropy::repair::SetSums;
use crate::message::hello::RebuildState;
use crate::node::NodeId;
use crate::ring::layout::{Growth, View};
use crate::store::{SliceId, StoreAge};
use crate::time::WallTime;
use crate::version::{Generation, Origin};

/// Reads the Merkle root hashes and the clocks of all slices that both the sender and the receiver own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeRoots {
    pub owner: NodeId,
    /// The age of the sender's store; `None` while that store may lack writes.
    pub age: Option<StoreAge>,
    /// The sender has every record that the receiver had at this time, by the receiver's clock. The receiver clears the
    /// sender's dirty slices from before that time.
    pub complete_as_of: Option<WallTime>,
    /// The last growth in the sender's layout. The sender may have learned of it since the handshake.
    pub growth: Option<Growth>,
}

/// The Merkle root hash of a slice, and the number of records in the slice.
pub type SliceSum = (u64, u32);

/// The Merkle root hash and the clock of each slice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeRootsRead {
    /// The wall time just before the hashes were read.
    pub as_of: WallTime,
    /// Whether the store may lack writes.
    pub state: RebuildState,
    /// The node's epoch and phase just before the hashes were read.
    pub view: View,
    /// The newest generation of origins that the node knows.
    pub generation: Generation,
    /// A digest of the shards' origins, which changes whenever the node may have lost a record.
    pub origins_digest: u64,
    /// The origin under which each shard of the node will issue its next dot.
    pub origins: Vec<Origin>,
    /// The distinct slice clocks: most slices of a node have the same clock.
    pub clocks: Vec<SliceClock>,
    /// Each slice with its root hash, its record count, and the index of its clock in `clocks`.
    pub slices: Vec<(SliceId, Option<SliceSum>, u16)>,
    /// The requester's slices for which the replying node holds records as a fallback.
    pub stands_in: Vec<SliceId>,
}

/// Reads the hashes of the children of inner Merkle tree nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeChildren {
    pub nodes: Vec<TreeNode>,
}

/// The hashes of the children, in the order of the requested tree nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeChildrenRead {
    pub sums: Vec<Option<u64>>,
    /// A digest of the shards' origins, which changes whenever the node may have lost a record.
    pub origins_digest: u64,
}

/// Pulls the records that the sender lacks, from the key ranges of some Merkle tree nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordsPull {
    /// The tree nodes, in key order and without overlaps. Any other list gets an incomplete reply.
    pub nodes: Vec<NodeContents>,
    /// The sender's distinct slice clocks. The receiver omits the values that these clocks cover.
    pub clocks: Vec<SliceClock>,
    /// The cursor from the previous reply; empty to start at the first key.
    pub after: Bytes,
    /// The stored key before which the pull ends, if it covers only a part of a large leaf.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub until: Option<Bytes>,
}

/// The sender's records under one tree node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeContents {
    pub node: TreeNode,
    /// The second half of each record's fingerprint: eight bytes, big-endian, in ascending order. Records that the
    /// slice clock describes sufficiently are omitted.
    pub fingerprints: Bytes,
    /// The sums of all fingerprints under the tree node, sent instead of a long list of fingerprints.
    pub sums: Option<SetSums>,
    /// The index of the slice's clock in `clocks`; `None` if the sender wants every value.
    pub clock: Option<u16>,
}

/// Pulls the records of some keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeysPull {
    /// Stored keys.
    pub keys: Vec<Bytes>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeysPulled {
    /// The records of the first keys, as many as fit; `None` for no record, and for a tombstone at or below the GC
    /// watermark. If a record is corrupt, the request fails.
    pub records: Vec<Option<Bytes>>,
    /// The replying node's counts of answered and of slow client requests since its start.
    pub requests: (u64, u64),
    /// A digest of the shards' origins, which changes whenever the node may have lost a record.
    pub origins_digest: u64,
}

/// Reads the receiver's slice clocks. A node in cleanup sends this for the slices that it no longer owns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceClocksQuery {}

/// The slice clocks of an owner: the dots that the owner has processed durably.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceClocksRead {
    /// The distinct clocks.
    pub clocks: Vec<SliceClock>,
    /// Each slice with the index of its clock in `clocks`.
    pub slices: Vec<(SliceId, u16)>,
}

/// Records that the sender of a [`RecordsPull`] lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordsPulled {
    /// Stored keys and encoded records.
    pub records: Vec<(Bytes, Bytes)>,
    /// The stored key up to which this reply is complete; empty if the reply reaches the end of the last tree node.
    pub through: Bytes,
    /// A bit for each fingerprint of the request, lowest bit first: whether both sides have the record.
    pub common: Bytes,
    /// One entry for each tree node that was requested with sums and is covered by this reply. The entry is the one
    /// fingerprint that only the requester has ([`SetSums::residue`]), or 0 if there is none. The entry is `None` if
    /// the two nodes differ in more records: the requester must list its fingerprints in that case.
    pub summed: Vec<Option<u64>>,
    /// Whether the reply omits values because the requester's slice clocks cover them.
    pub holds_back: bool,
    /// False if a record could not be read.
    pub is_whole: bool,
    /// The replying node's counts of answered and of slow client requests since its start. A bootstrapping node has no
    /// clients yet, so its transfers are throttled by the client load of the source node.
    pub requests: (u64, u64),
    /// A digest of the shards' origins, which changes whenever the node may have lost a record.
    pub origins_digest: u64,
}

/// Reads the sizes of the buckets in some slices of the receiver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SizesQuery {
    pub slices: Vec<SliceId>,
}

/// Reads the sizes of the buckets in the whole cluster, as the receiver has last surveyed them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SizesShared {}
