//! Commands and effects of a replica.

use std::sync::Arc;

use bytes::Bytes;

use super::reply::{RecordReply, Summary};
use crate::admission::usage::OutOfSpace;
use crate::anti_entropy::gc::SliceClock;
use crate::anti_entropy::merkle::{LeafSum, Sum};
use crate::bucket::ValueType;
use crate::consensus::messages::register::{AcceptorReply, AcceptorRequest, AttemptOfWrite};
use crate::consensus::register::{Proposal, Proposed, Stage};
use crate::message::client::{Condition, RequestError};
use crate::node::{NodeId, OperationId};
use crate::replica::messages::PutReason;
use crate::store::ReplicaError;
use crate::store::{Durability, StoredKey, Submission, Table, Ticket};
use crate::time::WallTime;
use crate::version::crdt::map::{self, FieldChange};
use crate::version::{Attributes, ConflictRule, Context, Dot, Issued, Record, RequestId, Stamp};

/// An action on one key. `A` is the handle of its sender.
#[derive(Clone, Debug)]
pub struct Command<A> {
    /// The sender of the command, which gets the reply.
    pub requester: A,
    pub operation: OperationId,
    pub key: StoredKey,
    pub rule: ConflictRule,
    /// The durability that the reply waits for.
    pub durability: Durability,
    /// Set if this replica acts as a fallback: the owner for which the replica stores the record and a hint.
    pub stands_in_for: Option<NodeId>,
    pub action: Action,
}

#[derive(Clone, Debug)]
pub enum Action {
    /// Applies a client's write: mints its dot and queues the record.
    Write(Box<ClientWrite>),
    /// Merges another replica's record. The merge is refused if the local record is corrupt.
    Merge(Bytes),
    /// Like `Merge`, for a bucket that a bulk load fills. That bucket has no proposer, so a register counts as a vote.
    Load(Bytes),
    /// Like `Merge`, for a read repair for which a get waits.
    WriteBack(Bytes),
    /// Merges a record from an anti-entropy exchange, and drops the versions that the peer's clock proves obsolete.
    Exchange(Box<PulledRecord>),
    /// Purges a tombstone, or prunes a live record's dedup ids, if this clock covers the record's history.
    Purge(Arc<SliceClock>),
    /// Rewrites the record from memory, since the copy on disk is corrupt. Fails if the record is not in memory.
    Rewrite,
    /// Drops the replies that a register keeps for retries, if it has a dedup entry from before this time.
    DropReplies(WallTime),
    /// Drops the values of a map that have lost to a concurrent write, as they are at this time.
    DropHiddenValues(WallTime),
    /// Merges the combined records of enough other owners. Unlike `Merge`, this action may replace a corrupt record.
    Repair(Bytes),
    /// Returns the record, or `Same` if the record has this summary.
    Read(Option<Summary>),
    /// Returns the record, with the sum of its Merkle leaf if both exist.
    ReadWithLeaf,
    /// Tells whether the replica has processed these dots of the key's slice.
    HasProcessed(Vec<Dot>),
    /// Stores a hint for each of these owners, which have missed the record.
    RecordHints(Vec<NodeId>),
    /// Updates the hints of a delivered record, unless the local record has changed since.
    Delivered(Box<Delivery>),
    /// Deletes the versions that have expired at `now`, and the record's index entry for the time `due`.
    Expire { due: WallTime, now: WallTime },
    /// Removes the record of a deleted bucket.
    Discard,
    /// A step of a bulk change in the slice of the command's key. The number names the hold.
    Bulk(u64, Box<BulkStep>),
    /// A request to the acceptor of a linearizable bucket.
    Acceptor(Stage, AcceptorRequest),
    /// Applies a batch of this node's proposer, and votes for the result.
    Propose(Stage, Box<Proposal>),
}

/// A bulk change first holds its key range, so that no command works on a record that the change replaces or removes.
#[derive(Clone, Debug)]
pub enum BulkStep {
    /// Blocks commands for the keys from the first bound up to the second. The reply comes once the store shows all
    /// earlier changes. A slice has one hold at a time.
    Hold(Bytes, Bytes),
    /// Adds records of the held range whose keys have no record, and ends the hold.
    Ingest(Arc<Table>),
    /// Removes all records of the held slice if they have this sum, and ends the hold.
    Drop(Sum),
    /// Ends the hold without a change. There is no reply.
    Release,
}

/// A record pulled from another owner, with that owner's slice clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PulledRecord {
    /// The owner's record; empty if the owner had no record of the key.
    pub record: Bytes,
    /// The owner's slice clock, taken before the record was read.
    pub clock: Arc<SliceClock>,
}

/// The outcome of a delivery of a hinted record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The delivered record; empty if the record is corrupt, or if only its hint is left.
    pub record: Bytes,
    /// The owners that have synced the record: their hints are removed.
    pub held_by: Vec<NodeId>,
    /// The owners that still lack the record. A fallback stores a hint for each.
    pub missed_by: Vec<NodeId>,
    /// Whether this replica is a fallback. A fallback removes the record once every owner has it.
    pub on_fallback: bool,
}

