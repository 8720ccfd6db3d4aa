//! DynamoDB tables in the cluster metadata: changes of their schemas.

use std::sync::Arc;

use crate::bucket::Bucket;
use crate::layout::Metadata;
use crate::message::client::{BucketEdit, RequestError};
use crate::message::encode_stored;
use crate::table::{Index, TableSchema, revision_of_index};

/// The most bytes of all policies, which a restore sends in one frame.
const POLICIES_LEN_MAX: usize = 8 * 1024 * 1024;

/// Refuses an edit that a table's protection forbids, or that would break the tables that a bucket serves.
pub(super) fn check_edit_for_tables(bucket: &Bucket, change: &BucketEdit) -> Result<(), RequestError> {
    let name = &bucket.name;
    let empties = matches!(change, BucketEdit::Truncate | BucketEdit::Delete);
    if empties && bucket.table.as_ref().is_some_and(|schema| schema.is_protected) {
        return Err(bad(format!("the table {name} has deletion protection: first disable that with UpdateTable")));
    }
    if bucket.table.is_none() && matches!(change, BucketEdit::Update(update) if update.ttl_delay_ms.is_some()) {
        return Err(bad(format!("{name} is no DynamoDB table, so its time to live has no delay")));
    }
    if bucket.serves_tables() && *change != BucketEdit::RaiseVersions {
        return Err(bad(format!("the nodes keep {name} for DynamoDB tables: change or delete the tables instead")));
    }
    Ok(())
}

/// The policy of a table with the next revision of its schema.
pub(super) fn with_next_schema(bucket: &Bucket, next: Arc<TableSchema>) -> Result<Bucket, RequestError> {
    let Some(schema) = &bucket.table else {
        return Err(bad(format!("{} is no DynamoDB table", bucket.name)));
    };
    if schema.revision.checked_add(1) != Some(next.revision) {
        return Err(RequestError::condition_failed(true));
    }
    let is_valid = |index: &Index| match schema.indexes.iter().find(|known| known.number == index.number) {
        Some(known) => known.key == index.key && known.is_global == index.is_global,
        None => index.is_global && index.is_backfilling && revision_of_index(index.number) == next.revision,
    };
    if next.key != schema.key || !next.indexes.iter().all(is_valid) {
        return Err(bad("the keys of a table and its indexes never change, and a new index needs a backfill".into()));
    }
    Ok(bucket.clone().with_schema(next))
}

impl Metadata {
    /// Refuses a new table, or a longer schema, if the policies would exceed their limit.
    pub(super) fn check_room_for_schema(&self, before: Option<&Bucket>, after: &Bucket) -> Result<(), RequestError> {
        let len_of = |bucket: &Bucket| bucket.table.as_ref().map_or(0, |schema| encode_stored(schema).len());
        let growth = len_of(after).saturating_sub(before.map_or(0, len_of));
        // Ignore a growth of a few bytes, as from a higher revision number: the end of a backfill must not be refused.
        if growth > 4 {
            let len = encode_stored(&self.buckets).len() + growth;
            if len > POLICIES_LEN_MAX {
                return Err(bad(format!(
                    "all schemas would have {len} bytes, over the limit of {POLICIES_LEN_MAX}: delete tables or indexes"
                )));
            }
        }
        Ok(())
    }

    /// After a restore, backfills all global indexes, and turns each time to live off.
    pub(super) fn prepare_restored_tables(&mut self) {
        for position in 0..self.buckets.len() {
            if let Some(schema) = &mut self.buckets[position].table {
                Arc::make_mut(schema).prepare_restored();
            }
        }
    }
}

fn bad(cause: String) -> RequestError {
    RequestError::BadBucket { cause }
}
