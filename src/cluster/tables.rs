//! DynamoDB tables in the cluster metadata: changes of their schemas, and the buckets that come and go with them.

use std::collections::BTreeSet;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::bucket::Bucket;
use crate::key::BucketId;
use crate::layout::Metadata;
use crate::message::client::{BucketEdit, RequestError};
use crate::message::encode_stored;
use crate::table::{Index, TableSchema, revision_of_index};
use crate::table_buckets::TABLES_BUCKET;

/// The most bytes of all policies, which a restore sends in one frame.
const POLICIES_LEN_MAX: usize = 8 * 1024 * 1024;

/// Refuses an edit that a table's protection forbids, or that would break the tables that a bucket serves.
pub(super) fn check_edit_for_tables(bucket: &Bucket, change: &BucketEdit) -> Result<(), RequestError> {
    let name = &bucket.name;
    let empties = matches!(change, BucketEdit::Truncate | BucketEdit::Delete);
    if empties && bucket.table.as_ref().is_some_and(|schema| schema.is_protected) {
        return Err(bad(format!("the table {name} has deletion protection: first disable that with UpdateTable")));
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
        // A revision alone may take a few more bytes, and the end of a backfill must not be refused.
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

    /// Adds and deletes the buckets that serve a table, which has just been created, changed or deleted.
    pub(super) fn follow_table(&mut self, before: Option<&Bucket>, after: Option<&Bucket>) {
        let needed = after.and_then(indexes_of);
        if let Some(former) = before.and_then(indexes_of)
            && needed.as_ref().is_none_or(|needed| needed.name != former.name)
        {
            self.delete_bucket(&former.name);
        }
        if let Some(table) = after
            && table.table.is_some()
        {
            for bucket in needed.into_iter().chain([Bucket::of_all_tables()]) {
                self.provide_for(table, bucket);
            }
        } else if self.buckets.iter().all(|bucket| bucket.table.is_none()) {
            self.delete_bucket(TABLES_BUCKET);
        }
    }

    /// After a restore, backfills all global indexes, deletes the indexes without a table, and turns each time to live off.
    pub(super) fn follow_restored_tables(&mut self) {
        let mut unused = BTreeSet::new();
        for bucket in self.buckets.iter().filter(|bucket| bucket.holds_indexes()) {
            unused.insert(bucket.name.clone());
        }
        let lacks_shared = self.buckets.iter().all(|bucket| bucket.name != TABLES_BUCKET);
        for position in 0..self.buckets.len() {
            let bucket = &mut self.buckets[position];
            let lacks_indexes = indexes_of(bucket).is_some_and(|indexes| !unused.remove(&indexes.name));
            if let Some(schema) = &mut bucket.table {
                Arc::make_mut(schema).prepare_restored();
            }
            if lacks_indexes || lacks_shared && bucket.table.is_some() {
                let table = bucket.clone();
                self.follow_table(None, Some(&table));
            }
        }
        for name in unused {
            self.delete_bucket(&name);
        }
    }

    /// Adds a bucket unless its name exists. Its id derives from the random id of the table.
    fn provide_for(&mut self, table: &Bucket, bucket: Bucket) {
        if self.buckets.iter().any(|known| known.name == bucket.name) {
            return;
        }
        for seed in u64::from(table.id.0) << 32 | u64::from(self.revision).. {
            let random = xxh3_64_with_seed(bucket.name.as_bytes(), seed) as u32;
            let id = BucketId::drawn(random, (bucket.ordered, bucket.partitioned), table.id.0);
            if id != table.id && !self.deleted.contains(&id) && self.buckets.iter().all(|known| known.id != id) {
                return self.buckets.push(Bucket { id, ..bucket });
            }
        }
    }

    fn delete_bucket(&mut self, name: &str) {
        if let Some(position) = self.buckets.iter().position(|bucket| bucket.name == name) {
            let id = self.buckets.remove(position).id;
            self.note_deleted(id);
        }
    }
}

fn indexes_of(bucket: &Bucket) -> Option<Bucket> {
    bucket.table.as_ref()?.has_global_indexes().then(|| Bucket::of_indexes(bucket))
}

fn bad(cause: String) -> RequestError {
    RequestError::BadBucket { cause }
}