impl Delivery {
    /// Whether the record is removed: every owner has it, and this replica is not an owner.
    pub(super) fn removes_record(&self) -> bool {
        self.on_fallback && self.missed_by.is_empty()
    }
}

impl<A> Command<A> {
    /// Whether the reply reveals the replica's state.
    pub fn is_read(&self) -> bool {
        match &self.action {
            Action::Read(_) | Action::ReadWithLeaf | Action::HasProcessed(_) => true,
            Action::Acceptor(_, request) => request.as_accept().is_none(),
            _ => false,
        }
    }

    pub fn from<B>(self, requester: B) -> Command<B> {
        Command {
            requester,
            operation: self.operation,
            key: self.key,
            rule: self.rule,
            durability: self.durability,
            stands_in_for: self.stands_in_for,
            action: self.action,
        }
    }

    pub fn refuse(&self, error: ReplicaError) -> Effect<A>
    where
        A: Clone,
    {
        self.reply(self.failure(error))
    }

    pub(super) fn reply(&self, reply: ReplicaReply) -> Effect<A>
    where
        A: Clone,
    {
        Effect::Reply { requester: self.requester.clone(), operation: self.operation, reply }
    }

    pub(super) fn failure(&self, error: ReplicaError) -> ReplicaReply {
        match self.action {
            Action::Read(_) | Action::ReadWithLeaf => ReplicaReply::Got(RecordReply::Failed(error)),
            Action::HasProcessed(_) => ReplicaReply::Processed(false),
            Action::Acceptor(..) | Action::Propose(..) => ReplicaReply::Acceptor(AcceptorReply::Failed(error)),
            Action::Write(_)
            | Action::Merge(_)
            | Action::Load(_)
            | Action::WriteBack(_)
            | Action::Exchange(_)
            | Action::Purge(_)
            | Action::Rewrite
            | Action::DropReplies(_)
            | Action::DropHiddenValues(_)
            | Action::Repair(_)
            | Action::RecordHints(_)
            | Action::Delivered(_)
            | Action::Expire { .. }
            | Action::Discard
            | Action::Bulk(..) => ReplicaReply::Stored(Err(error)),
        }
    }
}

impl Action {
    /// The action for a put from another node.
    pub fn of_put(record: Bytes, reason: PutReason) -> Self {
        match reason {
            PutReason::Write => Self::Merge(record),
            PutReason::Repair => Self::Repair(record),
            PutReason::WriteBack => Self::WriteBack(record),
        }
    }
}

/// A put or delete, as sent to its coordinator's replica.
#[derive(Clone, Debug)]
pub struct ClientWrite {
    pub request: RequestId,
    /// True if the client or a forwarding node may have sent the write before.
    pub repeated: bool,
    pub context: Context,
    /// The value; `None` for a delete.
    pub value: Option<(Bytes, Option<Box<Attributes>>)>,
    /// The most siblings that the write may leave.
    pub siblings_max: u32,
    /// The verified time, by which values have expired; [`WallTime::UNKNOWN`] if the node has none.
    pub time: WallTime,
    /// The client's stamp, for last-writer-wins.
    pub issued: Option<Issued>,
    /// The wall clock time, which stamps the write if the client has sent no stamp.
    pub now: WallTime,
    /// `None` for a plain write that never expires, while there is space.
    pub terms: Option<Box<Terms>>,
}

/// The expiry, condition and typed operation of a write.
#[derive(Clone, Debug, Default)]
pub struct Terms {
    /// The cluster time, by which versions count as expired.
    pub now: WallTime,
    /// The expiry in milliseconds since 1970; zero for none.
    pub expires_ms: u64,
    pub condition: Option<Condition>,
    pub update: Option<Update>,
    /// The distinct elements of an add.
    pub elements: Vec<Bytes>,
    /// The changes of a map's distinct fields.
    pub fields: Vec<(String, FieldChange)>,
    pub value_type: ValueType,
    /// The result of the read that precedes a conditional write, an add, an increment or the update of a map.
    pub found: Record,
    /// Set if a disk or quota is full: the write is then refused if it needs space.
    pub out_of_space: Option<OutOfSpace>,
    /// Set for a conditional write whose key a majority has promised.
    pub promised: Option<Promised>,
}

/// The attempt of a conditional write that holds the promises.
#[derive(Clone, Copy, Debug)]
pub struct Promised {
    pub attempt: AttemptOfWrite,
    /// Whether an owner has said that an earlier attempt may have written.
    pub is_retry: bool,
}

/// An operation on a set, a counter or a map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Update {
    Add,
    Increment(i64),
    /// Merges the encoded increments that are the write's value.
    MergeIncrements,
    /// Removes the fields of a map that the write's context covers, and changes other fields.
    Fields,
}

