//! The replica state on which the safety of anti-entropy depends. Unlike the stats, this state must be published before
//! each batch goes to the store.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use cartwheel::version::Origin;

#[derive(Debug, Default)]
pub struct ReplicaState {
    origin: AtomicU64,
    has_unwritten: AtomicBool,
}

impl ReplicaState {
    pub(super) fn publish(&self, origin: Origin, has_unwritten: bool) {
        self.origin.store(origin.0, Ordering::SeqCst);
        self.has_unwritten.store(has_unwritten, Ordering::SeqCst);
    }

    /// The origin of the next dot, which changes whenever the replica may have lost a record.
    pub fn origin(&self) -> Origin {
        Origin(self.origin.load(Ordering::SeqCst))
    }

    /// Whether records are queued for the store. Range reads don't see queued records.
    pub fn has_unwritten(&self) -> bool {
        self.has_unwritten.load(Ordering::SeqCst)
    }
}
