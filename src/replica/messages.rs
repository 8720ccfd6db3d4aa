//! Messages between nodes: batches of the hot path, forwarded requests, listings and hinted handoff.
//!
//! Every item of a batch carries its operation id, and replies are lists of ids: one reply may cover
//! items of several batches.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::key::BucketId;
use crate::message::Kind;
use crate::message::client::RequestError;
use crate::node::{NodeId, OperationId};
use crate::replica::{RecordReply, Summary};
use crate::ring::layout::View;
use crate::store::Address;
use crate::store::ReplicaError;
use crate::time::WallTime;
use crate::version::Stamp;

/// Asks what the receiver stores of a bucket, once it has a revision of the metadata and has synced its earlier writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketSurvey {
    pub bucket: crate::key::BucketId,
    pub revision: u32,
    /// The field `next` of the previous page; empty for the first page.
    pub from: Bytes,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketSurveyed {
    /// The keys that the job `gc` will soon look at, among them all registers with an intent or an outbox.
    pub due: Vec<Bytes>,
    /// Empty after the last page.
    pub next: Bytes,
    /// Whether the receiver has a value of the bucket, also as a fallback.
    pub has_values: bool,
    pub is_rebuilding: bool,
}

/// Stores records of a bulk load at one of their owners.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct LoadRecords {
    pub load: crate::key::BucketId,
    /// An owner with another view refuses: it may have handed the slice over.
    pub view: crate::ring::layout::View,
    /// Keys with their records.
    pub records: Vec<(Bytes, Bytes)>,
}

/// Merges records into a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ReplicaPut {
    pub view: View,
    /// The cluster time when the batch was sent. A record that arrives too late is not stored.
    pub sent: WallTime,
    pub items: Vec<ReplicaPutItem>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ReplicaPutItem {
    /// The operation id, which the reply repeats.
    pub operation: OperationId,
    pub address: Address,
    pub record: Bytes,
    /// True if the reply has to wait for the disk, whatever the bucket's durability.
    pub synced: bool,
    pub reason: PutReason,
    /// The owner for which the receiver stores the record, as a fallback.
    pub stands_in_for: Option<NodeId>,
}

/// Why a record is sent to a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "u8", try_from = "u8")]
pub enum PutReason {
    /// A client's write, a hint, or a read repair for which no client waits.
    Write = 0,
    /// The record was merged from enough other owners to replace a corrupt local record.
    Repair = 1,
    /// A read repair for which a get waits. An exhausted disk still takes the record.
    WriteBack = 2,
}

impl From<PutReason> for u8 {
    fn from(reason: PutReason) -> Self {
        reason as Self
    }
}

impl TryFrom<u8> for PutReason {
    type Error = String;

    fn try_from(number: u8) -> Result<Self, String> {
        match number {
            0 => Ok(Self::Write),
            1 => Ok(Self::Repair),
            2 => Ok(Self::WriteBack),
            _ => Err(format!("{number} is no reason for a put")),
        }
    }
}

/// Outcomes of the items of [`ReplicaPut`]s.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ReplicaStored {
    /// The replica's epoch and phase. If this view is newer than an operation's view, the operation's item is stored
    /// but does not count for the quorum.
    pub view: View,
    /// Items that are stored as durably as requested.
    pub stored: Vec<OperationId>,
    /// Items that are not stored, with their errors.
    pub failed: Vec<(OperationId, ReplicaError)>,
    /// Items that lost to a stored last-writer-wins stamp, with that stamp. Their outcome may follow in a later reply.
    pub outranked: Vec<(OperationId, Stamp)>,
}

/// Reads records of a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ReplicaGet {
    pub view: View,
    pub items: Vec<ReplicaGetItem>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ReplicaGetItem {
    /// The operation id, which the reply repeats.
    pub operation: OperationId,
    pub address: Address,
    /// A summary of the coordinator's record. A replica that has the same record replies `Same`.
    pub summary: Option<Summary>,
    /// True if the receiver is asked as a fallback, and so need not own the key.
    pub fallback: bool,
}