/// What a write tells its client besides the context.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteResult {
    /// The values or elements that a delete has removed, or the elements of an add that the set had already.
    pub found: u32,
    /// The total after an increment.
    pub total: Option<i64>,
}

impl ClientWrite {
    pub fn condition(&self) -> Option<&Condition> {
        self.terms.as_ref()?.condition.as_ref()
    }

    pub fn promised(&self) -> Option<Promised> {
        self.terms.as_ref()?.promised
    }

    pub fn is_update(&self) -> bool {
        self.terms
            .as_ref()
            .is_some_and(|terms| matches!(terms.update, Some(Update::Add | Update::Increment(_) | Update::Fields)))
    }

    /// The bytes of the value, the elements or the values of fields.
    pub fn values_len(&self) -> usize {
        let mut len = self.value.iter().map(|(value, _)| value).chain(self.elements()).map(Bytes::len).sum();
        for (_, change) in self.terms.iter().flat_map(|terms| &terms.fields) {
            if let FieldChange::Set(value, content_type) = change {
                len += value.len() + content_type.len();
            }
        }
        len
    }

    /// The elements of an add.
    pub fn elements(&self) -> &[Bytes] {
        self.terms.as_ref().map_or(&[], |terms| &terms.elements)
    }

    /// Whether the write is a delete in a bucket of this type.
    pub fn deletes_from(&self, value_type: ValueType) -> bool {
        self.value.is_none() && self.terms.as_ref().is_some_and(|terms| terms.value_type == value_type)
    }

    /// Whether the read before a remove from a set or a map has found an earlier attempt of that remove.
    pub fn is_known_remove(&self) -> bool {
        match self.terms.as_ref().map(|terms| terms.value_type) {
            Some(ValueType::Set) => self.value.is_none() && self.context.dedup_ids.contains(self.request),
            Some(ValueType::Map) => map::has_observed_request(&self.context, self.request),
            _ => false,
        }
    }

    /// Whether the write deletes only the values that its context covers.
    pub fn deletes_what_it_saw(&self) -> bool {
        self.value.is_none() && !self.context.is_empty()
    }
}

/// An effect that the replica's caller executes.
#[derive(Clone, Debug)]
pub enum Effect<A> {
    /// Commit a batch.
    Submit(Submission),
    /// Read a record from disk.
    Load {
        /// The id of the load; the store returns the id with the record.
        ticket: Ticket,
        key: StoredKey,
    },
    /// A record was found corrupt, and writes in flight may have counted the record towards their quorum. Tell this
    /// shard's coordinator before passing on any replies.
    Lost(StoredKey),
    Reply {
        requester: A,
        operation: OperationId,
        reply: ReplicaReply,
    },
}

/// Replies of a replica. A write gets two replies: `Prepared`, then `Stored`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaReply {
    /// The write has its dot; the record may be sent to the other owners.
    Prepared(Box<Prepared>),
    /// The client's write is refused; nothing was changed.
    Refused(Box<RequestError>),
    /// The outcome of storing a record; `Ok` once the record is as durable as requested.
    Stored(Result<(), ReplicaError>),
    Got(RecordReply),
    /// The record, and the sum of its Merkle leaf at the time of the read.
    GotWithLeaf(Bytes, LeafSum),
    /// A last-writer-wins write or record has lost to a stored version with this stamp. `Stored` follows.
    Outranked(Stamp),
    /// Whether the replica has processed all dots of [`Action::HasProcessed`].
    Processed(bool),
    Acceptor(AcceptorReply),
    Proposed(Box<Proposed>),
}

impl RecordReply {
    /// The reply to [`Action::ReadWithLeaf`].
    pub(super) fn with_leaf(self, leaf: Option<LeafSum>) -> ReplicaReply {
        match (self, leaf) {
            (Self::Record(record), Some(leaf)) => ReplicaReply::GotWithLeaf(record, leaf),
            (reply, _) => ReplicaReply::Got(reply),
        }
    }
}

impl ReplicaReply {
    /// The reply that replaces this reply if the store has failed.
    pub(super) fn failed(&self, error: ReplicaError) -> Self {
        match self {
            Self::Got(_) | Self::GotWithLeaf(..) => Self::Got(RecordReply::Failed(error)),
            Self::Processed(_) => Self::Processed(false),
            Self::Acceptor(_) | Self::Proposed(_) => Self::Acceptor(AcceptorReply::Failed(error)),
            Self::Prepared(_) | Self::Outranked(_) | Self::Refused(_) | Self::Stored(_) => Self::Stored(Err(error)),
        }
    }
}

/// A write that is queued locally.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prepared {
    /// The whole encoded record.
    pub record: Bytes,
    /// The dot of the write. `None` for a retry of a write that was overwritten since, if only the write's request id
    /// is still known.
    pub dot: Option<Dot>,
    /// The client's context after the write.
    pub context: Context,
    pub result: WriteResult,
    /// True if an earlier attempt of the same request minted the dot.
    pub repeated: bool,
}
