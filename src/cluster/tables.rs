//! DynamoDB tables in the cluster metadata: changes of their schemas.

use std::sync::Arc;

use crate::bucket::Bucket;
use crate::message::client::{BucketEdit, RequestError};
use crate::message::encode_stored;
use crate::message::hello::VERSION_OF_2_0;
use crate::ring::layout::Metadata;
use crate::table::{Index, TableSchema, revision_of_index};

/// The most bytes of all policies, which a restore sends in one frame.
const POLICIES_LEN_MAX: usize = 8 * 1024 * 1024;

/// Refuses an edit that a table's protection forbids, or that would break the tables that a bucket serves.
pub(super) fn check_edit_for_tables(bucket: &Bucket, change: &BucketEdit) -> Result<(), RequestError> {
    let name = &bucket.name;
    let empties = matches!(change, BucketEdit::Truncate | BucketEdit::Delete);
    if empties && bucket.table.as_ref().is_some_and(|schema| schema.is_protected) {
        return Err(bad(format!(
            "the table {name} has deletion protection: first run `aws dynamodb update-table --no-deletion-protection-enabled`"
        )));
    }
    if bucket.table.is_none() && matches!(change, BucketEdit::Update(update) if update.ttl_delay_ms.is_some()) {
        return Err(bad(format!("{name} is no DynamoDB table, so its time to live has no delay")));
    }
    if bucket.serves_tables() && *change != BucketEdit::RaiseVersions {
        return Err(bad(format!("the nodes keep {name} for DynamoDB tables: change or delete the tables instead")));
    }
    Ok(())
}

/// The policy of a table with the next revision of its schema, and with the history that this revision needs.
pub(super) fn with_next_schema(bucket: &Bucket, next: Arc<TableSchema>, active: u16) -> Result<Bucket, RequestError> {
    if !next.former_streams.is_empty() && active < VERSION_OF_2_0 {
        let feature = "the former streams of a table".to_owned();
        return Err(RequestError::VersionInactive { feature, required: VERSION_OF_2_0, active });
    }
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
    Ok(bucket.clone().with_schema(next).with_history_for_stream())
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

    /// After a restore, backfills all global indexes, turns each time to live off, and ends the streams.
    pub(super) fn prepare_restored_tables(&mut self) {
        for position in 0..self.buckets.len() {
            if let Some(schema) = &mut self.buckets[position].table {
                Arc::make_mut(schema).prepare_restored();
                self.buckets[position] = self.buckets[position].clone().with_history_for_stream();
            }
        }
    }
}

