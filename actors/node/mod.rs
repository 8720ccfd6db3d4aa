//! A node: builds the actors in order, and opens the listeners once the actors are running.
//!
//! ```text
//!   ring ─► a shard: replica, coordinator ─► links ─► extensions ─► listener for nodes
//!        ─► buckets of the peers ─► clocks of the peers ─► ports of other protocols ─► listener for clients
//! ```

mod actors;
mod job_routes;
mod parts;
mod routes;

use std::sync::Arc;
use std::time::Duration;

use cartwheel::admission::{ConnectionLimits, ListenerKind};
use cartwheel::cluster::UnsupportedCluster;
use cartwheel::config::{Config, is_loopback_by_name};
use cartwheel::consensus::register::Ports;
use cartwheel::gossip::membership::{Bootstrap, BootstrapError, StartAs, StartFacts};
use cartwheel::limits::BRIDGE_CONNECTIONS_MAX;
use cartwheel::message::hello::VersionRange;
use cartwheel::node::StoreId;
use cartwheel::ring::layout::LayoutState;

use crate::HostFacts;
use crate::background::JobActor;
use crate::bridge::Upkeep;
use crate::cluster::Decommission;
use crate::consensus::history::Drainers;
use crate::extension::{Extension, Registered};
use crate::feed::Watches;
use crate::gossip::Members;
use crate::ring::{SaveStoreState, reason_of_refusal};
use crate::runtime::read_metadata;
use crate::runtime::{Listener, Mailbox, Runtime};
use crate::server::{Drain, Gateway, Stage, accept_frames};
use crate::shard::ShardDispatcher;
use crate::supervision::Supervision;
use parts::{Mailboxes, NodeParts};

pub use parts::StartError;

pub struct NodeOptions {
    pub config: Config,
    /// Network, clock, entropy, shards and store.
    pub runtime: Runtime,
    /// The id saved in the node's store.
    pub store: StoreId,
    /// Whether the node may found a new cluster if its configuration names no other node.
    pub bootstrap: Bootstrap,
    /// The number of shards. The caller must replace a configured 0 with the number of cores.
    pub shards: u16,
    /// The capacity of the record cache in bytes, over all shards.
    pub record_cache_bytes: u64,
    /// The most bytes of requests, replies and watches, over all ports.
    pub client_bytes: u64,
    /// Actors of other crates, in the order in which they start.
    pub extensions: Vec<Extension>,
    /// The rules of the writes that the Redis and DynamoDB ports send to proposers.
    pub ports: Ports,
    /// The protocol versions that the node speaks: the default, except in tests of upgrades.
    pub versions: VersionRange,
    /// Facts of the machine, for the status.
    pub host: Arc<dyn HostFacts>,
    /// Called when the node can't continue: its store has failed, or the restart budget of an actor is
    /// spent. The process is expected to end.
    pub fatal: Arc<dyn Fn(&str) + Send + Sync>,
}

pub struct Node {
    /// The address of the node's client listener.
    pub client_address: String,
    /// The address of the node's bridge listener, for other nodes.
    pub bridge_address: String,
    pub supervision: Arc<Supervision>,
    pub members: Members,
    /// The requests of the node, for servers of other protocols.
    pub gateway: Gateway,
    decommission: Decommission,
    drain: Arc<Drain>,
    shards: Arc<ShardDispatcher>,
    runtime: Runtime,
}

impl Node {
    /// Waits until the node is decommissioned: the node has drained all its records, and has told the members.
    pub async fn has_left(&self) {
        self.decommission.wait().await;
    }

    /// Waits until the active cluster version is above `known`, and returns that version.
    pub async fn version_after(&self, known: u16) -> u16 {
        let ring = &self.decommission.ring;
        loop {
            let changed = ring.changed();
            let active = ring.read().layout().state().epoch.metadata.version;
            if active > known {
                return active;
            }
            changed.await;
        }
    }

    /// Makes probes and `health` report the node as stopping, while it still serves.
    pub fn turn_unready(&self) {
        self.drain.enter(Stage::Unready);
    }

    /// Answers the requests in flight, and sends clients and peers to other nodes. Takes twelve seconds at most.
    pub async fn drain(&self) {
        let sessions = self.drain.close().await;
        if sessions > 0 {
            tracing::warn!(sessions, "the node stops although connections have requests in flight");
        }
        self.shards.write_key_logs().await;
    }

    /// Stops the threads of all shards and extensions, without waiting for them to exit. All connections close too.
    pub fn stop(&self) {
        self.runtime.shards.stop();
    }
}

