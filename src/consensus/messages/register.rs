//! Messages between the proposers and the acceptors of linearizable buckets (CONSENSUS.md).

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::consensus::register::{Ballot, RecoveryState, Round, Stage};
use crate::node::{NodeId, OperationId};
use crate::ring::layout::View;
use crate::store::Address;
use crate::store::ReplicaError;
use crate::store::SliceId;
use crate::time::WallTime;
use crate::version::RequestId;
use crate::version::{Origin, Stamp};

/// Requests to the acceptors of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct AcceptorBatch {
    pub view: View,
    /// The cluster time when the batch was sent. A record that arrives too late is not stored.
    pub sent: WallTime,
    pub items: Vec<AcceptorItem>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct AcceptorItem {
    /// The operation id, which the reply repeats.
    pub operation: OperationId,
    pub address: Address,
    pub stage: Stage,
    pub request: AcceptorRequest,
    /// `Some(true)` if the sender knows that the bucket is [deleted](crate::bucket::Bucket::is_deleted).
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
    pub knows_deletion: Option<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AcceptorRequest {
    /// Asks for a sign of life, which needs no disk. Only nodes of 1.1 send it.
    Probe,
    /// Begins a round of the acceptor's own node, at or above this round, in the slice of the key.
    Begin(Round),
    /// Asks for the promise of a round in the slice of the key.
    Prepare(Round),
    /// Reads the key for the proposer of a round. The reply has the record if that is newer than the ballot.
    Pull(Round, Ballot),
    /// Asks for a vote for this record.
    Accept(Bytes, AcceptReason),
    /// Reads the ballot of the key, whatever the promise.
    Read,
    /// Like `Read`, with the record.
    Fetch,
    /// Like `Accept`. The box keeps every command of a replica small.
    AcceptWithOutcomes(Box<AcceptWithOutcomes>),
    /// Asks for the promise of a key outside linearizable buckets, for an attempt of a conditional write.
    PromiseKey(Box<KeyPromise>),
    /// Ends the promise of this attempt. The reply says whether the promise was still open.
    ReleaseKey(Box<KeyRelease>),
}

/// One attempt of a conditional write: its coordinator, and the operation that has asked for its promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptOfWrite {
    pub node: NodeId,
    pub operation: OperationId,
}

/// The request for a promise that no other node writes a key with a condition (REPLICATION.md, "Conditional writes").
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyPromise {
    pub attempt: AttemptOfWrite,
    /// The stamp of the write in a last-writer-wins bucket, and otherwise zero.
    pub stamp: Stamp,
    /// The cluster time, and the most milliseconds by which the clock of another coordinator may differ from it.
    pub time: WallTime,
    pub clock_error_ms: u32,
    pub request: RequestId,
    /// When the client has begun the write, if it may have sent the write before.
    pub retried_since: Option<WallTime>,
    /// Whether an owner with an exhausted disk should refuse, since it could not store the write.
    pub needs_space: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRelease {
    pub attempt: AttemptOfWrite,
    /// False if the attempt has certainly written nothing.
    pub may_have_written: bool,
}

/// The record of an item, and the outcomes that its batch has evicted from that record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptWithOutcomes {
    pub record: Bytes,
    pub reason: AcceptReason,
    pub outcomes: Vec<EvictedOutcome>,
}

/// Why a proposer writes a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AcceptReason {
    /// The batch has the first attempt of a write.
    Write,
    /// The batch has only gets and retries, which complete earlier writes. An exhausted disk still takes the record.
    WriteBack,
}

/// The XXH3-128 hash of a dedup entry and the stored key of its item, high half first.
pub type OutcomeId = [u64; 2];

/// The outcome of an item's write that the item's record has no room for (CONSENSUS.md, "Retries").
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvictedOutcome {
    pub id: OutcomeId,
    pub stamp: Stamp,
    pub outcome: Bytes,
}

/// The replies to the items of [`AcceptorBatch`]es.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct AcceptorReplies {
    pub items: Vec<(OperationId, AcceptorReply)>,
}

