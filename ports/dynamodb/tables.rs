//! Tables as buckets: their creation, schemas and tags.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::coordination::KeyRequest;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::key::BucketId;
use cartwheel::message::client::{
    BucketChange, BucketCreate, BucketEdit, BucketUpdate, Condition, Operation, RequestError, Store,
};
use cartwheel::message::hello::VERSION_OF_2_0;
use cartwheel::ring::Ring;
use cartwheel::table::{StreamEnd, TableSchema};
use cartwheel::table_buckets::TABLES_BUCKET;
use cartwheel_dynamodb_api::{Error, ErrorName, Table, Tags};

use crate::errors::{not_found, translated, undecodable};
use crate::history;
use crate::session::{self, DEFAULT_TIMEOUT, Session};

/// The most tries of a change that loses its compare-and-set to concurrent changes.
const TRIES_MAX: usize = 16;

/// The schema of a bucket, unless the bucket is no table, is being loaded, or is deleted and only kept for a restore.
pub fn schema_of(bucket: &Bucket) -> Option<&Arc<TableSchema>> {
    bucket.table.as_ref().filter(|_| !bucket.is_deleted() && !bucket.is_loading())
}

pub fn table_of(bucket: &Bucket) -> Option<Table> {
    let schema = Arc::clone(schema_of(bucket)?);
    Some(Table { name: bucket.name.clone(), id: bucket.id.0, schema, history_ms: bucket.history_ms })
}

/// A deleted or truncated table that has a stream, which has ended with the table.
pub fn deleted_table_of(bucket: &Bucket) -> Option<Table> {
    let (deletion, schema) = (bucket.deletion.as_ref()?, bucket.table.as_ref()?);
    let mut stream = schema.stream?;
    stream.end.get_or_insert(StreamEnd { time_ms: deletion.time_ms, segment: StreamEnd::WITH_THE_LOG });
    let schema = Arc::new(TableSchema { stream: Some(stream), ..TableSchema::clone(schema) });
    Some(Table { name: deletion.name.clone(), id: bucket.id.0, schema, history_ms: bucket.history_ms })
}

/// `None` if a bucket has the name. `request` is the id of the command.
pub async fn create(
    session: &Session<'_>,
    name: &str,
    mut schema: TableSchema,
    request: u64,
) -> Result<Option<Table>, Error> {
    schema.number_new_indexes();
    match session.command(&BucketCreate { bucket: Bucket::of_table(name.to_owned(), schema), request }).await {
        Ok(created) => Ok(table_of(&created.bucket)),
        Err(RequestError::BucketExists { .. }) => {
            // `DescribeTable` does not find such a bucket, so "Table already exists" would contradict it.
            if session.gateway.ring().bucket(name).is_ok_and(|bucket| bucket.table.is_none()) {
                let message = format!("A bucket that is no table has the name {name}: choose another name");
                return Err(Error::new(ErrorName::ResourceInUse, message));
            }
            Ok(None)
        }
        Err(RequestError::BadBucket { cause }) => Err(Error::new(ErrorName::LimitExceeded, cause)),
        Err(error) => Err(translated(error)),
    }
}

pub async fn update(
    session: &Session<'_>,
    table: &Table,
    change: impl Fn(&TableSchema) -> Result<TableSchema, Error>,
    request: u64,
) -> Result<Table, Error> {
    for _ in 0..TRIES_MAX {
        let ring = session::read(async || session.gateway.newest_ring().await).await.map_err(translated)?;
        let current = ring.bucket_of(BucketId(table.id)).and_then(|bucket| table_of(bucket)).ok_or_else(not_found)?;
        if has_applied(&ring, request) {
            return Ok(current);
        }
        let mut next = change(&current.schema)?;
        // All writes that were acknowledged before this call are before the segment, and all later writes are not.
        if next.stream != current.schema.stream
            && current.history_ms > 0
            && let Some(stream) = &mut next.stream
        {
            stream.switch_at(history::close(session, &current).await?.end);
        }
        if ring.active_version() >= VERSION_OF_2_0 {
            next.keep_replaced_stream(&current.schema, session.gateway.time().0);
        }
        match revise(session, &current, next, request).await {
            Err(RequestError::ConditionFailed { .. }) => {}
            revised => return revised.map_err(translated),
        }
    }
    Err(overtaken())
}

