//! The passes that move changes from outboxes to segments. Drainers run them, and so do requests that close a history.
//!
//! ```text
//!   trim the last segment's changes ─► read a page of the feed ─► put the next segment ─► get the control register
//! ```

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::consensus::cdc::{
    CLOCK_STEPS_KEY, CONTROL_KEY, ClockSteps, Control, Drainer, FIRST_SEGMENT, Lag, Search, Segment, segment_key,
};
use cartwheel::consensus::messages::transaction::{AddressedStep, Step};
use cartwheel::coordination::KeyRequest;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::key::BucketId;
use cartwheel::message::client::{Operation, Put, QuorumOptions, RequestError, Watch, Watched};
use cartwheel::message::encode;
use cartwheel::time::WallTime;
use cartwheel::version::RequestId;

use super::due_keys::DueKeys;
use super::log::Log;
use crate::feed::Watches;
use crate::runtime::SharedStats;

const PAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// The passes of one history.
pub(super) struct Passes<'a> {
    watches: &'a Watches,
    pub(super) log: Log<'a>,
    source: BucketId,
    /// The end of the last clock step that is known to be stored.
    noted_ms: AtomicU64,
    stored_steps: SharedStats<ClockSteps>,
    due_keys: DueKeys,
}

impl<'a> Passes<'a> {
    pub(super) fn new(watches: &'a Watches, log: Log<'a>, source: BucketId) -> Self {
        Self {
            watches,
            log,
            source,
            noted_ms: AtomicU64::new(0),
            stored_steps: SharedStats::default(),
            due_keys: DueKeys::default(),
        }
    }

    /// The current policy of the bucket, unless this history has ended.
    pub(super) fn source(&self) -> Result<Arc<Bucket>, RequestError> {
        let ring = self.log.node.ring();
        let source = ring.bucket_of(self.source).filter(|source| source.history_name() == self.log.bucket.name);
        source.cloned().ok_or_else(|| RequestError::UnknownBucket { name: self.log.bucket.name.clone() })
    }

    /// Finds the last segment, which is known to be at or above `least`. `progress` gets ever better values for that.
    pub(super) async fn load(&self, least: u64, progress: impl Fn(u64)) -> Result<Drainer, RequestError> {
        let (control, version) = self.log.control().await?;
        if version == 0 {
            self.log.put(CONTROL_KEY, Control::NEW.encode(), Some(0)).await?;
        }
        let last = self.log.end(control.first.max(least), progress).await? - 1;
        let found = if last < FIRST_SEGMENT { Some((Segment::default(), 0)) } else { self.log.segment(last).await? };
        let (control, _) = self.log.control().await?;
        let is_retained = last.max(FIRST_SEGMENT) >= control.first;
        let (Some((segment, _)), true) = (found, is_retained) else {
            let cause = format!("it has not found the last segment of {}", self.log.bucket.name);
            return Err(RequestError::NotServing { node: self.log.node.node, cause });
        };
        let mut drainer = Drainer::after(last, &segment, control);
        if failpoints::is_planted(PlantedBug::ReadBeforeTrim) {
            drainer.trims.clear();
        }
        Ok(drainer)
    }

    /// Runs a pass, and returns whether the log has caught up with the feed. `known` becomes `None` if the last segment is
    /// in doubt, and then has to be loaded again.
    pub(super) async fn run(&self, known: &mut Option<Drainer>) -> Result<bool, RequestError> {
        let (source, Some(drainer)) = (self.source()?, known.as_mut()) else {
            return Ok(false);
        };
        let is_temporary = source.has_temporary_history();
        if is_temporary && !self.log.node.ring().leases().fenced.contains(&source.id) {
            return Err(RequestError::overloaded());
        }
        if source.has_first_history() || is_temporary {
            drainer.note_announcement();
        }
        self.trim(&source, &mut drainer.trims).await?;
        let mut due = Vec::new();
        if is_temporary && drainer.is_beginning() && drainer.last > 0 {
            due = self.due_keys.next(&self.log, &source).await?;
        }
        let due_count = due.len();
        let page = match due_count {
            0 => self.read_feed(&source, drainer).await,
            _ => Ok(Watched { events: due, cursor: drainer.cursor.clone(), ..Watched::default() }),
        };
        // The name may have passed to another bucket during the read.
        if self.source()?.name != source.name {
            return Ok(false);
        }
        let page = match page {
            Err(error @ RequestError::StaleCursor { .. }) if !drainer.cursor.is_empty() => {
                tracing::info!(bucket = source.name, %error, "a drainer reads all keys again");
                drainer.cursor = Bytes::new();
                return Ok(false);
            }
            page => page?,
        };
        let is_caught_up = page.is_caught_up;
        let now = self.log.node.cluster_clock.verified().ok_or(RequestError::TimeUnverified)?;
        let segment = drainer.next_segment(&source, page, now)?;
        let reached_ms =
            segment.as_ref().map_or(drainer.newest_ms, |segment| segment.newest_ms).max(drainer.control.floor_ms);
        self.note_clock_step(drainer, reached_ms, now).await?;
        self.note_clock_falls().await?;
        if let Some(segment) = segment {
            let (number, control) = (drainer.last + 1, drainer.control);
            *known = None;
            *known = Some(self.append(&source, Drainer::after(number, &segment, control), &segment).await?);
        }
        self.due_keys.advance(due_count);
        Ok(is_caught_up)
    }

