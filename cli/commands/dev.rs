//! `cartwheel dev`.

mod resize;
mod watch;

use std::io;
use std::path::{Path, PathBuf, absolute};
use std::time::Duration;

use cartwheel::node::{ClusterId, NodeId};
use cartwheel_client::{Client, RepairDescription};
use clap::{Args, ValueHint};
use futures::stream::{FuturesUnordered, StreamExt};
use serde::Serialize;
use tokio::time::{sleep, timeout};

use crate::error::failure::Failure;
use crate::error::usage::UsageError;
use crate::local_cluster::{self, DataLock, Identity, NODES_MAX, NodeProcess, OWN_SETTINGS, Plan, Relays, Roster};
use crate::node::sources::{self, Setting, Sources};
use crate::node::{StopReason, Stopping};
use crate::output::{self, Format};
use crate::{connection, whole_number};

/// Timeout for a node to become ready: opening its store replays the log.
const START_WAIT: Duration = Duration::from_secs(60);

/// Timeout for a node to reply to reads.
const READ_WAIT: Duration = Duration::from_secs(30);

/// Interval between checks of a node's readiness, and of the roster.
const START_POLL: Duration = Duration::from_millis(50);

const NODES: u8 = 3;

/// The client port of the first node of a new cluster.
const PORT: u16 = 7400;

/// The file in the data directory with the ids of the nodes that are cut off.
const CUT_FILE: &str = "cut";

/// Run a development cluster on this machine; Ctrl-C stops it
///
/// Each node is a separate process with its data, configuration and log in the data directory.
/// Starting again with the same directory continues with the same data.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Dev {
    #[command(subcommand)]
    resize: Option<resize::Resize>,
    /// Number of nodes of a new cluster, 3 by default; `dev add` and `dev remove` change it
    #[arg(long, value_name = "NUMBER",
          value_parser = whole_number::between::<u8>(1, i64::from(NODES_MAX)))]
    nodes: Option<u8>,
    /// Data directory of the cluster
    #[arg(long, value_name = "DIR", default_value = "data/dev", value_hint = ValueHint::DirPath)]
    data: PathBuf,
    /// Client port of the first node; each further node uses the port ten higher. Nodes talk to each
    /// other on the client port plus one, and serve HTTP, Redis and DynamoDB on the next three. By default the port
    /// that the cluster was created with, 7400 for a new one
    #[arg(long, value_name = "PORT",
          value_parser = whole_number::between::<u16>(1, i64::from(u16::MAX)))]
    port: Option<u16>,
    /// Simulate network partitions: nodes are cut off while the file `cut` in the data directory holds their ids, as
    /// after `echo 4,5 > data/dev/cut`; `1>2` cuts only the traffic from node 1 to node 2. This costs speed, since all
    /// traffic between nodes passes a relay
    #[arg(long)]
    cuttable: bool,
    /// Setting for all nodes, as in coordination.read_fanout=all; may be repeated
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE")]
    settings: Vec<Setting>,
}

#[derive(Serialize)]
struct Running {
    node: u8,
    client: String,
    bridge: String,
    http: String,
    redis: String,
    dynamodb: String,
    process_id: u32,
    config: PathBuf,
}

impl Dev {
    pub fn run(mut self, format: Option<Format>) -> Result<(), Failure> {
        if let Some(resize) = self.resize.take() {
            return resize.run(format);
        }
        let data = absolute(&self.data).map_err(|cause| unusable(&self.data, cause))?;
        let (nodes, port) = (self.founding(&data)?, self.first_port(&data)?);
        let running = Roster::of(&data, nodes).read()?;
        let last = running.last().copied().unwrap_or(nodes).max(nodes);
        if Plan::last_port(last, port).is_none() {
            return Err(UsageError::PortsOver { nodes: last, port }.into());
        }
        connection::block_on(self.cluster(&data, port, format))
    }

    /// The initial number of nodes of the cluster, whether the cluster is new or already exists.
    fn founding(&self, data: &Path) -> Result<u8, Failure> {
        match self.nodes {
            Some(nodes) => Ok(nodes),
            None => Ok(Identity::kept(data)?.map_or(NODES, |kept| kept.nodes)),
        }
    }

