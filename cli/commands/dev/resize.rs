//! `cartwheel dev add` and `cartwheel dev remove`: grow or shrink a running local cluster.

use std::num::ParseIntError;
use std::path::{Path, PathBuf, absolute};
use std::time::{Duration, Instant};

use cartwheel::gossip::membership::MemberState;
use cartwheel::node::NodeId;
use cartwheel_client::Client;
use cartwheel_storage::is_open;
use clap::{Args, Subcommand, ValueHint};
use tokio::time::{sleep, timeout};

use super::{START_POLL, START_WAIT, answers, unusable};
use crate::commands::cluster::{change, move_data, settled};
use crate::connection;
use crate::error::failure::Failure;
use crate::local_cluster::{ClusterFileError, Plan, PlannedNode, as_text};
use crate::output::{self, Format};

/// Timeout for the other nodes to learn of a new node.
const NEWS_WAIT: Duration = Duration::from_secs(30);

/// Timeout for a node to stop; longer than the time after which `dev` kills the node.
const STOP_WAIT: Duration = Duration::from_secs(15);

#[derive(Debug, Subcommand)]
pub enum Resize {
    /// Start and bootstrap one more node, and wait for the rebalance
    Add(Add),
    /// Decommission a node, and stop it
    Remove(Remove),
}

#[derive(Debug, Args)]
pub struct Add {
    /// Data directory of the running cluster
    #[arg(long, value_name = "DIR", default_value = "data/dev", value_hint = ValueHint::DirPath)]
    data: PathBuf,
}

#[derive(Debug, Args)]
pub struct Remove {
    /// Node, such as 2 or node-2
    #[arg(value_parser = node)]
    node: u8,
    /// Data directory of the running cluster
    #[arg(long, value_name = "DIR", default_value = "data/dev", value_hint = ValueHint::DirPath)]
    data: PathBuf,
}

fn node(word: &str) -> Result<u8, ParseIntError> {
    word.strip_prefix("node-").unwrap_or(word).parse()
}

impl Resize {
    pub fn run(self, format: Option<Format>) -> Result<(), Failure> {
        let data = match &self {
            Self::Add(Add { data }) | Self::Remove(Remove { data, .. }) => data,
        };
        let running = RunningCluster::of(data)?;
        connection::block_on(async {
            match self {
                Self::Add(_) => running.add(format).await,
                Self::Remove(Remove { node, .. }) => running.remove(node, format).await,
            }
        })
    }
}

struct RunningCluster {
    plan: Plan,
}

impl RunningCluster {
    fn of(data: &Path) -> Result<Self, Failure> {
        let data = absolute(data).map_err(|cause| unusable(data, cause))?;
        let plan = Plan::running(&data)?;
        Ok(Self { plan })
    }

    async fn client(&self, nodes: &[PlannedNode]) -> Result<Client, cartwheel_client::Error> {
        let client = Client::builder().endpoints(nodes.iter().map(|node| &node.client));
        client.cluster(self.plan.cluster()).build().await
    }

    /// Waits until all nodes that are up list the new node.
    async fn until_listed(&self, new: NodeId) {
        let began = Instant::now();
        for node in &self.plan.nodes {
            let Ok(client) = self.client(std::slice::from_ref(node)).await else {
                continue;
            };
            while !lists(&client, new).await && began.elapsed() < NEWS_WAIT {
                sleep(START_POLL).await;
            }
        }
    }

    async fn add(&self, format: Option<Format>) -> Result<(), Failure> {
        let new = self.plan.next_node()?;
        let mut nodes = self.plan.roster().read()?;
        nodes.insert(new.id);
        self.plan.roster().write(&nodes)?;
        let served = timeout(START_WAIT, answers(self.plan.cluster(), &new.client)).await;
        served.map_err(|_elapsed| Failure::NeverServed { node: new.name(), waited: START_WAIT })?;
        output::note(&format!("{} serves clients on {}", new.name(), new.client));
        let node = NodeId(new.id.into());
        self.until_listed(node).await;
        let client = self.client(&self.plan.nodes).await?;
        change(&client, vec![node], MemberState::Active).await?;
        move_data(&client, format).await?;
        self.name_endpoints(&[&self.plan.nodes[..], &[new]].concat());
        Ok(())
    }

    async fn remove(&self, id: u8, format: Option<Format>) -> Result<(), Failure> {
        let (leaving, others): (Vec<_>, Vec<_>) = self.plan.nodes.iter().cloned().partition(|node| node.id == id);
        let Some(leaving) = leaving.first() else {
            let running = as_text(&self.plan.roster().read()?);
            return Err(ClusterFileError::NoNode { node: id, running }.into());
        };
        // The other nodes must learn that the decommissioned node has drained before that node stops.
        let client =
            if others.is_empty() { self.client(&self.plan.nodes).await? } else { self.client(&others).await? };
        empty(&client, NodeId(id.into()), format).await?;
        // Another command may have changed the roster meanwhile.
        let mut nodes = self.plan.roster().read()?;
        nodes.remove(&id);
        self.plan.roster().write(&nodes)?;
        until_stopped(leaving).await?;
        let (name, data) = (leaving.name(), leaving.folder.display());
        output::note(&format!("{name} has stopped; {data} may be deleted"));
        self.name_endpoints(&others);
        Ok(())
    }

    fn name_endpoints(&self, nodes: &[PlannedNode]) {
        let endpoints: Vec<&str> = nodes.iter().map(|node| node.client.as_str()).collect();
        let endpoints = endpoints.join(",");
        output::note(&format!("export CARTWHEEL_ENDPOINTS={endpoints}"));
    }
}

/// Decommissions a node, if the node has any data.
async fn empty(client: &Client, node: NodeId, format: Option<Format>) -> Result<(), Failure> {
    let cluster = client.cluster().await?;
    let member = cluster.members.iter().find(|member| member.node == node);
    let Some(member) = member.filter(|member| member.state != MemberState::Removed) else {
        return Ok(());
    };
    let layout = client.ring().await?.members;
    let owns_data = layout.iter().any(|member| member.node == node);
    if member.state == MemberState::Active {
        change(client, vec![node], MemberState::Leaving).await?;
    }
    if !owns_data {
        return settled(client, cluster.view.epoch).await;
    }
    let moved = move_data(client, format).await;
    if moved.is_err() && member.state == MemberState::Active {
        // Undo the staged decommission, or the next commit would decommission the node.
        change(client, vec![node], MemberState::Active).await?;
    }
    moved
}

/// Whether a node lists the new node. Also true if the node does not reply, so that the caller does not wait for it.
async fn lists(client: &Client, new: NodeId) -> bool {
    let described = client.cluster().await;
    described.map_or(true, |cluster| cluster.members.iter().any(|member| member.node == new))
}

/// Waits until `dev` has stopped or killed the node.
async fn until_stopped(node: &PlannedNode) -> Result<(), Failure> {
    let (began, data) = (Instant::now(), node.data_dir());
    while is_open(&data) {
        if began.elapsed() >= STOP_WAIT {
            // `dev` would have killed the node by now, so a user has restarted the node by hand.
            let node = node.name();
            return Err(ClusterFileError::NodeRuns { node, data }.into());
        }
        sleep(START_POLL).await;
    }
    Ok(())
}