/// The timeout for fetching the peers' buckets at the node's start. A live peer replies at once, and a peer that is
/// down must not keep this node from serving.
const BUCKETS_TIMEOUT: Duration = Duration::from_secs(2);

/// The most key requests in flight through [`Node::gateway`].
const GATEWAY_REQUESTS_MAX: usize = 1024;

/// Starts a node on the caller's event loop. That event loop must keep running.
pub async fn start(options: NodeOptions) -> Result<Node, StartError> {
    Ok(begin(options).await?.accept_clients())
}

/// Starts a node as [`start`] does, except that connections to its client port wait in the backlog.
pub async fn begin(options: NodeOptions) -> Result<Starting, StartError> {
    if let Some(reason) = reason_of_refusal(&*options.runtime.store)? {
        return Err(StartError::RefusedStore(reason));
    }
    if let Some(layout) = read_metadata(&*options.runtime.store, LayoutState::KEY, "layout", LayoutState::parse)? {
        UnsupportedCluster::check(layout.epoch.metadata.version, options.versions)?;
    }
    let extensions = Registered::check(&options.extensions, &options.config)?;
    let mailboxes = Mailboxes::new(options.shards);
    let parts = NodeParts::new(options, &mailboxes, &extensions)?;
    let start_as = parts.decide_start()?;
    // A peer connects as soon as this node's link reaches it, and then waits in the backlog.
    let bridge = parts.open(parts.options.config.bridge_address()).await?;
    parts.start_actors(mailboxes).await?;
    if start_as == StartAs::Founder {
        parts.found_cluster().await;
    }
    extensions.start(&parts.environment(), |store| parts.handle(store)).await;
    let config = &parts.options.config;
    if parts.services.auth.is_on {
        // Learn which nodes have left before their certificates can open a link. A failed exchange is retried later.
        parts.buckets.fetch_all(BUCKETS_TIMEOUT).await;
        let _ = tokio::time::timeout(BUCKETS_TIMEOUT, parts.members.exchange_all()).await;
    }

    let bridge_address = bridge.address();
    parts.accept(bridge, ListenerKind::Bridge);
    if start_as == StartAs::Returning {
        parts.wait_for_layout().await;
    }
    parts.buckets.fetch_all(BUCKETS_TIMEOUT).await;
    parts.start_clock_watch().await;
    let _ = tokio::time::timeout(BUCKETS_TIMEOUT, parts.wait_for_peers()).await;
    let client = parts.open(config.client_address()).await?;
    parts.services.drain.enter(Stage::Serving);
    let starting = Starting { gateway: parts.gateway(GATEWAY_REQUESTS_MAX), parts, client, bridge_address };
    starting.start_drainers();
    Ok(starting)
}

/// A node that serves its gateway and its peers, but not yet its client port.
///
/// Scripts take the first reply on the client port as the end of a node's start, so all other ports open before it.
pub struct Starting {
    /// The requests of the node, for servers of other protocols.
    pub gateway: Gateway,
    parts: NodeParts,
    client: Box<dyn Listener>,
    bridge_address: String,
}

impl Starting {
    /// Starts a supervised job of another crate, on a thread that serves no shard. After a panic, `run` is called again.
    pub fn start_job<Run>(&self, name: &'static str, run: impl Fn() -> Run + Send + Unpin + 'static)
    where
        Run: Future<Output = ()> + 'static,
    {
        let supervision = Arc::clone(&self.parts.supervision);
        let start = move || supervision.start(name, Mailbox::new(), JobActor(run));
        self.parts.options.runtime.shards.run_job(0, Box::new(start));
    }

    pub fn job_threads(&self) -> crate::runtime::JobThreads {
        let NodeOptions { runtime, shards, .. } = &self.parts.options;
        crate::runtime::JobThreads::beside(Arc::clone(&runtime.shards), *shards)
    }

    fn start_drainers(&self) {
        let NodeParts { background, tails, services, options, .. } = &self.parts;
        let node = Arc::clone(background);
        let watches = Watches::new(Arc::clone(&node), Arc::clone(tails), Arc::clone(&services.drain), &options.config);
        let drainers = Arc::new(Drainers { node, gateway: self.gateway.clone(), watches, threads: self.job_threads() });
        self.start_job("drainer", move || Arc::clone(&drainers).run());
        let (node, gateway) = (Arc::clone(background), self.gateway.clone());
        self.start_job("leases", move || crate::admin::end_expired_leases(Arc::clone(&node), gateway.clone()));
    }

