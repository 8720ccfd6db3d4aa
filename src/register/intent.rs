//! An intent: the next value of a key, which counts only if its transaction commits (TRANSACTIONS.md, "Rules").

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::message::client::{ItemResult, Sibling};
use crate::message::transaction::{AttemptId, IntentOwner, StepReply};
use crate::message::{Kind, decode, encode};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Intent {
    pub(super) owner: IntentOwner,
    /// The ballot of the prepare, which becomes the version of the new value.
    pub(super) version: u64,
    pub(super) write: IntendedWrite,
    /// The total of an increment.
    pub(super) total: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum IntendedWrite {
    Keep,
    Store(Sibling),
    Delete,
    /// The intent is a reservation, which no commit names.
    Undecided,
}

impl Intent {
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        decode(Kind(0), bytes).ok()
    }

    pub(super) fn encode(&self) -> Bytes {
        encode(self)
    }

    pub(super) fn is_of(&self, attempt: AttemptId) -> bool {
        self.owner.attempt == attempt
    }

    pub(super) fn is_reservation(&self) -> bool {
        self.write == IntendedWrite::Undecided
    }

    /// Whether this is a reservation for the request of `owner`.
    pub(super) fn is_reserved_for(&self, owner: &IntentOwner) -> bool {
        self.is_reservation() && self.owner.record == owner.record
    }

    /// The reply to the prepare, on a key whose committed value has the version `current`.
    pub(super) fn prepared(&self, current: u64, value: Option<Sibling>) -> StepReply {
        let version = match self.write {
            IntendedWrite::Keep | IntendedWrite::Undecided => current,
            IntendedWrite::Store(_) => self.version,
            IntendedWrite::Delete => 0,
        };
        StepReply::Prepared { intent: self.version, result: ItemResult { version, total: self.total }, value }
    }
}
