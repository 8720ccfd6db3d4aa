//! A simulated node: the real one, with everything around it simulated.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cartwheel::config::Config;
use cartwheel::consensus::register::Ports;
use cartwheel::gossip::membership::Bootstrap;
use cartwheel::message::hello::{CLUSTER_VERSIONS, PROTOCOL_VERSIONS, VersionRange};
use cartwheel::node::{ClusterId, NodeId, StoreId};
use cartwheel::store::Identity;
use cartwheel::version::ContextSecret;
use cartwheel_actors::HostFacts;
use cartwheel_actors::extension::Extension;
use cartwheel_actors::node::{NodeOptions, StartError, begin};
use cartwheel_actors::runtime::{Clock, LocalShards, Runtime, SeededEntropy};
use cartwheel_dynamodb::{item_rules, start_indexer, start_port};
use cartwheel_http::HttpServer;
use cartwheel_resp::{RespServer, command_rules, lua_interpreter};
use toml::Table;

use super::addresses::{Addresses, CLIENT_PORT};
use super::clock::SimulatedClock;
use super::member_lists::{ExitedNodes, MemberLists};
use super::panic_injection::inject_panics;
use super::processor::Machine;
use crate::dice::{Dice, seed_of};
use crate::disk::{Disk, commit};
use crate::faults::FaultKind;
use crate::feature::{Feature, Features};
use crate::history::{Setting, SharedHistory};
use crate::network::{SimulatedNetwork, Wires};
use crate::trace::{Trace, now};

/// In some incarnations a node keeps a few records in memory, in some none.
const CACHE_BYTES_MAX: u64 = 4_000;

/// The reason of a node that ends after a drain.
pub const DRAINED: &str = "it has drained";

/// How the names of nodes' hosts begin.
const NODE: &str = "node-";

/// How the names of the hosts of second processes begin.
const DUPLICATE: &str = "twin-of-";

/// The name of a node's host; nodes count from 1.
pub fn name(node: u64) -> String {
    format!("{NODE}{node}")
}

/// Whether a host of that name may be a node's.
pub fn is_of_node(host: &str) -> bool {
    host.starts_with(NODE) || host.starts_with(DUPLICATE)
}

/// The name of the host of a second process with a node's id.
pub fn duplicate_name(node: u64) -> String {
    format!("{DUPLICATE}{}", name(node))
}

/// Where a node listens for nodes until it moves.
const BRIDGE_PORT: u16 = CLIENT_PORT + 1;

/// Where clients reach a second process with a node's id.
pub fn duplicate_address(node: u64) -> String {
    format!("{}:{CLIENT_PORT}", duplicate_name(node))
}

/// Where clients reach a node.
pub fn client_address(addresses: &Addresses, node: u64) -> String {
    format!("{}:{}", name(node), addresses.client_port(node))
}

/// The id of the cluster of a run.
pub const CLUSTER: ClusterId = ClusterId(7);

/// What the nodes of a run seal contexts with, so that whoever judges it can open them.
const SECRET: [u8; 16] = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15];

/// The other secret of a run whose cluster is changing its secret.
const NEW_SECRET: [u8; 16] = [16; 16];

/// What the nodes of a run seal contexts with.
pub fn secret() -> ContextSecret {
    ContextSecret::new(SECRET).accepting(NEW_SECRET)
}

/// What the simulated machine tells of itself.
pub(crate) struct NoFacts;

impl HostFacts for NoFacts {
    fn version(&self) -> String {
        "simulated".to_owned()
    }

    fn process_id(&self) -> u32 {
        0
    }

    fn cpu_us(&self) -> u64 {
        0
    }

    fn file_system(&self) -> String {
        "memory".to_owned()
    }
}

/// Changes what a node is configured to.
pub type Configure = Rc<dyn Fn(&mut Config)>;

