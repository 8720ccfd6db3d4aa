//! The listener and thread of the HTTP server.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cartwheel::admission::{Admitted, ConnectionLimits, Connections, Notices};
use cartwheel::config::MemoryParts;
use cartwheel::config::{Config, host_of, listed};
use cartwheel::time::Moment;
use cartwheel_actors::Gateway;
use cartwheel_actors::runtime::tls::Tls;
use cartwheel_actors::runtime::{Clock, MonotonicClock};
use tokio::net::TcpListener;
use tokio::net::TcpStream;
use tokio::sync::oneshot;

use crate::body::BodyBudget;
use crate::connection::{self, ConnectionState, IDLE_TIMEOUT};
use crate::members::Surveys;
use crate::shared::Shared;

/// The delay after a failed accept, most likely due to exhausted file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// How long open requests may take once the listener is closed. Few requests have a longer timeout.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(6);

const CLOSE_POLL: Duration = Duration::from_millis(5);

/// A proxy or probe that has sent no request for this long is not watching the node.
const UNUSED_AFTER: Duration = Duration::from_secs(60);

/// A running HTTP server. It stops when this value is dropped.
pub struct HttpServer {
    address: SocketAddr,
    has_tls: bool,
    gateway: Arc<OnceLock<Gateway>>,
    clock: Arc<MonotonicClock>,
    used: Arc<AtomicU64>,
    /// Takes a sender that the server's thread drops once all connections have ended.
    stop: oneshot::Sender<oneshot::Sender<()>>,
}

#[derive(Debug, thiserror::Error)]
#[error("can't listen on {address} for HTTP: {cause}")]
pub struct ListenError {
    address: String,
    cause: io::Error,
}

impl HttpServer {
    /// The limit of HTTP connections of a node with this limit of client connections.
    pub fn connections_max(clients_max: u32) -> u32 {
        (clients_max / 4).clamp(8, 1024)
    }

    /// Listens on `listen.http`; `None` if HTTP is off. The node is not ready until [`serve`](Self::serve).
    pub fn start(config: &Config, memory: MemoryParts, tls: Option<Arc<Tls>>) -> Result<Option<Self>, ListenError> {
        let start = |address: String| {
            Self::listen(&address, config, memory, tls).map_err(|cause| ListenError { address, cause })
        };
        config.http_address().map(start).transpose()
    }

    fn listen(address: &str, config: &Config, memory: MemoryParts, tls: Option<Arc<Tls>>) -> io::Result<Self> {
        let listener = std::net::TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        let own = ["localhost", host_of(config.public_client()), host_of(address)];
        let hosts = listed(&config.listen.http_hosts).chain(own).map(str::to_owned).collect();
        let (node, connections_max) = (config.node.id, Self::connections_max(config.clients.connections_max) as usize);
        let (stop, stopped) = oneshot::channel();
        let server = Self {
            address: listener.local_addr()?,
            has_tls: tls.is_some(),
            gateway: Arc::default(),
            clock: Arc::new(MonotonicClock::new()),
            used: Arc::default(),
            stop,
        };
        let (gateway, clock, used) = (Arc::clone(&server.gateway), Arc::clone(&server.clock), Arc::clone(&server.used));
        let run = async move || {
            let shared = Shared {
                node,
                tls,
                gateway,
                hosts,
                bodies: BodyBudget::new(memory.http_bodies()),
                surveys: Surveys::default(),
                used,
                closed: Default::default(),
            };
            let acceptor = Acceptor::new(shared, clock, connections_max);
            if let Err(error) = acceptor.run(listener, stopped).await {
                tracing::error!(%error, "HTTP has stopped");
            }
        };
        std::thread::Builder::new().name("http".to_owned()).spawn(|| actix_rt::System::new().block_on(run()))?;
        Ok(server)
    }

    /// Makes the node ready.
    pub fn serve(&self, gateway: Gateway) {
        self.gateway.get_or_init(|| gateway);
    }

