//! The configuration files, directories, logs and processes of a cluster under test.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A node's addresses for clients and for peers.
pub type Addresses = Box<dyn Fn(u64) -> (String, String) + Send + Sync>;

/// Nodes are numbered from 1. Their processes end with this value.
pub struct ProcessCluster {
    program: PathBuf,
    directory: PathBuf,
    /// The cluster's id, and its secret.
    pub id: u128,
    pub founders: u64,
    addresses: Addresses,
    processes: Mutex<BTreeMap<u64, Child>>,
}

impl ProcessCluster {
    /// Writes the configuration files of the founders into an existing directory, and starts no node.
    pub fn new(program: &Path, directory: &Path, id: u128, founders: u64, addresses: Addresses) -> io::Result<Self> {
        let (program, directory) = (program.to_owned(), directory.to_owned());
        let cluster = Self { program, directory, id, founders, addresses, processes: Mutex::default() };
        (1..=founders).try_for_each(|node| cluster.configure(node))?;
        Ok(cluster)
    }

    /// Writes the configuration file of a founder, or of a node that joins.
    pub fn configure(&self, node: u64) -> io::Result<()> {
        let addresses =
            |node| [format!("client = {:?}", self.endpoint(node)), format!("bridge = {:?}", self.bridge(node))];
        let member = |node| format!("  {{ id = {node}, {} }},\n", addresses(node).join(", "));
        let members: String = (1..=self.founders).map(member).collect();
        let own = if node > self.founders { addresses(node).join("\n") } else { String::new() };
        let (id, data) = (self.id, self.data_dir(node));
        let cluster =
            format!("id = \"{id:032x}\"\nsecret = \"{id:032x}\"\nfounding_version = 4\nmembers = [\n{members}]");
        let text = format!("[node]\nid = {node}\n{own}\ndata_dir = {data:?}\n[cluster]\n{cluster}\n");
        fs::write(self.config(node), text)
    }

    /// Starts a node without waiting for it. `wrapper` is a command that runs the rest of its arguments, such as `env`.
    pub fn start(&self, node: u64, wrapper: &[String], arguments: &[&str]) -> io::Result<()> {
        let mut command = Command::new(wrapper.first().map_or(&*self.program, Path::new));
        if let [_, rest @ ..] = wrapper {
            command.args(rest).arg(&self.program);
        }
        // The settings of whoever runs the tests don't count.
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("CARTWHEEL_") {
                command.env_remove(name);
            }
        }
        command.args(["serve", "--config"]).arg(self.config(node)).args(arguments);
        let log = File::options().create(true).append(true).open(self.log(node))?;
        let process = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn()?;
        let earlier = self.processes().insert(node, process);
        earlier.into_iter().try_for_each(end)
    }

    /// Ends nodes by `kill -9`, none of them waiting for another.
    pub fn kill(&self, nodes: &[u64]) -> io::Result<()> {
        let mut killed: Vec<_> = nodes.iter().filter_map(|node| self.processes().remove(node)).collect();
        killed.iter_mut().try_for_each(Child::kill)?;
        killed.into_iter().try_for_each(end)
    }

    /// The nodes that were started and not killed.
    pub fn started(&self) -> Vec<u64> {
        self.processes().keys().copied().collect()
    }

    pub fn process_id(&self, node: u64) -> Option<u32> {
        self.processes().get(&node).map(Child::id)
    }

    /// The status of a node that has ended by itself.
    pub fn exit_status(&self, node: u64) -> Option<ExitStatus> {
        self.processes().get_mut(&node)?.try_wait().ok()?
    }

    pub fn endpoint(&self, node: u64) -> String {
        (self.addresses)(node).0
    }

    pub fn bridge(&self, node: u64) -> String {
        (self.addresses)(node).1
    }

    pub fn config(&self, node: u64) -> PathBuf {
        self.directory.join(format!("node-{node}.toml"))
    }

    pub fn data_dir(&self, node: u64) -> PathBuf {
        self.directory.join(format!("data-{node}"))
    }

    pub fn log(&self, node: u64) -> PathBuf {
        self.directory.join(format!("log-{node}"))
    }

    fn processes(&self) -> MutexGuard<'_, BTreeMap<u64, Child>> {
        self.processes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn end(mut process: Child) -> io::Result<()> {
    process.kill()?;
    process.wait().map(drop)
}

impl Drop for ProcessCluster {
    fn drop(&mut self) {
        // A failure leaves nothing more to do.
        let _ = self.kill(&self.started());
    }
}
