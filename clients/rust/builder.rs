//! Client builder.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cartwheel_wire::entropy::Entropy;
use cartwheel_wire::limits::CLIENT_NAME_LEN_MAX;
use cartwheel_wire::message::hello::{Hello, PROTOCOL_VERSIONS, PeerKind};
use cartwheel_wire::node::ClusterId;

use crate::Tls;
use crate::client::Client;
use crate::connect::{Connect, TcpConnect};
use crate::connection::{Credentials, Handshake};
use crate::error::Error;
use crate::settings::{Settings, SharedEntropy, SystemEntropy};
use crate::time_limit::TIMEOUT_MAX;
use crate::write_clock::WriteClock;

/// Default timeout of a request: about as long as an interactive user will wait.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Default timeout of one attempt of a request: two attempts fit into the request's timeout.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// Default timeout for opening a connection, including the handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Default number of retries. Their backoff delays add up to about two seconds.
const RETRIES: u32 = 4;

/// Builder of a [`Client`].
#[must_use = "a builder does nothing until `build`"]
pub struct ClientBuilder {
    endpoints: Vec<Arc<str>>,
    connections: Option<usize>,
    follows_layout: bool,
    zone: Option<String>,
    timeout: Duration,
    attempt_timeout: Duration,
    connect_timeout: Duration,
    retries: u32,
    hedging: bool,
    name: String,
    cluster: Option<ClusterId>,
    login: Option<Credentials>,
    connect: Arc<dyn Connect>,
    entropy: Option<Box<dyn Entropy + Send>>,
}

impl ClientBuilder {
    pub(crate) fn new() -> Self {
        Self {
            endpoints: Vec::new(),
            connections: None,
            follows_layout: false,
            zone: None,
            timeout: TIMEOUT,
            attempt_timeout: ATTEMPT_TIMEOUT,
            connect_timeout: CONNECT_TIMEOUT,
            retries: RETRIES,
            hedging: true,
            name: concat!("cartwheel-client ", env!("CARGO_PKG_VERSION")).to_owned(),
            cluster: None,
            login: None,
            connect: Arc::new(TcpConnect),
            entropy: None,
        }
    }

    /// Sets the client addresses of nodes, as `host:port`. One endpoint is enough; with several endpoints, the client
    /// keeps working when a node is down. Each address of a name is an endpoint, and names are resolved again every five
    /// to ten seconds.
    pub fn endpoints<E: AsRef<str>>(mut self, endpoints: impl IntoIterator<Item = E>) -> Self {
        let endpoints = endpoints.into_iter();
        self.endpoints = endpoints.map(|endpoint| endpoint.as_ref().into()).collect();
        self
    }

    /// Sets the total number of connections, spread over the endpoints; by default one per endpoint. With fewer
    /// connections than endpoints, each connection has several endpoints and fails over among them.
    pub fn connections(mut self, connections: usize) -> Self {
        self.connections = Some(connections.max(1));
        self
    }

    /// Enables token-aware routing: each single-key request goes straight to an owner, which saves a hop between nodes,
    /// and the client connects to nodes that join. The client fetches the layout every ten seconds, and at once when a
    /// reply names a newer epoch. By default the client uses only the given endpoints, round-robin.
    pub fn follow_layout(mut self) -> Self {
        self.follows_layout = true;
        self
    }

