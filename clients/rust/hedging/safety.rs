//! Which requests may be hedged, and which reply to a hedged write counts (PROTOCOL.md, "Retries").

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cartwheel_wire::message::client::{
    Delete, DeleteBatch, Get, GetBatch, List, ListItems, Operation, Put, PutBatch, RequestError, Scan, Watch,
};
use cartwheel_wire::message::{Kind, Message, decode};

use super::policy::Class;
use crate::attempt::{AttemptError, Failure};

/// The longest request that is hedged, in bytes. A longer request is slow because of its size.
const HEDGED_LEN_MAX: usize = 64 * 1024;

/// Bounds the memory of a client that uses ever new buckets.
const BUCKETS_MAX: usize = 4096;

/// The class of a request of `len` bytes; `None` for the messages of operators and extensions, which are never hedged.
pub(crate) fn class_of(kind: Kind, len: usize) -> Option<Class> {
    match kind {
        Get::KIND | Put::KIND | Delete::KIND if len > HEDGED_LEN_MAX => Some(Class::Bulk),
        Get::KIND => Some(Class::Get),
        Put::KIND | Delete::KIND => Some(Class::Write),
        Watch::KIND => Some(Class::Watch),
        GetBatch::KIND | PutBatch::KIND | DeleteBatch::KIND | List::KIND | ListItems::KIND | Scan::KIND => {
            Some(Class::Bulk)
        }
        _ => None,
    }
}

/// Whether two nodes may coordinate a request at the same time. Only late requests pay for the decoding.
pub(super) fn may_hedge(kind: Kind, body: &[u8], linearizable: &LinearizableBuckets) -> bool {
    match kind {
        Watch::KIND => true,
        _ if body.len() > HEDGED_LEN_MAX => false,
        Get::KIND | GetBatch::KIND | List::KIND | ListItems::KIND | Scan::KIND => true,
        Put::KIND => decode::<Put>(kind, body).is_ok_and(|put| {
            // A register may not have kept the replies to Redis commands.
            let is_command = matches!(put.operation, Operation::Commands { .. });
            put.issued.is_some() && !is_command && (put.operation.is_idempotent() || linearizable.contains(&put.bucket))
        }),
        Delete::KIND => decode::<Delete>(kind, body).is_ok_and(|delete| {
            delete.issued.is_some() && (delete.condition.is_none() || linearizable.contains(&delete.bucket))
        }),
        _ => false,
    }
}

/// Whether a failed hedge has neither written nor decided anything, so that the first attempt's outcome counts.
pub(crate) fn has_had_no_effect(hedge: &Failure) -> bool {
    match &hedge.cause {
        AttemptError::Refused(RequestError::RetryTooLate | RequestError::IncrementInDoubt) => true,
        AttemptError::Refused(refusal) if refusal.is_definite() => false,
        _ => !hedge.sent,
    }
}

/// The buckets whose last reply to an increment or a conditional write had a version.
#[derive(Debug, Default)]
pub(crate) struct LinearizableBuckets(Mutex<BTreeSet<Arc<str>>>);

impl LinearizableBuckets {
    pub(crate) fn observe(&self, bucket: &Arc<str>, version: Option<u64>) {
        let mut names = self.names();
        if names.len() >= BUCKETS_MAX {
            names.clear();
        }
        if version.is_some() {
            names.insert(Arc::clone(bucket));
        } else {
            names.remove(&**bucket);
        }
    }

    fn contains(&self, bucket: &str) -> bool {
        self.names().contains(bucket)
    }

    fn names(&self) -> MutexGuard<'_, BTreeSet<Arc<str>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
