//! The drainers of a node, which move changes from outboxes to segments, and delete segments after the retention.
//!
//! Each history belongs to one node, without a lease: of two drainers, only one can put a segment.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::consensus::cdc::{CONTROL_KEY, Control, Drainer, Lag, Search};
use cartwheel::key::BucketId;
use cartwheel::limits::TRANSACTION_PATIENCE;
use cartwheel::message::client::{BucketChange, BucketEdit, LaggingHistory, RequestError};
use cartwheel::time::WallTime;
use futures::StreamExt;
use futures::future::{AbortHandle, abortable, join, join_all, join3};
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, sleep_until};

use super::clock_falls::store_clock_falls;
use super::log::{Log, histories};
use super::pass::Passes;
use crate::background::NodeContext;
use crate::feed::Watches;
use crate::ring::push_layout;
use crate::runtime::{JobThreads, SharedStats};
use crate::server::Gateway;

/// How often the node recomputes which histories it drains.
const ASSIGNMENT_INTERVAL: Duration = Duration::from_millis(500);

/// The least time between the starts of two passes that have caught up, so that changes share a segment.
const PASS_INTERVAL: Duration = Duration::from_millis(50);

const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The timeout of an announcement, and the pause before the next one.
const ANNOUNCEMENT_INTERVAL: Duration = Duration::from_secs(2);

/// The retention runs 16 times within its length, and at least this often.
const RETENTION_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// The most segments that one step of the retention drops: more than a log writes between two steps.
const DROPS_MAX: u64 = 16 * 1024;

/// The lag from which `health` names a history, and the most histories that it names for one node.
const LAG_MAX: Duration = Duration::from_secs(30);
const LAGGING_MAX: usize = 16;

pub(crate) struct Drainers {
    pub(crate) node: Arc<NodeContext>,
    pub(crate) gateway: Gateway,
    /// Not the watches of the clients, which could use up the credits.
    pub(crate) watches: Watches,
    pub(crate) threads: JobThreads,
}

struct Running {
    name: String,
    progress: Arc<SharedStats<Progress>>,
    abort: AbortHandle,
}

/// What a drainer publishes.
struct Progress {
    lag: Lag,
    /// See [`Control::backed_up_ms`].
    backed_up_ms: u64,
}

/// The drainer of one history.
struct Drain<'a> {
    passes: Passes<'a>,
    gateway: &'a Gateway,
    progress: Arc<SharedStats<Progress>>,
    /// A number at or below that of the last segment.
    last: Cell<u64>,
    /// Whether every proposer is known to have heard of the history.
    is_announced: Cell<bool>,
}

impl Drainers {
    pub(crate) async fn run(self: Arc<Self>) {
        join(self.assign(), store_clock_falls(&self.node)).await;
    }

    async fn assign(self: &Arc<Self>) {
        let mut running = BTreeMap::<BucketId, Running>::new();
        let mut drains = FuturesUnordered::new();
        loop {
            let ring = self.node.ring();
            let mut histories = histories(&ring);
            let has_histories = !histories.is_empty();
            histories.retain(|_, (source, _)| self.gateway.is_worker(source.id.0 as usize));
            for (_, ended) in running.extract_if(.., |id, _| !histories.contains_key(id)) {
                ended.abort.abort();
            }
            for (id, (source, bucket)) in histories {
                running.entry(id).or_insert_with(|| {
                    let progress = Progress { lag: Lag::new(self.node.now()), backed_up_ms: 0 };
                    let progress = Arc::new(SharedStats::new(progress));
                    let (own, shared, source_id) = (Arc::clone(self), Arc::clone(&progress), source.id);
                    let (drain, abort) = abortable(self.threads.run(id, move || own.drain(source_id, bucket, shared)));
                    drains.push(drain);
                    Running { name: source.name.clone(), progress, abort }
                });
            }
            self.publish(&running);
            tokio::select! {
                biased;
                Some(_aborted) = drains.next() => {}
                () = self.gateway.ring_after(&ring) => {}
                () = sleep(ASSIGNMENT_INTERVAL), if has_histories => {}
            }
        }
    }

    async fn drain(self: Arc<Self>, source: BucketId, bucket: Arc<Bucket>, progress: Arc<SharedStats<Progress>>) {
        let drain = Drain {
            passes: Passes::new(&self.watches, Log { node: &self.node, bucket }, source),
            gateway: &self.gateway,
            progress,
            last: Cell::new(0),
            is_announced: Cell::new(false),
        };
        join3(drain.drain(), drain.announce(), drain.retain()).await;
    }

