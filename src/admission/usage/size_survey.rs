//! The sizes of the buckets in the whole cluster: the sum over the slices, each counted by one of its owners.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::counts::Size;
use crate::key::BucketId;
use crate::message::client::BucketSize;
use crate::node::NodeId;
use crate::ring::Ring;
use crate::store::SliceId;

/// One node's part of a survey.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SizesRead {
    /// The slices that were counted: those whose reads the node serves.
    pub slices: Vec<SliceId>,
    /// The sum over these slices, for each bucket with keys.
    pub sizes: Vec<(BucketId, Size)>,
}

#[derive(Debug)]
pub struct SizeSurvey<'a> {
    ring: &'a Ring,
    node: NodeId,
    /// The slices that are not counted yet, each with the owners that have not been asked for it.
    missing: BTreeMap<SliceId, Vec<NodeId>>,
    silent: BTreeSet<NodeId>,
    sums: BTreeMap<BucketId, Size>,
}

impl<'a> SizeSurvey<'a> {
    pub fn new(ring: &'a Ring, node: NodeId) -> Self {
        let missing = ring.slices().map(|slice| (slice, ring.placement(slice).readers().to_vec())).collect();
        Self { ring, node, missing, silent: BTreeSet::new(), sums: BTreeMap::new() }
    }

    /// The slices to ask each node for in the next round; empty at the end. As few peers as possible are asked.
    pub fn next_round(&mut self) -> BTreeMap<NodeId, Vec<SliceId>> {
        let mut round = BTreeMap::<_, Vec<_>>::new();
        for (slice, owners) in &mut self.missing {
            owners.retain(|owner| !self.silent.contains(owner));
            // The last owner is asked: this node if possible, or else a peer that this round asks anyway.
            owners.sort_by_key(|owner| (*owner == self.node, round.contains_key(owner)));
            if let Some(owner) = owners.pop() {
                round.entry(owner).or_default().push(*slice);
            }
        }
        round
    }

    /// Adds a node's reply; `None` if the node has not replied.
    pub fn add(&mut self, node: NodeId, reply: Option<SizesRead>) {
        let Some(SizesRead { slices, sizes }) = reply else {
            self.silent.insert(node);
            return;
        };
        for slice in slices {
            self.missing.remove(&slice);
        }
        for (bucket, size) in sizes {
            *self.sums.entry(bucket).or_default() += size;
        }
    }

    /// The size of each bucket of which any slice was counted. A slice whose owners are all down counts as the mean.
    pub fn sizes(&self) -> Vec<(BucketId, BucketSize)> {
        let partitions = 1_u64 << self.ring.layout().partition_bits();
        let mut sizes = Vec::new();
        for bucket in self.ring.buckets() {
            let counted =
                partitions - self.missing.keys().filter(|slice| slice.keyspace == bucket.keyspace()).count() as u64;
            if counted > 0 {
                let Size { keys, bytes } = self.sums.get(&bucket.id).copied().unwrap_or_default();
                let whole = |sum| (u128::from(sum) * u128::from(partitions) / u128::from(counted)) as u64;
                sizes.push((
                    bucket.id,
                    BucketSize { name: bucket.name.clone(), keys: whole(keys), bytes: whole(bytes) },
                ));
            }
        }
        sizes
    }
}