/// Outcomes of the items of [`ReplicaGet`]s.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ReplicaGot {
    pub view: View,
    /// One reply per item.
    pub items: Vec<(OperationId, RecordReply)>,
}

/// Client requests for another node to coordinate. A forwarded request is never forwarded again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Forward {
    /// The cluster time when the batch was sent. A write that arrives after its deadline is refused.
    pub sent: WallTime,
    pub items: Vec<ForwardItem>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ForwardItem {
    /// The operation id, which the reply repeats.
    pub operation: OperationId,
    /// Kind of the client's frame.
    pub kind: Kind,
    /// Time that the client will still wait.
    pub remaining_ms: u32,
    /// True if the client or another coordinator may have sent this request before.
    pub repeated: bool,
    /// The body of the client's frame.
    pub body: Bytes,
    /// `Some(true)` if the sender can't reach the key's proposer, and the receiver can.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
    pub relayed: Option<bool>,
}

/// Replies to forwarded requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Forwarded {
    /// One reply per item.
    pub items: Vec<ForwardedItem>,
}

/// One reply, passed to the client unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ForwardedItem {
    pub operation: OperationId,
    /// The body of the reply, or the error.
    pub outcome: Result<Bytes, RequestError>,
}

cartwheel_wire::extensible!(Refused: ReplicaPut, ReplicaPutItem, ReplicaStored, ReplicaGet, ReplicaGetItem, ReplicaGot);
cartwheel_wire::extensible!(Refused: Forward, ForwardItem, Forwarded, ForwardedItem, LoadRecords);

/// Hinted handoff: requests the next records that an owner has missed. The receiver delivers the records in
/// [`ReplicaPut`]s before replying.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HintPull {
    /// The owner, which sends the request.
    pub owner: NodeId,
    /// The cursor from the previous reply; empty to start at the first hint.
    pub after: Bytes,
    /// The owner's counts of answered and of slow client requests since its start. The counts throttle deliveries.
    pub requests: (u64, u64),
}

/// Tells an owner that the sender has hints for it. The owner then sends a [`HintPull`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HintsWaiting {
    /// The sender.
    pub holder: NodeId,
}

/// Fetches records that a coordinator has sent to a remote zone only once. The reply has each record as it was sent,
/// or empty bytes if the receiver lacks the record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayedRecords {
    /// The node of the coordinator.
    pub sender: NodeId,
    /// The numbers that the sender has given the records.
    pub numbers: Vec<u64>,
}

/// The outcome of a [`HintPull`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HintsPulled {
    /// Records that were sent to the owner.
    pub tried: u32,
    /// Records that the owner has synced.
    pub delivered: u32,
    /// The cursor: the last hint whose delivery was tried; empty if no hints remain.
    pub through: Bytes,
}

/// Reads the first live keys in a key range of an ordered bucket, in all partitions that the receiver owns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaScan {
    pub bucket: BucketId,
    pub from: Bytes,
    /// The end, exclusive; `None` for no bound.
    pub until: Option<Bytes>,
    pub reverse: bool,
    /// The length of the scan's prefix, after which the delimiter counts.
    pub prefix_len: u32,
    pub delimiter: Bytes,
    /// Maximum number of names.
    pub limit: u32,
}

/// Keys of one node, in the order of the scan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaScanned {
    pub view: View,
    /// Keys and common prefixes, each with true for a common prefix.
    pub names: Vec<(Bytes, bool)>,
    /// The bound of the range that is not read yet: its `from`, or in reverse its `until`. `None` if all is read.
    pub rest: Option<Bytes>,
    /// The partitions for which the node's reply does not count, since its store is being rebuilt.
    pub lacking: Vec<u16>,
    /// A live key of each common prefix, in their order. Needs cluster version 4.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub witnesses: Vec<Bytes>,
}