    fn first_port(&self, data: &Path) -> Result<u16, Failure> {
        match self.port {
            Some(port) => Ok(port),
            None => Ok(Identity::kept(data)?.map_or(PORT, |kept| kept.port)),
        }
    }

    async fn cluster(&self, data: &Path, port: u16, format: Option<Format>) -> Result<(), Failure> {
        let nodes = self.founding(data)?;
        let roster = Roster::of(data, nodes);
        let draft = Identity::random(nodes, port);
        let draft = Plan::new(data, port, draft, &roster.read()?);
        self.check_settings(&draft)?;
        let mut stopping = Stopping::new().map_err(|cause| Failure::Runtime { cause })?;
        // The lock on the data directory is held until the last node has stopped.
        let (_lock, plan) = tokio::select! {
            biased;
            reason = stopping.reason() => return note_stop(&reason),
            claimed = self.claim(data, port, &draft) => claimed?,
        };
        let (_relays, plan) = self.relay(data, plan).await?;
        let mut nodes = Vec::new();
        let ended = self.start_and_watch(&plan, &mut nodes, &mut stopping, format).await;
        futures::future::join_all(nodes.into_iter().map(NodeProcess::stop)).await;
        ended
    }

    fn check_settings(&self, draft: &Plan) -> Result<(), Failure> {
        let is_own = |setting: &&Setting| OWN_SETTINGS.contains(&setting.key.as_str());
        if let Some(Setting { key, .. }) = self.settings.iter().find(is_own) {
            return Err(UsageError::OwnSetting { key: key.clone() }.into());
        }
        for node in &draft.nodes {
            let mut sources = Sources::default();
            sources.text(&node.config_file(), &draft.config_of(node))?;
            let variables = sources::variables();
            sources.environment(variables.filter(|(name, _)| !local_cluster::is_own(name)))?;
            for Setting { key, value } in &self.settings {
                sources.setting("--set", key, value)?;
            }
            sources.load()?;
        }
        Ok(())
    }

    /// Locks the data directory, after checking for conflicts with other processes and before writing anything.
    async fn claim(&self, data: &Path, port: u16, draft: &Plan) -> Result<(DataLock, Plan), Failure> {
        // Check the lock before the ports: the lock's holder may use the ports too, and the lock error is clearer.
        DataLock::look(data)?;
        local_cluster::wait_for_orphans(draft).await?;
        local_cluster::probe(draft)?;
        let lock = DataLock::take(data)?;
        let nodes = self.founding(data)?;
        let identity = Identity::of(data, Identity::random(nodes, port))?;
        let running = Roster::of(data, nodes).read()?;
        Ok((lock, Plan::new(data, port, identity, &running)))
    }

    /// Starts relays between the nodes if `--cuttable` is given.
    async fn relay(&self, data: &Path, plan: Plan) -> Result<(Option<Relays>, Plan), Failure> {
        if !self.cuttable {
            return Ok((None, plan));
        }
        let file = data.join(CUT_FILE);
        let relays = Relays::start(&plan, file).await.map_err(|cause| unusable(data, cause))?;
        let plan = plan.through(relays.addresses.clone());
        Ok((Some(relays), plan))
    }

    /// Starts the nodes and adds them to `nodes`, so that the caller can stop them after any error.
    async fn start_and_watch(
        &self,
        plan: &Plan,
        nodes: &mut Vec<NodeProcess>,
        stopping: &mut Stopping,
        format: Option<Format>,
    ) -> Result<(), Failure> {
        for node in &plan.nodes {
            let config = plan.config_of(node);
            nodes.push(NodeProcess::start(node, &config, &self.settings)?);
        }
        tokio::select! {
            biased;
            reason = stopping.reason() => return note_stop(&reason),
            started = all_serve(plan.cluster(), nodes) => started?,
        }
        announce(nodes, format)?;
        tokio::select! {
            biased;
            reason = stopping.reason() => note_stop(&reason),
            last = watch::watch(plan, &self.settings, nodes) => Err(last),
        }
    }
}

