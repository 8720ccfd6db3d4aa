//! The listener and thread of the HTTP server.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cartwheel::admission::{Admitted, ConnectionLimits, Connections, Notices};
use cartwheel::config::MemoryParts;
use cartwheel::config::{Config, host_of, listed};
use cartwheel_actors::Gateway;
use cartwheel_actors::runtime::tls::Tls;
use cartwheel_actors::runtime::{Clock, MonotonicClock};
use tokio::net::TcpListener;
use tokio::sync::oneshot;

use crate::body::BodyBudget;
use crate::connection::{self, ConnectionState, IDLE_TIMEOUT};
use crate::members::Surveys;
use crate::shared::Shared;

/// The delay after a failed accept, most likely due to exhausted file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// A running HTTP server. It stops when this value is dropped.
pub struct HttpServer {
    address: SocketAddr,
    has_tls: bool,
    gateway: Arc<OnceLock<Gateway>>,
    _stop: oneshot::Sender<()>,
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
    pub fn start(
        config: &Config,
        memory: MemoryParts,
        tls: Option<Arc<Tls>>,
    ) -> Result<Option<Self>, ListenError> {
        let start = |address: String| {
            Self::listen(&address, config, memory, tls)
                .map_err(|cause| ListenError { address, cause })
        };
        config.http_address().map(start).transpose()
    }

    fn listen(
        address: &str,
        config: &Config,
        memory: MemoryParts,
        tls: Option<Arc<Tls>>,
    ) -> io::Result<Self> {
        let listener = std::net::TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        let own = [
            "localhost",
            host_of(config.public_client()),
            host_of(address),
        ];
        let hosts = listed(&config.listen.http_hosts)
            .chain(own)
            .map(str::to_owned)
            .collect();
        let (node, connections_max) = (
            config.node.id,
            Self::connections_max(config.clients.connections_max) as usize,
        );
        let (stop, stopped) = oneshot::channel();
        let server = Self {
            address: listener.local_addr()?,
            has_tls: tls.is_some(),
            gateway: Arc::default(),
            _stop: stop,
        };
        let gateway = Arc::clone(&server.gateway);
        let run = async move || {
            let shared = Shared {
                node,
                tls,
                gateway,
                hosts,
                bodies: BodyBudget::new(memory.http_bodies()),
                surveys: Surveys::default(),
            };
            tokio::select! {
                biased;
                _ = stopped => {}
                Err(error) = accept(listener, Rc::new(shared), connections_max) => tracing::error!(%error, "HTTP has stopped"),
            }
        };
        std::thread::Builder::new()
            .name("http".to_owned())
            .spawn(|| actix_rt::System::new().block_on(run()))?;
        Ok(server)
    }

    /// Makes the node ready.
    pub fn serve(&self, gateway: Gateway) {
        self.gateway.get_or_init(|| gateway);
    }

    /// The URL of the console.
    pub fn url(&self) -> String {
        format!(
            "{}://{}",
            if self.has_tls { "https" } else { "http" },
            self.address
        )
    }
}

/// Accepts connections. At the limit, a new connection evicts one of the address with the most, as on the client port.
async fn accept(
    listener: std::net::TcpListener,
    shared: Rc<Shared>,
    connections_max: usize,
) -> io::Result<()> {
    let (listener, clock, mut notices) = (
        TcpListener::from_std(listener)?,
        MonotonicClock::new(),
        Notices::default(),
    );
    let table = Rc::new(RefCell::new(Connections::new(ConnectionLimits {
        connections_max,
        idle_timeout: IDLE_TIMEOUT,
    })));
    let clock = Arc::new(clock);
    loop {
        let Ok((stream, address)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        let state = Arc::new(ConnectionState::new(Arc::clone(&clock)));
        let admitted =
            table
                .borrow_mut()
                .admit(address.ip().into(), Arc::clone(&state), clock.now());
        let closed = admitted
            .as_ref()
            .is_some_and(|admitted| admitted.replaced.is_some());
        if let Some(summary) = notices.add(closed.into(), admitted.is_none().into(), clock.now()) {
            tracing::warn!(
                limit = connections_max,
                closed = summary.closed,
                refused = summary.refused,
                "limit of HTTP connections reached"
            );
        }
        let Some(Admitted { id, replaced }) = admitted else {
            continue;
        };
        replaced.iter().for_each(|replaced| replaced.evict());
        let (shared, table) = (Rc::clone(&shared), Rc::clone(&table));
        actix_rt::spawn(async move {
            connection::serve(shared, stream, address.ip(), &state).await;
            table.borrow_mut().remove(id);
        });
        // Lets an evicted connection close its file before the next one is opened.
        tokio::task::yield_now().await;
    }
}
