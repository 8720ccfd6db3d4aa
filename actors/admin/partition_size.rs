//! An estimate of the size of a partition.

use std::collections::BTreeSet;
use std::sync::Arc;

use cartwheel::repair::Scrub;

use crate::runtime::StoreReader;
use crate::shard::ShardDispatcher;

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