fn bad(cause: String) -> RequestError {
    RequestError::BadBucket { cause }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::client::BucketUpdate;
    use crate::table::{KeyAttribute, KeySchema, KeyType, STREAM_RETENTION_MS, StreamEnd, StreamView, TableStream};

    const DAY: u64 = STREAM_RETENTION_MS;

    fn stream() -> Option<TableStream> {
        Some(TableStream::new(StreamView::KeysOnly, 5, None))
    }

    fn table(stream: Option<TableStream>) -> Bucket {
        let schema = TableSchema {
            key: KeySchema { partition: KeyAttribute { name: "id".to_owned(), key_type: KeyType::String }, sort: None },
            indexes: Vec::new(),
            ttl: None,
            created_ms: 0,
            revision: 0,
            is_protected: false,
            settings: String::new(),
            ttl_delay_ms: 0,
            stream,
            is_history_for_stream: false,
            former_streams: Vec::new(),
        };
        Bucket::of_table("orders".to_owned(), schema)
    }

    fn revised(bucket: &Bucket, change: impl FnOnce(&mut TableSchema)) -> Bucket {
        let mut next = TableSchema::clone(bucket.table.as_ref().unwrap());
        next.revision += 1;
        change(&mut next);
        let revised = with_next_schema(bucket, Arc::new(next), VERSION_OF_2_0).unwrap();
        revised.check(3).unwrap();
        revised
    }

    fn updated(bucket: &Bucket, history_ms: u64) -> Bucket {
        BucketUpdate { history_ms: Some(history_ms), ..BucketUpdate::default() }.applied_to(bucket)
    }

    #[test]
    fn a_restore_drops_the_former_streams_that_release_1_2_refuses() {
        use crate::message::client::RestoreBegin;
        use crate::ring::layout::{Layout, LayoutMember};

        let former = TableStream::new(crate::table::StreamView::KeysOnly, 1, None);
        let bucket = revised(&table(None), |schema| schema.former_streams.push(former));
        let bucket = Bucket { id: crate::key::BucketId::drawn(7, (bucket.ordered, bucket.partitioned), 1), ..bucket };
        let member = LayoutMember { node: crate::node::NodeId(1), client: String::new(), bridge: String::new() };
        let ring = crate::ring::Ring::new(Arc::new(Layout::first(vec![member], 2)), []);
        let begin =
            RestoreBegin { backup: "one".into(), buckets: vec![bucket], users: Vec::new(), omitted: Vec::new() };
        let epoch = ring.with_restore(&begin, crate::version::Generation(0)).unwrap().unwrap();
        assert_eq!(epoch.metadata.buckets[0].table.as_ref().unwrap().former_streams, []);
    }

    #[test]
    fn a_history_that_only_a_stream_needs_begins_and_ends_with_the_stream() {
        for streamed in [table(stream()), revised(&table(None), |schema| schema.stream = stream())] {
            assert_eq!(streamed.history_ms, DAY);
            assert!(!revised(&streamed, TableSchema::prepare_restored).has_history());
        }
    }

    #[test]
    fn a_history_that_was_asked_for_outlasts_a_stream() {
        let before = revised(&updated(&table(None), 7 * DAY), |schema| schema.stream = stream());
        let short = revised(&updated(&table(None), DAY / 2), |schema| schema.stream = stream());
        for (streamed, history_ms) in [(before, 7 * DAY), (short, DAY), (updated(&table(stream()), DAY), DAY)] {
            let ended = revised(&streamed, |schema| schema.stream = None);
            assert_eq!((ended.history_ms, ended.history_number), (history_ms, streamed.history_number));
        }
    }

    #[test]
    fn the_end_of_recovery_leaves_only_what_a_stream_needs() {
        for (stream, history_ms) in [(stream(), DAY), (None, 0)] {
            let ended = revised(&updated(&table(stream), 35 * DAY), |schema| schema.is_history_for_stream = true);
            assert_eq!(ended.history_ms, history_ms);
        }
    }

    #[test]
    fn no_stream_is_left_without_its_history() {
        assert!(updated(&table(stream()), DAY - 1).check(3).is_err());
        let off = updated(&table(stream()), 0);
        assert!(off.check(3).is_ok() && off.table.unwrap().stream.is_none());
    }

    #[test]
    fn a_change_of_the_history_fails_a_concurrent_change_of_the_schema() {
        let next = revised(&table(None), |schema| schema.stream = stream()).table.unwrap();
        assert_eq!(
            with_next_schema(&updated(&table(None), 7 * DAY), next, VERSION_OF_2_0),
            Err(RequestError::condition_failed(true))
        );
    }

    #[test]
    fn a_truncation_gives_an_enabled_stream_a_new_label_and_drops_a_disabled_stream() {
        let late = stream().map(|stream| TableStream { first_segment: 9, ..stream });
        let next = table(late).with_next_stream(0).table.unwrap().stream.unwrap();
        assert_eq!((next.created_ms, next.first_segment), (6, 1));
        let disabled = stream().map(|stream| TableStream { end: Some(StreamEnd { time_ms: 7, segment: 3 }), ..stream });
        assert!(!table(disabled).with_next_stream(0).has_history());
        assert!(!disabled.unwrap().has_expired(7 + DAY) && disabled.unwrap().has_expired(8 + DAY));
    }
}
