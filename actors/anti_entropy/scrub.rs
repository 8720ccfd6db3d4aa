//! The job `scrub`: verifies the checksums of all records and the sizes of the buckets, and passes tombstones to `GcActor`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::Addr;
use bytes::Bytes;
use cartwheel::admission::usage::LargestKeys;
use cartwheel::anti_entropy::repair::{Scrub, Scrubbed};
use cartwheel::background::{Delivered, JobProgress, StepReport};
use cartwheel::counters::ScrubCounters;
use cartwheel::feed::tombstone_wait;
use cartwheel::key::KeyHash;
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::message::client::{JobKind, RequestError};
use cartwheel::replica::Action;
use cartwheel::store::{RangeRead, StoredKey, successor};
use cartwheel::version::RecordHeader;
use futures::future::join_all;
use tokio::time::{sleep, timeout};

use super::gc::{Collect, GcActor};
use crate::background::context::NodeContext;
use crate::background::local_records::LocalRecords;
use crate::background::scheduler::RESUME_POLL;
use crate::replica::AtReplica;

/// The delay between scrub passes, so that a small store is read at most once a second.
const PASS_INTERVAL: Duration = Duration::from_secs(1);

/// As many gets as a step of the job `gc` sends.
const TOUCHES_AT_ONCE: usize = 256;

/// Runs the scrub for ever, starting at a random partition because a node may restart before a pass completes.
pub async fn scrub(node: Arc<NodeContext>, gc: Addr<GcActor>) {
    let first = KeyHash(node.entropy.fork().next_u64()).partition(node.partition_bits());
    let mut scrub = Scrub::from_partition(first.0);
    // The first pass is partial, so its counters are discarded.
    pass(&node, &gc, &mut scrub).await;
    loop {
        let counted = pass(&node, &gc, &mut scrub).await;
        node.published.scrubbed.replace(Some(counted));
        let (done, total) = (0, counted.records);
        node.scheduler.set_progress(JobKind::Scrub, JobProgress { done, total });
        sleep(PASS_INTERVAL).await;
    }
}

/// Scrubs from the current position to the end of the store.
async fn pass(node: &NodeContext, gc: &Addr<GcActor>, scrub: &mut Scrub) -> ScrubCounters {
    let (mut counted, mut unreadable) = (ScrubCounters::default(), BTreeSet::new());
    loop {
        let Some(scrubbed) = step(node, scrub, &mut unreadable).await else {
            continue;
        };
        counted += scrubbed.counters;
        rewrite(node, &scrubbed.corrupt).await;
        // A pass may take a day, and blob GC waits for these records.
        let damaged = node.store.upgrade().map(|store| store.take_damaged()).unwrap_or_default();
        rewrite(node, &Vec::from_iter(damaged.into_iter().filter_map(|key| StoredKey::parse(key).ok()))).await;
        resolve_postdated(node, &scrubbed).await;
        let (keys, awaited) = (scrubbed.purgeable, scrubbed.awaited);
        if !keys.is_empty() || !awaited.is_empty() {
            // If `GcActor` loses these candidates in a restart, the next pass finds them again.
            let _ = gc.send(Collect { keys, awaited }).await;
        }
        if scrubbed.is_last {
            node.published.unreadable.replace(unreadable);
            return counted;
        }
    }
}

