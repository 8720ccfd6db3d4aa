//! The sizes of the buckets in a replica's slices, and their check by the scrub.

use bytes::Bytes;

use super::command::Effect;
use super::machine::Replica;
use crate::admission::usage::{LargeRecords, LiveLen, Sizes};
use crate::key::{BucketId, PartitionId};
use crate::store::Batch;

impl<A: Clone> Replica<A> {
    pub fn sizes(&self) -> &Sizes {
        &self.pipeline.trees.sizes
    }

    /// A partition whose large records have changed since it was last returned, with its buckets in order.
    pub fn take_large_records(&mut self) -> Option<(PartitionId, Vec<(BucketId, LargeRecords)>)> {
        self.pipeline.trees.sizes.take_large_records()
    }

    /// Begins a check of the bucket sizes. Call this before the scrub reads the range that begins at `from`.
    pub fn begin_size_check(&mut self, from: Bytes) {
        if self.holds.is_empty() {
            let uncommitted = self.pipeline.uncommitted_lens();
            self.pipeline.trees.sizes.begin_check(from, uncommitted);
        } else {
            // The read may or may not see a bulk change in flight.
            self.pipeline.trees.sizes.abandon_check();
        }
    }

    /// Ends the check with the `records` that the scrub has found for this shard before `until`. Returns the partitions
    /// whose sizes were wrong, and are now corrected. The caller flushes next.
    pub fn end_size_check(
        &mut self,
        until: Bytes,
        records: Vec<LiveLen>,
        effects: &mut Vec<Effect<A>>,
    ) -> Vec<PartitionId> {
        let wrong = self.pipeline.trees.sizes.end_check(until, records);
        if self.sizes().has_unwritten() {
            self.write_entries(Batch::new(), effects);
        }
        wrong
    }
}
