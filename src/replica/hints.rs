//! Adds hints to write batches. Once the hint quota is used up, marks slices as dirty instead.

use std::sync::Arc;

use bytes::Bytes;

use crate::failpoints::{self, PlantedBug};
use crate::hints::HintQuota;
use crate::node::NodeId;
use crate::store::{Batch, DirtySlice, Family, HintKey, StoredKey, hint_value};
use crate::time::WallTime;

#[derive(Default)]
pub(super) struct HintChange<'a> {
    /// Owners that lack the record.
    pub(super) missed_by: &'a [NodeId],
    /// Owners that have the record.
    pub(super) held_by: &'a [NodeId],
    pub(super) on_fallback: bool,
    /// Whether the record is removed as well.
    pub(super) removes_record: bool,
}

#[derive(Debug, Default)]
pub(super) struct HintWriter {
    pub(super) now: WallTime,
    /// The quota as of the last hint scan; `None` if hints are unlimited.
    counted: Option<Arc<HintQuota>>,
    /// The remaining quota.
    quota: HintQuota,
    /// The number of hints refused as over the quota.
    pub(super) refused: u64,
}

impl HintWriter {
    /// Sets the time for new hints, and the quota if a new scan has finished.
    pub(super) fn update(&mut self, now: WallTime, quota: &Arc<HintQuota>) {
        self.now = now;
        let known = self.counted.as_ref();
        if !known.is_some_and(|known| Arc::ptr_eq(known, quota)) {
            self.counted = Some(Arc::clone(quota));
            self.quota = HintQuota::clone(quota);
        }
    }

    /// Whether the hint quota lets this replica be an owner's fallback. A fallback needs a hint to deliver the record.
    pub(super) fn may_stand_in(&self, owner: NodeId, key: &StoredKey) -> bool {
        let bytes = hint(owner, key).len() + hint_value(self.now).len();
        self.counted.is_none() || self.quota.has(owner, bytes)
    }

    pub(super) fn change(&mut self, change: &HintChange<'_>, key: &StoredKey, batch: &mut Batch) {
        if !failpoints::is_planted(PlantedBug::AckUnstoredHint) {
            for owner in change.missed_by {
                self.record(*owner, key, change.on_fallback, batch);
            }
        }
        for owner in change.held_by {
            batch.delete(Family::Hints, hint(*owner, key));
        }
        if change.removes_record {
            batch.delete(Family::Objects, key.as_bytes().clone());
        }
    }

    /// Adds a hint for an owner, or marks the slice as dirty if the quota is used up. A fallback always stores the
    /// hint: only owners take part in anti-entropy, so nothing else would deliver the fallback's record.
    pub(super) fn record(&mut self, owner: NodeId, key: &StoredKey, on_fallback: bool, batch: &mut Batch) {
        let (hint, value) = (hint(owner, key), hint_value(self.now));
        let has_room = self.counted.is_none() || self.quota.take(owner, hint.len() + value.len());
        if has_room || on_fallback {
            return batch.put(Family::Hints, hint, value);
        }
        self.refused += 1;
        let slice = key.slice();
        let mark = DirtySlice { owner, slice }.to_bytes();
        batch.put(Family::Hints, mark, value);
    }
}

fn hint(owner: NodeId, key: &StoredKey) -> Bytes {
    let key = key.clone();
    HintKey { owner, key }.to_bytes()
}
