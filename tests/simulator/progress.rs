//! How far a run is: its clients work, then all is healed and settles, then everything is looked
//! at.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use crate::faults::Planned;
use crate::trace::now;

/// What a healed cluster gets before the last look: broken links are made again, requests under
/// way are over.
const SETTLING: Duration = Duration::from_secs(12);

/// How often those who wait for the next phase look for it.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// How far the old copy of a single node is (`faults/old_snapshot.rs`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OldCopy {
    Growing,
    /// The cluster has three members, and the snapshot may be restored.
    Grown,
    /// The copy runs, and only its own client reaches it.
    Alone {
        has_seeds: bool,
    },
    /// Only the peers reach the copy.
    Exposed,
    /// The copy is gone, or the run has none.
    Over,
}

/// The progress of a run.
pub struct Progress {
    /// How many clients are at work.
    working: Cell<usize>,
    healed_at: Cell<Option<Duration>>,
    /// Whether fallbacks hold what owners have missed.
    has_hints: Cell<bool>,
    /// Whether every key was read for the first time since all is healed, and nobody has looked yet.
    first_reads: Cell<bool>,
    /// The nodes that clients have asked to crash.
    pub crashes: RefCell<Vec<u64>>,
    /// The nodes that clients have asked to start.
    pub starts: RefCell<Vec<u64>>,
    /// The faults that clients have asked for, by time. They don't prolong the planned faults.
    pub injected: RefCell<Vec<Planned>>,
    has_planned_faults: Cell<bool>,
    pub old_copy: Cell<OldCopy>,
}

impl Progress {
    /// So many clients begin.
    pub fn new(clients: usize) -> Self {
        Self {
            working: Cell::new(clients),
            healed_at: Cell::new(None),
            has_hints: Cell::new(false),
            first_reads: Cell::new(false),
            crashes: RefCell::default(),
            starts: RefCell::default(),
            injected: RefCell::default(),
            has_planned_faults: Cell::new(true),
            old_copy: Cell::new(OldCopy::Over),
        }
    }

    /// Whether any fault is still to begin or to end.
    pub fn tell_of_faults(&self, are_planned: bool) {
        self.has_planned_faults.set(are_planned);
    }

    /// Whether all planned faults have ended.
    pub fn are_faults_over(&self) -> bool {
        !self.has_planned_faults.get() && self.old_copy.get() == OldCopy::Over
    }

    /// Removes and returns the injected faults that are due.
    pub fn take_injected(&self, now: Duration) -> Vec<Planned> {
        let mut injected = self.injected.borrow_mut();
        let due = injected.partition_point(|(at, _)| *at <= now);
        injected.drain(..due).collect()
    }

    /// A client is done.
    pub fn client_is_done(&self) {
        self.working.set(self.working.get().saturating_sub(1));
    }

    /// Whether only one client is still at work.
    pub fn is_one_at_work(&self) -> bool {
        self.working.get() <= 1
    }

    /// Whether all is done, and nothing is healed yet.
    pub fn is_work_done(&self) -> bool {
        !self.is_healed() && self.working.get() == 0
    }

    /// All is healed.
    pub fn heal(&self, at: Duration) {
        self.healed_at.set(Some(at));
    }

    /// Whether all is healed.
    pub fn is_healed(&self) -> bool {
        self.healed_at.get().is_some()
    }

    /// Whether fallbacks hold what owners have missed: the last look waits for its delivery.
    pub fn tell_of_hints(&self, has_hints: bool) {
        self.has_hints.set(has_hints);
    }

    /// Whether fallbacks held what owners have missed when the stores were last looked into.
    pub fn has_hints(&self) -> bool {
        self.has_hints.get()
    }

    /// Every key was read once from all its owners, and what they lacked was sent to them.
    pub fn all_is_read(&self) {
        self.first_reads.set(true);
    }

    /// Whether that is news.
    pub fn take_first_reads(&self) -> bool {
        self.first_reads.take()
    }

    /// Whether the last look is due.
    pub fn is_audit_due(&self) -> bool {
        let healed = self.healed_at.get();
        let settled = healed.is_some_and(|healed| now() >= healed + SETTLING);
        settled && !self.has_hints()
    }

    /// Waits for the last look.
    pub async fn settled(&self) {
        while !self.is_audit_due() {
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}
