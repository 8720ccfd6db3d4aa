//! The part of the job `cleanup` that discards the records of deleted buckets (REPLICATION.md, "Buckets").

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cartwheel::background::StepReport;
use cartwheel::coordination::listing::runs_of;
use cartwheel::key::{BucketId, KeyHash, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::limits::{KEYS_PER_READ_MAX, RANGE_BYTES_MAX};
use cartwheel::message::client::JobKind;
use cartwheel::store::{Family, Range, SliceId, StoredKey, index, successor};

use super::local_indexes::StoredIndexes;
use crate::anti_entropy::streams::page_bytes;
use crate::background::context::NodeContext;
use crate::background::local_records::LocalRecords;

/// The time before a sweep, in which the writes in flight to a deleted bucket end. The scrub finds any later ones.
const SWEEP_AFTER: Duration = Duration::from_secs(2);

/// The longest pause before a sweep is repeated: a damaged table fails every sweep.
const SWEEP_AGAIN_MAX: Duration = Duration::from_secs(600);

/// Discards the records after each deletion, or after several deletions together.
pub async fn sweep_deleted_buckets(node: Arc<NodeContext>) {
    let mut pause = SWEEP_AFTER;
    loop {
        let (changed, last) = (node.shards.ring.changed(), node.ring().last_deleted());
        if node.rebuild.swept() == last {
            changed.await;
            continue;
        }
        tokio::time::sleep(SWEEP_AFTER).await;
        let swept = Sweep(&node).sweep().await;
        if swept == Some(true) {
            pause = SWEEP_AFTER;
            node.rebuild.set_swept(last);
            // If the state is lost, the sweep is repeated.
            let _ = node.save_store_state().await;
        } else if swept.is_some() {
            tokio::time::sleep(pause).await;
            pause = SWEEP_AGAIN_MAX.min(pause * 2);
        }
    }
}

#[derive(Clone, Copy)]
struct Sweep<'a>(&'a NodeContext);

impl Sweep<'_> {
    /// Returns whether every record was read, and every discard has succeeded; `None` if the job is paused.
    async fn sweep(self) -> Option<bool> {
        let (ring, mut is_whole) = (self.0.ring(), true);
        let mut ordered = BTreeSet::new();
        for partition in (0..=u16::MAX).take(ring.layout().partitions()).map(PartitionId) {
            let any_slice = SliceId { partition, keyspace: Keyspace(0) };
            let stored = self.0.shards.at_replica(any_slice, move |at| at.machine.sizes().buckets_in(partition)).await;
            let mut bits = BTreeMap::<Keyspace, u32>::new();
            // A bucket without values is left out: the job `gc` discards its tombstones.
            for (keyspace, bucket) in stored.inspect_err(|_| is_whole = false).unwrap_or_default() {
                if ring.is_deleted(bucket) && bucket.is_ordered() {
                    ordered.insert((keyspace, bucket));
                } else if ring.is_deleted(bucket) {
                    *bits.entry(keyspace).or_default() |= bucket.bit();
                }
            }
            for (keyspace, bits) in bits {
                is_whole &= self.sweep_slice(SliceId { partition, keyspace }, bits).await?;
            }
        }
        for (keyspace, bucket) in ordered {
            is_whole &= self.sweep_ordered(keyspace, bucket).await?;
        }
        match StoredIndexes(self.0).discard_deleted(JobKind::Cleanup).await {
            Ok(true) => Some(is_whole),
            Ok(false) => None,
            Err(_) => Some(false),
        }
    }

    /// Like [`Self::sweep`], for an ordered bucket, whose index has its keys.
    async fn sweep_ordered(self, keyspace: Keyspace, bucket: BucketId) -> Option<bool> {
        let (mut from, until) = index::key_entries(bucket);
        let mut is_whole = true;
        loop {
            let permit = self.0.scheduler.admit(JobKind::Cleanup).await.ok()?;
            let range = Range::of_records(from, until.clone(), KEYS_PER_READ_MAX, RANGE_BYTES_MAX);
            let Ok(read) = self.0.reader.read(Range { family: Family::Index, ..range }).await else {
                return Some(false);
            };
            let mut keys = Vec::new();
            for (key, partition, _expiry) in read.entries.iter().filter_map(index::parse_key_entry) {
                keys.push(StoredKey::new(SliceId { partition, keyspace }, KeyHash::of(bucket, &key), bucket, &key));
            }
            let bytes = keys.iter().map(|key| key.as_bytes().len() as u64).sum();
            let outcome = LocalRecords(self.0).discard(keys).await;
            is_whole &= outcome.delivered == outcome.tried;
            let delay_factor = self.0.delay_factor(JobKind::Cleanup);
            permit.finish(StepReport { outcome, bytes, delay_factor, ..StepReport::default() });
            match read.entries.last() {
                Some((last, _)) if !read.whole => from = successor(last),
                _ => return Some(is_whole),
            }
        }
    }

    /// Like [`Self::sweep`], for the Merkle leaves of one slice that have one of these bucket bits.
    async fn sweep_slice(self, slice: SliceId, bits: u32) -> Option<bool> {
        let buckets = self.0.shards.read_buckets(slice).await;
        let mut is_whole = true;
        for (mut from, until, _leaves) in runs_of(bits, slice, &buckets, self.0.partition_bits()) {
            loop {
                let permit = self.0.scheduler.admit(JobKind::Cleanup).await.ok()?;
                let range = Range::of_records(from, until.clone(), usize::MAX, page_bytes(permit.grant));
                // The scrub reports a partition that can't be read.
                let read = self.0.reader.read(range).await.inspect_err(|_| is_whole = false).unwrap_or_default();
                let outcome = LocalRecords(self.0).discard_deleted(&read.entries).await;
                is_whole &= outcome.delivered == outcome.tried;
                let bytes = read.entries.iter().map(|(key, record)| (key.len() + record.len()) as u64).sum();
                permit.finish(StepReport {
                    outcome,
                    bytes,
                    delay_factor: self.0.delay_factor(JobKind::Cleanup),
                    ..StepReport::default()
                });
                match read.entries.last() {
                    Some((last, _)) if !read.whole => from = successor(last),
                    _ => break,
                }
            }
        }
        Some(is_whole)
    }
}
