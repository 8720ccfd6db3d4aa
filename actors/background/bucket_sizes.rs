//! Estimates of the sizes of buckets, from samples of this node's records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cartwheel::bucket::Bucket;
use cartwheel::key::BucketId;
use cartwheel::listing::{SizeEstimator, SizeSample, runs_of};
use cartwheel::message::client::{BucketSize, BucketUsage, Counters, RequestError};
use cartwheel::node::NodeId;
use cartwheel::repair::Scrub;
use cartwheel::ring::Ring;
use cartwheel::store::{Range, SliceId, successor};

use super::context::NodeContext;
use crate::bridge::CallError;
use crate::runtime::StoreReader;
use crate::shard::ShardDispatcher;

/// The reads of all samples together, and the bounds for one bucket: a sample must be quick, also with many buckets.
const READS_MAX: usize = 2048;
const READS_PER_BUCKET: std::ops::RangeInclusive<usize> = 2..=64;
const READ_BYTES_MAX: usize = 64 * 1024;

/// The interval of the estimates for buckets with a quota. The other buckets take part in every twelfth.
const INTERVAL: Duration = Duration::from_secs(5);
const ROUNDS: u32 = 12;

/// Publishes the sizes for quotas and metrics. The job bypasses the scheduler, since a pause would lift the quotas.
pub async fn estimate_sizes(node: Arc<NodeContext>) {
    let (meter, mut estimators) = (&node.shards.meter, BTreeMap::new());
    for round in (0..ROUNDS).cycle() {
        let mut sizes = BTreeMap::clone(&meter.sizes.current());
        let estimates = match node.better_informed() {
            Some(peer) => node.sizes_at(peer).await,
            None => node.sizes(|bucket| round == 1 || bucket.quota_bytes > 0, &mut estimators).await,
        };
        match estimates {
            Ok(estimates) => sizes.extend(estimates),
            Err(error) => tracing::debug!(%error, "could not estimate the sizes of the buckets"),
        }
        let ring = node.ring();
        sizes.retain(|id, _| ring.bucket_of(*id).is_some());
        estimators.retain(|id, _| ring.bucket_of(*id).is_some());
        meter.sizes.replace(sizes);
        meter.drop_deleted(&ring);
        tokio::time::sleep(INTERVAL).await;
    }
}

impl NodeContext {
    /// A connected member, if this node serves clients without data of its own.
    fn better_informed(&self) -> Option<NodeId> {
        let ring = self.ring();
        let has_data = |node| ring.slices().any(|slice| ring.placement(slice).readers().contains(&node));
        let is_up = |peer| self.peers.link(peer).is_some_and(|link| link.is_up());
        if has_data(self.node) { None } else { self.peers.nodes().find(|peer| is_up(*peer) && has_data(*peer)) }
    }

    async fn sizes_at(&self, peer: NodeId) -> Result<Vec<(BucketId, BucketSize)>, RequestError> {
        let (ring, counters) =
            (self.ring(), self.peers.call(peer, Counters {}).await.map_err(CallError::into_refusal)?);
        let size = |BucketUsage { name, keys, bytes, .. }| {
            Some((ring.bucket(&name).ok()?.id, BucketSize { name, keys, bytes }))
        };
        Ok(counters.buckets.into_iter().filter_map(size).collect())
    }

    /// A new sample of each bucket; for a bucket with a quota, the estimate by which the quota is enforced.
    pub(super) async fn current_sizes(&self) -> Result<Vec<BucketSize>, RequestError> {
        let sampled = self.sizes(|_| true, &mut BTreeMap::new()).await?;
        let (ring, published) = (self.ring(), self.shards.meter.sizes.current());
        let has_quota = |id| ring.bucket_of(id).is_some_and(|bucket| bucket.quota_bytes > 0);
        let size = |(id, sampled)| published.get(&id).filter(|_| has_quota(id)).cloned().unwrap_or(sampled);
        Ok(sampled.into_iter().map(size).collect())
    }

