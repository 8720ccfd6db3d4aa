//! The activity of one connection, for the table that selects connections to close.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use cartwheel::admission::{Activity, Connection};
use cartwheel::time::Moment;
use tokio::sync::Notify;

use crate::wire::Outbox;

/// The state that a connection's session shares with the listener's connection table.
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
    /// A client of another protocol, with whether it has a request in flight.
    Other(AtomicBool),
}

impl ConnectionState {
    /// Marks the connection as a client connection, whose replies go to `outbox`.
    pub(super) fn set_client(&self, outbox: &Arc<Outbox>, now: Moment) {
        self.active(now);
        // The kind is set only once, because a connection has only one handshake.
        let _ = self.peer_kind.set(PeerKind::Client(Arc::clone(outbox)));
    }

    /// Marks the connection as a peer's link. Links never count as idle.
    pub fn set_peer(&self) {
        let _ = self.peer_kind.set(PeerKind::Node);
    }

    /// Notes that a request of another protocol than the framed one has begun or ended.
    pub fn set_busy(&self, is_busy: bool, now: Moment) {
        self.active(now);
        if let PeerKind::Other(busy) = self.peer_kind.get_or_init(|| PeerKind::Other(AtomicBool::default())) {
            busy.store(is_busy, Ordering::Relaxed);
        }
    }

    /// The time of the last activity; `None` before the first request.
    pub fn last_active(&self) -> Option<Moment> {
        self.peer_kind.get().map(|_| Moment::from_micros(self.active.load(Ordering::Relaxed)))
    }

    pub fn active(&self, now: Moment) {
        self.active.store(now.as_micros(), Ordering::Relaxed);
    }

    /// Evicts the connection: to make room for a new connection, or because the node drains.
    pub fn replace(&self) {
        self.replaced.notify_one();
    }

    /// Waits until the connection is evicted.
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
            Some(PeerKind::Other(busy)) if busy.load(Ordering::Relaxed) => Activity::Busy,
            Some(PeerKind::Client(_) | PeerKind::Other(_)) => {
                Activity::Idle(Moment::from_micros(self.active.load(Ordering::Relaxed)))
            }
        }
    }
}
