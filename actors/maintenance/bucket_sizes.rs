//! The sizes of the buckets, from the counts that the replicas keep for each slice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cartwheel::admission::usage::SizesRead;
use cartwheel::admission::usage::{Size, SizeSurvey};
use cartwheel::anti_entropy::messages::{SizesQuery, SizesShared};
use cartwheel::anti_entropy::repair::Scrub;
use cartwheel::gossip::membership::PHI_DOWN;
use cartwheel::key::BucketId;
use cartwheel::message::client::{BucketSize, RequestError};
use cartwheel::store::SliceId;
use futures::future::join_all;

use crate::background::context::NodeContext;
use crate::replica::AtReplica;
use crate::runtime::StoreReader;
use crate::shard::ShardDispatcher;

/// The interval of the surveys while a bucket has a quota. Otherwise only every twelfth survey takes place.
const INTERVAL: Duration = Duration::from_secs(5);
const ROUNDS: u32 = 12;

/// After this time, another owner is asked.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// A slice has up to a thousand buckets, and clients wait while a replica copies their sizes.
const SLICES_AT_ONCE: usize = 32;

/// About what a stored record has beside its key and its value, in bytes.
const RECORD_OVERHEAD: u64 = 128;

/// Publishes the sizes for quotas and metrics. The job bypasses the scheduler, since a pause would lift the quotas.
pub async fn publish_sizes(node: Arc<NodeContext>) {
    let meter = &node.shards.meter;
    for round in (0..ROUNDS).cycle() {
        let mut sizes = BTreeMap::clone(&meter.sizes.current());
        if round == 1 || node.ring().buckets().any(|bucket| bucket.quota_bytes > 0) {
            sizes.extend(node.shared_sizes().await);
        }
        if round == 1
            && let Ok(bytes) = node.store_bytes().await
        {
            node.scheduler.set_store_bytes(bytes);
        }
        let ring = node.ring();
        sizes.retain(|id, _| ring.bucket_of(*id).is_some());
        meter.sizes.replace(sizes);
        meter.drop_deleted(&ring);
        tokio::time::sleep(INTERVAL).await;
    }
}

impl NodeContext {
    pub(crate) async fn current_sizes(&self) -> Vec<BucketSize> {
        self.survey_sizes().await.into_iter().map(|(_, size)| size).collect()
    }

    /// The sizes of all buckets. A survey asks a third of the members, so a large cluster gets the result from its
    /// first member that is up and not sick. If that call fails, this node runs the survey itself.
    async fn shared_sizes(&self) -> Vec<(BucketId, BucketSize)> {
        let (ring, gossip) = (self.ring(), self.members.current());
        let is_up = |member| gossip.phi(member, self.now()) < PHI_DOWN;
        if ring.layout().is_large()
            && let Some(surveyor) = self.shards.monitor.ranking.current().worker(ring.layout(), 0, self.node, is_up)
            && surveyor != self.node
            && let Ok(sizes) = self.peers.call_within(surveyor, SizesShared {}, REPLY_TIMEOUT).await
        {
            return sizes;
        }
        self.survey_sizes().await
    }

    async fn survey_sizes(&self) -> Vec<(BucketId, BucketSize)> {
        let ring = self.ring();
        let mut survey = SizeSurvey::new(&ring, self.node);
        loop {
            let round = survey.next_round();
            if round.is_empty() {
                return survey.sizes();
            }
            let calls = round.into_iter().map(async |(node, slices)| {
                (node, self.peers.call_within(node, SizesQuery { slices }, REPLY_TIMEOUT).await.ok())
            });
            for (node, reply) in join_all(calls).await {
                survey.add(node, reply);
            }
        }
    }

    /// Estimates the uncompressed size of the records that this node owns.
    async fn store_bytes(&self) -> Result<u64, RequestError> {
        let slices = self.ring().slices_of(self.node, self.node);
        let roots = self.shards.read_slices(&slices).await?.into_iter().flat_map(|read| read.slices);
        let records: u64 = roots.filter_map(|(_, sum, _)| Some(u64::from(sum?.records))).sum();
        let sizes = self.local_sizes(SizesQuery { slices }).await?.sizes;
        Ok(records * RECORD_OVERHEAD + sizes.iter().map(|(_, size)| size.bytes).sum::<u64>())
    }

    pub(crate) async fn local_sizes(&self, SizesQuery { slices }: SizesQuery) -> Result<SizesRead, RequestError> {
        let ring = self.ring();
        let wanted = BTreeSet::from_iter(slices);
        let mut slices = Vec::from_iter(ring.slices().filter(|slice| wanted.contains(slice)));
        slices.retain(|slice| ring.placement(*slice).readers().contains(&self.node) && !self.rebuild.lacks(*slice));
        let read = |at: AtReplica<'_>, slices: Vec<SliceId>| {
            Vec::from_iter(slices.into_iter().flat_map(|slice| at.machine.sizes().of(slice)))
        };
        let mut sums = BTreeMap::<_, Size>::new();
        for piece in slices.chunks(SLICES_AT_ONCE) {
            for (bucket, size) in self.shards.at_replicas(piece.to_vec(), |slice| *slice, read).await?.concat() {
                *sums.entry(bucket).or_default() += size;
            }
        }
        Ok(SizesRead { slices, sizes: sums.into_iter().collect() })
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