    /// Sets the client's zone, and enables [`follow_layout`](Self::follow_layout). Requests go to nodes of this zone
    /// while any of them replies, so [`Local`](crate::QuorumKind::Local) quorums count in this zone.
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.zone = Some(zone.into());
        self.follow_layout()
    }

    /// Sets the timeout of a request with all its attempts, 5 s by default.
    ///
    /// A write or a batch of writes times out after a minute at most: nodes could not deduplicate later retries.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets the timeout of one attempt of a request, 2 s by default. After this time the client tries another node, and
    /// closes the connection if the node has sent nothing at all. The last attempt may use all of the request's
    /// remaining time.
    pub fn attempt_timeout(mut self, timeout: Duration) -> Self {
        self.attempt_timeout = timeout;
        self
    }

    /// Sets the timeout of connecting to an endpoint, 2 s by default.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = timeout;
        self
    }

    /// Sets the maximum number of retries within the timeout of a request, 4 by default.
    pub fn retries(mut self, retries: u32) -> Self {
        self.retries = retries;
        self
    }

    /// Turns hedged requests (Dean and Barroso, "The Tail at Scale", 2013) and pings on or off; on by default.
    ///
    /// A request is late after twice the recent 95th percentile, and at least 10 ms. A late get is also sent to another
    /// node. Any late request pings its node; a silent or sick node is avoided until a later ping finds it well, and the
    /// reads, watches and writes that wait there are hedged. Hedges and these pings add at most 4 % to the requests,
    /// after a burst of 100. An avoided node and one other node are pinged at most once a second besides.
    ///
    /// A hedged write is a retry with the same request id. Batches of writes and writes over
    /// 64 KiB are never hedged; increments and conditional writes only in a linearizable bucket. A hedge needs a
    /// connection to a second endpoint and a [retry](Self::retries) left, and does not leave the [zone](Self::zone).
    pub fn hedging(mut self, hedging: bool) -> Self {
        self.hedging = hedging;
        self
    }

    /// Sets the client name that appears in the nodes' logs. Only the first 255 bytes are sent.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = name.into();
        self
    }

    /// Names the cluster by its `cluster.id`. By default the client keeps the cluster of the first node that replies.
    ///
    /// An endpoint of another cluster counts as down. If all endpoints belong to other clusters, requests fail with the
    /// refusal [`WrongCluster`](crate::RequestError::WrongCluster).
    pub fn cluster(mut self, cluster: ClusterId) -> Self {
        self.cluster = Some(cluster);
        self
    }

    /// Connects with TLS. A client certificate in `tls` logs its user in, unless [`login`](Self::login) is set.
    pub fn tls(self, tls: Tls) -> Self {
        self.connect(tls)
    }

    /// Logs in with a password. [`build`](Self::build) refuses to send a password without TLS.
    pub fn login(self, user: impl Into<String>, password: impl Into<String>) -> Self {
        let login = (user.into(), password.into());
        self.login_with(move || std::future::ready(Ok(login.clone())))
    }

    /// Like [`login`](Self::login), with a callback that returns user and password for each new connection. After a change of
    /// the password the client connects again, and so needs no restart.
    pub fn login_with<F>(mut self, credentials: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = std::io::Result<(String, String)>> + Send + 'static,
    {
        self.login = Some(Credentials(Box::new(move || Box::pin(credentials()))));
        self
    }

    /// Sets a custom connector in place of TCP, as for a simulated network.
    pub fn connect(mut self, connect: impl Connect) -> Self {
        self.connect = Arc::new(connect);
        self
    }

    /// Sets a custom source of random numbers. Request ids are drawn from this source: if two clients drew the same
    /// numbers, one client's writes would be mistaken for retries of the other's.
    pub fn entropy(mut self, entropy: impl Entropy + Send + 'static) -> Self {
        self.entropy = Some(Box::new(entropy));
        self
    }

    /// Opens the connections and waits until the first is established. Fails if no endpoint accepts a connection.
    ///
    /// Call this method within a tokio runtime: the connections run as tokio tasks.
    pub async fn build(self) -> Result<Client, Error> {
        let follows_layout = self.follows_layout;
        Client::open(self.settings()?, follows_layout).await
    }

    fn settings(self) -> Result<Settings, Error> {
        if self.endpoints.is_empty() {
            return Err(Error::NoEndpoints);
        }
        if self.login.is_some() && !self.connect.is_encrypted() {
            return Err(Error::LoginWithoutTls);
        }
        let entropy = match self.entropy {
            Some(entropy) => entropy,
            None => Box::new(SystemEntropy::new().ok_or(Error::NoEntropy)?),
        };
        Ok(Settings {
            connections: self.connections,
            zone: self.zone,
            given: self.endpoints.clone(),
            resolved: self.endpoints.iter().map(|endpoint| vec![Arc::clone(endpoint)]).collect(),
            endpoints: self.endpoints,
            timeout: self.timeout,
            attempt_timeout: self.attempt_timeout.min(TIMEOUT_MAX),
            retries: self.retries,
            hedging: self.hedging,
            linearizable: Arc::default(),
            counters: Arc::default(),
            handshake: Arc::new(Handshake {
                clock: WriteClock::default(),
                hello: hello(self.name, self.cluster),
                cluster: self.cluster.map_or_else(OnceLock::new, OnceLock::from),
                credentials: self.login,
                patience: self.connect_timeout,
            }),
            connect: self.connect,
            entropy: Arc::new(SharedEntropy::new(entropy)),
        })
    }
}

fn hello(mut name: String, cluster: Option<ClusterId>) -> Hello {
    name.truncate(name.floor_char_boundary(CLIENT_NAME_LEN_MAX));
    Hello {
        versions: PROTOCOL_VERSIONS,
        cluster: cluster.map(|cluster| cluster.0.to_be_bytes().to_vec()),
        peer_kind: PeerKind::Client(name),
        login: None,
    }
}
