//! What a write may do to a register that is an item of a DynamoDB table.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::bucket::Bucket;
use crate::consensus::register::{Change, Port, PortWrite, WriteUse};
use crate::coordination::client_write::check_value;
use crate::message::client::{Expiry, RequestError};
use crate::ring::Target;
use crate::time::WallTime;
use crate::version::RequestId;

/// The time within which an SDK's retry is recognized: `repair.max_write_age_ms`, after which tombstone GC may purge
/// the dedup entries of a deleted item.
pub fn retry_window_ms(attempt_age_max: Duration) -> u64 {
    3 * attempt_age_max.as_millis() as u64
}

/// The table of one request.
pub(super) struct Table<'a> {
    pub(super) port: Port,
    pub(super) target: &'a Target,
    pub(super) now: WallTime,
    pub(super) retry_window_ms: u64,
}

impl Table<'_> {
    /// Marks a write as an SDK's retry, whose first attempt may be as old as the retry window.
    pub(super) fn retry(&self) -> WriteUse {
        WriteUse::Retry(WallTime(self.now.0.saturating_sub(self.retry_window_ms)))
    }

    pub(super) fn write(&self, body: Bytes, usage: WriteUse, request: RequestId) -> Result<Change, RequestError> {
        check_value(&body, &self.target.bucket)?;
        let write = PortWrite { port: self.port.clone(), key: self.target.key.clone(), body, usage, request };
        Ok(Change::Port(Arc::new(write)))
    }

    /// Validates a write from another protocol, such as an import or a restore: refuses invalid items and increments,
    /// and sets the expiry of `change` from the item.
    pub(super) fn admit(&self, change: &mut Change) -> Result<(), RequestError> {
        let Port { bucket, rules } = &self.port;
        let refused = |cause| RequestError::NotAnItem { name: self.target.bucket.name.clone(), cause };
        match change {
            Change::Store { value, expiry, .. } => {
                rules.check_value(bucket, &self.target.key, value).map_err(refused)?;
                *expiry = rules.expiry(bucket, value, self.now).map_or(Expiry::Never, Expiry::At);
                Ok(())
            }
            Change::Increment { .. } => Err(needs_update_item(bucket)),
            Change::Nothing | Change::Delete | Change::Transaction(_) | Change::Port(_) => Ok(()),
        }
    }
}

pub(super) fn not_a_table(bucket: &Bucket) -> RequestError {
    RequestError::NotAnItem { name: bucket.name.clone(), cause: "the bucket is no table".to_owned() }
}

pub(super) fn needs_update_item(table: &Bucket) -> RequestError {
    RequestError::NotAnItem { name: table.name.clone(), cause: "change items with UpdateItem".to_owned() }
}
