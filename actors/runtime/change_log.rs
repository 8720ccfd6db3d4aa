//! The change log that a node's shards share, and the wait for its commits.

use std::collections::BTreeSet;

use cartwheel::feed::messages::FeedId;
use cartwheel::feed::{ChangeLog, InheritedEnds, SharedLog};
use cartwheel::node::IncarnationId;
use cartwheel::store::{Family, ReplicaStore, StoreError};
use tokio::sync::Notify;

use super::metadata::read_metadata;
use super::snapshot::Locked;

/// The node's change log. A shard locks it three times for a batch with log blocks, and never for other batches.
#[derive(Debug)]
pub struct NodeLog {
    log: Locked<ChangeLog>,
    /// A `watch` channel of tokio 1.55 wakes its receivers in a random order, so a seed would not decide a simulation.
    advanced: Notify,
    /// The feeds for which all writes from before the feed are committed.
    pub settled: Locked<BTreeSet<FeedId>>,
    pub inherited: Locked<InheritedEnds>,
}

impl NodeLog {
    pub fn open(store: &dyn ReplicaStore, incarnation: IncarnationId) -> Result<Self, StoreError> {
        let (from, until) = ChangeLog::RANGE;
        let log = ChangeLog::load(&store.scan(Family::Meta, from, until, usize::MAX)?, incarnation);
        let log = log.ok_or_else(|| StoreError::malformed("checkpoint of the change log", "it is too short"))?;
        let inherited =
            read_metadata(store, InheritedEnds::KEY, "inherited ends of change logs", InheritedEnds::parse)?;
        let inherited = Locked::new(inherited.unwrap_or_default());
        Ok(Self { log: Locked::new(log), advanced: Notify::new(), settled: Locked::default(), inherited })
    }

    pub fn read<T>(&self, read: impl FnOnce(&ChangeLog) -> T) -> T {
        read(&self.log.lock())
    }

    /// Waits for a condition, which is checked whenever more of the log can be read.
    pub async fn until(&self, mut condition: impl FnMut(&ChangeLog) -> bool) {
        loop {
            let advanced = self.advanced.notified();
            if self.read(&mut condition) {
                return;
            }
            advanced.await;
        }
    }
}

impl SharedLog for NodeLog {
    fn change(&self, change: &mut dyn FnMut(&mut ChangeLog)) {
        let mut log = self.log.lock();
        let head = log.head();
        change(&mut log);
        if log.head() != head {
            drop(log);
            self.advanced.notify_waiters();
        }
    }
}
