//! What an operation on a register has done.

use bytes::Bytes;

use super::item_reply::ItemReply;
use super::outbox::Outbox;
use crate::consensus::messages::transaction::{IntentOwner, StepReply};
use crate::message::client::Sibling;

/// The result of an operation, small enough for a dedup entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The value was changed. The number is the total of an increment.
    Changed(i64),
    /// A get, or the delete of a missing key.
    Unchanged,
    ConditionFailed,
    /// An increment of this total would pass its bound, or the range of 64 bits.
    OutOfRange(i64),
    NotAnInteger,
    /// The reply to one Redis command, which has changed the value or not.
    Integer(i64),
    Ok,
    Nil,
    /// Redis commands have other replies, or the operation is a step of a transaction.
    Replies,
    /// The key has an intent. The operation has had no effect.
    Blocked,
}

/// What an operation tells its client beside its verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Payload {
    Commands {
        /// The encoded replies to Redis commands.
        replies: Bytes,
        /// The size of a collection that is near its limit.
        len_near_limit: Option<usize>,
    },
    Item(ItemReply),
    Step(StepReply),
    /// The outbox that a get has found.
    Outbox(Outbox),
    /// The owner of the intent for which the operation has to wait.
    Blocked(IntentOwner),
}

/// The result of a change that was applied to a value.
#[derive(Debug)]
pub struct Applied {
    pub verdict: Verdict,
    pub has_changed: bool,
    /// Whether the change stores a value whatever the key holds, as a session does, and so starts no lease.
    pub is_blind: bool,
    pub payload: Option<Box<Payload>>,
}

impl Applied {
    pub fn of(verdict: Verdict) -> Self {
        Self { verdict, has_changed: matches!(verdict, Verdict::Changed(_)), is_blind: false, payload: None }
    }
}

/// What the client of an operation is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub verdict: Verdict,
    /// The version that the operation has written, or else has found.
    pub version: u64,
    /// The value that a get or a failed condition has found, if the register still has that version.
    pub value: Option<Sibling>,
    /// `None` also for a retry whose replies were not kept.
    pub payload: Option<Box<Payload>>,
}

impl Outcome {
    pub(super) fn blocked(owner: &IntentOwner) -> Self {
        Self {
            verdict: Verdict::Blocked,
            version: 0,
            value: None,
            payload: Some(Payload::Blocked(owner.clone()).into()),
        }
    }

    /// The owner of the intent for which the operation has to wait.
    pub fn blocked_by(&self) -> Option<&IntentOwner> {
        match self.payload.as_deref() {
            Some(Payload::Blocked(owner)) => Some(owner),
            _ => None,
        }
    }
}
