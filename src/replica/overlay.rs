//! Overlay: the newest record of every key whose batch is not yet committed.

use bytes::Bytes;

use crate::store::{StoredKey, Ticket};
use crate::util::UnorderedMap;

/// A record that is not committed, with the ticket of its batch.
#[derive(Clone, Debug)]
pub(super) struct Unwritten {
    /// `None` if the batch removes the record.
    pub(super) record: Option<Bytes>,
    pub(super) ticket: Ticket,
}

#[derive(Debug)]
pub(super) struct Overlay {
    records: UnorderedMap<StoredKey, Unwritten>,
}

impl Overlay {
    pub(super) fn seeded(seed: u64) -> Self {
        let records = UnorderedMap::seeded(seed);
        Self { records }
    }

    pub(super) fn get(&self, key: &StoredKey) -> Option<&Unwritten> {
        self.records.get(key)
    }

    /// Adds a key's newest record. Returns the ticket of the uncommitted record that the new record replaces.
    pub(super) fn insert(&mut self, key: StoredKey, record: Option<Bytes>, ticket: Ticket) -> Option<Ticket> {
        let older = self.records.insert(key, Unwritten { record, ticket });
        older.map(|older| older.ticket)
    }

    /// Removes the record of a committed batch, unless a newer record has replaced it.
    pub(super) fn written(&mut self, key: &StoredKey, ticket: Ticket) {
        if let Some(newer) = self.records.remove(key).filter(|newest| newest.ticket != ticket) {
            self.records.insert(key.clone(), newer);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.records.len()
    }

    pub(super) fn clear(&mut self) {
        self.records.clear();
    }
}
