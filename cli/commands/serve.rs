//! `cartwheel serve`.

use std::path::PathBuf;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::Duration;

use cartwheel::admission::FileNeeds;
use cartwheel::config::{Config, MemoryParts, StoreThreads, TlsMode};
use cartwheel::consensus::register::Ports;
use cartwheel::gossip::membership::Bootstrap;
use cartwheel_actors::extension::Extension;
use cartwheel_actors::node::{self, Node, NodeOptions};
use cartwheel_actors::runtime::tls::Tls;
use cartwheel_actors::runtime::{ArbiterShards, Clock, MonotonicClock, OsEntropy, Runtime, TcpNetwork};
use cartwheel_dynamodb::{item_rules, start_indexer, start_port};
use cartwheel_http::HttpServer;
use cartwheel_resp::{RespServer, ScriptWorker, command_rules};
use cartwheel_storage::is_disk_full;
use clap::{Args, ValueHint};
use sd_notify::NotifyState;
use serde::Serialize;

use crate::connection;
use crate::error::failure::Failure;
use crate::node::sources::{self, ConfigurationError, Setting, Sources};
use crate::node::{
    Asking, FirstContact, Host, LogFormat, NodeStore, ServeError, StopReason, Stopping, TlsFiles, divide_open_files,
    load, restart, start_logs, version_mark,
};
use crate::output::{self, Format};

/// Run a node until SIGINT or SIGTERM, or until it is decommissioned
///
/// At a signal the node drains: it finishes its open requests, and sends clients and peers to other nodes. A second
/// signal stops it at once.
///
/// Flags override environment variables (CARTWHEEL_SECTION__KEY), which override the configuration
/// file. `config/default.toml` documents every setting.
#[derive(Clone, Debug, Args)]
pub struct Serve {
    /// Configuration file
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    config: Option<PathBuf>,
    /// Directory of the store (node.data_dir)
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    data: Option<String>,
    /// Client address of a node of the running cluster, as HOST:PORT (node.seed); may be repeated. A new node waits
    /// until a seed replies, and needs no cluster setting but cluster.secret
    #[arg(long = "seed", value_name = "ADDRESS", value_delimiter = ',')]
    seeds: Vec<String>,
    /// Create a new cluster whose cluster.members names only this node. Required at its first start, and refused later.
    /// To bootstrap a node into an existing cluster, use --seed and `cartwheel cluster join` instead
    #[arg(long)]
    bootstrap: bool,
    /// Allow addresses other than loopback without TLS, although anyone who reaches them is an admin (listen.insecure)
    #[arg(long)]
    insecure: bool,
    /// Setting, as in node.id=2; may be repeated
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE")]
    settings: Vec<Setting>,
    /// Format of the log
    #[arg(long, value_enum, default_value_t = LogFormat::Text)]
    log: LogFormat,
    /// Start although the store's log is damaged and acknowledged writes are lost. The node rebuilds from the other
    /// nodes before it serves reads
    #[arg(long)]
    accept_lost_writes: bool,
    /// Stop when standard input is closed, as it is when the parent process ends
    #[arg(long)]
    stop_on_stdin_close: bool,
}

/// Output once the node is ready.
#[derive(Serialize)]
struct Serving {
    node: u64,
    client: String,
    bridge: String,
    /// The URL of the console; `None` if HTTP is off.
    http: Option<String>,
    redis: Option<String>,
    dynamodb: Option<String>,
    process_id: u32,
}

impl Serve {
    pub fn run(self, format: Option<Format>, extensions: Vec<Extension>) -> Result<(), Failure> {
        start_logs(self.log);
        let (mut config, mut memory, contact) = load(self.sources()?, &extensions, Asking::Patiently)?;
        let tls_files = TlsFiles::load(&config.tls, Some(config.node.id))?;
        let tls = tls_files.as_ref().map(|files| Arc::clone(&files.tls));
        let client_tls = tls.as_ref().filter(|_| config.tls.mode == TlsMode::Required);
        let client_tls = client_tls.map(|tls| tls.client_config().into());
        connection::block_on(async {
            Ok(version_mark::check_peers(&config, client_tls.as_ref()).await.map_err(ServeError::from)?)
        })?;
        tls_files.into_iter().try_for_each(TlsFiles::watch).map_err(ServeError::from)?;
        let clients = config.clients.connections_max;
        let http = HttpServer::connections_max(clients);
        let ports = 1 + u32::from(config.redis_address().is_some()) + u32::from(config.dynamodb_address().is_some());
        let wanted = (ports * clients).saturating_add(http);
        if memory.connections < wanted {
            tracing::info!(
                connections = memory.connections,
                wanted,
                "memory.budget limits the connections of all ports"
            );
        }
        let files = divide_open_files(&FileNeeds {
            connections_max: wanted.min(memory.connections),
            members: config.cluster.members.len(),
            shards: shards(&config),
        })?;
        let http = http.min(HttpServer::connections_max(files.connections));
        config.clients.connections_max = (files.connections.saturating_sub(http) / ports).max(1);
        let open_files_max = files.store_files_max();
        let accept_lost_writes = self.accept_lost_writes;
        let threads = StoreThreads::take_from(&mut memory, shards(&config));
        let store = NodeStore::open(&config, (memory, threads), &extensions, open_files_max, accept_lost_writes)?;
        if let (Some(contact), NodeStore::Rocks(_)) = (contact, &store) {
            contact.save()?;
        }
        let system = actix_rt::System::new();
        let served = system.block_on(self.serve((config, tls), memory, extensions, &store, format));
        // Dropping the system ends this thread's actors, which hold references to the store.
        drop(system);
        store.close();
        if let Err(Failure::Serve(ServeError::GaveUp { cause, .. })) = &served
            && is_disk_full(cause)
        {
            tracing::error!(%cause, "the disk is full: the node restarts");
            let error = restart();
            tracing::error!(%error, "could not restart");
        }
        served
    }

