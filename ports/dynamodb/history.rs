//! The history of a table, for its stream and its point-in-time recovery.

use bytes::Bytes;
use cartwheel::consensus::cdc::HistoryCursor;
use cartwheel::key::BucketId;
use cartwheel::limits::HISTORY_REQUEST_TIME;
use cartwheel::message::Message;
use cartwheel::message::client::{HistoryClose, HistoryRead, RequestError};
use cartwheel_dynamodb_api::{Changes, ClosedLog, Error, ErrorName, Position, Table};

use crate::errors::{not_found, translated, undecodable};
use crate::session::Session;

/// The id of the bucket with the segments of a table's history.
fn history_id(session: &Session<'_>, table: &Table) -> Result<BucketId, Error> {
    let ring = session.gateway.ring();
    let bucket = ring.bucket_of(BucketId(table.id)).ok_or_else(not_found)?;
    Ok(ring.bucket(&bucket.history_name()).map_err(translated)?.id)
}

/// Sends a request for the history of a table, which may be kept under another name after its deletion.
/// That name needs a role on all buckets, since the roles on the old name may belong to another table by now.
async fn ask<M: Message>(
    session: &Session<'_>,
    table: &Table,
    request: impl FnOnce(String) -> M,
) -> Result<M::Reply, RequestError> {
    let ring = session.gateway.ring();
    let name = ring.bucket_of(BucketId(table.id)).map_or(&table.name, |bucket| &bucket.name);
    let (message, timeout_ms) = (request(name.clone()), HISTORY_REQUEST_TIME.as_millis() as u32);
    crate::session::read(async || session.gateway.ask(&session.caller, &message, timeout_ms).await).await
}

pub async fn close(session: &Session<'_>, table: &Table) -> Result<ClosedLog, Error> {
    let closed = ask(session, table, |name| HistoryClose { buckets: vec![name], backed_up_ms: 0 }).await;
    let closed = closed.map_err(|error| match error {
        RequestError::NotInHistory { .. } => Error::new(ErrorName::ServiceUnavailable, error.to_string()),
        error => translated(error),
    })?;
    let history = closed.histories.first().ok_or_else(|| translated(undecodable("the closed history")))?;
    let restorable_ms = history.earliest_ms.map(|earliest_ms| (earliest_ms, closed.time_ms));
    Ok(ClosedLog { restorable_ms, end: history.end, time_ms: closed.time_ms })
}

pub fn cursor(session: &Session<'_>, table: &Table, position: Position) -> Result<Vec<u8>, Error> {
    Ok(HistoryCursor::at_position(history_id(session, table)?, position).encode().into())
}

pub async fn read(session: &Session<'_>, table: &Table, cursor: &[u8], limit: u32) -> Result<Changes, Error> {
    let cursor = Bytes::copy_from_slice(cursor);
    let name = || session.gateway.ring().bucket_of(BucketId(table.id)).map(|bucket| bucket.name.clone());
    let before = name();
    let has_same_name = || name() == before;
    let page = match ask(session, table, |bucket| HistoryRead { bucket, cursor, limit, ..HistoryRead::default() }).await
    {
        // The table was deleted or truncated just now. The retry reads under its new name.
        Err(RequestError::NotInHistory { .. } | RequestError::UnknownBucket { .. }) if !has_same_name() => {
            return Err(translated(RequestError::overloaded()));
        }
        Err(error @ RequestError::NotInHistory { .. }) => {
            let message = format!("Records after this ShardIterator are gone, so read from TRIM_HORIZON ({error})");
            return Err(Error::new(ErrorName::TrimmedDataAccess, message));
        }
        page => page.map_err(translated)?,
    };
    let next = HistoryCursor::decode(&page.cursor).map_err(translated)?.position();
    Ok(Changes { changes: page.changes, cursor: page.cursor.into(), next, is_caught_up: page.is_caught_up })
}

pub async fn seek(session: &Session<'_>, table: &Table, from_ms: u64) -> Result<Position, Error> {
    let mut cursor = Bytes::new();
    loop {
        let read = |bucket| HistoryRead { bucket, cursor, from_ms, limit: 1, ..HistoryRead::default() };
        let page = ask(session, table, read).await.map_err(translated)?;
        if let Some(change) = page.changes.first() {
            return Ok(change.position);
        }
        if page.is_caught_up {
            return Ok(HistoryCursor::decode(&page.cursor).map_err(translated)?.position());
        }
        cursor = page.cursor;
    }
}
