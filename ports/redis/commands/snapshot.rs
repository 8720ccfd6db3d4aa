//! The keys that a Redis transaction has read, its key locks, and the items of its commit.

use std::collections::BTreeSet;

use bytes::Bytes;
use cartwheel::limits::TRANSACTION_BYTES_MAX;
use cartwheel::message::client::{ItemAction, Sibling, Transact, TransactItem};
use cartwheel::time::Moment;
use cartwheel::version::RequestId;

use crate::{Keys, NotCommitted};

/// The name, the value and the version of a key.
pub type KeyState = (Bytes, Option<Sibling>, u64);

#[derive(Default)]
pub(crate) struct Snapshot {
    pub keys: Vec<KeyState>,
    pub locks: Option<Locks>,
}

pub(crate) struct Locks {
    /// The request id that the commit must have.
    pub request: RequestId,
    pub keys: Vec<Bytes>,
    pub until: Moment,
}

impl Snapshot {
    pub fn is_locked(&self, now: Moment) -> bool {
        self.locks.as_ref().is_some_and(|locks| now < locks.until)
    }

    pub fn bytes(&self) -> usize {
        self.keys.iter().flat_map(|(_, value, _)| value).map(|sibling| sibling.value.len()).sum()
    }

    /// Keeps only the values of the wanted keys that are locked, and returns the other wanted keys. A snapshot read of
    /// busy keys takes intents, which would wait for the transaction's own locks.
    pub fn keep_locked(&mut self, mut wanted: Vec<Bytes>) -> Vec<Bytes> {
        let locked = BTreeSet::from_iter(self.locks.iter().flat_map(|locks| &locks.keys));
        let kept = BTreeSet::from_iter(wanted.iter().filter(|key| locked.contains(key)));
        self.keys.retain(|(key, ..)| kept.contains(key));
        let known = BTreeSet::from_iter(self.keys.iter().map(|(key, ..)| key));
        wanted.retain(|key| !known.contains(key));
        wanted
    }

    /// The items that store the changes of a complete run, and end all locks.
    pub fn items_of(&self, keys: Keys, bucket: &str, keys_max: usize) -> Result<Vec<TransactItem>, NotCommitted> {
        let mut items = keys.into_items(bucket);
        let used = BTreeSet::from_iter(items.iter().map(|item| item.key.clone()));
        // The last run may not have used a locked key.
        for key in self.locks.iter().flat_map(|locks| &locks.keys) {
            if items.len() < keys_max && !used.contains(key) {
                items.push(unlocking(key.clone(), bucket));
            }
        }
        let bytes: usize = items.iter().map(TransactItem::bytes).sum();
        if bytes > TRANSACTION_BYTES_MAX { Err(too_many_bytes(bytes as u64)) } else { Ok(items) }
    }

    /// Forgets the locks, and returns the transaction that releases them; `None` without locks.
    pub fn unlock(&mut self, bucket: &str) -> Option<Transact> {
        let Locks { request, keys, .. } = self.locks.take()?;
        Some(Transact { items: keys.into_iter().map(|key| unlocking(key, bucket)).collect(), request })
    }
}

fn unlocking(key: Bytes, bucket: &str) -> TransactItem {
    TransactItem { bucket: bucket.to_owned(), key, condition: None, action: ItemAction::Check, expiry: None }
}

pub(crate) fn too_many_bytes(bytes: u64) -> NotCommitted {
    NotCommitted::TooLarge(format!("{bytes} bytes are over the limit of {TRANSACTION_BYTES_MAX} for a transaction"))
}
