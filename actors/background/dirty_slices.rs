//! Clears dirty slices.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel::key::shard_of;
use cartwheel::limits::RANGE_BYTES_MAX;
use cartwheel::node::NodeId;
use cartwheel::store::{DirtySlice, Family, Range};

use crate::runtime::post;
use crate::shard::{RemoveDirtySlices, ShardDispatcher};

/// Key range of an owner's dirty slices.
pub(super) fn dirty_slices_of(owner: NodeId) -> Range {
    let (from, until) = DirtySlice::range_of(owner);
    Range {
        family: Family::Hints,
        from,
        until,
        entries_max: usize::MAX,
        bytes_max: RANGE_BYTES_MAX,
        is_reversed: false,
    }
}

/// Tells the replicas to clear the dirty slices with these keys.
pub(super) fn post_removals(shards: &ShardDispatcher, keys: impl Iterator<Item = Bytes>) {
    let mut by_shard = BTreeMap::<_, Vec<_>>::new();
    for mark in keys.filter_map(|key| DirtySlice::parse(&key)) {
        let shard = shard_of(mark.slice.partition, shards.shards());
        by_shard.entry(shard).or_default().push(mark);
    }
    for (shard, marks) in by_shard {
        post(&shards.replicas[shard.index()], RemoveDirtySlices(marks));
    }
}
