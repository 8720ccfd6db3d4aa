//! The activity of one connection, for the table that selects connections to close.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use cartwheel::admission::{Activity, Connection};
use cartwheel::time::Moment;
use tokio::sync::Notify;

use crate::wire::Outbox;

/// Shared by the session of a connection and the table of its listener.
#[derive(Debug, Default)]
pub struct ConnectionState {
    peer_kind: OnceLock<PeerKind>,
    /// The last activity, in microseconds of the node's clock.
    active: AtomicU64,
    replaced: Notify,
}

#[derive(Debug)]
enum PeerKind {
    Client(Arc<Outbox>),
    Node,
}

impl ConnectionState {
    /// Marks the connection as a client's, with the outbox of its replies.
    pub fn set_client(&self, outbox: &Arc<Outbox>, now: Moment) {
        self.active(now);
        // Set once: there is one handshake per connection.
        let _ = self.peer_kind.set(PeerKind::Client(Arc::clone(outbox)));
    }

    /// Marks the connection as a peer's: links are never idle.
    pub fn set_peer(&self) {
        let _ = self.peer_kind.set(PeerKind::Node);
    }

    pub fn active(&self, now: Moment) {
        self.active.store(now.as_micros(), Ordering::Relaxed);
    }

    /// Ends the connection in favour of a new one.
    pub fn replace(&self) {
        self.replaced.notify_one();
    }

    /// Waits until the connection is replaced.
    pub async fn replaced(&self) {
        self.replaced.notified().await;
    }
}

impl Connection for ConnectionState {
    fn activity(&self, now: Moment) -> Activity {
        match self.peer_kind.get() {
            None => Activity::Silent,
            Some(PeerKind::Node) => Activity::Busy,
            Some(PeerKind::Client(outbox)) if outbox.is_busy() => {
                self.active(now);
                Activity::Busy
            }
            Some(PeerKind::Client(_)) => {
                Activity::Idle(Moment::from_micros(self.active.load(Ordering::Relaxed)))
            }
        }
    }
}