    /// Serves the client port, beginning with the connections in its backlog.
    pub fn accept_clients(self) -> Node {
        let Self { gateway, parts, client, bridge_address } = self;
        let client_address = client.address();
        parts.accept(client, ListenerKind::Client);
        Node {
            gateway,
            drain: Arc::clone(&parts.services.drain),
            shards: Arc::clone(&parts.services.shards),
            client_address,
            bridge_address,
            supervision: parts.supervision,
            decommission: Decommission {
                node: parts.options.config.node.id,
                ring: parts.ring,
                members: parts.members.clone(),
                peers: parts.peers,
            },
            members: parts.members,
            runtime: parts.options.runtime,
        }
    }
}

impl NodeParts {
    async fn open(&self, address: &str) -> Result<Box<dyn Listener>, StartError> {
        let opened = self.options.runtime.network.listen(address.to_owned()).await;
        let listener = opened.map_err(|error| {
            let address = address.to_owned();
            StartError::Listen { address, error }
        })?;
        let bound = listener.address();
        if is_loopback_by_name(address, &bound) {
            tracing::warn!(
                "{address} resolves to the loopback address {bound}, which no other machine reaches: correct /etc/hosts, or set listen.client and listen.bridge"
            );
        }
        Ok(listener)
    }

    /// Waits until the reachable peers have connected. In a rolling restart the next node stops once this node serves, and
    /// the peers then need this node for their quorums.
    async fn wait_for_peers(&self) {
        let is_linked =
            |peer| self.peers.link(peer).is_some_and(|link| link.is_up() && link.upkeep() != Upkeep::OnDemand);
        let is_awaited = |peer| is_linked(peer) && !self.services.peer_connections.has_connected(peer);
        while self.ring.read().is_in_epoch(self.peers.own()) && self.peers.nodes().any(is_awaited) {
            tokio::time::sleep(LOOK_PAUSE).await;
        }
    }

    fn accept(&self, listener: Box<dyn Listener>, listener_kind: ListenerKind) {
        let clients = &self.options.config.clients;
        let connections_max = match listener_kind {
            ListenerKind::Client => clients.connections_max as usize,
            ListenerKind::Bridge => BRIDGE_CONNECTIONS_MAX,
        };
        let limits = ConnectionLimits { connections_max, idle_timeout: millis(clients.idle_timeout_ms) };
        accept_frames(&self.services, &self.options.runtime.shards, listener, listener_kind, limits);
    }
}

fn millis(millis: u32) -> Duration {
    Duration::from_millis(u64::from(millis))
}

// The start of a cluster's only founding member, if that node's store is not marked complete.

/// The interval at which the layout is polled.
const LOOK_PAUSE: Duration = Duration::from_millis(50);

impl NodeParts {
    /// Decides how the node starts, and sets its store state. No actor may run yet: anti-entropy would conclude that a
    /// store without other owners is complete.
    pub fn decide_start(&self) -> Result<StartAs, BootstrapError> {
        let (config, rebuild) = (&self.options.config, &self.services.rebuild);
        let store_state = rebuild.completeness().lock().store_state.clone();
        let gossip = self.members.current();
        let facts = StartFacts {
            is_sole_founder: config.is_sole_founder(),
            is_complete: store_state.is_complete,
            has_lost: store_state.has_lost,
            knows_others: gossip.list().active().any(|member| member.node != config.node.id),
            has_seed: config.seeds().next().is_some(),
        };
        let start_as = facts.start_as(self.options.bootstrap)?;
        match start_as {
            StartAs::Member => {}
            StartAs::Founder => rebuild.found_cluster(),
            StartAs::Returning => rebuild.lose(),
        }
        Ok(start_as)
    }

    /// Saves the store state before accepting writes or members, or a restart would assume that the store lost data.
    pub async fn found_cluster(&self) {
        // A store failure shuts the node down.
        if matches!(self.buckets.ring_actor.send(SaveStoreState).await, Ok(Ok(()))) {
            self.services.rebuild.end();
            tracing::info!("this node has founded a cluster");
        }
    }

    /// Waits for the cluster's layout. Under its configured one-node layout, the node would acknowledge writes alone.
    pub async fn wait_for_layout(&self) {
        if self.is_behind() {
            tracing::warn!(
                seeds = self.options.config.node.seed.as_str(),
                "the store is new: waiting for the cluster's layout from another node before serving clients. If no other node has joined the cluster, start once with --bootstrap"
            );
        }
        while self.is_behind() {
            tokio::time::sleep(LOOK_PAUSE).await;
        }
    }

    fn is_behind(&self) -> bool {
        let (ring, store) = (self.ring.current(), self.services.rebuild.completeness());
        store.lock().store_state.is_behind(ring.layout())
    }
}
