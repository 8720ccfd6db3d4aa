//! The change log that a node's shards share, and the wait for its commits.

use cartwheel::feed::{ChangeLog, SharedLog};
use cartwheel::node::IncarnationId;
use cartwheel::store::{Family, ReplicaStore, StoreError};
use tokio::sync::watch;

/// A shard locks the log three times for a batch with blocks, and never for another batch.
#[derive(Debug)]
pub struct NodeLog(watch::Sender<ChangeLog>);

impl NodeLog {
    pub fn open(store: &dyn ReplicaStore, incarnation: IncarnationId) -> Result<Self, StoreError> {
        let (from, until) = ChangeLog::RANGE;
        let log = ChangeLog::load(&store.scan(Family::Meta, from, until, usize::MAX)?, incarnation);
        let log = log.ok_or_else(|| StoreError::malformed("checkpoint of the change log", "it is too short"))?;
        Ok(Self(watch::Sender::new(log)))
    }

    pub fn read<T>(&self, read: impl FnOnce(&ChangeLog) -> T) -> T {
        read(&self.0.borrow())
    }

    /// Waits for a condition, which is checked whenever more of the log can be read.
    pub async fn until(&self, condition: impl FnMut(&ChangeLog) -> bool) {
        // The wait fails only without a sender.
        let _ = self.0.subscribe().wait_for(condition).await;
    }
}

impl SharedLog for NodeLog {
    fn change(&self, change: &mut dyn FnMut(&mut ChangeLog)) {
        self.0.send_if_modified(|log| {
            let head = log.head();
            change(log);
            log.head() != head
        });
    }
}
