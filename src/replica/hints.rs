//! The hints that go into a write batch, and the marks that replace those over the bound.

use std::sync::Arc;

use bytes::Bytes;

use crate::failpoints::{self, PlantedBug};
use crate::hints::HintQuota;
use crate::node::NodeId;
use crate::store::{Batch, DirtySlice, Family, HintKey, StoredKey, hint_value};
use crate::time::WallTime;

/// A change of the hints of one record.
#[derive(Default)]
pub(super) struct HintChange<'a> {
    /// Owners that miss it.
    pub(super) missed_by: &'a [NodeId],
    /// Owners that have it.
    pub(super) held_by: &'a [NodeId],
    /// Whether this replica is a fallback.
    pub(super) on_fallback: bool,
    /// Whether the record goes as well.
    pub(super) removes_record: bool,
}

/// Writes hints as long as there is room for them.
#[derive(Debug, Default)]
pub(super) struct HintWriter {
    now: WallTime,
    /// The room that the last count has left; nothing if there is no bound.
    counted: Option<Arc<HintQuota>>,
    /// What is left of it.
    quota: HintQuota,
    /// Hints that were over the bound.
    pub(super) refused: u64,
}

impl HintWriter {
    /// Takes the time for new hints, and their room if they were counted again.
    pub(super) fn update(&mut self, now: WallTime, quota: &Arc<HintQuota>) {
        self.now = now;
        let known = self.counted.as_ref();
        if !known.is_some_and(|known| Arc::ptr_eq(known, quota)) {
            self.counted = Some(Arc::clone(quota));
            self.quota = HintQuota::clone(quota);
        }
    }

    /// Whether this replica may stand in for an owner of the key: without a hint nothing would bring the
    /// record to it.
    pub(super) fn may_stand_in(&self, owner: NodeId, key: &StoredKey) -> bool {
        let bytes = hint(owner, key).len() + hint_value(self.now).len();
        self.counted.is_none() || self.quota.has(owner, bytes)
    }

    /// Adds a change to a batch.
    pub(super) fn change(&mut self, change: &HintChange<'_>, key: &StoredKey, batch: &mut Batch) {
        if !failpoints::is_planted(PlantedBug::ForgetAHint) {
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

    /// Adds the hint for an owner, or marks the slice of the key if there is no room. The record of a fallback
    /// always gets its hint: only owners compare their slices, so nothing else would bring it to them.
    pub(super) fn record(
        &mut self,
        owner: NodeId,
        key: &StoredKey,
        on_fallback: bool,
        batch: &mut Batch,
    ) {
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
