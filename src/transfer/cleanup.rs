//! When a node drains the slices that it no longer owns, and when it counts as drained (REPLICATION.md, section 9).

use crate::background::Delivered;
use crate::layout::{Phase, View};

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

    /// Ends a cleanup pass. Returns the epoch in which the node is drained, or 0. Drained means the pass found nothing.
    pub fn passed(&mut self, view: View, pass: Delivered) -> u64 {
        self.done = (pass.tried == pass.delivered).then_some(view);
        if pass.tried == 0 { view.epoch } else { 0 }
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
