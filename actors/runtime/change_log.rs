//! The change log that a node's shards share, and the wait for its commits.

use std::collections::BTreeSet;

use cartwheel::feed::{ChangeLog, SharedLog};
use cartwheel::message::feed::FeedId;
use cartwheel::node::IncarnationId;
use cartwheel::store::{Family, ReplicaStore, StoreError};
use tokio::sync::watch;

use super::snapshot::Locked;

/// A shard locks the log three times for a batch with blocks, and never for another batch.
#[derive(Debug)]
pub struct NodeLog {
    log: watch::Sender<ChangeLog>,
    /// The feeds for which all writes from before the feed are committed.
    pub settled: Locked<BTreeSet<FeedId>>,
}

impl NodeLog {
    pub fn open(store: &dyn ReplicaStore, incarnation: IncarnationId) -> Result<Self, StoreError> {
        let (from, until) = ChangeLog::RANGE;
        let log = ChangeLog::load(&store.scan(Family::Meta, from, until, usize::MAX)?, incarnation);
        let log = log.ok_or_else(|| StoreError::malformed("checkpoint of the change log", "it is too short"))?;
        Ok(Self { log: watch::Sender::new(log), settled: Locked::default() })
    }

    pub fn read<T>(&self, read: impl FnOnce(&ChangeLog) -> T) -> T {
        read(&self.log.borrow())
    }

    /// Waits for a condition, which is checked whenever more of the log can be read.
    pub async fn until(&self, condition: impl FnMut(&ChangeLog) -> bool) {
        // The wait fails only without a sender.
        let _ = self.log.subscribe().wait_for(condition).await;
    }
}

impl SharedLog for NodeLog {
    fn change(&self, change: &mut dyn FnMut(&mut ChangeLog)) {
        self.log.send_if_modified(|log| {
            let head = log.head();
            change(log);
            log.head() != head
        });
    }
}