    async fn sizes(
        &self,
        is_wanted: impl Fn(&Bucket) -> bool,
        estimators: &mut BTreeMap<BucketId, SizeEstimator>,
    ) -> Result<Vec<(BucketId, BucketSize)>, RequestError> {
        let (ring, mut leaves) = (self.ring(), BTreeMap::new());
        let buckets: Vec<_> = ring.buckets().filter(|bucket| is_wanted(bucket)).collect();
        let slices = ring.slices().filter(|slice| buckets.iter().any(|bucket| bucket.n == slice.n));
        for slice in slices.filter(|slice| ring.placement(*slice).readers().contains(&self.node)) {
            leaves.insert(slice, self.shards.read_buckets(slice).await);
        }
        let reads =
            (READS_MAX / ring.buckets().count().max(1)).clamp(*READS_PER_BUCKET.start(), *READS_PER_BUCKET.end());
        let mut sizes = Vec::new();
        for bucket in buckets {
            let estimator = estimators.entry(bucket.id).or_default();
            sizes.push((bucket.id, self.size_of(&ring, bucket, &leaves, reads, estimator).await?));
        }
        Ok(sizes)
    }

    async fn size_of(
        &self,
        ring: &Ring,
        bucket: &Bucket,
        leaves: &BTreeMap<SliceId, Vec<u32>>,
        mut reads: usize,
        estimator: &mut SizeEstimator,
    ) -> Result<BucketSize, RequestError> {
        let (bits, mut sample) = (ring.layout().partition_bits(), SizeSample::default());
        let mut slices: Vec<_> = leaves.iter().filter(|(slice, _)| slice.n == bucket.n).collect();
        let sampled = slices.partition_point(|(slice, _)| Some(**slice) <= estimator.last_slice);
        slices.rotate_left(sampled);
        let runs = slices
            .iter()
            .flat_map(|&(slice, buckets)| runs_of(bucket.id, *slice, buckets, bits).map(move |run| (*slice, run)));
        for (slice, (first, until, count)) in runs {
            estimator.last_slice = Some(slice);
            // A run is read to its end: it was chosen for having a record, so its beginning is denser than the rest.
            let mut next = Some(first.clone());
            while let Some(from) = next.take_if(|_| reads > 0) {
                let read = self
                    .reader
                    .foreground()
                    .read(Range::of_records(from, until.clone(), usize::MAX, READ_BYTES_MAX))
                    .await?;
                sample.add_records(bucket.id, &read, self.cluster_clock.now());
                next = read.entries.last().filter(|_| !read.whole).map(|(last, _)| successor(last));
                reads -= 1;
            }
            sample.add_leaves((&first, count), next.as_ref(), bits);
            if reads == 0 {
                break;
            }
        }
        let marked = slices.iter().flat_map(|(_, buckets)| *buckets).filter(|own| **own & bucket.id.bit() != 0).count();
        let (keys, bytes) = estimator.estimate(sample, reads > 0, (marked << bits) as f64 / slices.len().max(1) as f64);
        Ok(BucketSize { name: bucket.name.clone(), keys, bytes })
    }
}

/// Estimates the mean size of this node's partitions in bytes, from the record counts of the Merkle trees and the sizes
/// of the first records. The first records are a random sample, since keys are ordered by hash.
pub async fn partition_bytes(shards: &Arc<ShardDispatcher>, reader: &StoreReader) -> Option<u64> {
    let slices = shards.ring.current().slices_of(shards.node, shards.node);
    let read = shards.read_slices(&slices).await.ok()?.into_iter();
    let sums = read
        .flat_map(|read| read.slices)
        .filter_map(|(slice, sum, _)| Some((slice.partition, u64::from(sum?.records))));
    let (partitions, records): (BTreeSet<_>, Vec<_>) = sums.unzip();
    let sample = reader.read(Scrub::default().range(false)).await.ok()?.entries;
    let bytes: usize = sample.iter().map(|(key, record)| key.len() + record.len()).sum();
    let record_len = (bytes / sample.len().max(1)) as u64;
    (records.iter().sum::<u64>() * record_len).checked_div(partitions.len() as u64)
}
