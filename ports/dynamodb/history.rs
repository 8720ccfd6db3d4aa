//! The history of a table, for its stream and its point-in-time recovery.

use bytes::Bytes;
use cartwheel::consensus::cdc::HistoryCursor;
use cartwheel::key::BucketId;
use cartwheel::message::client::{HistoryClose, HistoryRead, RequestError};
use cartwheel_dynamodb_api::{Changes, ClosedLog, Error, ErrorName, Position, Table};

use crate::errors::{not_found, translated, undecodable};
use crate::session::Session;

/// The id of the bucket with the segments of a table's history.
fn history_id(session: &Session<'_>, table: &Table) -> Result<BucketId, Error> {
    let ring = session.gateway.ring();
    let bucket = ring.bucket_of(BucketId(table.id)).filter(|bucket| !bucket.is_deleted()).ok_or_else(not_found)?;
    Ok(ring.bucket(&bucket.history_name()).map_err(translated)?.id)
}

pub async fn close(session: &Session<'_>, table: &Table) -> Result<ClosedLog, Error> {
    let closed = session.ask(&HistoryClose { buckets: vec![table.name.clone()], backed_up_ms: 0 }).await;
    let closed = closed.map_err(|error| match error {
        RequestError::NotInHistory { .. } => Error::new(ErrorName::ServiceUnavailable, error.to_string()),
        error => translated(error),
    })?;
    let history = closed.histories.first().ok_or_else(|| translated(undecodable("the closed history")))?;
    let restorable_ms = history.earliest_ms.map(|earliest_ms| (earliest_ms, closed.time_ms));
    Ok(ClosedLog { restorable_ms, end: history.end })
}

pub fn cursor(session: &Session<'_>, table: &Table, position: Position) -> Result<Vec<u8>, Error> {
    Ok(HistoryCursor::at_position(history_id(session, table)?, position).encode().into())
}

pub async fn read(session: &Session<'_>, table: &Table, cursor: &[u8], limit: u32) -> Result<Changes, Error> {
    let cursor = Bytes::copy_from_slice(cursor);
    let page =
        match session.ask(&HistoryRead { bucket: table.name.clone(), cursor, limit, ..HistoryRead::default() }).await {
            Err(error @ RequestError::NotInHistory { .. }) => {
                let message = format!("Records after this ShardIterator are gone, so read from TRIM_HORIZON ({error})");
                return Err(Error::new(ErrorName::TrimmedDataAccess, message));
            }
            page => page.map_err(translated)?,
        };
    let next = HistoryCursor::decode(&page.cursor).map_err(translated)?.position();
    Ok(Changes { changes: page.changes, cursor: page.cursor.into(), next, is_caught_up: page.is_caught_up })
}
