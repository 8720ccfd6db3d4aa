//! Three nodes, each a process, that can be killed and started again.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cartwheel_client::Client;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::sleep;

use crate::ports;
use cartwheel_harness::ProcessCluster;

const NODES: u16 = 3;

/// How long a node may take until it serves, its log replayed.
const START_WAIT: Duration = Duration::from_secs(60);

/// Three nodes and their data, gone at the end of the test.
pub struct Cluster {
    // Before the directory, so that the processes end first.
    nodes: ProcessCluster,
    pub data: TempDir,
}

impl Cluster {
    /// Starts three nodes, and waits until all serve.
    pub async fn start() -> Self {
        let mut cluster = Self::planned();
        for node in 1..=NODES {
            cluster.start_node(node);
        }
        cluster.all_serve().await;
        cluster.all_marked().await;
        cluster
    }

    /// Waits until no store is new: a new one may refuse reads once another node is killed.
    pub async fn all_marked(&self) {
        let began = Instant::now();
        for node in 1..=NODES {
            let client = self.client_of(node).await;
            while client.repair().await.unwrap().is_rebuilding {
                assert!(began.elapsed() < START_WAIT, "node {node} stays new");
                sleep(Duration::from_millis(50)).await;
            }
        }
    }

    /// Three nodes that are not started.
    pub fn planned() -> Self {
        Self::planned_of(NODES)
    }

    /// Up to five founding members that are not started.
    pub fn planned_of(founders: u16) -> Self {
        let (data, port) = (directory(), ports::block(founders));
        let addresses = Box::new(move |node: u64| {
            let client = u64::from(port) + 10 * (node - 1);
            (format!("127.0.0.1:{client}"), format!("127.0.0.1:{}", client + 1))
        });
        let program = Path::new(env!("CARGO_BIN_EXE_cartwheel"));
        let nodes = ProcessCluster::new(program, data.path(), port.into(), founders.into(), addresses).unwrap();
        Self { nodes, data }
    }

    /// Configures a fourth node, which is no founding member.
    pub fn plan_new_node(&self) {
        self.nodes.configure((NODES + 1).into()).unwrap();
    }

    /// Starts a fourth node, which is no founding member. It is told of its bridge if that is not the planned one.
    pub fn start_new_node(&mut self, bridge: Option<&str>) {
        let node = NODES + 1;
        self.plan_new_node();

        let planned = self.bridge(node);
        let bridge = bridge.unwrap_or(&planned);
        let told = ["env".to_owned(), format!("CARTWHEEL_NODE__BRIDGE={bridge}")];
        self.start_node_behind(node, &told, &self.data_dir(node));
    }

    /// Configures a fourth node that knows nothing of the cluster but its secret.
    pub fn plan_node_without_members(&mut self) {
        let (node, secret) = (NODES + 1, self.nodes.id);
        let (client, bridge, data) = (self.endpoint(node), self.bridge(node), self.data_dir(node));
        let own = format!("id = {node}\nclient = {client:?}\nbridge = {bridge:?}\ndata_dir = {data:?}");
        let settings = format!("[node]\n{own}\n[cluster]\nsecret = \"{secret:032x}\"\n");
        std::fs::write(self.config(node), settings).unwrap();
    }

    /// Starts a node, without waiting for it.
    pub fn start_node(&mut self, node: u16) {
        self.start_node_with(node, &[]);
    }

    /// Starts a node with more arguments.
    pub fn start_node_with(&mut self, node: u16, arguments: &[&str]) {
        self.nodes.start(node.into(), &[], arguments).unwrap();
    }

    /// Starts a node behind what it is to be run by, with its records in another directory.
    pub fn start_node_behind(&mut self, node: u16, fence: &[String], data: &Path) {
        let data = ["--data", data.to_str().unwrap()];
        self.nodes.start(node.into(), fence, &data).unwrap();
    }

    /// Ends a node's process at once: kill -9.
    pub async fn kill(&mut self, node: u16) {
        self.nodes.kill(&[node.into()]).unwrap();
    }

    /// Sends a node's process a signal, by its name without `SIG`.
    pub async fn signal(&self, node: u16, signal: &str) {
        let id = self.nodes.process_id(node.into()).unwrap().to_string();
        let kill = Command::new("kill").args(["-s", signal, &id]).status();
        assert!(kill.await.unwrap().success());
    }

