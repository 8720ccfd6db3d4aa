//! Recording of hints after a write that some owners have missed (REPLICATION.md, "Hints").
//!
//! The coordinator's own replica stores the hints, since it holds the record. The hints are written once the write has
//! no more replica requests in flight.

use super::step::Step;
use crate::replica::{Action, ReplicaReply};
use crate::ring::quorum::Places;
use crate::store::ReplicaError;

#[derive(Debug)]
pub(super) struct Hinting {
    /// The owners that lack the record.
    missed: Places,
}

impl Hinting {
    pub(super) fn start<C>(step: &mut Step<'_, C>) -> Self {
        let missed = std::mem::take(&mut step.common.missed);
        let hinting = Self { missed };
        hinting.record(step);
        hinting
    }

    fn record<C>(&self, step: &mut Step<'_, C>) {
        let Some(local) = step.local_place() else {
            return;
        };
        step.common.puts.insert(local);
        let owners = self.missed.iter().map(|place| step.common.replica_set.node(place)).collect();
        step.execute(Action::RecordHints(owners));
    }

    pub(super) fn on_reply<C>(&mut self, place: usize, reply: ReplicaReply, step: &mut Step<'_, C>) {
        let ReplicaReply::Stored(outcome) = reply else {
            return;
        };
        // Retry the hints only after a replica restart: the only other error is a store failure, which stops the node.
        if step.put_ended(place) && outcome == Err(ReplicaError::Restarted) {
            self.record(step);
        }
    }
}

/// Whether an owner that failed with this error needs a hint. An overloaded owner gets no hint: hints add load.
pub(super) fn needs_a_hint(error: &ReplicaError) -> bool {
    match error {
        ReplicaError::Unreachable
        | ReplicaError::StoreFailed(_)
        | ReplicaError::Corrupt
        | ReplicaError::Rebuilding
        | ReplicaError::UnknownBucket
        | ReplicaError::BucketClosed
        | ReplicaError::Restarted
        | ReplicaError::Late { .. }
        | ReplicaError::DiskFull(_)
        | ReplicaError::Silent => true,
        ReplicaError::CreditsSpent
        | ReplicaError::Overloaded
        | ReplicaError::NotOwner
        | ReplicaError::HintsFull
        | ReplicaError::RecordTooLarge { .. }
        | ReplicaError::Malformed => false,
    }
}