    fn publish(&self, running: &BTreeMap<BucketId, Running>) {
        let (mut lagging, mut history_lag_ms, mut backup_age_ms) = (Vec::new(), 0, 0);
        let now = self.node.cluster_clock.now();
        for Running { name, progress, .. } in running.values() {
            let Progress { lag, backed_up_ms } = &*progress.lock();
            if *backed_up_ms > 0 {
                backup_age_ms = backup_age_ms.max(now.0.saturating_sub(*backed_up_ms));
            }
            let (behind, error) = (lag.at(self.node.now()), lag.error.clone());
            let lag_ms = behind.as_millis() as u64;
            history_lag_ms = history_lag_ms.max(lag_ms);
            if behind >= LAG_MAX && lagging.len() < LAGGING_MAX {
                lagging.push(LaggingHistory { bucket: name.clone(), lag_ms, error });
            }
        }
        let mut stats = self.gateway.table_stats().lock();
        stats.lagging_histories = lagging;
        stats.history_lag_ms = history_lag_ms;
        stats.history_backup_age_ms = backup_age_ms;
    }
}

impl Drain<'_> {
    async fn drain(&self) {
        let (log, mut known, mut least) = (&self.passes.log, None, 0);
        loop {
            let began = Instant::now();
            let outcome = self.pass(&mut known, least).await;
            least = self.last.get();
            self.progress.lock().lag.note(&outcome, log.node.now());
            match outcome {
                Ok(true) => sleep_until(began + PASS_INTERVAL).await,
                // A request that closes the history has put the segment.
                Ok(false) | Err(RequestError::ConditionFailed { .. }) => {
                    sleep_until(began + Duration::from_millis(1)).await;
                }
                Err(error) => {
                    tracing::debug!(history = log.bucket.name, %error, "a drainer will retry its pass");
                    least = 0;
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    async fn pass(&self, known: &mut Option<Drainer>, least: u64) -> Result<bool, RequestError> {
        let drainer = match known {
            Some(drainer) => drainer,
            None => known.insert(self.passes.load(least, drop).await?),
        };
        self.last.set(drainer.last);
        if self.is_announced.get() {
            drainer.note_announcement();
        }
        self.is_announced.set(drainer.is_announced());
        self.passes.run(known).await
    }

    /// Pushes the layout until every member has saved it, and then waits for the writes that began without it (rule 18).
    async fn announce(&self) {
        let node = self.passes.log.node;
        if self.passes.source().is_ok_and(|source| source.has_temporary_history()) {
            return;
        }
        sleep(RETRY_PAUSE).await;
        while !self.is_announced.get() {
            let ring = node.ring();
            let peers = ring.layout().members().iter().map(|member| member.node).filter(|member| *member != node.node);
            let pushes = peers.map(|peer| push_layout(&node.peers, &ring, peer, ANNOUNCEMENT_INTERVAL));
            if join_all(pushes).await.iter().all(Result::is_ok) {
                sleep(TRANSACTION_PATIENCE).await;
                self.is_announced.set(true);
            } else {
                sleep(ANNOUNCEMENT_INTERVAL).await;
            }
        }
    }

    async fn retain(&self) {
        // A temporary history is deleted as a whole.
        if self.passes.source().is_ok_and(|source| source.has_temporary_history()) {
            return;
        }
        loop {
            if let Err(error) = self.drop_expired().await {
                let history = &self.passes.log.bucket.name;
                tracing::debug!(history, %error, "a drainer has left old segments for later");
            }
            let retention = Duration::from_millis(self.passes.source().map_or(u64::MAX, |source| source.history_ms));
            sleep(RETENTION_INTERVAL_MAX.min(retention / 16)).await;
        }
    }

    /// Deletes the segments that the previous step has dropped, and drops those whose retention has ended (rule 5). Purges
    /// a deleted bucket at the end of its retention.
    async fn drop_expired(&self) -> Result<(), RequestError> {
        let (source, log) = (self.passes.source()?, &self.passes.log);
        // Nothing has expired before the time has been steady for a while (rule 24).
        let now =
            log.node.cluster_clock.retention_time(Duration::from_millis(source.history_ms)).unwrap_or(WallTime(0));
        if source.kept_until().is_some_and(|until| until < now) {
            let purge = BucketChange {
                name: source.name.clone(),
                id: Some(source.id),
                change: BucketEdit::Delete,
                force: false,
                request: 0,
            };
            tracing::info!(bucket = source.name, "a drainer purges a deleted bucket at the end of its retention");
            return self.gateway.ask(&self.gateway.own_caller(), &purge, 0).await.map(drop);
        }
        let (control, version) = log.control().await?;
        self.progress.lock().backed_up_ms = if source.is_deleted() { 0 } else { control.backed_up_ms };
        log.delete(control.deleted..control.first).await?;
        let candidates = Search::new(control.first, Some(self.last.get().min(control.first + DROPS_MAX)));
        let (first, last) = log.search(candidates, |segment| segment.has_expired(source.history_ms, now)).await?;
        let next =
            Control { first, deleted: control.first, dropped_ms: control.dropped_ms.max(last.newest_ms), ..control };
        if next != control {
            log.put(CONTROL_KEY, next.encode(), Some(version)).await?;
        }
        Ok(())
    }
}