/// What surrounds the incarnations of one node.
#[derive(Clone)]
pub struct NodeEnvironment {
    /// The name of the host that it lives on.
    pub host: String,
    pub node: u64,
    /// How many founding members there are.
    pub founding: u64,
    pub features: Features,
    pub shards: u16,
    /// Other people's actors, each with its settings.
    pub extensions: Rc<[(Extension, Table)]>,
    /// What is different from a node as it is configured by default.
    pub configure: Configure,
    /// From then on nothing panics.
    pub panics_until: Duration,
    /// Whether no actor panics that has a write in flight: one that only the local store has seen has no
    /// hints.
    pub spares_writes: bool,
    pub seed: u64,
    pub disk: Rc<Disk>,
    pub machine: Machine,
    pub wires: Wires,
    pub trace: Trace,
    pub history: SharedHistory,
    pub exited_nodes: ExitedNodes,
    pub members: MemberLists,
    pub addresses: Addresses,
}

/// One incarnation of a node.
pub(super) async fn run(around: NodeEnvironment) -> turmoil::Result {
    let life = format!("{} life {}", around.host, around.disk.next_opening());
    tokio::task::spawn_local(commit(Rc::clone(&around.disk), Dice::new(around.seed, &format!("{life} disk"))));
    let mut dice = Dice::new(around.seed, &format!("{life} cache"));
    let cache = CACHE_BYTES_MAX * dice.below(2);
    let options = options(&around, seed_of(around.seed, &life), cache)?;
    let http = HttpServer::start(&options).await?;
    let (config, runtime) = (options.config.clone(), options.runtime.clone());
    let starting = match begin(options).await {
        Err(StartError::RefusedStore(reason)) => {
            around.exited_nodes.add(around.node, &reason);
            return std::future::pending().await;
        }
        begun => begun?,
    };
    let moved = start_indexer(&runtime, &starting);
    let worker = lua_interpreter(&runtime.clock);
    let redis = RespServer::start(&config, runtime.clone(), &starting.gateway, worker).await?;
    let dynamodb = start_port(&config, &runtime, &starting.gateway, moved).await?;
    if let Some(http) = &http {
        http.serve(starting.gateway.clone());
    }
    let started = starting.accept_clients();
    around.members.add(around.node, started.members.clone());
    around.trace.note(now(), &format!("{life} serves"));
    tokio::select! {
        biased;
        () = around.machine.stop.notified() => {}
        ended = inject_panics(&started, &life, &around) => return ended,
    }
    for http in http.into_iter().chain(dynamodb) {
        http.close().await;
    }
    if let Some(redis) = redis {
        redis.close().await;
    }
    started.drain().await;
    around.exited_nodes.add(around.node, DRAINED);
    std::future::pending().await
}

fn options(around: &NodeEnvironment, seed: u64, record_cache_bytes: u64) -> turmoil::Result<NodeOptions> {
    let mut config = config(around.node, around.founding)?;
    let extensions = around.extensions.iter();
    let sections = extensions.map(|(known, settings)| (known.name().to_owned(), settings.clone()));
    config.extensions.extend(sections);
    (around.configure)(&mut config);
    set_addresses(around, &mut config);
    let mut dice = Dice::new(seed, "upgrade");
    if around.features.has(Feature::Upgrade) {
        config.cluster.secret =
            if dice.one_in(2) { secret() } else { ContextSecret::new(NEW_SECRET).accepting(SECRET) };
    }
    let is_old = may_be_old(around) && dice.one_in(3);
    let wanted = Identity { store: StoreId(seed), node: config.node.id, cluster: config.cluster.id };
    let store = Arc::clone(&around.disk.store);
    let identity = store.memory().open(wanted)?;
    let (node, exited_nodes) = (around.node, around.exited_nodes.clone());
    let clock: Arc<dyn Clock> = Arc::new(SimulatedClock::new(around.machine.clock.clone()));
    let ports = Ports { redis: Some(command_rules(&clock)), tables: Some(item_rules()) };
    Ok(NodeOptions {
        config,
        runtime: Runtime {
            network: Arc::new(SimulatedNetwork { host: around.host.clone(), wires: around.wires.clone() }),
            clock,
            entropy: Arc::new(SeededEntropy::new(seed)),
            shards: Arc::new(LocalShards),
            tls: None,
            store,
        },
        store: identity.store,
        bootstrap: Bootstrap::Implied,
        ports,
        extensions: around.extensions.iter().map(|(known, _)| known.clone()).collect(),
        shards: around.shards,
        record_cache_bytes,
        client_bytes: 256 << 20,
        host: Arc::new(NoFacts),
        fatal: Arc::new(move |reason| exited_nodes.add(node, reason)),
        versions: VersionRange {
            max: if is_old { CLUSTER_VERSIONS.min } else { PROTOCOL_VERSIONS.max },
            ..PROTOCOL_VERSIONS
        },
    })
}

