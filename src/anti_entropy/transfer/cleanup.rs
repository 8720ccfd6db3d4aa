//! When a node drains the slices that it no longer owns, and when it counts as drained (REPLICATION.md,
//! "Layout epochs").

use bytes::Bytes;

use crate::anti_entropy::gc::SliceClock;
use crate::anti_entropy::merkle::{Fingerprint, Sum};
use crate::background::Delivered;
use crate::failpoints::{self, PlantedBug};
use crate::ring::layout::{Phase, View};
use crate::store::StoredKey;
use crate::version::Record;

#[derive(Debug, Default)]
pub struct Cleanup {
    /// The layout view of the last cleanup pass, if that pass delivered all records that it found.
    done: Option<View>,
}

impl Cleanup {
    /// Whether a cleanup pass is due, as after each layout change. Records that arrive later, from nodes with an older
    /// layout, look like the records of a fallback, so a member repeats the pass only while it has no hints.
    pub fn is_due(&self, view: View, is_member: bool, has_hints: bool) -> bool {
        let has_changed = view.epoch > 1 && view.phase == Phase::Stable;
        has_changed && (self.done != Some(view) || !(is_member && has_hints))
    }

    /// Ends a cleanup pass. Returns the view's epoch if the pass found no record (the node is drained), and otherwise
    /// 0.
    pub fn passed(&mut self, view: View, pass: Delivered) -> u64 {
        self.done = (pass.tried == pass.delivered).then_some(view);
        if pass.tried == 0 { view.epoch } else { 0 }
    }
}

// The proof that a former owner may drop a whole slice (REPLICATION.md, "Bulk transfer").

/// The sum of the records that all owners can do without. A slice may be dropped once its Merkle root has this sum.
#[derive(Debug, Default)]
pub struct DropProof {
    pub sum: Sum,
}

impl DropProof {
    /// Adds a record to the sum if `common`, the minimum of the owners' slice clocks, implies it. Returns false for any
    /// other record, which has to be handed off.
    pub fn add(&mut self, key: &StoredKey, stored: &Bytes, common: &SliceClock) -> bool {
        let trusts = failpoints::is_planted(PlantedBug::DropUncoveredSlice);
        // The drop of a range would leave the index entries of an ordered bucket.
        let is_implied =
            !key.bucket().is_ordered() && Record::decode(stored).is_ok_and(|record| trusts || common.implies(&record));
        let digest = Record::digest_unchecked(stored).filter(|_| is_implied);
        digest.inspect(|digest| self.sum.add(Fingerprint::of(key.hash(), *digest))).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VIEW: View = View { epoch: 2, phase: Phase::Stable };

    fn pass(tried: u32, delivered: u32) -> Delivered {
        Delivered { tried, delivered }
    }

    #[test]
    fn cleanup_reports_a_node_as_drained_only_after_an_empty_pass() {
        let passes = [pass(2, 1), pass(1, 1), pass(0, 0)];
        assert_eq!(passes.map(|pass| Cleanup::default().passed(VIEW, pass)), [0, 0, 2]);
    }

    #[test]
    fn cleanup_leaves_fallback_records_alone_after_one_complete_pass() {
        let mut cleanup = Cleanup::default();
        assert!(!cleanup.is_due(View { phase: Phase::Closing, ..VIEW }, true, false));
        cleanup.passed(VIEW, pass(2, 1));
        assert!(cleanup.is_due(VIEW, true, true));
        cleanup.passed(VIEW, pass(1, 1));
        assert!(!cleanup.is_due(VIEW, true, true));
        assert!(cleanup.is_due(VIEW, false, true) && cleanup.is_due(VIEW, true, false));
    }
}
