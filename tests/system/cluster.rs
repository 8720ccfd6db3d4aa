//! The processes of a cluster, and their directories.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use cartwheel_client::{Client, ClientBuilder};
use clap::Args;
use procfs::process::Process;
use walkdir::WalkDir;

use crate::network::{bridge_address, client_address};
use crate::outcome::{Outcome, ensure, until};
use cartwheel_harness::ProcessCluster;

/// The program and the disk of a system test.
#[derive(Args, Clone)]
pub struct Place {
    /// The server
    #[arg(long, default_value = "target/measure/cartwheel")]
    program: PathBuf,
    /// A new directory on a real disk. It is removed unless the system test fails
    #[arg(long, default_value = "data/system-test")]
    pub data: PathBuf,
    /// A setting of all nodes
    #[arg(long, value_name = "KEY=VALUE", global = true)]
    set: Vec<String>,
}

impl Place {
    /// Creates the directory, with the library that gives nodes their faults.
    pub fn create(&self) -> Outcome {
        ensure(self.program.is_file(), format!("{} is missing: `make system-test` builds it", self.program.display()))?;
        ensure(!self.data.exists(), format!("{} exists: remove it, or name another --data", self.data.display()))?;
        fs::create_dir_all(&self.data)?;
        fs::write(self.data.join("machine.c"), include_str!("machine.c"))?;
        let mut compiler = Command::new("cc");
        compiler.args("-O2 -shared -fPIC -o machine.so machine.c".split(' '));
        ensure(compiler.current_dir(&self.data).status()?.success(), "cc can't compile machine.c")
    }
}

/// What is wrong with the machine of a node.
#[derive(Default)]
pub struct Machine {
    pub clock_offset_s: i64,
    pub fails_syncs: bool,
}

/// Running nodes, which end with this value.
pub struct Cluster {
    place: Place,
    nodes: ProcessCluster,
}

impl Cluster {
    /// Starts a new cluster in place of the last one, and waits until it replies to reads.
    pub async fn found(place: &Place, founders: u64, settings: &[&str]) -> Outcome<Self> {
        let mut place = place.clone();
        let settings = ["node.shards=1", "memory.budget=1GiB"].iter().chain(settings);
        place.set.splice(..0, settings.map(ToString::to_string));
        let nodes = place.data.join("nodes");
        if nodes.exists() {
            fs::remove_dir_all(&nodes)?;
        }
        fs::create_dir(&nodes)?;
        let addresses = Box::new(|node| (client_address(node), bridge_address(node)));
        let nodes = ProcessCluster::new(&place.program, &nodes, 5, founders, addresses)?;
        let cluster = Self { place, nodes };
        (1..=founders).try_for_each(|node| cluster.start(node))?;
        for node in 1..=founders {
            serves(node).await?;
        }
        Ok(cluster)
    }

    /// The nodes that were started and not killed, without those that have left the cluster.
    pub fn nodes(&self) -> Vec<u64> {
        self.nodes.started().into_iter().filter(|node| !self.has_left(*node)).collect()
    }

    /// Whether a node has ended by itself without an error.
    pub fn has_left(&self, node: u64) -> bool {
        self.nodes.exit_status(node).is_some_and(|status| status.success())
    }

    /// Starts a node on a healthy machine, without waiting for it.
    pub fn start(&self, node: u64) -> Outcome {
        self.nodes.configure(node)?;
        self.set_machine(node, &Machine::default())?;
        let wrapper = [
            "ip".to_owned(),
            "netns".to_owned(),
            "exec".to_owned(),
            format!("node{node}"),
            "env".to_owned(),
            format!("LD_PRELOAD={}", self.place.data.join("machine.so").display()),
            format!("SYSTEM_TEST_MACHINE={}", self.machine_file(node).display()),
        ];
        let mut arguments = vec!["--insecure"];
        if self.nodes.founders == 1 && node == 1 && !self.nodes.data_dir(node).exists() {
            arguments.push("--bootstrap");
        }
        arguments.extend(self.place.set.iter().flat_map(|setting| ["--set", setting]));
        Ok(self.nodes.start(node, &wrapper, &arguments)?)
    }

    /// Ends a node by `kill -9`. Fails if it has ended with an error.
    pub fn kill(&self, node: u64) -> Outcome {
        ensure(!self.has_ended(node)? || self.has_left(node), format!("node {node} has ended by itself"))?;
        Ok(self.nodes.kill(&[node])?)
    }

    pub fn has_ended(&self, node: u64) -> Outcome<bool> {
        self.nodes.process_id(node).ok_or("the node was not started")?;
        Ok(self.nodes.exit_status(node).is_some())
    }

    /// Kills a node, and removes its data.
    pub fn wipe(&self, node: u64) -> Outcome {
        self.kill(node)?;
        Ok(fs::remove_dir_all(self.nodes.data_dir(node))?)
    }

    pub fn set_machine(&self, node: u64, machine: &Machine) -> Outcome {
        let words = [machine.clock_offset_s, machine.fails_syncs.into()].map(i64::to_ne_bytes);
        // In place: the node has mapped the file.
        let file = File::options().create(true).write(true).truncate(false).open(self.machine_file(node))?;
        Ok(file.write_all_at(words.as_flattened(), 0)?)
    }

    /// The length of a node's files, without space that is reserved behind their ends.
    pub fn disk_bytes(&self, node: u64) -> u64 {
        let files = WalkDir::new(self.nodes.data_dir(node)).into_iter().flatten();
        files.filter_map(|file| Some(file.metadata().ok()?.size())).sum()
    }

    /// The process of a running node.
    pub fn process(&self, node: u64) -> Outcome<Process> {
        let id = self.nodes.process_id(node);
        Ok(Process::new(id.ok_or("the node was not started")?.try_into()?)?)
    }

    /// Adds a setting for the next starts.
    pub fn set(&mut self, setting: String) {
        self.place.set.push(setting);
    }

    /// Runs a command of the program on all running nodes.
    pub fn command(&self, words: &str) -> Outcome {
        let endpoints: Vec<_> = self.nodes().into_iter().map(client_address).collect();
        let mut command = Command::new(&self.place.program);
        command.env("CARTWHEEL_ENDPOINTS", endpoints.join(","));
        let status = command.args(words.split(' ')).status()?;
        ensure(status.success(), format!("`{words}` has failed: {status}"))
    }

    /// A builder of a client of all running nodes.
    pub fn clients(&self) -> ClientBuilder {
        Client::builder().endpoints(self.nodes().into_iter().map(client_address))
    }

    fn machine_file(&self, node: u64) -> PathBuf {
        self.place.data.join(format!("nodes/machine-{node}"))
    }
}

/// A client of one node.
pub async fn client_of(node: u64) -> Outcome<Client> {
    let builder = Client::builder().endpoints([client_address(node)]);
    Ok(builder.timeout(Duration::from_secs(3)).retries(0).build().await?)
}

/// Waits until a node replies to reads of all its keys.
pub async fn serves(node: u64) -> Outcome {
    until(async || {
        let rebuild = client_of(node).await?.status().await?.rebuild;
        ensure(rebuild.is_none_or(|rebuild| rebuild.missing_slices == 0), format!("node {node} rebuilds: {rebuild:?}"))
    })
    .await
}
