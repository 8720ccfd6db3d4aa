//! The schema of a DynamoDB table before and after the restore of its items.

use std::sync::Arc;

use cartwheel::bucket::Bucket;
use cartwheel::message::client::{BucketChange, BucketEdit, RequestError};
use cartwheel::table::{Index, TableSchema};
use cartwheel_client::Client;

use crate::error::BackupError;
use crate::host::{Event, Host};

/// The most tries of a change that the table's indexer keeps overtaking.
const TRIES: u32 = 8;

/// The policy with which a missing table is created. Global indexes are added after the items are written: the indexer
/// would mark them complete as soon as it had caught up with the first items.
pub fn while_loading(mut policy: Bucket) -> Bucket {
    if let Some(schema) = &mut policy.table {
        let schema = Arc::make_mut(schema);
        schema.indexes.retain(|index| !index.is_global);
        schema.prepare_restored();
    }
    policy.with_history_for_stream()
}

/// What becomes of the indexes of the backup's table. An interrupted restore adds them when it is run again.
#[derive(Clone, Copy)]
pub enum Indexes<'a> {
    /// Before the items are written, as in [`while_loading`].
    Without(&'a [Index]),
    With(&'a [Index]),
}

/// Turns a table's time to live off, removes or adds the backup's global indexes, and begins a backfill of the global
/// indexes that it then has. Does nothing if `name` is no table.
pub async fn prepare(client: &Client, name: &str, indexes: Indexes<'_>) -> Result<(), BackupError> {
    let mut tries = 1..TRIES;
    loop {
        let Some(Bucket { id, table: Some(schema), .. }) =
            client.buckets().await?.into_iter().find(|own| own.name == name)
        else {
            return Ok(());
        };
        let mut next = TableSchema::clone(&schema);
        match indexes {
            Indexes::Without(removed) => {
                let definition = |index: &Index| Index { number: 0, is_backfilling: false, ..index.clone() };
                let removed = Vec::from_iter(removed.iter().filter(|index| index.is_global).map(definition));
                next.indexes.retain(|index| !removed.contains(&definition(index)));
            }
            Indexes::With(added) => {
                let lacking = added.iter().filter(|index| index.is_global && schema.index(&index.name).is_none());
                next.indexes.extend(lacking.map(|index| Index { number: 0, ..index.clone() }));
            }
        }
        next.prepare_restored();
        // A backfill that is running needs a new revision too, or it could end before the last items.
        if !next.has_global_indexes() && next == *schema {
            return Ok(());
        }
        next.revision = schema.revision.saturating_add(1);
        next.number_new_indexes();
        let change = BucketEdit::Schema(Arc::new(next));
        match client.ask(&BucketChange { name: name.to_owned(), id: Some(id), change, force: false, request: 0 }).await
        {
            Err(error)
                if matches!(error.refusal(), Some(RequestError::ConditionFailed { .. })) && tries.next().is_some() => {}
            changed => return Ok(changed.map(drop)?),
        }
    }
}

/// Tells the operator that the table `name` no longer has the time to live of this policy.
pub fn note_time_to_live(host: &dyn Host, name: &str, policy: &Bucket) {
    if let Some(ttl) = policy.table.as_ref().and_then(|schema| schema.ttl.as_ref()) {
        host.report(Event::Note(&format!(
            "the time to live of the table {name} is off, so that no restored item expires: UpdateTimeToLive with the attribute {:?} turns it on again",
            ttl.attribute
        )));
    }
}