/// Waits until every node is ready. Fails if a node exits first.
async fn all_serve(cluster: ClusterId, nodes: &mut [NodeProcess]) -> Result<(), Failure> {
    let started: Vec<NodeId> = nodes.iter().map(|process| NodeId(process.node.id.into())).collect();
    let mut waits: FuturesUnordered<_> = nodes.iter_mut().map(|node| serves(cluster, node, &started)).collect();
    while let Some(serves) = waits.next().await {
        serves?;
    }
    Ok(())
}

async fn serves(cluster: ClusterId, process: &mut NodeProcess, started: &[NodeId]) -> Result<(), Failure> {
    let (name, endpoint) = (process.node.name(), process.node.client.clone());
    tokio::select! {
        biased;
        error = process.ended() => Err(error.into()),
        answered = timeout(START_WAIT, answers(cluster, &endpoint)) => match answered {
            Ok(client) => {
                // A timeout is not an error: the node serves requests anyway, and a large store needs more time.
                let _ = timeout(READ_WAIT, reads(&client, started)).await;
                Ok(())
            }
            Err(_elapsed) => Err(Failure::NeverServed { node: name, waited: START_WAIT }),
        },
    }
}

/// Waits until this endpoint serves this cluster: a node of another cluster may have taken the port.
async fn answers(cluster: ClusterId, endpoint: &str) -> Client {
    loop {
        let client = Client::builder().endpoints([endpoint]).cluster(cluster);
        let client = client.build().await;
        if let Ok(client) = client
            && client.status().await.is_ok()
        {
            return client;
        }
        sleep(START_POLL).await;
    }
}

/// Waits until a node can serve reads of all its keys, even if the node is cut off later. A new node must first contact
/// its peers.
async fn reads(client: &Client, started: &[NodeId]) {
    let may_refuse = |repair: RepairDescription| {
        // A store stays in the rebuilding state until every member has been up at least once.
        let all_run = repair.peers.iter().all(|of| started.contains(&of.peer));
        repair.missing_slices > 0 || repair.is_rebuilding && all_run
    };
    while client.repair().await.map_or(true, may_refuse) {
        sleep(START_POLL).await;
    }
}

fn announce(nodes: &[NodeProcess], format: Option<Format>) -> Result<(), Failure> {
    let running = nodes.iter().map(|process| Running {
        node: process.node.id,
        client: process.node.client.clone(),
        bridge: process.node.bridge.clone(),
        http: format!("http://{}", process.node.http),
        redis: process.node.redis.clone(),
        dynamodb: format!("http://{}", process.node.dynamodb),
        process_id: process.process_id,
        config: process.node.config_file(),
    });
    let running: Vec<Running> = running.collect();
    Ok(output::show(format, &running, |running| as_text(running))?)
}

fn as_text(running: &[Running]) -> String {
    let mut table = output::table(&["node", "clients", "nodes", "process", "configuration"]);
    for node in running {
        table.add_row([
            format!("node-{}", node.node),
            node.client.clone(),
            node.bridge.clone(),
            node.process_id.to_string(),
            node.config.display().to_string(),
        ]);
    }
    let endpoints: Vec<&str> = running.iter().map(|node| node.client.as_str()).collect();
    let endpoints = endpoints.join(",");
    let consoles: Vec<&str> = running.iter().map(|node| node.http.as_str()).collect();
    let consoles = consoles.join(" ");
    let dynamodb = Vec::from_iter(running.iter().map(|node| node.dynamodb.as_str())).join(" ");
    let redis = Vec::from_iter(running.iter().map(|node| format!("redis://{}", node.redis))).join(" ");
    format!(
        "{table}\n\nConsole, metrics and HTTP API: {consoles}\nRedis protocol: {redis}\nDynamoDB API: {dynamodb}\n\nIn another terminal:\n  export CARTWHEEL_ENDPOINTS={endpoints}\n  export CARTWHEEL_URL=cartwheel://{endpoints}\n  \
         cartwheel put default hello world\n  cartwheel get default hello\nCtrl-C stops all nodes."
    )
}

fn note_stop(reason: &StopReason) -> Result<(), Failure> {
    if let StopReason::Asked(signal) = reason {
        output::note(&format!("{signal}: stopping all nodes"));
    }
    Ok(())
}

fn unusable(path: &Path, cause: io::Error) -> Failure {
    Failure::File { action: "use", path: path.to_owned(), cause }
}