/// Reads the next range. `None` if it can't be read, or the job is paused.
async fn step(node: &NodeContext, scrub: &mut Scrub, unreadable: &mut BTreeSet<u16>) -> Option<Scrubbed> {
    let Ok(permit) = node.scheduler.admit(JobKind::Scrub).await else {
        sleep(RESUME_POLL).await;
        return None;
    };
    let watermark = node.published.gc_watermark.current();
    let range = scrub.range(permit.grant.is_under_load);
    let (from, until) = (range.from.clone(), range.until.clone());
    let checks_sizes = begin_size_check(node, from.clone()).await.is_ok();
    let read = node.reader.read(range).await;
    if let Ok(read) = &read {
        let mut largest = LargestKeys::clone(&node.shards.meter.largest.current());
        largest.add(&from, &until, read);
        node.shards.meter.largest.replace(largest);
        LocalRecords(node).discard_deleted(&read.entries).await;
    }
    let scrubbed = read.as_ref().map(|read| {
        let mut scrubbed = scrub.read(read, &watermark);
        let (ring, now) = (node.ring(), node.cluster_clock.now());
        scrubbed.purgeable.retain(|key| {
            let at = read.entries.binary_search_by(|(own, _)| own.cmp(key.as_bytes()));
            at.is_ok_and(|at| tombstone_wait(&ring, key, &read.entries[at].1, now).is_none())
        });
        scrubbed
    });
    // The size of a corrupt record is unknown, so the next pass checks its range.
    if let (Ok(read), Ok(scrubbed)) = (&read, &scrubbed)
        && checks_sizes
        && scrubbed.corrupt.is_empty()
    {
        end_size_check(node, read, until).await;
    }
    // A failed read is throttled like a full range, so that the read is not retried at once.
    let counters = scrubbed.as_ref().map(|scrubbed| scrubbed.counters);
    let (records, bytes) = counters.map_or((0, RANGE_BYTES_MAX as u64), |own| (own.records, own.bytes));
    let tried = u32::try_from(records).unwrap_or(u32::MAX);
    let outcome = Delivered { tried, delivered: tried };
    permit.finish(StepReport { outcome, bytes, ..StepReport::default() });
    if let Err(error) = &scrubbed {
        tracing::warn!(%error, "could not read a range of records");
        if matches!(error, RequestError::StoreFailed { .. })
            && let Some(partition) = scrub.failed(1 << node.partition_bits())
        {
            unreadable.insert(partition);
            let published = &node.published.unreadable;
            published.replace(&*published.current() | unreadable);
        }
    }
    scrubbed.ok()
}

async fn begin_size_check(node: &NodeContext, from: Bytes) -> Result<Vec<()>, RequestError> {
    node.shards.at_replicas(Vec::new(), |slice| *slice, move |at, _| at.machine.begin_size_check(from.clone())).await
}

async fn end_size_check(node: &NodeContext, read: &RangeRead, mut until: Bytes) {
    if let Some((last, _)) = read.entries.last()
        && !read.whole
    {
        until = successor(last);
    }
    let mut records = Vec::with_capacity(read.entries.len());
    for (key, record) in &read.entries {
        if let (Ok(key), Some(header)) = (StoredKey::parse(key.clone()), RecordHeader::of(record)) {
            records.push((key, header.live_len));
        }
    }
    let end = move |at: AtReplica<'_>, records| at.machine.end_size_check(until.clone(), records, at.effects);
    // A replica that has restarted meanwhile skips the range.
    for partition in node.shards.at_replicas(records, |(key, _)| key.slice(), end).await.unwrap_or_default().concat() {
        tracing::warn!(partition = partition.0, "the scrub has corrected the sizes of the buckets in a partition");
    }
}

/// Passes postdated intents and transaction records to the resolver, as the job `gc` does with those that are due.
async fn resolve_postdated(node: &NodeContext, scrubbed: &Scrubbed) {
    let Some(now) = node.cluster_clock.certain() else {
        return;
    };
    // A restore ends by comparing the stored records with its backup.
    if node.ring().restoring().is_some() {
        return;
    }
    let records = LocalRecords(node);
    let targets =
        Vec::from_iter(scrubbed.postdated(now).iter().filter_map(|key| records.target(key.as_bytes().clone())));
    for some in targets.chunks(TOUCHES_AT_ONCE) {
        // A register without a quorum must not hold up the scrub. The next pass finds that register again.
        join_all(some.iter().map(|target| timeout(PASS_INTERVAL, records.touch(target)))).await;
    }
}

/// Repairs corrupt records from the cache, or else from other owners. A plain read would return the cached copy, and
/// leave the disk unrepaired.
async fn rewrite(node: &NodeContext, keys: &[StoredKey]) {
    let actions = keys.iter().filter_map(|key| {
        tracing::warn!(key = %key.key().escape_ascii(), "a record is corrupt");
        Some((LocalRecords(node).target(key.as_bytes().clone())?, Action::Rewrite))
    });
    LocalRecords(node).execute(actions.collect()).await;
}
