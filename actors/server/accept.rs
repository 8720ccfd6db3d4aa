//! The accept loop of every protocol. At the connection limit, the connection table selects an idle connection to close.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cartwheel::admission::{Activity, Admitted, Connection, ConnectionId, ConnectionLimits, Connections, Notices};
use cartwheel::limits::CONNECTIONS_CLOSING_MAX;
use cartwheel::time::Moment;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::sleep;

use crate::frames::Outbox;
use crate::runtime::{Arriving, Clock, Listener, Locked};

/// The delay after a failed accept, most likely due to exhausted file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// How many times per idle timeout the listener checks for idle connections.
const SWEEPS_PER_TIMEOUT: u32 = 10;

type Table = Locked<Connections<Arc<ConnectionState>>>;

/// The connection table of one listener.
pub struct Acceptor {
    /// The name of the listener's setting, for the log.
    name: &'static str,
    clock: Arc<dyn Clock>,
    limits: ConnectionLimits,
    table: Arc<Table>,
}

/// The file descriptor of one connection, and its entry in the table. Both are freed on drop.
pub struct Slot {
    /// Tells the table whether the connection is idle, and the connection when it is evicted.
    pub state: Arc<ConnectionState>,
    table: Arc<Table>,
    id: Option<ConnectionId>,
    _file: Option<OwnedSemaphorePermit>,
}

impl Slot {
    /// False if the table is full of busy connections: the server has to refuse this connection.
    pub fn is_admitted(&self) -> bool {
        self.id.is_some()
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            self.table.lock().remove(id);
        }
    }
}

impl Acceptor {
    pub fn new(name: &'static str, clock: Arc<dyn Clock>, limits: ConnectionLimits) -> Self {
        Self { name, clock, limits, table: Arc::new(Locked::new(Connections::new(limits))) }
    }

    /// Passes each connection to `serve` until `stop` is ready, and then those in the listener's backlog, whose clients
    /// may have sent a request. `serve` must not block.
    pub async fn run<T>(
        self,
        mut listener: Box<dyn Listener>,
        stop: impl Future<Output = T>,
        mut serve: impl FnMut(Box<dyn Arriving>, Slot),
    ) -> T {
        // An evicted connection leaves the table at once, but its file descriptor is closed a moment later.
        let files = Arc::new(Semaphore::new(self.limits.connections_max + CONNECTIONS_CLOSING_MAX));
        let mut notices = Notices::default();
        let (mut stop, mut sweeps) = (pin!(stop), pin!(self.sweep()));
        let stopped = loop {
            let next = async { (Arc::clone(&files).acquire_owned().await.ok(), listener.accept().await) };
            tokio::select! {
                biased;
                stopped = &mut stop => break stopped,
                () = &mut sweeps => {}
                (file, accepted) = next => match accepted {
                    Ok(arriving) => {
                        let slot = self.admit(&*arriving, file, &mut notices);
                        serve(arriving, slot);
                    }
                    Err(error) => {
                        tracing::warn!(%error, "could not accept a connection");
                        sleep(ACCEPT_BACKOFF).await;
                    }
                },
            }
        };
        for arriving in listener.close(files.available_permits()) {
            let slot = self.admit(&*arriving, None, &mut notices);
            serve(arriving, slot);
        }
        stopped
    }

    fn admit(&self, arriving: &dyn Arriving, file: Option<OwnedSemaphorePermit>, notices: &mut Notices) -> Slot {
        let now = self.clock.now();
        let state = Arc::new(ConnectionState::default());
        let admitted = self.table.lock().admit(arriving.address().into(), Arc::clone(&state), now);
        let (id, replaced) = admitted.map_or((None, None), |Admitted { id, replaced }| (Some(id), replaced));
        if let Some(summary) = notices.add(replaced.is_some().into(), id.is_none().into(), now) {
            tracing::warn!(
                listener = self.name,
                limit = self.limits.connections_max,
                closed = summary.closed,
                refused = summary.refused,
                "connection limit reached: new connections replace idle ones or are refused"
            );
        }
        if let Some(replaced) = replaced {
            replaced.replace();
        }
        Slot { state, table: Arc::clone(&self.table), id, _file: file }
    }

    /// Closes connections past the idle timeout while the table is nearly full. Never returns.
    async fn sweep(&self) {
        loop {
            sleep(self.limits.idle_timeout / SWEEPS_PER_TIMEOUT).await;
            let overdue = self.table.lock().sweep(self.clock.now());
            overdue.iter().for_each(|connection| connection.replace());
        }
    }
}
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
