//! The listener and threads of the HTTP server.

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cartwheel::admission::ConnectionLimits;
use cartwheel::config::{Config, host_of, listed};
use cartwheel::time::Moment;
use cartwheel_actors::node::NodeOptions;
use cartwheel_actors::runtime::{Clock, Listener, Runtime, Shards};
use cartwheel_actors::{Acceptor, Gateway};
use tokio::sync::oneshot;

use crate::connection::{self, IDLE_TIMEOUT};
use crate::encoder::Encoder;
use crate::members::Surveys;
use crate::service::Service;
use crate::shared::Shared;

/// How long open requests may take once the listener is closed. Few requests have a longer timeout.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(6);

const CLOSE_POLL: Duration = Duration::from_millis(5);

/// A proxy or probe that has sent no request for this long is not watching the node.
const UNUSED_AFTER: Duration = Duration::from_secs(60);

/// A running HTTP server. It stops when this value is dropped.
pub struct HttpServer {
    address: String,
    has_tls: bool,
    gateway: Arc<OnceLock<Gateway>>,
    clock: Arc<dyn Clock>,
    used: Arc<AtomicU64>,
    /// Takes a sender that the server's thread drops once all connections have ended.
    stop: oneshot::Sender<oneshot::Sender<()>>,
}

#[derive(Debug, thiserror::Error)]
#[error("can't listen on {address} for {protocol}: {cause}")]
pub struct ListenError {
    protocol: &'static str,
    address: String,
    cause: io::Error,
}

struct Port {
    /// The name of its setting in the section `listen`.
    name: &'static str,
    protocol: &'static str,
    address: String,
    connections_max: u32,
    /// The numbers of the threads for its connections.
    threads: Range<u16>,
    service: Option<Box<dyn Service>>,
}

impl HttpServer {
    /// The limit of HTTP connections of a node with this limit of client connections.
    pub fn connections_max(clients_max: u32) -> u32 {
        (clients_max / 4).clamp(8, 1024)
    }

    /// Listens on `listen.http`, with one thread for each shard; `None` if HTTP is off. The node is not ready until
    /// [`serve`](Self::serve).
    pub async fn start(options: &NodeOptions) -> Result<Option<Self>, ListenError> {
        let NodeOptions { config, runtime, .. } = options;
        let Some(address) = config.http_address() else {
            return Ok(None);
        };
        let connections_max = Self::connections_max(config.clients.connections_max);
        let threads = 0..options.shards.max(1);
        let port = Port { name: "http", protocol: "HTTP", address, connections_max, threads, service: None };
        Self::listen(config, runtime, port).await.map(Some)
    }

    /// Serves the DynamoDB API of a running node on `listen.dynamodb`; `None` if that port is off.
    pub async fn start_dynamodb(
        config: &Config,
        runtime: &Runtime,
        gateway: &Gateway,
        service: Box<dyn Service>,
    ) -> Result<Option<Self>, ListenError> {
        let Some(address) = config.dynamodb_address() else {
            return Ok(None);
        };
        // Threads after those of the HTTP port and its encoder: a large request must delay no probe.
        let first = gateway.shards().saturating_add(1);
        let port = Port {
            name: "dynamodb",
            protocol: "the DynamoDB API",
            address,
            connections_max: config.clients.connections_max,
            threads: first..first.saturating_add(gateway.shards()),
            service: Some(service),
        };
        let server = Self::listen(config, runtime, port).await?;
        server.serve(gateway.clone());
        Ok(Some(server))
    }

    async fn listen(config: &Config, runtime: &Runtime, port: Port) -> Result<Self, ListenError> {
        let Port { name, protocol, address, connections_max, threads, service } = port;
        let names = ["localhost", host_of(config.public_client()), host_of(&address)];
        let hosts = listed(&config.listen.http_hosts).chain(names).map(str::to_owned).collect();
        let node = config.node.id;
        let limits = ConnectionLimits { connections_max: connections_max as usize, idle_timeout: IDLE_TIMEOUT };
        let (stop, stopped) = oneshot::channel();
        let (sender, bound) = oneshot::channel();
        let Runtime { network, clock, tls, shards, .. } = runtime.clone();
        let server = Self {
            address,
            has_tls: tls.is_some(),
            gateway: Arc::default(),
            clock: Arc::clone(&clock),
            used: Arc::default(),
            stop,
        };
        let (gateway, used, address) = (Arc::clone(&server.gateway), Arc::clone(&server.used), server.address.clone());
        let encoder = Encoder::start(Arc::clone(&shards), threads.end - threads.start);
        let first_thread = threads.start;
        // All threads start now, while file descriptors are certain to be free.
        for thread in threads.clone() {
            runtime.shards.run_http(thread, Box::new(|| ()));
        }
        let run = async move || {
            let acceptor = Acceptor::new(name, Arc::clone(&clock), limits);
            let shared = Shared {
                node,
                service,
                tls,
                clock,
                gateway,
                hosts,
                surveys: Surveys::default(),
                encoder,
                used,
                closed: Default::default(),
            };
            // The sends fail only if the start was abandoned, which also stops the server.
            match network.listen(address).await {
                Ok(listener) => {
                    let _ = sender.send(Ok(listener.address()));
                    accept(Arc::new(shared), (&*shards, threads), listener, acceptor, stopped).await;
                }
                Err(error) => drop(sender.send(Err(error))),
            }
        };
        runtime.shards.run_http(first_thread, Box::new(move || drop(actix_rt::spawn(run()))));
        match bound.await.unwrap_or_else(|stopped| Err(io::Error::other(stopped))) {
            Ok(address) => Ok(Self { address, ..server }),
            Err(cause) => Err(ListenError { protocol, address: server.address, cause }),
        }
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

    /// The URL of the console, or the DynamoDB API's endpoint.
    pub fn url(&self) -> String {
        format!("{}://{}", if self.has_tls { "https" } else { "http" }, self.address)
    }
}

/// Hands connections to the threads in turn until `stopped`, and then waits for the open ones.
async fn accept(
    shared: Arc<Shared>,
    (shards, threads): (&dyn Shards, Range<u16>),
    listener: Box<dyn Listener>,
    acceptor: Acceptor,
    stopped: oneshot::Receiver<oneshot::Sender<()>>,
) {
    let mut turns = threads.cycle();
    let serve = |arriving, slot: cartwheel_actors::Slot| {
        if slot.is_admitted() {
            let shared = Arc::clone(&shared);
            let serve = move || drop(actix_rt::spawn(connection::serve(shared, arriving, slot)));
            shards.run_http(turns.next().unwrap_or(0), Box::new(serve));
        }
    };
    let _closed = acceptor.run(listener, stopped, serve).await;
    let _ = shared.closed.set(());
    // Each open connection holds a reference.
    while Arc::strong_count(&shared) > 1 {
        tokio::time::sleep(CLOSE_POLL).await;
    }
}