    async fn read_feed(&self, source: &Bucket, drainer: &Drainer) -> Result<Watched, RequestError> {
        // A temporary history reads no existing key. Its first segment only stores the cursor (rule 27).
        let from_now = source.has_temporary_history() && drainer.last == 0;
        let wait_ms = if drainer.may_wait() { Lag::POLL.as_millis() as u32 } else { 0 };
        let (bucket, cursor) = (source.name.clone(), drainer.cursor.clone());
        let watch = Watch { bucket, cursor, from_now, wait_ms, ..Watch::default() };
        let page = self.watches.outboxes(&watch, PAGE_TIMEOUT).await?;
        Ok(Watched { is_caught_up: page.is_caught_up && !from_now, ..page })
    }

    /// Stores the ranges in which the node has seen the cluster time fall (rule 23).
    async fn note_clock_falls(&self) -> Result<(), RequestError> {
        let mut falls = self.log.node.cluster_clock.recent_falls();
        falls.retain(|range| !self.stored_steps.lock().covers(*range));
        if falls.is_empty() {
            return Ok(());
        }
        let steps = self.log.add_clock_falls(&falls).await?;
        *self.stored_steps.lock() = steps;
        Ok(())
    }

    /// Stores the range of a clock step, if the history has reached a time that lies ahead (rule 23).
    async fn note_clock_step(&self, drainer: &Drainer, reached_ms: u64, now: WallTime) -> Result<(), RequestError> {
        let max_offset = self.log.node.cluster_clock.max_offset().ok_or(RequestError::TimeUnverified)?;
        let tolerance_ms = ClockSteps::tolerance_ms(max_offset);
        let plausible_ms = now.0.saturating_add(tolerance_ms);
        if reached_ms <= plausible_ms || reached_ms < self.noted_ms.load(Ordering::Relaxed) {
            return Ok(());
        }
        // A stored range that has this time may be that of a fall, which begins later than the wrong timestamps.
        let segments = Search::new(drainer.control.first, Some(drainer.last + 1));
        let (_, last) = self.log.search(segments, |segment| segment.latest_ms() <= plausible_ms).await?;
        let from_ms = last.latest_ms().max(drainer.control.dropped_ms).min(now.0);
        let (mut steps, version) = self.log.clock_steps().await?;
        if !steps.covers((from_ms, reached_ms + 1)) {
            // Each closing raises the floor by a millisecond, which the range has room for.
            let until_ms = reached_ms.saturating_add(tolerance_ms);
            steps.add((from_ms, until_ms));
            self.log.put(CLOCK_STEPS_KEY, steps.encode(), Some(version)).await?;
            tracing::warn!(history = self.log.bucket.name, from_ms, until_ms, "a history has times that lie ahead");
        }
        self.noted_ms.store(steps.end_of(reached_ms).unwrap_or(0), Ordering::Relaxed);
        Ok(())
    }

    /// Puts the last segment of `drainer` if its number is free, and was never used (rules 2 and 5).
    async fn append(&self, source: &Bucket, mut drainer: Drainer, segment: &Segment) -> Result<Drainer, RequestError> {
        if failpoints::is_planted(PlantedBug::TrimBeforeAppend) {
            self.trim(source, &mut drainer.trims).await?;
        }
        let version = if failpoints::is_planted(PlantedBug::OverwriteASegment) { None } else { Some(0) };
        self.log.put(segment_key(drainer.last), segment.encode(), version).await?;
        (drainer.control, _) = self.log.control().await?;
        if drainer.last < drainer.control.first {
            self.log.delete(drainer.last..drainer.last + 1).await?;
            let cause = "its drainer was behind the retention".to_owned();
            return Err(RequestError::NotServing { node: self.log.node.node, cause });
        }
        Ok(drainer)
    }

    /// Sends the trims, and keeps those that have failed.
    async fn trim(&self, source: &Bucket, trims: &mut Vec<(Bytes, Step)>) -> Result<(), RequestError> {
        let mut puts = Vec::with_capacity(trims.len());
        for (key, step) in trims.iter() {
            puts.push(KeyRequest::Put(Put {
                bucket: source.name.clone(),
                key: key.clone(),
                operation: Operation::TransactionStep(encode(&AddressedStep { bucket: source.id, step: step.clone() })),
                request: RequestId::new(0),
                options: QuorumOptions::default(),
                issued: None,
                expiry: None,
            }));
        }
        let replies = self.log.send_all(puts).await;
        let mut have_failed = replies.iter().map(Result::is_err);
        trims.retain(|_| have_failed.next().unwrap_or(true));
        replies.into_iter().try_for_each(|reply| reply.map(drop))
    }
}