/// Whether an earlier attempt of a call has changed its table.
pub fn has_applied(ring: &Ring, request: u64) -> bool {
    if failpoints::is_planted(PlantedBug::RefuseARetriedTableChange) {
        return false;
    }
    ring.has_applied(request)
}

/// Replaces a table's schema. Fails with `ConditionFailed` if `table` does not have the newest one.
pub async fn revise(
    session: &Session<'_>,
    table: &Table,
    mut next: TableSchema,
    request: u64,
) -> Result<Table, RequestError> {
    next.revision = table.schema.revision.saturating_add(1);
    next.number_new_indexes();
    let schema = Arc::new(next);
    edit(session, table, BucketEdit::Schema(Arc::clone(&schema)), request).await?;
    Ok(Table { schema, ..table.clone() })
}

pub async fn keep_history(
    session: &Session<'_>,
    table: &Table,
    history_ms: u64,
    request: u64,
) -> Result<(), RequestError> {
    let update = BucketUpdate { history_ms: Some(history_ms), ..BucketUpdate::default() };
    match edit(session, table, BucketEdit::Update(update), request).await {
        // The history is on, but a member is silent. Until it knows of the history, no time can be restored.
        Err(RequestError::LayoutUndecided { .. }) if has_applied(&session.gateway.ring(), request) => Ok(()),
        edited => edited,
    }
}

pub async fn delete(session: &Session<'_>, table: &Table, request: u64) -> Result<(), RequestError> {
    edit(session, table, BucketEdit::Delete, request).await?;
    // The bucket of the tags is deleted together with the last table.
    if session.gateway.ring().bucket(TABLES_BUCKET).is_err() {
        return Ok(());
    }
    let node = session.caller.as_node();
    if let Err(error) = session.gateway.key(&node, TABLES_BUCKET, tags_key(table), DEFAULT_TIMEOUT).delete_all().await {
        tracing::debug!(table = table.name, %error, "a deleted table has left its tags, which no later table gets");
    }
    Ok(())
}

async fn edit(session: &Session<'_>, table: &Table, change: BucketEdit, request: u64) -> Result<(), RequestError> {
    session
        .command(&BucketChange {
            name: table.name.clone(),
            id: Some(BucketId(table.id)),
            change,
            force: false,
            request,
        })
        .await?;
    Ok(())
}

/// Uses the creation time rather than the table's id, so that the tags survive a truncation, which changes the id.
fn tags_key(table: &Table) -> Bytes {
    format!("tags/{}/{}", table.name, table.schema.created_ms).into()
}

/// The tags of a table, and the version of their register.
pub async fn tags(session: &Session<'_>, table: &Table) -> Result<(Tags, u64), RequestError> {
    let got = session.as_node().get(TABLES_BUCKET, tags_key(table)).await?;
    let Some(stored) = got.values.first() else {
        return Ok((Tags::new(), 0));
    };
    let tags = serde_json::from_slice(&stored.value).map_err(|_| undecodable("the list of tags"))?;
    Ok((tags, got.version.unwrap_or(0)))
}

pub async fn change_tags(
    session: &Session<'_>,
    table: &Table,
    change: impl Fn(&mut Tags) -> Result<(), Error>,
) -> Result<(), Error> {
    for _ in 0..TRIES_MAX {
        let (mut tags, version) = tags(session, table).await.map_err(translated)?;
        change(&mut tags)?;
        let value = serde_json::to_vec(&tags).unwrap_or_default().into();
        let store = Store { value, condition: Some(Condition::Version(version)), ..Store::default() };
        let put = session.put(TABLES_BUCKET, tags_key(table), Operation::Store(store));
        match session.as_node().send(vec![KeyRequest::Put(put)]).await.remove(0) {
            Err(RequestError::ConditionFailed { .. }) => {}
            outcome => return outcome.map(drop).map_err(translated),
        }
    }
    Err(overtaken())
}

fn overtaken() -> Error {
    Error::new(ErrorName::LimitExceeded, format!("{TRIES_MAX} other changes of the table came first: try again"))
}
