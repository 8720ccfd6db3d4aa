//! The counts of a node's stored hints, by owner.

use std::collections::BTreeMap;

use crate::node::NodeId;
use crate::store::{DirtySlice, HintKey, hint_recorded};
use crate::time::WallTime;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HintCounts(BTreeMap<NodeId, OwnerHints>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OwnerHints {
    pub hints: u64,
    /// The total size of the hints' keys and values, in bytes.
    pub bytes: u64,
    /// The time at which the oldest hint was recorded.
    pub oldest: Option<WallTime>,
    /// The number of slices whose hints were not recorded. The owner has to repair these slices by anti-entropy.
    pub dirty_slices: u64,
}

impl HintCounts {
    /// Counts an entry of the column family of hints.
    pub(super) fn add(&mut self, key: &bytes::Bytes, value: &[u8]) {
        if let Some(mark) = DirtySlice::parse(key) {
            self.0.entry(mark.owner).or_default().dirty_slices += 1;
        } else if let Ok(hint) = HintKey::parse(key) {
            let own = self.0.entry(hint.owner).or_default();
            own.hints += 1;
            own.bytes += (key.len() + value.len()) as u64;
            let times = own.oldest.into_iter().chain(hint_recorded(value));
            own.oldest = times.min();
        }
    }

    pub fn of(&self, owner: NodeId) -> OwnerHints {
        self.0.get(&owner).copied().unwrap_or_default()
    }

    /// Each owner with hints or dirty slices.
    pub fn owners(&self) -> impl Iterator<Item = (NodeId, OwnerHints)> {
        self.0.iter().map(|(owner, hints)| (*owner, *hints))
    }

    pub fn bytes(&self) -> u64 {
        self.0.values().map(|own| own.bytes).sum()
    }
}
