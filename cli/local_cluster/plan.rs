//! Ports, files and configuration of the nodes.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::thread::available_parallelism;

use cartwheel::config::{Config, MemoryBudget, founding_version_as_toml};
use cartwheel::node::ClusterId;

use super::relays::RelayAddresses;
use super::{ClusterFileError, DataLock, Identity, Roster};

/// Maximum number of nodes: three processes per core are already too many for a laptop.
pub const NODES_MAX: u8 = 32;

/// Distance between the client ports of two nodes; the next four ports are for the bridge, HTTP, Redis and DynamoDB.
const PORT_STEP: u16 = 10;

/// Settings that differ per node, which users can't set.
pub const OWN_SETTINGS: [&str; 15] = [
    "node.id",
    "node.client",
    "node.bridge",
    "node.data_dir",
    "cluster.id",
    "cluster.secret",
    "cluster.members",
    "cluster.founding_version",
    "listen.client",
    "listen.bridge",
    "listen.http",
    "cluster.secret_file",
    "tls.ca",
    "tls.certificate",
    "tls.key",
];

pub struct Plan {
    /// The nodes that run.
    pub nodes: Vec<PlannedNode>,
    /// The nodes that the cluster was created with: every node's configuration names them.
    founding: Vec<PlannedNode>,
    data: PathBuf,
    port: u16,
    identity: Identity,
    /// The addresses of the relays between nodes; empty if the nodes connect directly.
    relays: RelayAddresses,
}

#[derive(Clone, Debug)]
pub struct PlannedNode {
    pub id: u8,
    pub client: String,
    pub bridge: String,
    pub http: String,
    pub redis: String,
    pub dynamodb: String,
    pub folder: PathBuf,
}

impl Plan {
    /// Plans the nodes of a cluster; `port` is the first node's client port at this start. The caller has checked that
    /// the last port is at most 65535.
    pub fn new(data: &Path, port: u16, identity: Identity, running: &BTreeSet<u8>) -> Self {
        let node = |id: u8| PlannedNode::new(data, port, id);
        Self {
            nodes: running.iter().copied().map(node).collect(),
            founding: (1..=identity.nodes).map(node).collect(),
            data: data.to_owned(),
            port,
            identity,
            relays: RelayAddresses::new(),
        }
    }

    /// The plan of a cluster that another process runs.
    pub fn running(data: &Path) -> Result<Self, ClusterFileError> {
        let not_running = || ClusterFileError::NotRunning { data: data.to_owned() };
        let identity = Identity::kept(data)?.ok_or_else(not_running)?;
        if !matches!(DataLock::look(data), Err(ClusterFileError::InUse { .. })) {
            return Err(not_running());
        }
        let running = Roster::of(data, identity.nodes).read()?;
        let port = running.first().and_then(|first| first_port(data, *first)).ok_or_else(not_running)?;
        Ok(Self::new(data, port, identity, &running))
    }

    /// The same cluster with a different set of running nodes.
    pub fn with(&self, running: &BTreeSet<u8>) -> Self {
        Self::new(&self.data, self.port, self.identity.clone(), running)
    }

    /// The planned node with this id, whether or not that node is running.
    pub fn node(&self, id: u8) -> PlannedNode {
        PlannedNode::new(&self.data, self.port, id)
    }

    /// A node with a fresh id: ids are never reused.
    pub fn next_node(&self) -> Result<PlannedNode, ClusterFileError> {
        let mut ids = self.identity.nodes + 1..=NODES_MAX;
        let free = ids.find(|id| !self.data.join(name(*id)).exists());
        let node = free.unwrap_or(NODES_MAX + 1);
        match Self::last_port(node, self.port) {
            Some(_) if free.is_some() => Ok(self.node(node)),
            _ => Err(ClusterFileError::NoRoom { node }),
        }
    }

    /// Returns this plan with all traffic between nodes routed through relays.
    pub fn through(self, relays: RelayAddresses) -> Self {
        Self { relays, ..self }
    }

