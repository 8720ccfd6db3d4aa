//! The throttle of password logins: one attempt at a time for each client address and user.
//!
//! A failed attempt keeps its turn for a second, so an address has one guess per second at a user's password. Other
//! addresses, other users and open connections don't wait.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use cartwheel::admission::ClientAddress;
use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::runtime::Locked;

/// The most pairs of address and user with a login in progress.
const QUEUES_MAX: usize = 4096;

/// The longest wait for a turn: longer than one failed attempt, and shorter than a client's connect timeout.
const TURN_TIMEOUT: Duration = Duration::from_millis(1500);

/// A client address and the name of a user; all unknown names share the empty name.
type QueueKey = (ClientAddress, String);

#[derive(Debug, Default)]
pub(super) struct Throttle(Locked<BTreeMap<QueueKey, Weak<Mutex<()>>>>);

impl Throttle {
    /// Waits for the turn of an attempt, which lasts until the guard is dropped. `None` under overload.
    pub(super) async fn turn(&self, key: QueueKey) -> Option<OwnedMutexGuard<()>> {
        let queue = self.queue(key)?;
        tokio::time::timeout(TURN_TIMEOUT, queue.lock_owned())
            .await
            .ok()
    }

    fn queue(&self, key: QueueKey) -> Option<Arc<Mutex<()>>> {
        let mut queues = self.0.lock();
        if let Some(queue) = queues.get(&key).and_then(Weak::upgrade) {
            return Some(queue);
        }
        if queues.len() >= QUEUES_MAX {
            queues.retain(|_, queue| queue.strong_count() > 0);
        }
        let queue = (queues.len() < QUEUES_MAX).then(Arc::default)?;
        queues.insert(key, Arc::downgrade(&queue));
        Some(queue)
    }
}
