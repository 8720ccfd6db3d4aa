//! The reads of histories by clients. A node keeps nothing between two requests.

use std::sync::Arc;
use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::consensus::cdc::{HistoryCursor, Reader, Search};
use cartwheel::limits::WATCH_READS_MAX;
use cartwheel::message::client::{HistoryPage, HistoryRead, RequestError};
use cartwheel::ring::Ring;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::log::Log;
use crate::background::NodeContext;
use crate::bridge::Router;

/// A read that finds few changes, as for one key, replies with its progress after this time.
const PAGE_TIME: Duration = Duration::from_millis(250);

pub(crate) fn routes(node: &Arc<NodeContext>, router: &mut Router) {
    // Bounds the segments in memory.
    let (node, pages) = (Arc::clone(node), Arc::new(Semaphore::new(WATCH_READS_MAX)));
    router.route(move |request: HistoryRead| {
        let (node, pages) = (Arc::clone(&node), Arc::clone(&pages));
        async move {
            let _page = pages.acquire().await.map_err(|_| RequestError::overloaded())?;
            read(&node, &request).await
        }
    });
}

async fn read(node: &NodeContext, request: &HistoryRead) -> Result<HistoryPage, RequestError> {
    let cursor = if request.cursor.is_empty() { None } else { Some(HistoryCursor::decode(&request.cursor)?) };
    let is_known = |ring: &Ring| bucket_of_segments(ring, &request.bucket, cursor).is_ok();
    let ring = node.shards.unknown.buckets.ring_with(is_known).await?;
    ring.check_not_restoring()?;
    let source = ring.bucket(&request.bucket)?;
    // Only the command that has closed a temporary history has a cursor of it.
    if cursor.is_none() && source.has_temporary_history() {
        return Err(RequestError::NotInHistory { name: source.name.clone(), cause: lack_of_history(source) });
    }
    let log = Log { node, bucket: bucket_of_segments(&ring, &request.bucket, cursor)? };
    match page(&log, request, cursor).await {
        // The history has just ended, or an owner has not heard of it. A retry finds out which.
        Err(RequestError::UnknownBucket { .. }) => Err(RequestError::overloaded()),
        page => page,
    }
}

pub(super) fn bucket_of_segments(
    ring: &Ring,
    name: &str,
    cursor: Option<HistoryCursor>,
) -> Result<Arc<Bucket>, RequestError> {
    let source = ring.bucket(name)?;
    let cause = match ring.bucket(&source.history_name()) {
        Ok(bucket) if cursor.is_none_or(|cursor| cursor.history == bucket.id) => return Ok(Arc::clone(bucket)),
        Ok(_) => "the cursor is of another bucket, or from before a truncation, a restore or `--history off`: read without a cursor".to_owned(),
        Err(_) if !source.is_linearizable() => "only a linearizable bucket or a table can have one".to_owned(),
        Err(_) => lack_of_history(source),
    };
    Err(RequestError::NotInHistory { name: source.name.clone(), cause })
}

fn lack_of_history(source: &Bucket) -> String {
    format!("it has none: `cartwheel bucket update {} --history 7d` begins one", source.name)
}

async fn page(
    log: &Log<'_>,
    request: &HistoryRead,
    cursor: Option<HistoryCursor>,
) -> Result<HistoryPage, RequestError> {
    let start = match cursor {
        Some(cursor) => cursor,
        None => HistoryCursor::at(log.bucket.id, first_segment(log, request.from_ms).await?),
    };
    let witness = match start.witnessed() {
        Some(number) => log.version(number).await?,
        None => 0,
    };
    let (mut reader, began) = (Reader::new(request, start), Instant::now());
    let mut lost = None;
    while let Some(number) = reader.wanted() {
        let mut found = log.segment(number).await?;
        // The next request finds a gap, so that this one returns the changes before it.
        if found.is_none() && log.segment_after(number).await?.is_some() {
            found = log.segment(number).await?;
            if found.is_none() {
                lost = (number == start.segment).then_some(number);
                break;
            }
        }
        reader.add(found)?;
        if began.elapsed() >= PAGE_TIME {
            break;
        }
    }
    let (control, _) = log.control().await?;
    if let Some(number) = lost.filter(|number| *number >= control.first) {
        let cause = format!(
            "all owners of its segment {number} have lost their data: begin a new history with `--history off` and `--history DURATION`"
        );
        return Err(RequestError::NotInHistory { name: request.bucket.clone(), cause });
    }
    reader.finish(control, witness)
}

/// The first segment that may have a change at or after a time.
async fn first_segment(log: &Log<'_>, from_ms: u64) -> Result<u64, RequestError> {
    let first = log.control().await?.0.first;
    if from_ms == 0 {
        return Ok(first);
    }
    Ok(log.search(Search::new(first, None), |segment| segment.newest_ms < from_ms).await?.0)
}