    fn sources(&self) -> Result<Sources, ConfigurationError> {
        let mut sources = Sources::default();
        if let Some(file) = &self.config {
            sources.file(file)?;
        }
        sources.environment(sources::variables())?;
        if let Some(data) = &self.data {
            sources.setting("--data", "node.data_dir", data)?;
        }
        if !self.seeds.is_empty() {
            sources.setting("--seed", "node.seed", &self.seeds.join(","))?;
        }
        if self.insecure {
            sources.setting("--insecure", "listen.insecure", "true")?;
        }
        for Setting { key, value } in &self.settings {
            sources.setting("--set", key, value)?;
        }
        Ok(sources)
    }

    async fn serve(
        &self,
        (config, tls): (Config, Option<Arc<Tls>>),
        memory: MemoryParts,
        extensions: Vec<Extension>,
        store: &NodeStore,
        format: Option<Format>,
    ) -> Result<(), Failure> {
        let mut stopping = Stopping::new().map_err(ServeError::from)?;
        if self.stop_on_stdin_close {
            stopping.with_stdin().map_err(ServeError::from)?;
        }
        let id = config.node.id;
        let bootstrap = match store {
            _ if self.bootstrap => Bootstrap::Asked,
            NodeStore::Memory { .. } => Bootstrap::Implied,
            NodeStore::Rocks(_) => Bootstrap::No,
        };
        let host = Arc::new(Host::new(store.file_system(&config)));
        if self.config.as_ref().is_some_and(|file| file.is_file()) {
            let serve = self.clone();
            host.watch(move || serve.sources().is_ok_and(FirstContact::would_load)).map_err(ServeError::from)?;
        }
        let mut options = options(config, memory, extensions, (store, host), bootstrap, &stopping);
        options.runtime.tls = tls;
        let shards = Arc::clone(&options.runtime.shards);
        let reason = until_stopped(options, &mut stopping, format).await;
        // Stop the shards even after a failed start: they hold references to the store, which is closed next.
        shards.stop();
        ended(id.to_string(), reason?)
    }
}

/// Starts the node, prints when it is ready, and waits for a reason to stop, which may arrive during startup.
async fn until_stopped(
    options: NodeOptions,
    stopping: &mut Stopping,
    format: Option<Format>,
) -> Result<StopReason, Failure> {
    let (id, grace) = (options.config.node.id, Duration::from_millis(options.config.listen.drain_ms.into()));
    // Probes are answered while the node starts, which can take as long as its seeds are down.
    let http = HttpServer::start(&options).await.map_err(ServeError::from)?;
    let (config, runtime) = (options.config.clone(), options.runtime.clone());
    let starting = tokio::select! {
        biased;
        begun = node::begin(options) => begun.map_err(ServeError::from)?,
        reason = stopping.reason() => return Ok(reason),
    };
    let moved = start_indexer(&runtime, &starting);
    let worker = Arc::new(ScriptWorker::new(Arc::clone(&runtime.clock)));
    let redis =
        RespServer::start(&config, runtime.clone(), &starting.gateway, worker).await.map_err(ServeError::from)?;
    // The DynamoDB port's probe, `/health/ready` and a reply on the client port all promise that every port is open.
    let dynamodb = start_port(&config, &runtime, &starting.gateway, moved).await.map_err(ServeError::DynamoDb)?;
    if let Some(http) = &http {
        http.serve(starting.gateway.clone());
    }
    let node = starting.accept_clients();
    announce(id.0, &node, http.as_ref().map(HttpServer::url), redis.as_ref(), dynamodb.as_ref(), format)?;
    notify_systemd(NotifyState::Ready);
    let reason = tokio::select! {
        biased;
        reason = stopping.reason() => reason,
        () = node.has_left() => StopReason::Left,
        never = version_mark::keep(&node, &config) => match never {},
    };
    // After a fatal error the process may restart itself, which systemd must not take for a stop.
    if !matches!(reason, StopReason::Fatal(_)) {
        notify_systemd(NotifyState::Stopping);
        let is_planned = matches!(reason, StopReason::Asked("SIGTERM") | StopReason::Left);
        tokio::select! {
            biased;
            () = drain(&node, http.into_iter().chain(dynamodb).collect(), redis, if is_planned { grace } else { Duration::ZERO }) => {}
            _ = stopping.reason() => {}
        }
    }
    Ok(reason)
}