/// An acceptor replies once the promise and the record that it reports are synced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AcceptorReply {
    /// The acceptor has promised this round, or has accepted its record.
    Granted(RecoveryState, Round),
    /// `record` is empty unless the request asks for it.
    Holds {
        recovery_state: RecoveryState,
        ballot: Ballot,
        is_vote: bool,
        record: Bytes,
        /// The acceptor's verified time in the reply to a `Pull`; otherwise [`WallTime::UNKNOWN`].
        time: WallTime,
    },
    /// The round or the stage of the request has ended. The acceptor has promised at least this round.
    Refused(Round),
    Failed(ReplicaError),
    /// The key is promised to the attempt; after a release, it was until then.
    KeyPromised,
    /// Like `KeyPromised`, but an earlier attempt of the same write may have written.
    KeyPromisedAgain,
    /// The key is not promised to the attempt. A later attempt needs a stamp above this one.
    KeyRefused(Stamp),
}

impl AcceptorRequest {
    /// Builds an Accept. Without outcomes it uses the plain form, which nodes of every cluster version know.
    pub(crate) fn accept(record: Bytes, reason: AcceptReason, outcomes: Vec<EvictedOutcome>) -> Self {
        if outcomes.is_empty() {
            Self::Accept(record, reason)
        } else {
            Self::AcceptWithOutcomes(Box::new(AcceptWithOutcomes { record, reason, outcomes }))
        }
    }

    /// The record and the reason of an Accept of either form.
    pub fn as_accept(&self) -> Option<(&Bytes, AcceptReason)> {
        match self {
            Self::Accept(record, reason) => Some((record, *reason)),
            Self::AcceptWithOutcomes(accept) => Some((&accept.record, accept.reason)),
            _ => None,
        }
    }

    /// The record of an Accept.
    pub fn record_mut(&mut self) -> Option<&mut Bytes> {
        match self {
            Self::Accept(record, _) => Some(record),
            Self::AcceptWithOutcomes(accept) => Some(&mut accept.record),
            _ => None,
        }
    }

    /// The bytes of the record and the outcomes in the request.
    pub fn payload_len(&self) -> usize {
        match self {
            Self::Accept(record, _) => record.len(),
            Self::AcceptWithOutcomes(accept) => {
                accept.record.len() + accept.outcomes.iter().map(|evicted| evicted.outcome.len()).sum::<usize>()
            }
            _ => 0,
        }
    }
}

impl AcceptorReply {
    pub fn record_len(&self) -> usize {
        if let Self::Holds { record, .. } = self { record.len() } else { 0 }
    }
}

cartwheel_wire::extensible!(Refused: AcceptorBatch, AcceptorItem, AcceptorReplies);

/// A step of a [`Fence`](crate::consensus::register::Fence) or a [`CatchUp`](crate::consensus::register::CatchUp): raises promises to at
/// least these rounds. Round 0 only asks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromisesRaise {
    pub stage: Stage,
    pub rounds: Vec<(SliceId, Round)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromisesRaised {
    /// The promises of the slices that the node serves in the request's stage. Raised promises are synced.
    pub rounds: Vec<(SliceId, Round)>,
    /// Whether the node's store is known to have lost writes.
    pub has_lost: bool,
    /// Always `Some`; the option is part of the message's format.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub recovered: Option<RecoveredPromises>,
}

/// Records in the metadata that a majority of the owners of these slices has lost its data. A node sends it to itself,
/// and gets the reply once all owners of the slices have saved that metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlicesLost {
    pub slices: std::collections::BTreeSet<SliceId>,
}

/// The promises that count for a [`CatchUp`](crate::consensus::register::CatchUp).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveredPromises {
    /// The promises of the requested slices that the store has recovered.
    pub rounds: Vec<(SliceId, Round)>,
    /// The origin of each shard when it gave these promises, in the order of the shards.
    pub origins: Vec<Origin>,
}

/// Asks an owner for the dedup entries of a hot item that precede the sender's dedup history (CONSENSUS.md, "Retries").
/// The reply is `None` if the two histories don't overlap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DedupHistoryPull {
    pub slice: SliceId,
    /// The XXH3-128 hash of the item's stored key, high half first.
    pub key_hash: [u64; 2],
    /// The first entries of the sender's history, encoded as in a record.
    pub head: Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DedupHistoryPage {
    /// Up to 16 384 entries, oldest first, which end just before the request's `head`.
    pub entries: Bytes,
    /// The highest stamp of the entries before this page.
    pub forgotten: Stamp,
}

/// Asks an owner for an outcome that a retry needs and the sender has not cached (CONSENSUS.md, "Retries").
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutcomePull {
    pub slice: SliceId,
    pub id: OutcomeId,
}
