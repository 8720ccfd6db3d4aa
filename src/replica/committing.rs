//! A batch of the write pipeline that is not committed yet.

use bytes::Bytes;

use super::ReplicaReply;
use crate::gc::ClockChange;
use crate::node::OperationId;
use crate::store::StoredKey;

/// Replies and notices that are due when a batch is committed.
#[derive(Debug)]
pub(super) struct Committing<A> {
    pub(super) keys: Vec<StoredKey>,
    pub(super) clocks: ClockChange,
    pub(super) is_synced: bool,
    pub(super) bytes: usize,
    pub(super) replies: Vec<(A, OperationId, ReplicaReply)>,
    /// Records for observers. The overlay can't provide these records, because the overlay drops a record when its key
    /// is written again.
    pub(super) observed: Vec<(StoredKey, Bytes)>,
}

impl<A> Default for Committing<A> {
    fn default() -> Self {
        Self {
            keys: Vec::new(),
            clocks: ClockChange::default(),
            is_synced: false,
            bytes: 0,
            replies: Vec::new(),
            observed: Vec::new(),
        }
    }
}

impl<A> Committing<A> {
    /// Adds a record for observers, or replaces an older record of the same key.
    pub(super) fn observe(&mut self, key: &StoredKey, record: &Bytes, replaces: bool) {
        let mut observed = self.observed.iter_mut().rev();
        match observed.find(|(known, _)| replaces && known == key) {
            Some((_, older)) => *older = record.clone(),
            None => self.observed.push((key.clone(), record.clone())),
        }
    }
}
