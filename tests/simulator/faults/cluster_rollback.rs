//! The whole cluster goes back to snapshots of one moment.

use std::time::Duration;

use turmoil::Sim;

use super::{FaultInjector, Snapshots};
use crate::history::Rollback;

impl FaultInjector {
    pub(super) fn copy_all_disks(&mut self, now: Duration) {
        self.look(now);
        let history = self.history.borrow();
        self.snapshots = Some(Snapshots {
            at: now,
            images: self.disks.iter().map(|disk| disk.store.memory().snapshot()).collect(),
            ledger: self.ledger.clone(),
            replacements: self.replacements.clone(),
            revisions: history.metadata.len(),
            lost: history.lost.clone(),
        });
    }

    /// The nodes only lose power if the simulator can't follow the rollback: see [`Self::can_roll_back`].
    pub(super) fn roll_back_all(&mut self, sim: &mut Sim<'_>) {
        let now = sim.elapsed();
        let nodes = self.history.borrow().nodes;
        for node in 1..=nodes {
            self.crash(sim, node);
        }
        self.look(now);
        let Some(snapshots) = self.snapshots.take() else {
            return;
        };
        if !self.can_roll_back(&snapshots) {
            return;
        }
        for (node, image) in (1..=nodes).zip(snapshots.images) {
            self.track_unsynced_loss(node, now, |fault_injector| fault_injector.disk(node).restore(image));
        }
        self.ledger.roll_back(snapshots.ledger, now);
        self.replacements = snapshots.replacements;
        self.drop_waiting_snapshot();
        let mut history = self.history.borrow_mut();
        history.metadata.truncate(snapshots.revisions);
        history.rollback = Some(Rollback { to: snapshots.at, at: now });
        history.happened("a cluster that went back to its snapshots");
    }

    /// The clients of `Values` create their buckets only once, a lost node never starts again, and a second process
    /// has no snapshot.
    fn can_roll_back(&self, snapshots: &Snapshots) -> bool {
        let history = self.history.borrow();
        let mut buckets = history.buckets.keys();
        history.rollback.is_none()
            && buckets.all(|name| snapshots.ledger.placement().has_bucket(name))
            && history.lost == snapshots.lost
            && self.duplicates.iter().all(|duplicate| duplicate.ended)
    }
}