    /// All ordered pairs of founding nodes.
    pub fn pairs(&self) -> impl Iterator<Item = (&PlannedNode, &PlannedNode)> {
        let others = |from: &'_ PlannedNode| {
            let id = from.id;
            self.founding.iter().filter(move |to| to.id != id)
        };
        self.founding.iter().flat_map(move |from| others(from).map(move |to| (from, to)))
    }

    pub fn roster(&self) -> Roster {
        Roster::of(&self.data, self.identity.nodes)
    }

    pub fn cluster(&self) -> ClusterId {
        self.identity.id
    }

    /// The highest port that these nodes need; `None` if that port would exceed 65535.
    pub fn last_port(nodes: u8, port: u16) -> Option<u16> {
        let steps = PORT_STEP.checked_mul(u16::from(nodes.checked_sub(1)?))?;
        port.checked_add(steps)?.checked_add(4)
    }

    /// Shards per node, so that all nodes together have one thread per core. With three nodes on two cores, two shards
    /// per node make a put 50 % more expensive.
    fn shards(&self) -> usize {
        let cores = available_parallelism().map_or(1, |cores| cores.get());
        (cores / self.nodes.len().max(1)).clamp(1, 16)
    }

    /// The configuration file of a node.
    pub fn config_of(&self, node: &PlannedNode) -> String {
        let Identity { id, secret, .. } = &self.identity;
        let version = founding_version_as_toml(self.identity.founding_version);
        // JSON escapes the same characters as TOML, and in the same way.
        let data = serde_json::Value::from(node.data_dir().to_string_lossy().as_ref());
        let members: String = self.founding.iter().map(|other| self.member(node, other)).collect();
        let nodes = u8::try_from(self.nodes.len()).unwrap_or(NODES_MAX);
        let budget = MemoryBudget::default().for_each_of(nodes);
        format!(
            "# Written by `cartwheel dev` at every start.\n\n\
             [node]\nid = {}\ndata_dir = {data}\n{}\
             # The nodes share the cores and the memory of this machine.\nshards = {}\n\n\
             [listen]\nredis = \"\"\ndynamodb = \"\"\n\n\
             [memory]\nbudget = \"{budget}\"\n\n\
             [cluster]\nid = \"{id}\"\nsecret = \"{secret}\"\n{version}members = [\n{members}]\n",
            node.id,
            self.own_addresses(node),
            self.shards()
        )
    }

    /// The addresses of a node that is not a founding member, and its seed.
    fn own_addresses(&self, node: &PlannedNode) -> String {
        let PlannedNode { client, bridge, .. } = node;
        let others = self.nodes.iter().filter(|other| other.id != node.id);
        match others.map(|other| &other.client).next() {
            Some(seed) if node.id > self.identity.nodes => {
                format!("client = \"{client}\"\nbridge = \"{bridge}\"\nseed = \"{seed}\"\n")
            }
            // The only founding node needs a seed to rejoin if its data directory was emptied.
            Some(seed) if self.identity.nodes == 1 => format!("seed = \"{seed}\"\n"),
            _ => String::new(),
        }
    }

    /// The entry for `member` in the member list of `node`'s configuration.
    fn member(&self, node: &PlannedNode, member: &PlannedNode) -> String {
        let PlannedNode { id, client, .. } = member;
        let bridge = self.relays.get(&(node.id, *id)).unwrap_or(&member.bridge);
        format!("  {{ id = {id}, client = \"{client}\", bridge = \"{bridge}\" }},\n")
    }
}

fn name(id: u8) -> String {
    format!("node-{id}")
}

/// The client port of the first node, derived from the configuration of a running node.
fn first_port(data: &Path, running: u8) -> Option<u16> {
    let config = data.join(name(running)).join("config.toml");
    let config = Config::from_toml(&crate::files::read_text(config).ok()?).ok()?;
    let (_, port) = config.client_address().rsplit_once(':')?;
    port.parse::<u16>().ok()?.checked_sub(PORT_STEP * u16::from(running - 1))
}

impl PlannedNode {
    fn new(data: &Path, port: u16, id: u8) -> Self {
        let client = port + PORT_STEP * u16::from(id - 1);
        Self {
            id,
            client: format!("127.0.0.1:{client}"),
            bridge: format!("127.0.0.1:{}", client + 1),
            http: format!("127.0.0.1:{}", client + 2),
            redis: format!("127.0.0.1:{}", client + 3),
            dynamodb: format!("127.0.0.1:{}", client + 4),
            folder: data.join(name(id)),
        }
    }

    pub fn name(&self) -> String {
        name(self.id)
    }

    pub fn data_dir(&self) -> PathBuf {
        self.folder.join("data")
    }

    pub fn config_file(&self) -> PathBuf {
        self.folder.join("config.toml")
    }

    pub fn log_file(&self) -> PathBuf {
        self.folder.join("log")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_node_of_a_plan_has_a_valid_configuration() {
        let data = tempfile::tempdir().unwrap();
        let odd = data.path().join("with \"quotes\" and \\");
        let plan = Plan::new(&odd, 7400, Identity::random(3, 7400), &BTreeSet::from([2, 3, 4]));
        let configs = plan.nodes.iter().map(|node| {
            let text = plan.config_of(node);
            Config::from_toml(&text).unwrap_or_else(|error| panic!("{error}\n{text}"))
        });
        let configs: Vec<Config> = configs.collect();
        assert_eq!(configs[2].client_address(), "127.0.0.1:7430");
        assert_eq!(configs[2].bridge_address(), "127.0.0.1:7431");
        assert_eq!(Path::new(&configs[0].node.data_dir), odd.join("node-2/data"));
        assert!(configs.iter().all(|config| config.cluster == configs[0].cluster));
    }

    #[test]
    fn a_cluster_of_release_1_0_gets_no_founding_version() {
        let data = tempfile::tempdir().unwrap();
        std::fs::write(data.path().join("cluster.toml"), "id = '7'\nsecret = ''\nnodes = 1\nport = 7400").unwrap();
        let identity = Identity::of(data.path(), Identity::random(1, 7400)).unwrap();
        let plan = Plan::new(data.path(), 7400, identity, &BTreeSet::from([1]));
        assert!(!plan.config_of(&plan.nodes[0]).contains("founding_version"));
    }

    #[test]
    fn a_plan_with_a_port_over_65535_is_invalid() {
        assert_eq!(Plan::last_port(3, 7400), Some(7424));
        assert_eq!(Plan::last_port(1, 65_531), Some(65_535));
        assert_eq!(Plan::last_port(2, 65_530), None);
        assert_eq!(Plan::last_port(0, 7400), None);
    }
}
