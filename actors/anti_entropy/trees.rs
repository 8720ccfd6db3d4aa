//! The Merkle trees of this node's shards, and the handlers through which other owners read the trees.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::anti_entropy::merkle::{Sum, TreeNode};
use cartwheel::anti_entropy::messages::{SliceClocksRead, TreeChildrenRead, TreeRoots, TreeRootsRead};
use cartwheel::key::shard_of;
use cartwheel::limits::{RANGE_BYTES_MAX, TREE_NODES_MAX};
use cartwheel::message::client::RequestError;
use cartwheel::node::NodeId;
use cartwheel::store::{DirtySlice, Family, Range, SliceId, StoredKey, hint_recorded};
use cartwheel::time::WallTime;

use crate::background::NodeContext;
use crate::replica::RemoveDirtySlices;
use crate::ring::SaveStoreState;
use crate::runtime::post;
use crate::shard::ShardDispatcher;

#[derive(Clone, Copy)]
pub(crate) struct Trees<'a>(pub(crate) &'a NodeContext);

impl Trees<'_> {
    pub(crate) async fn roots(self, request: TreeRoots) -> Result<TreeRootsRead, RequestError> {
        if let Err(error) = self.0.rebuild.check_growth(request.growth.as_ref()) {
            return Err(self.0.store_refusal.reply_to(self.0.node, error));
        }
        let (owner, as_of) = (request.owner, self.0.shards.clock.wall());
        // Save the age of the peer's store. The reply need not wait for the disk: the next request repeats the age.
        if request.age.is_some_and(|age| self.0.rebuild.hear_age(owner, age)) {
            post(&self.0.ring_actor, SaveStoreState);
        }
        if let Some(complete) = request.complete_as_of {
            self.remove_dirty_slices(owner, complete).await?;
        }
        if request.age.is_none() {
            self.write_queued().await?;
        }
        let (origins_digest, ring) = (self.origins_digest(), self.0.ring());
        let was_rebuilding = self.0.rebuild.is_rebuilding();
        let shared = ring.slices_of(self.0.node, owner);
        let read = self.0.shards.read_slices(&ring.slices_of(owner, owner)).await?;
        let origins = read.iter().map(|read| read.origin).collect();
        let slices = read.into_iter().flat_map(|read| read.slices);
        let is_shared = |(slice, ..): &(SliceId, _, _)| shared.binary_search(slice).is_ok();
        let (slices, others): (Vec<_>, Vec<_>) = slices.partition(is_shared);
        // If this node has records of a slice that it does not own, this node is a fallback for the slice.
        let mut stands_in = Vec::new();
        for (slice, sum, _) in others {
            let has_records = match sum {
                Some(sum) => sum.short() != Sum::EMPTY,
                None => self.has_records(slice).await?,
            };
            if has_records {
                stands_in.push(slice);
            }
        }
        let rebuild = &self.0.rebuild;
        Ok(TreeRootsRead::new(
            (as_of, rebuild.state().since(was_rebuilding), ring.layout().view(), rebuild.stored_generation()),
            origins_digest,
            origins,
            slices,
            stands_in,
        ))
    }

    /// Waits until all queued records are visible to range reads. A rebuilding peer needs them: its lost store may have
    /// counted for the quorum of a queued write. The store writes in order, so any write serves as a barrier.
    async fn write_queued(self) -> Result<(), RequestError> {
        if self.0.shards.replica_states.iter().any(|state| state.has_unwritten()) {
            self.0.save_store_state().await?;
        }
        Ok(())
    }

    /// The clocks of the slices that this node owns.
    pub(crate) async fn slice_clocks(self) -> Result<SliceClocksRead, RequestError> {
        let owned = self.0.ring().slices_of(self.0.node, self.0.node);
        let read = self.0.shards.read_slices(&owned).await?.into_iter();
        let slices = read.flat_map(|read| read.slices);
        Ok(SliceClocksRead::new(slices.map(|(slice, _, clock)| (slice, clock))))
    }

    /// Whether the store has records of a slice. Queries the store, not the Merkle trees.
    pub(crate) async fn has_records(self, slice: SliceId) -> Result<bool, RequestError> {
        let (from, until) = StoredKey::range_of(slice);
        let first = Range::of_records(from, until, 1, RANGE_BYTES_MAX);
        Ok(!self.0.reader.read(first).await?.entries.is_empty())
    }

    /// A digest of the shards' origins, which changes whenever this node may have lost a record.
    pub(super) fn origins_digest(self) -> u64 {
        let origins = self.0.shards.replica_states.iter().map(|state| state.origin());
        origins.fold(0, |sum, origin| sum.wrapping_add(origin.nonce()))
    }

    /// Clears the dirty slices that were marked for an owner before a given time. A slice marked concurrently may be
    /// cleared too, which is safe: dirty slices only inform operators, and the next exchange finds all differences.
    async fn remove_dirty_slices(self, owner: NodeId, before: WallTime) -> Result<(), RequestError> {
        let marks = self.0.reader.read(dirty_slices_of(owner)).await?.entries.into_iter();
        let marks = marks.filter(|(_, value)| hint_recorded(value) < Some(before));
        post_removals(&self.0.shards, marks.map(|(key, _)| key));
        Ok(())
    }

    pub(crate) async fn children(self, nodes: Vec<TreeNode>) -> Result<TreeChildrenRead, RequestError> {
        let nodes = nodes.into_iter().take(TREE_NODES_MAX).filter(|node| node.is_valid());
        let children: Vec<_> = nodes.flat_map(TreeNode::children).collect();
        let sums = self.0.shards.read_sums(&children).await?;
        let origins_digest = self.origins_digest();
        Ok(TreeChildrenRead { sums, origins_digest })
    }
}

/// Key range of an owner's dirty slices.
pub(crate) fn dirty_slices_of(owner: NodeId) -> Range {
    let (from, until) = DirtySlice::range_of(owner);
    Range {
        family: Family::Hints,
        from,
        until,
        entries_max: usize::MAX,
        bytes_max: RANGE_BYTES_MAX,
        is_reversed: false,
        selection: None,
        skipped: Vec::new(),
    }
}

/// Tells the replicas to clear the dirty slices with these keys.
pub(crate) fn post_removals(shards: &ShardDispatcher, keys: impl Iterator<Item = Bytes>) {
    let mut by_shard = BTreeMap::<_, Vec<_>>::new();
    for mark in keys.filter_map(|key| DirtySlice::parse(&key)) {
        let shard = shard_of(mark.slice.partition, shards.shards());
        by_shard.entry(shard).or_default().push(mark);
    }
    for (shard, marks) in by_shard {
        post(&shards.replicas[shard.index()], RemoveDirtySlices(marks));
    }
}