    /// Sends SIGSTOP, and waits until every thread of the node has stopped.
    pub async fn freeze(&self, node: u16) {
        self.signal(node, "STOP").await;
        let threads = format!("/proc/{}/task", self.nodes.process_id(node.into()).unwrap());
        for thread in std::fs::read_dir(threads).unwrap() {
            let (status, began) = (thread.unwrap().path().join("status"), Instant::now());
            while std::fs::read_to_string(&status).is_ok_and(|own| !own.contains("(stopped)")) {
                assert!(began.elapsed() < START_WAIT, "node {node} does not stop");
                sleep(Duration::from_millis(1)).await;
            }
        }
    }

    /// Stops a node as Ctrl-C does, and gives its exit code.
    pub async fn interrupt(&mut self, node: u16) -> Option<i32> {
        self.signal(node, "INT").await;
        self.ends(node).await
    }

    /// Waits until a node has ended by itself, and gives its exit code.
    pub async fn ends(&mut self, node: u16) -> Option<i32> {
        let began = Instant::now();
        while self.runs(node) {
            assert!(began.elapsed() < START_WAIT, "node {node} goes on: {}", self.logged(node));
            sleep(Duration::from_millis(10)).await;
        }
        self.nodes.exit_status(node.into()).unwrap().code()
    }

    /// Ends all processes at once, none of them waiting for another.
    pub async fn kill_all(&mut self) {
        self.nodes.kill(&self.nodes.started()).unwrap();
    }

    /// Whether a node was started and has not ended by itself.
    pub fn runs(&mut self, node: u16) -> bool {
        self.nodes.process_id(node.into()).is_some() && self.nodes.exit_status(node.into()).is_none()
    }

    /// Waits until every node serves.
    pub async fn all_serve(&mut self) {
        for node in 1..=NODES {
            self.serves(node).await;
        }
    }

    /// Waits until a node serves.
    pub async fn serves(&mut self, node: u16) {
        let serves = self.serves_or_ends(node).await;
        assert!(serves, "node {node} ended: {}", self.logged(node));
    }

    /// Waits until a node serves, or has ended by itself. Returns whether it serves.
    pub async fn serves_or_ends(&mut self, node: u16) -> bool {
        let endpoint = self.endpoint(node);
        let began = Instant::now();
        while !answers(&endpoint).await {
            if !self.runs(node) {
                return false;
            }
            assert!(began.elapsed() < START_WAIT, "node {node} does not serve: {}", self.logged(node));
            sleep(Duration::from_millis(50)).await;
        }
        true
    }

    /// The address of a node for clients.
    pub fn endpoint(&self, node: u16) -> String {
        self.nodes.endpoint(node.into())
    }

    /// The address of a node for other nodes.
    pub fn bridge(&self, node: u16) -> String {
        self.nodes.bridge(node.into())
    }

    /// The addresses of all, as the command line takes them.
    pub fn endpoints(&self) -> String {
        let endpoints: Vec<String> = (1..=self.nodes.founders).map(|node| self.nodes.endpoint(node)).collect();
        endpoints.join(",")
    }

    /// A client of all nodes.
    pub async fn client(&self) -> Client {
        client(&self.endpoints()).await
    }

    /// A client of one node.
    pub async fn client_of(&self, node: u16) -> Client {
        client(&self.endpoint(node)).await
    }

    /// A node's configuration file.
    pub fn config(&self, node: u16) -> PathBuf {
        self.nodes.config(node.into())
    }

    /// Where a node's records lie.
    pub fn data_dir(&self, node: u16) -> PathBuf {
        self.nodes.data_dir(node.into())
    }

    /// Waits until a node has logged a text.
    pub async fn logs(&mut self, node: u16, text: &str) {
        let began = Instant::now();
        while !self.logged(node).contains(text) {
            let may_log = self.runs(node) && began.elapsed() < START_WAIT;
            assert!(may_log, "no {text:?} in: {}", self.logged(node));
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// What a node has written to its log.
    pub fn logged(&self, node: u16) -> String {
        std::fs::read_to_string(self.nodes.log(node.into())).unwrap()
    }
}

/// A directory on the disk that the program is built on: memory would sync nothing.
pub fn directory() -> TempDir {
    tempfile::tempdir_in(Path::new(env!("CARGO_TARGET_TMPDIR"))).unwrap()
}

async fn answers(endpoint: &str) -> bool {
    match Client::builder().endpoints([endpoint]).build().await {
        Ok(client) => client.ring().await.is_ok(),
        Err(_) => false,
    }
}

/// A client of these endpoints.
pub async fn client(endpoints: &str) -> Client {
    let builder = Client::builder().endpoints(endpoints.split(','));
    builder.timeout(Duration::from_secs(20)).build().await.unwrap()
}
