//! What a write may do to a register that is an item of a DynamoDB table.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::bucket::Bucket;
use crate::coordination::client_write::check_value;
use crate::message::client::{Expiry, RequestError};
use crate::register::{Change, ItemChange, ItemRules, ItemUse, TableRules};
use crate::ring::Target;
use crate::time::WallTime;

/// The time within which an SDK's retry is recognized: `repair.max_write_age_ms`, after which tombstone GC may purge
/// the dedup entries of a deleted item.
pub(super) fn retry_window_ms(attempt_age_max: Duration) -> u64 {
    3 * attempt_age_max.as_millis() as u64
}

/// `None` if the bucket is no table, or the node has no rules for items.
pub(super) fn rules_of(bucket: &Bucket, items: Option<&Arc<dyn ItemRules>>) -> Option<TableRules> {
    Some(TableRules { schema: Arc::clone(bucket.table.as_ref()?), items: Arc::clone(items?) })
}

/// The table of one request.
pub(super) struct Table<'a> {
    pub(super) rules: TableRules,
    pub(super) target: &'a Target,
    pub(super) now: WallTime,
    pub(super) retry_window_ms: u64,
}

impl Table<'_> {
    pub(super) fn retry(&self) -> ItemUse {
        ItemUse::Retry(WallTime(self.now.0.saturating_sub(self.retry_window_ms)))
    }

    pub(super) fn write(&self, write: Bytes, usage: ItemUse) -> Result<Change, RequestError> {
        check_value(&write, &self.target.bucket)?;
        let change = ItemChange { table: self.rules.clone(), key: self.target.key.clone(), write, usage };
        Ok(Change::Item(Arc::new(change)))
    }

    /// Lets other protocols store only valid items, as imports and restores do. The expiry is that of the item.
    pub(super) fn admit(&self, change: &mut Change) -> Result<(), RequestError> {
        let TableRules { schema, items } = &self.rules;
        let refused = |cause| RequestError::NotAnItem { name: self.target.bucket.name.clone(), cause };
        match change {
            Change::Store { value, expiry, .. } => {
                items.check(schema, &self.target.key, value).map_err(refused)?;
                *expiry = items.expiry(schema, value, self.now).map_or(Expiry::Never, Expiry::At);
                Ok(())
            }
            Change::Increment { .. } | Change::Commands(_) => Err(refused("change items with UpdateItem".to_owned())),
            Change::Nothing | Change::Delete | Change::Transaction(_) | Change::Item(_) => Ok(()),
        }
    }
}

pub(super) fn not_a_table(bucket: &Bucket) -> RequestError {
    RequestError::NotAnItem { name: bucket.name.clone(), cause: "the bucket is no table".to_owned() }
}
