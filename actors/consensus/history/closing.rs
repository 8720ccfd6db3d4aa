//! The requests that close the present in histories (HISTORY.md, rules 14 to 17).
//!
//! A request raises the commit floor, and runs passes itself until the log has closed that floor: the drainer of an idle
//! history would not notice the floor.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::consensus::cdc::{CONTROL_KEY, ClockSteps, Control, Drainer};
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::key::BucketId;
use cartwheel::limits::{HISTORIES_MAX, TEMPORARY_HISTORIES_MAX, WATCH_READS_MAX};
use cartwheel::message::Message;
use cartwheel::message::client::{BackupEnd, ErrorKind, Get, HistoryClose, HistoryClosed, RequestError};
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
use crate::runtime::SharedStats;

const HISTORIES_AT_ONCE: usize = 8;

/// The pause after a pass that has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

pub(crate) struct Closings {
    node: Arc<NodeContext>,
    auth: Arc<Authenticator>,
    watches: Watches,
    /// Bounds the segments in memory.
    passes: Semaphore,
    /// The last segment that a request has seen in each history. A search from the first segment takes dozens of gets in
    /// series, which may outlast a request if the nodes are far apart: the retry then goes on from here.
    last_segments: SharedStats<BTreeMap<BucketId, u64>>,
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
        Self { node, auth, watches, passes: Semaphore::new(WATCH_READS_MAX), last_segments: SharedStats::default() }
    }

    pub(crate) fn routes(self, router: &mut Router) {
        let closings = Arc::new(self);
        router.route_command(move |request, envelope| Arc::clone(&closings).serve(request, envelope));
    }

    async fn serve(self: Arc<Self>, request: HistoryClose, envelope: Envelope) -> Result<HistoryClosed, RequestError> {
        let HistoryClose { buckets, backed_up_ms } = &request;
        if buckets.len() > HISTORIES_MAX + TEMPORARY_HISTORIES_MAX {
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
        self.last_segments.lock().retain(|id, _| ring.bucket_of(*id).is_some());
        let mut histories = Vec::new();
        for name in buckets {
            let log = Log { node: &self.node, bucket: bucket_of_segments(&ring, name, None)? };
            histories.push(Passes::new(&self.watches, log, ring.bucket(name)?.id));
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
        let present = stream::iter(histories).map(|own| self.close(own, Floor::Raised(now.0), backed_up_ms));
        let drainers: Vec<Drainer> = present.buffered(HISTORIES_AT_ONCE).try_collect().await?;
        // A proposer with a fast clock may have stamped an acknowledged write (rule 17).
        let mut time_ms = now.0;
        if !failpoints::is_planted(PlantedBug::CloseBelowTheNewestChange) {
            time_ms = drainers.iter().map(|drainer| drainer.newest_ms).fold(time_ms, u64::max);
        }
        let closings = stream::iter(histories.iter().zip(drainers)).map(async |(own, mut drainer)| {
            if drainer.closed_ms < time_ms {
                drainer = self.close(own, Floor::AtLeast(time_ms), 0).await?;
            }
            let steps = self.clock_steps(own).await?;
            Ok::<_, RequestError>((drainer.describe(own.log.bucket.id), steps))
        });
        let closed: Vec<_> = closings.buffered(HISTORIES_AT_ONCE).try_collect().await?;
        let (mut histories, mut all_steps) = (Vec::new(), ClockSteps::default());
        for (history, steps) in closed {
            histories.push(history);
            for range in steps.0 {
                all_steps.add(range);
            }
        }
        Ok(HistoryClosed { time_ms, histories, clock_steps_ms: all_steps.0 })
    }

    async fn clock_steps(&self, passes: &Passes<'_>) -> Result<ClockSteps, RequestError> {
        loop {
            match passes.log.clock_steps().await {
                Ok((steps, _)) => return Ok(steps),
                Err(error) => pause_after(passes, error).await?,
            }
        }
    }

    /// Closes a floor in one history.
    async fn close(&self, passes: &Passes<'_>, floor: Floor, backed_up_ms: u64) -> Result<Drainer, RequestError> {
        let _permit = self.passes.acquire().await.map_err(|_| RequestError::overloaded())?;
        let (mut floor, mut known) = (floor, None);
        let history = passes.log.bucket.id;
        let remember = |number| _ = self.last_segments.lock().insert(history, number);
        loop {
            if let Some(Drainer { last, .. }) = known {
                remember(last);
            }
            let least = self.last_segments.lock().get(&history).copied().unwrap_or(0);
            let outcome = match &mut known {
                Some(Drainer { closed_ms, .. }) if matches!(floor, Floor::AtLeast(ms) if *closed_ms >= ms) => {
                    break;
                }
                Some(_) => passes.run(&mut known).await.map(drop),
                None => match raise(&passes.log, &mut floor, backed_up_ms).await {
                    Ok(()) => passes.load(least, remember).await.map(|drainer| known = Some(drainer)),
                    Err(error) => Err(error),
                },
            };
            match outcome {
                // A rival has put the segment, or has changed the control register.
                Ok(()) | Err(RequestError::ConditionFailed { .. }) => {}
                Err(error) => {
                    // The owners may have lost that segment.
                    if matches!(error, RequestError::NotServing { .. }) {
                        self.last_segments.lock().remove(&history);
                    }
                    known = None;
                    pause_after(passes, error).await?;
                }
            }
        }
        let mut drainer = known.ok_or_else(RequestError::overloaded)?;
        drainer.trims = Vec::new();
        Ok(drainer)
    }
}

/// Waits for the next attempt, or returns the error with which the request ends.
async fn pause_after(passes: &Passes<'_>, error: RequestError) -> Result<(), RequestError> {
    // The history has ended. The client's retry finds out what has become of it.
    if passes.source().is_err() {
        return Err(RequestError::overloaded());
    }
    if error.kind() == ErrorKind::FixRequest && !matches!(error, RequestError::UnknownBucket { .. }) {
        return Err(error);
    }
    sleep(RETRY_PAUSE).await;
    Ok(())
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
