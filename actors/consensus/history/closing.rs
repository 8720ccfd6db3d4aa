//! The requests that close the present in histories (HISTORY.md, rules 14 to 17).
//!
//! A request raises the commit floor, and runs passes itself until the log has closed that floor: the drainer of an idle
//! history would not notice the floor.

use std::sync::Arc;
use std::time::Duration;

use cartwheel::consensus::cdc::{CONTROL_KEY, Control, Drainer};
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::limits::{HISTORIES_MAX, WATCH_READS_MAX};
use cartwheel::message::Message;
use cartwheel::message::client::{BackupEnd, Get, HistoryClose, HistoryClosed, RequestError};
use cartwheel::ring::Ring;
use cartwheel::ring::layout::Principal;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use super::log::Log;
use super::pass::Passes;
use super::reads::bucket_of_segments;
use crate::auth::Authenticator;
use crate::background::NodeContext;
use crate::bridge::{Envelope, Router};
use crate::feed::Watches;

const HISTORIES_AT_ONCE: usize = 8;

/// The pause after a pass that has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

pub(crate) struct Closings {
    node: Arc<NodeContext>,
    auth: Arc<Authenticator>,
    watches: Watches,
    /// Bounds the segments in memory.
    passes: Semaphore,
}

/// The floor that a request needs.
#[derive(Clone, Copy)]
enum Floor {
    /// One that is raised after the request has arrived, at this time if possible.
    Raised(u64),
    AtLeast(u64),
}

impl Closings {
    pub(crate) fn new(node: Arc<NodeContext>, auth: Arc<Authenticator>, watches: Watches) -> Self {
        Self { node, auth, watches, passes: Semaphore::new(WATCH_READS_MAX) }
    }

    pub(crate) fn routes(self, router: &mut Router) {
        let closings = Arc::new(self);
        router.route_command(move |request, envelope| Arc::clone(&closings).serve(request, envelope));
    }

    async fn serve(self: Arc<Self>, request: HistoryClose, envelope: Envelope) -> Result<HistoryClosed, RequestError> {
        let HistoryClose { buckets, backed_up_ms } = &request;
        if buckets.len() > HISTORIES_MAX {
            let cause = format!("it names {} buckets, and at most {HISTORIES_MAX} have a history", buckets.len());
            return Err(RequestError::Malformed { kind: HistoryClose::KIND.0, cause });
        }
        let principal = envelope.authority.map_or(Principal::Anonymous, |authority| authority.principal);
        for name in buckets {
            self.auth.authorize_principal(&principal, Get::KIND, Some(name))?;
        }
        if *backed_up_ms > 0 {
            self.auth.authorize_principal(&principal, BackupEnd::KIND, None)?;
        }
        let knows_all = |ring: &Ring| buckets.iter().all(|name| bucket_of_segments(ring, name, None).is_ok());
        let ring = self.node.shards.unknown.buckets.ring_with(knows_all).await?;
        ring.check_not_restoring()?;
        let mut histories = Vec::new();
        for name in buckets {
            let log = Log { node: &self.node, bucket: bucket_of_segments(&ring, name, None)? };
            histories.push(Passes { watches: &self.watches, log, source: ring.bucket(name)?.id });
        }
        let wait = envelope.wait * 7 / 8;
        timeout(wait, self.close_all(&histories, *backed_up_ms)).await.unwrap_or_else(|_| {
            let cause =
                format!("it could not close the histories in {wait:.1?}: `cartwheel health` names one that lags");
            Err(RequestError::NotServing { node: self.node.node, cause })
        })
    }

    async fn close_all(&self, histories: &[Passes<'_>], backed_up_ms: u64) -> Result<HistoryClosed, RequestError> {
        let now = self.node.cluster_clock.verified().ok_or(RequestError::TimeUnverified)?;
        let present = stream::iter(histories).map(|own| self.close(own, Floor::Raised(now.0), 0, backed_up_ms));
        let drainers: Vec<Drainer> = present.buffered(HISTORIES_AT_ONCE).try_collect().await?;
        // A proposer with a fast clock may have stamped an acknowledged write (rule 17).
        let mut time_ms = now.0;
        if !failpoints::is_planted(PlantedBug::CloseBelowTheNewestChange) {
            time_ms = drainers.iter().map(|drainer| drainer.newest_ms).fold(time_ms, u64::max);
        }
        let closings = stream::iter(histories.iter().zip(drainers)).map(async |(own, mut drainer)| {
            if drainer.closed_ms < time_ms {
                drainer = self.close(own, Floor::AtLeast(time_ms), drainer.last, 0).await?;
            }
            Ok::<_, RequestError>(drainer.describe(own.log.bucket.id))
        });
        Ok(HistoryClosed { time_ms, histories: closings.buffered(HISTORIES_AT_ONCE).try_collect().await? })
    }

    /// Closes a floor in one history, whose last segment is at or above `least`.
    async fn close(
        &self,
        passes: &Passes<'_>,
        floor: Floor,
        mut least: u64,
        backed_up_ms: u64,
    ) -> Result<Drainer, RequestError> {
        let _permit = self.passes.acquire().await.map_err(|_| RequestError::overloaded())?;
        let (mut floor, mut known) = (floor, None);
        loop {
            let outcome = match &mut known {
                Some(Drainer { closed_ms, .. }) if matches!(floor, Floor::AtLeast(ms) if *closed_ms >= ms) => {
                    break;
                }
                Some(drainer) => {
                    least = drainer.last;
                    passes.run(&mut known).await.map(drop)
                }
                None => match raise(&passes.log, &mut floor, backed_up_ms).await {
                    Ok(()) => passes.load(least).await.map(|drainer| known = Some(drainer)),
                    Err(error) => Err(error),
                },
            };
            match outcome {
                // A rival has put the segment, or has changed the control register.
                Ok(()) | Err(RequestError::ConditionFailed { .. }) => {}
                // The history has ended. A retry finds out what has become of it.
                Err(_) if passes.source().is_err() => return Err(RequestError::overloaded()),
                Err(error)
                    if error.kind() == cartwheel::message::client::ErrorKind::FixRequest
                        && !matches!(error, RequestError::UnknownBucket { .. }) =>
                {
                    return Err(error);
                }
                Err(_) => {
                    known = None;
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
        let mut drainer = known.ok_or_else(RequestError::overloaded)?;
        drainer.trims = Vec::new();
        Ok(drainer)
    }
}

/// Raises the commit floor. Afterwards `floor` has the timestamp to close, also after an error.
async fn raise(log: &Log<'_>, floor: &mut Floor, backed_up_ms: u64) -> Result<(), RequestError> {
    let (control, version) = log.control().await?;
    let floor_ms = match *floor {
        Floor::Raised(now_ms) => now_ms.max(control.floor_ms + 1),
        Floor::AtLeast(floor_ms) => floor_ms,
    };
    *floor = Floor::AtLeast(floor_ms);
    let next = Control { floor_ms: control.floor_ms.max(floor_ms), ..control.with_backup(backed_up_ms.min(floor_ms)) };
    if next == control { Ok(()) } else { log.put(CONTROL_KEY, next.encode(), Some(version)).await }
}