/// A member may be rolled back until an activation may have succeeded. An activation waits for no node that has left.
fn may_be_old(NodeEnvironment { features, history, host, node, founding, .. }: &NodeEnvironment) -> bool {
    let may_leave = features.has(Feature::LayoutChanges) || features.has(Feature::Fault(FaultKind::Destroy));
    let history = history.borrow();
    let mut activations = history.commands.iter().filter(|command| matches!(command.sets, Some((Setting::Version, _))));
    let is_member = node <= founding && *host == name(*node) && !may_leave;
    let has_old_nodes = features.has(Feature::Upgrade) && !features.has(Feature::NewestVersion);
    has_old_nodes && is_member && !activations.any(|command| command.span.is_possible())
}

fn set_addresses(around: &NodeEnvironment, config: &mut Config) {
    let (addresses, node) = (&around.addresses, around.node);
    let port = addresses.client_port(node);
    config.listen.client = format!("{}:{port}", around.host);
    config.listen.bridge = format!("{}:{}", around.host, port + 1);
    if port != CLIENT_PORT {
        config.node.client.clone_from(&config.listen.client);
        config.node.bridge.clone_from(&config.listen.bridge);
    }
    if addresses.has_seeds(node) {
        let nodes = around.history.borrow().nodes;
        let others = (1..=nodes).filter(|other| *other != node);
        let seeds: Vec<_> = others.map(|other| client_address(addresses, other)).collect();
        config.node.seed = seeds.join(",");
    }
}

/// Links notice silence sooner than by default, so that a run sees many broken ones; and there are
/// more panics than any node in earnest would bear. The cluster begins with the newest version, as a new one does.
pub fn config(node: u64, founding: u64) -> turmoil::Result<Config> {
    let addresses = |node, between| {
        let (client, host) = (client_address(&Addresses::default(), node), name(node));
        format!("client = \"{client}\"{between}bridge = \"{host}:{BRIDGE_PORT}\"")
    };
    let member = |node| format!("{{ id = {node}, {} }}", addresses(node, ", "));
    let own = if node > founding { addresses(node, "\n") } else { String::new() };
    let members = (1..=founding).map(member).collect::<Vec<_>>().join(", ");
    let secret: String = SECRET.map(|byte| format!("{byte:02x}")).concat();
    let text = format!(
        "[node]\nid = {}\ndata_dir = \"unused\"\n{own}\n\
         [cluster]\nid = \"{}\"\nsecret = \"{secret}\"\nfounding_version = {}\n\
         members = [{members}]\n[listen]\ninsecure = true\nhttp = \"off\"\n\
         [links]\nidle_timeout_ms = 1000\n[storage]\nkind = \"memory\"\n\
         [supervision]\nrestarts_max = 1000\n",
        NodeId(node).0,
        CLUSTER,
        PROTOCOL_VERSIONS.max
    );
    Ok(Config::from_toml(&text)?)
}