/// Reports the node as not ready, and serves on for `grace` if HTTP is in use, so that proxies notice. Then finishes
/// the open requests of HTTP, Redis, native clients and peers, in that order.
async fn drain(node: &Node, http: Vec<HttpServer>, redis: Option<RespServer>, grace: Duration) {
    node.turn_unready();
    if http.iter().any(HttpServer::is_in_use) && !grace.is_zero() {
        tracing::info!(
            grace_ms = grace.as_millis(),
            "draining: the node is unready, and serves until proxies have noticed"
        );
        tokio::time::sleep(grace).await;
    }
    futures::future::join_all(http.into_iter().map(HttpServer::close)).await;
    if let Some(redis) = redis {
        redis.close().await;
    }
    node.drain().await;
}

/// Does nothing unless systemd has started the process.
fn notify_systemd(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "could not notify systemd");
    }
}

fn options(
    config: Config,
    memory: MemoryParts,
    extensions: Vec<Extension>,
    (store, host): (&NodeStore, Arc<Host>),
    bootstrap: Bootstrap,
    stopping: &Stopping,
) -> NodeOptions {
    let clock: Arc<dyn Clock> = Arc::new(MonotonicClock::new());
    let ports = Ports { redis: Some(command_rules(&clock)), tables: Some(item_rules()) };
    NodeOptions {
        shards: shards(&config),
        record_cache_bytes: memory.record_cache,
        client_bytes: memory.clients,
        runtime: Runtime {
            network: Arc::new(TcpNetwork::default()),
            clock,
            entropy: Arc::new(OsEntropy),
            shards: Arc::new(ArbiterShards::default()),
            store: store.shared(),
            tls: None,
        },
        store: store.id(),
        bootstrap,
        extensions,
        host,
        ports,
        fatal: stopping.fatal(),
        config,
        versions: Default::default(),
    }
}

/// The configured number of shards, or one per core.
fn shards(config: &Config) -> u16 {
    match config.node.shards {
        0 => available_parallelism().map_or(1, |cores| u16::try_from(cores.get()).unwrap_or(1)),
        shards => shards,
    }
}

fn announce(
    id: u64,
    node: &Node,
    http: Option<String>,
    redis: Option<&RespServer>,
    dynamodb: Option<&HttpServer>,
    format: Option<Format>,
) -> Result<(), Failure> {
    let serving = Serving {
        node: id,
        client: node.client_address.clone(),
        bridge: node.bridge_address.clone(),
        http,
        redis: redis.map(|redis| redis.address.clone()),
        dynamodb: dynamodb.map(HttpServer::url),
        process_id: std::process::id(),
    };
    Ok(output::show(format, &serving, |serving| {
        let Serving { node, client, bridge, .. } = serving;
        let console = serving.http.as_ref().map(|url| format!("; console and metrics at {url}")).unwrap_or_default();
        let redis = serving.redis.as_ref().map(|address| format!("; Redis protocol on {address}")).unwrap_or_default();
        let dynamodb = serving.dynamodb.as_ref().map(|url| format!("; DynamoDB API at {url}")).unwrap_or_default();
        format!("node-{node} serves clients on {client} and nodes on {bridge}{console}{redis}{dynamodb}")
    })?)
}

fn ended(node: String, reason: StopReason) -> Result<(), Failure> {
    match reason {
        StopReason::Asked(signal) => tracing::info!(%node, signal, "stopping"),
        StopReason::Orphaned => tracing::info!(%node, "stopping: standard input was closed"),
        StopReason::Left => tracing::info!(
            "stopping: {node} has left the cluster (decommissioned) and drained all its records. To bring it back, \
             run `cartwheel cluster join {node}` and start it"
        ),
        StopReason::Fatal(cause) => return Err(ServeError::GaveUp { node, cause }.into()),
    }
    Ok(())
}
