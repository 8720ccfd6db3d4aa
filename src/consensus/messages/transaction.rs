//! The steps of a transaction, which travel inside puts, and the probe of its coordinator (TRANSACTIONS.md).
//!
//! Intents and transaction records are stored in these forms too, so no field may change its place.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::key::BucketId;
use crate::message::client::{Expiry, ItemAction, ItemCondition, ItemFailure, ItemResult, Sibling};
use crate::node::NodeId;

/// One attempt of a transaction to commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AttemptId {
    pub coordinator: NodeId,
    /// A fingerprint of the request in the high half, and a random number in the low half. At a coordinator of 1.1.0,
    /// all bits are random.
    pub number: u64,
}

impl AttemptId {
    /// The id of the same coordinator's next attempt.
    #[must_use]
    pub fn next(self) -> Self {
        Self { number: self.number >> 32 << 32 | u64::from((self.number as u32).wrapping_add(1)), ..self }
    }

    /// Whether both attempts are known to have the same request, and to have found the same buckets.
    pub fn has_fingerprint_of(self, other: Self) -> bool {
        self.number >> 32 == other.number >> 32
    }
}

/// A register. The bucket is named by its id, which a truncation changes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyAddress {
    pub bucket: BucketId,
    pub key: Bytes,
}

/// The attempt that an intent belongs to, and the transaction record that decides it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct IntentOwner {
    pub record: KeyAddress,
    pub attempt: AttemptId,
}

/// A step with the id of the bucket that it is for. Every step is idempotent, and so needs no dedup entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressedStep {
    pub bucket: BucketId,
    pub step: Step,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Checks the condition, and stores the key's next value as an intent.
    Prepare(Prepare),
    /// Removes the intent of an attempt. The intent is applied if it has the version that the commit names.
    Resolve {
        attempt: AttemptId,
        committed: Option<u64>,
        /// The timestamp of the commit.
        #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
        timestamp_ms: Option<u64>,
    },
    /// A step for the transaction record.
    Record(AttemptId, RecordStep),
    /// Waits until the key has no intent, and makes other writes wait until a prepare with the same transaction record.
    Reserve(IntentOwner),
    /// Like `Reserve`, but replies `Conflict` instead of waiting.
    TryReserve(IntentOwner),
    /// A drainer's step: removes the changes up to a ballot from the outbox of a history.
    Trim { history: u32, up_to: u64 },
    /// Gets the commit floor of the history of the key's bucket. The coordinator's node sends a get in its place.
    GetFloor,
}

impl Step {
    /// Whether the transaction is certain to have no effect if this step fails.
    pub fn precedes_the_decision(&self) -> bool {
        matches!(
            self,
            Self::Prepare(_)
                | Self::Reserve(_)
                | Self::TryReserve(_)
                | Self::Record(_, RecordStep::Begin { .. })
                | Self::GetFloor
        )
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepare {
    pub owner: IntentOwner,
    pub condition: Option<ItemCondition>,
    pub action: ItemAction,
    pub expiry: Option<Expiry>,
    pub on_conflict: OnConflict,
    pub returns_value: bool,
}

/// What a prepare or a key lock does if the key has the intent of another attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnConflict {
    Reply,
    Wait,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordStep {
    /// Makes an undecided record pending for this attempt, which aborts any other attempt. `digest` is a hash of the items.
    Begin { digest: u64 },
    /// Decides the transaction, if the record still has the version that `Begin` has returned.
    Decide { begun: u64, decision: Decision },
    /// Removes the record if it is pending for this attempt.
    Abort,
    /// Notes that all intents are resolved.
    Finish,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Decision {
    Committed {
        results: Vec<ItemResult>,
        /// The keys and the versions of their intents, until all are resolved.
        intents: Vec<(KeyAddress, u64)>,
        /// The time of the transaction's changes; `None` unless a key has a history.
        #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
        timestamp_ms: Option<u64>,
    },
    Failed {
        item: u32,
        failure: ItemFailure,
    },
}

/// The value of a register in a bucket of transaction records. An attempt that no record names is aborted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionRecord {
    pub attempt: AttemptId,
    pub digest: u64,
    /// `None` while the attempt is pending.
    pub decision: Option<Decision>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepReply {
    /// The key has the attempt's intent with this version. `value` is the key's value, if the prepare has asked for it.
    Prepared {
        intent: u64,
        result: ItemResult,
        value: Option<Sibling>,
        /// The least timestamp of the commit, if the key has a history.
        #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
        timestamp_ms: Option<u64>,
    },
    /// The key has the intent of another attempt.
    Conflict,
    Failed(ItemFailure),
    /// The key has no intent of the attempt.
    Resolved,
    /// The transaction record after the step, and its version.
    Record(Option<TransactionRecord>, u64),
    Reserved,
    /// The reply to the prepare of an item of a table, with its encoded `ItemReply`.
    OfItem(Box<Self>, Bytes),
    /// The timestamp above which a transaction has to commit; zero without a history.
    Floor(u64),
}

/// Asks a coordinator whether it is making progress with an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptProbe {
    pub number: u64,
}