    /// Whether a proxy or a probe may be sending requests to this node.
    pub fn is_in_use(&self) -> bool {
        let used = self.used.load(Ordering::Relaxed);
        used > 0 && self.clock.now().since(Moment::from_micros(used)) < UNUSED_AFTER
    }

    /// Closes the listener, and waits for the open requests.
    pub async fn close(self) {
        let (sender, closed) = oneshot::channel();
        // Either error means that the thread has ended.
        let _ = self.stop.send(sender);
        if tokio::time::timeout(CLOSE_TIMEOUT, closed).await.is_err() {
            tracing::warn!("the node stops although HTTP requests are in flight");
        }
    }

    /// The URL of the console.
    pub fn url(&self) -> String {
        format!("{}://{}", if self.has_tls { "https" } else { "http" }, self.address)
    }
}

/// Accepts connections. At the limit, a new connection evicts one of the address with the most, as on the client port.
struct Acceptor {
    shared: Rc<Shared>,
    clock: Arc<MonotonicClock>,
    table: Rc<RefCell<Connections<Arc<ConnectionState>>>>,
    connections_max: usize,
    notices: Notices,
}

impl Acceptor {
    fn new(shared: Shared, clock: Arc<MonotonicClock>, connections_max: usize) -> Self {
        let table = Connections::new(ConnectionLimits { connections_max, idle_timeout: IDLE_TIMEOUT });
        Self {
            shared: Rc::new(shared),
            clock,
            table: Rc::new(RefCell::new(table)),
            connections_max,
            notices: Notices::default(),
        }
    }

    async fn run(
        mut self,
        listener: std::net::TcpListener,
        mut stopped: oneshot::Receiver<oneshot::Sender<()>>,
    ) -> io::Result<()> {
        let listener = TcpListener::from_std(listener)?;
        let stop = loop {
            tokio::select! {
                biased;
                stop = &mut stopped => break stop,
                accepted = listener.accept() => match accepted {
                    Ok((stream, address)) => self.take(stream, address),
                    Err(_) => tokio::time::sleep(ACCEPT_BACKOFF).await,
                },
            }
            // Lets an evicted connection close its file before the next one is opened.
            tokio::task::yield_now().await;
        };
        match stop {
            Ok(_closed) => self.close(listener.into_std()?).await,
            Err(_) => Ok(()),
        }
    }

    async fn close(&mut self, listener: std::net::TcpListener) -> io::Result<()> {
        // Closing the listener resets the connections in its backlog, whose clients may have sent a request.
        let backlog: Vec<_> = std::iter::from_fn(|| listener.accept().ok()).take(self.connections_max).collect();
        drop(listener);
        for (stream, address) in backlog {
            stream.set_nonblocking(true)?;
            self.take(TcpStream::from_std(stream)?, address);
        }
        let _ = self.shared.closed.set(());
        while Rc::strong_count(&self.shared) > 1 {
            tokio::time::sleep(CLOSE_POLL).await;
        }
        Ok(())
    }

    fn take(&mut self, stream: TcpStream, address: SocketAddr) {
        let (state, now) = (Arc::new(ConnectionState::new(Arc::clone(&self.clock))), self.clock.now());
        let admitted = self.table.borrow_mut().admit(address.ip().into(), Arc::clone(&state), now);
        let closed = admitted.as_ref().is_some_and(|admitted| admitted.replaced.is_some());
        if let Some(summary) = self.notices.add(closed.into(), admitted.is_none().into(), now) {
            tracing::warn!(
                limit = self.connections_max,
                closed = summary.closed,
                refused = summary.refused,
                "limit of HTTP connections reached"
            );
        }
        let Some(Admitted { id, replaced }) = admitted else {
            return;
        };
        replaced.iter().for_each(|replaced| replaced.evict());
        let (shared, table) = (Rc::clone(&self.shared), Rc::clone(&self.table));
        actix_rt::spawn(async move {
            connection::serve(shared, stream, address.ip(), &state).await;
            table.borrow_mut().remove(id);
        });
    }
}
