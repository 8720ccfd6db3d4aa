//! The check of erasures: a store that reports one has neither a value that was deleted before it, nor an older reply.

use std::time::Duration;

use cartwheel::store::Family;
use cartwheel::time::WallTime;
use cartwheel::version::Record;

use super::FaultInjector;

const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The erasures that were checked.
#[derive(Default)]
pub struct ErasureCheck {
    next: Duration,
    /// The newest erasure of each node.
    checked: std::collections::BTreeMap<u64, WallTime>,
}

impl FaultInjector {
    /// Looks into each store that has ended an erasure since the last look.
    pub(super) fn check_erasures(&mut self, now: Duration) {
        let mut history = self.history.borrow_mut();
        // A rollback of all nodes brings deleted values back.
        if now < self.erasure_check.next || history.erasures.is_empty() || history.rollback.is_some() {
            return;
        }
        self.erasure_check.next = now + LOOK_EVERY;
        for (node, disk) in (1..).zip(&self.disks) {
            let Some(erased) = disk.mark().compaction.and_then(|state| state.erased_before) else { continue };
            if self.erasure_check.checked.insert(node, erased) == Some(erased) {
                continue;
            }
            history.happened("a store that has ended an erasure");
            let image = disk.store.memory().snapshot();
            for (key, stored) in Family::OURS.into_iter().flat_map(|family| image.entries(family)) {
                for (_, value) in history.erasures.iter().filter(|(time, _)| *time <= erased) {
                    if stored.windows(value.len()).any(|bytes| bytes == value.as_bytes()) {
                        self.trace.fail(format!("node {node} has {value} in {key:?} after its erasure"));
                    }
                }
            }
            for (key, record) in image.entries(Family::Objects) {
                if Record::check(record).is_ok() && Record::has_replies_before(record, erased) {
                    self.trace.fail(format!("node {node} has an old reply in {key:?} after its erasure"));
                }
            }
        }
    }
}
