//! Estimates of the sizes of buckets, from samples of this node's records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cartwheel::bucket::Bucket;
use cartwheel::listing::{SizeSample, runs_of};
use cartwheel::message::client::{BucketSize, RequestError};
use cartwheel::repair::Scrub;
use cartwheel::ring::Ring;
use cartwheel::store::{Range, SliceId};

use super::list::ListAdmin;
use crate::runtime::StoreReader;
use crate::shard::ShardDispatcher;

/// The reads of all samples together, and the bounds for one bucket: a sample must be quick, also with many buckets.
const READS_MAX: usize = 2048;
const READS_PER_BUCKET: std::ops::RangeInclusive<usize> = 2..=64;
const READ_BYTES_MAX: usize = 64 * 1024;

impl ListAdmin {
    pub(super) async fn sizes(self) -> Result<Vec<BucketSize>, RequestError> {
        let (ring, mut leaves) = (self.ring.current(), BTreeMap::new());
        for slice in ring.slices().filter(|slice| ring.placement(*slice).readers().contains(&self.node)) {
            leaves.insert(slice, self.shards.read_buckets(slice).await);
        }
        let reads =
            (READS_MAX / ring.buckets().count().max(1)).clamp(*READS_PER_BUCKET.start(), *READS_PER_BUCKET.end());
        let mut sizes = Vec::new();
        for bucket in ring.buckets() {
            sizes.push(self.size_of(&ring, bucket, &leaves, reads).await?);
        }
        Ok(sizes)
    }

    async fn size_of(
        &self,
        ring: &Ring,
        bucket: &Bucket,
        leaves: &BTreeMap<SliceId, Vec<u32>>,
        reads: usize,
    ) -> Result<BucketSize, RequestError> {
        let (bits, mut sample) = (ring.layout().partition_bits(), SizeSample::default());
        let slices = || leaves.iter().filter(|(slice, _)| slice.n == bucket.n);
        let runs = slices().flat_map(|(slice, buckets)| runs_of(bucket.id, *slice, buckets, bits));
        for (from, until, count) in runs.take(reads) {
            let range = Range::of_records(from.clone(), until, usize::MAX, READ_BYTES_MAX);
            sample.add(bucket.id, (&from, count), &self.reader.read(range).await?, bits, self.cluster_clock.now());
        }
        let marked = slices().flat_map(|(_, buckets)| buckets).filter(|own| **own & bucket.id.bit() != 0).count();
        let (keys, bytes) = sample.scaled_to((marked << bits) as f64 / slices().count().max(1) as f64);
        Ok(BucketSize { name: bucket.name.clone(), keys, bytes })
    }
}
/// Estimates the mean size of this node's partitions in bytes, from the record counts of the Merkle trees and the sizes
/// of the first records. The first records are a random sample, since keys are ordered by hash.
pub(super) async fn partition_bytes(shards: &Arc<ShardDispatcher>, reader: &StoreReader) -> Option<u64> {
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
