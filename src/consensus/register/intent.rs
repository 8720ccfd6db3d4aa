//! An intent: the next value of a key, which counts only if its transaction commits (TRANSACTIONS.md, "Rules").

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::consensus::messages::transaction::{
    AttemptId, Decision, IntentOwner, KeyAddress, StepReply, TransactionRecord,
};
use crate::message::client::{ItemResult, Sibling};
use crate::message::{decode_value, encode};
use crate::version::Record;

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
    /// A key lock, which is never committed.
    Undecided,
}

/// The write of a transaction that a backup has copied before its Resolve.
#[derive(Clone, Debug)]
pub struct UnresolvedWrite(Intent);

impl UnresolvedWrite {
    /// `None` unless the record has an intent that changes its value.
    pub fn of(record: &Record) -> Option<Self> {
        let intent = Intent::decode(&record.unresolved()?.intent)?;
        matches!(intent.write, IntendedWrite::Store(_) | IntendedWrite::Delete).then_some(Self(intent))
    }

    pub fn transaction_record(&self) -> &KeyAddress {
        &self.0.owner.record
    }

    /// Whether a transaction record proves that this write of `key` has committed (TRANSACTIONS.md, rule 5).
    pub fn is_committed_by(&self, record: &TransactionRecord, key: &KeyAddress) -> bool {
        let Some(Decision::Committed { results, intents, .. }) = &record.decision else {
            return false;
        };
        // A finished record names no intents, but has the version of each stored value, and zero for a delete.
        let version = if self.0.write == IntendedWrite::Delete { 0 } else { self.0.version };
        let is_named = intents.iter().any(|(named, version)| named == key && *version == self.0.version)
            || intents.is_empty() && results.iter().any(|result| result.version == version);
        self.0.is_of(record.attempt) && is_named
    }

    /// `None` for a delete.
    pub fn into_value(self) -> Option<Sibling> {
        match self.0.write {
            IntendedWrite::Store(value) => Some(value),
            _ => None,
        }
    }
}

impl Intent {
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        decode_value(bytes).ok()
    }

    pub(super) fn encode(&self) -> Bytes {
        encode(self)
    }

    pub(super) fn is_of(&self, attempt: AttemptId) -> bool {
        self.owner.attempt == attempt
    }

    pub(super) fn is_key_lock(&self) -> bool {
        self.write == IntendedWrite::Undecided
    }

    /// Whether this is a key lock for the request of `owner`.
    pub(super) fn is_locked_for(&self, owner: &IntentOwner) -> bool {
        self.is_key_lock() && self.owner.record == owner.record
    }

    /// The reply to the prepare, on a key whose committed value has the version `current`.
    pub(super) fn prepared(&self, current: u64, value: Option<Sibling>) -> StepReply {
        let version = match self.write {
            IntendedWrite::Keep | IntendedWrite::Undecided => current,
            IntendedWrite::Store(_) => self.version,
            IntendedWrite::Delete => 0,
        };
        let result = ItemResult { version, total: self.total };
        StepReply::Prepared { intent: self.version, result, value, timestamp_ms: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::BucketId;
    use crate::node::NodeId;

    #[test]
    fn a_write_in_a_backup_counts_if_its_attempt_has_committed_its_version() {
        let key = KeyAddress { bucket: BucketId(1), key: "key".into() };
        let attempt = |number| AttemptId { coordinator: NodeId(1), number };
        let is_committed = |write: IntendedWrite, number, intent: Option<u64>, result| {
            let owner = IntentOwner { attempt: attempt(1), record: key.clone() };
            let write = UnresolvedWrite(Intent { owner, version: 7, write, total: None });
            let intents = Vec::from_iter(intent.map(|version| (key.clone(), version)));
            let decision = Decision::Committed {
                results: vec![ItemResult { version: result, total: None }],
                intents,
                timestamp_ms: None,
            };
            let record = TransactionRecord { attempt: attempt(number), digest: 0, decision: Some(decision) };
            write.is_committed_by(&record, &key)
        };
        let put = IntendedWrite::Store(Sibling { value: "value".into(), attributes: None, expires_ms: None });
        for (write, result) in [(put.clone(), 7), (IntendedWrite::Delete, 0)] {
            assert!(is_committed(write.clone(), 1, Some(7), result));
            assert!(is_committed(write.clone(), 1, None, result));
            assert!(!is_committed(write.clone(), 2, Some(7), result));
            assert!(!is_committed(write, 1, Some(6), result));
        }
        assert!(!is_committed(put, 1, None, 6));
    }
}
