//! The accept loop of a listener, which distributes connections round-robin over the shards. At the connection limit,
//! the connection table selects an idle connection to close.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cartwheel::admission::{
    Admitted, ClientAddress, ConnectionId, ConnectionLimits, Connections, ListenerKind, Notices,
};
use cartwheel::limits::CONNECTIONS_CLOSING_MAX;
use cartwheel::node::ShardId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::connection_state::ConnectionState;
use super::handshake::serve;
use super::refusals::refuse;
use super::services::Services;
use crate::runtime::{Arriving, Listener, Shards, Stream};

/// The delay after a failed accept, most likely due to exhausted file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// How many times per idle timeout the listener checks for idle connections.
const SWEEPS_PER_TIMEOUT: u32 = 10;

/// The most refused connections that are being sent an error at once. Further connections are closed without an error,
/// so that refusals never hold up the accept loop.
const REFUSALS_MAX: usize = CONNECTIONS_CLOSING_MAX / 2;

pub struct Acceptor {
    services: Arc<Services>,
    shards: Arc<dyn Shards>,
    listener_kind: ListenerKind,
    limits: ConnectionLimits,
    table: Arc<Table>,
    refusals: Arc<Semaphore>,
}

type Table = Mutex<Connections<Arc<ConnectionState>>>;

/// The slot of one connection in the table, freed on drop.
struct Slot {
    table: Arc<Table>,
    id: ConnectionId,
    _permit: OwnedSemaphorePermit,
}

impl Drop for Slot {
    fn drop(&mut self) {
        locked(&self.table).remove(self.id);
    }
}

fn locked(table: &Table) -> MutexGuard<'_, Connections<Arc<ConnectionState>>> {
    table.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Acceptor {
    pub fn new(
        services: &Arc<Services>,
        shards: &Arc<dyn Shards>,
        listener_kind: ListenerKind,
        limits: ConnectionLimits,
    ) -> Self {
        Self {
            services: Arc::clone(services),
            shards: Arc::clone(shards),
            listener_kind,
            limits,
            table: Arc::new(Mutex::new(Connections::new(limits))),
            refusals: Arc::new(Semaphore::new(REFUSALS_MAX)),
        }
    }

    /// Accepts connections while the caller's event loop runs.
    pub fn start(self, listener: Box<dyn Listener>) {
        actix_rt::spawn(sweep(Arc::clone(&self.table), Arc::clone(&self.services), self.limits.idle_timeout));
        actix_rt::spawn(self.run(listener));
    }

    async fn run(self, mut listener: Box<dyn Listener>) {
        // An evicted connection leaves the table at once, but its file descriptor is closed a moment later.
        let files = self.limits.connections_max + CONNECTIONS_CLOSING_MAX;
        let files = Arc::new(Semaphore::new(files));
        let mut notices = Notices::default();
        for turn in 0_u64.. {
            let Ok(permit) = Arc::clone(&files).acquire_owned().await else {
                return;
            };
            match listener.accept().await {
                Ok(arriving) => self.take(arriving, permit, turn, &mut notices),
                Err(error) => {
                    tracing::warn!(%error, "could not accept a connection");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }

    fn take(&self, arriving: Box<dyn Arriving>, permit: OwnedSemaphorePermit, turn: u64, notices: &mut Notices) {
        let now = self.services.shards.clock.now();
        let state = Arc::new(ConnectionState::default());
        let address = ClientAddress::from(arriving.address());
        let admitted = locked(&self.table).admit(address, Arc::clone(&state), now);
        let (closed, refused) = match &admitted {
            Some(admitted) => (u64::from(admitted.replaced.is_some()), 0),
            None => (0, 1),
        };
        if let Some(summary) = notices.add(closed, refused, now) {
            tracing::warn!(
                listener = self.listener_kind.name(),
                limit = self.limits.connections_max,
                closed = summary.closed,
                refused = summary.refused,
                "connection limit reached: new connections replace idle ones or are refused"
            );
        }
        match admitted {
            Some(Admitted { id, replaced }) => {
                if let Some(replaced) = replaced {
                    replaced.replace();
                }
                let table = Arc::clone(&self.table);
                let slot = Slot { table, id, _permit: permit };
                self.serve(arriving, state, slot, turn);
            }
            None => self.refuse(arriving, permit, turn),
        }
    }

    fn serve(&self, arriving: Box<dyn Arriving>, state: Arc<ConnectionState>, slot: Slot, turn: u64) {
        let (services, listener_kind) = (Arc::clone(&self.services), self.listener_kind);
        self.on_shard(turn, arriving, async move |stream, address| {
            serve(services, stream, address, listener_kind, state).await;
            drop(slot);
        });
    }

    fn refuse(&self, arriving: Box<dyn Arriving>, permit: OwnedSemaphorePermit, turn: u64) {
        let Ok(refusal) = Arc::clone(&self.refusals).try_acquire_owned() else {
            return;
        };
        let (services, listener_kind) = (Arc::clone(&self.services), self.listener_kind);
        self.on_shard(turn, arriving, async move |stream, address| {
            refuse(&services, listener_kind, stream, address).await;
            drop((refusal, permit));
        });
    }

    /// Serves a connection on the next shard, round-robin.
    fn on_shard(
        &self,
        turn: u64,
        arriving: Box<dyn Arriving>,
        serve: impl AsyncFnOnce(Box<dyn Stream>, std::net::IpAddr) + Send + 'static,
    ) {
        let count = u64::from(self.services.shards.shards().max(1));
        let shard = u16::try_from(turn % count).unwrap_or(0);
        let begin = move || {
            actix_rt::spawn(async move {
                let address = arriving.address();
                match arriving.attach().await {
                    Ok(stream) => serve(stream, address).await,
                    Err(error) => tracing::debug!(%error, "connection closed before it was served"),
                }
            });
        };
        self.shards.run(ShardId(shard), Box::new(begin));
    }
}

/// Closes connections past the idle timeout while the table is nearly full.
async fn sweep(table: Arc<Table>, services: Arc<Services>, idle_timeout: Duration) {
    loop {
        tokio::time::sleep(idle_timeout / SWEEPS_PER_TIMEOUT).await;
        let overdue = locked(&table).sweep(services.shards.clock.now());
        overdue.iter().for_each(|connection| connection.replace());
    }
}
