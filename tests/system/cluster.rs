//! The processes of a cluster, and their directories.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use cartwheel_client::{Client, ClientBuilder};
use clap::Args;
use procfs::process::Process;
use walkdir::WalkDir;

use crate::network::{bridge_address, client_address};
use crate::outcome::{Outcome, ensure, until};

/// The program and the disk of a drill.
#[derive(Args, Clone)]
pub struct Place {
    /// The server
    #[arg(long, default_value = "target/measure/cartwheel")]
    program: PathBuf,
    /// A new directory on a real disk. It is removed unless the drill fails
    #[arg(long, default_value = "data/drill")]
    pub data: PathBuf,
    /// A setting of all nodes
    #[arg(long, value_name = "KEY=VALUE", global = true)]
    set: Vec<String>,
}

impl Place {
    /// Creates the directory, with the library that gives nodes their faults.
    pub fn create(&self) -> Outcome {
        ensure(
            self.program.is_file(),
            format!(
                "{} is missing: `make drill` builds it",
                self.program.display()
            ),
        )?;
        ensure(
            !self.data.exists(),
            format!(
                "{} exists: remove it, or name another --data",
                self.data.display()
            ),
        )?;
        fs::create_dir_all(&self.data)?;
        fs::write(self.data.join("machine.c"), include_str!("machine.c"))?;
        let mut compiler = Command::new("cc");
        compiler.args("-O2 -shared -fPIC -o machine.so machine.c".split(' '));
        ensure(
            compiler.current_dir(&self.data).status()?.success(),
            "cc can't compile machine.c",
        )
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
    founders: u64,
    processes: RefCell<BTreeMap<u64, Child>>,
}

impl Cluster {
    /// Starts a new cluster in place of the last one, and waits until it replies to reads.
    pub async fn found(place: &Place, founders: u64, settings: &[&str]) -> Outcome<Self> {
        let (mut place, processes) = (place.clone(), RefCell::default());
        place
            .set
            .splice(..0, settings.iter().map(ToString::to_string));
        let nodes = place.data.join("nodes");
        if nodes.exists() {
            fs::remove_dir_all(&nodes)?;
        }
        fs::create_dir(nodes)?;
        let cluster = Self {
            place,
            founders,
            processes,
        };
        (1..=founders).try_for_each(|node| cluster.start(node))?;
        for node in 1..=founders {
            serves(node).await?;
        }
        Ok(cluster)
    }

    /// The nodes that were started and not killed, without those that have left the cluster.
    pub fn nodes(&self) -> Vec<u64> {
        let started: Vec<u64> = self.processes.borrow().keys().copied().collect();
        started
            .into_iter()
            .filter(|node| !self.has_left(*node))
            .collect()
    }

    /// Whether a node has ended by itself without an error.
    pub fn has_left(&self, node: u64) -> bool {
        let mut processes = self.processes.borrow_mut();
        let status = processes
            .get_mut(&node)
            .and_then(|process| process.try_wait().ok()?);
        status.is_some_and(|status| status.success())
    }

    /// Starts a node on a healthy machine, without waiting for it.
    pub fn start(&self, node: u64) -> Outcome {
        fs::write(self.path(node, "toml"), self.config(node))?;
        self.set_machine(node, &Machine::default())?;
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.path(node, "log"))?;
        let mut command = Command::new("ip");
        command
            .args(["netns", "exec", &format!("node{node}")])
            .arg(&self.place.program);
        command
            .args(["serve", "--insecure", "--config"])
            .arg(self.path(node, "toml"));
        if self.founders == 1 && node == 1 && !self.path(node, "data").exists() {
            command.arg("--bootstrap");
        }
        command.args(self.place.set.iter().flat_map(|setting| ["--set", setting]));
        command.env("LD_PRELOAD", self.place.data.join("machine.so"));
        command.env("DRILL_MACHINE", self.path(node, "machine"));
        let process = command.stdout(Stdio::null()).stderr(log).spawn()?;
        self.processes.borrow_mut().insert(node, process);
        Ok(())
    }

    /// Ends a node by `kill -9`. Fails if it has ended with an error.
    pub fn kill(&self, node: u64) -> Outcome {
        ensure(
            !self.has_ended(node)? || self.has_left(node),
            format!("node {node} has ended by itself"),
        )?;
        if let Some(mut process) = self.processes.borrow_mut().remove(&node) {
            process.kill()?;
            process.wait()?;
        }
        Ok(())
    }

    pub fn has_ended(&self, node: u64) -> Outcome<bool> {
        let mut processes = self.processes.borrow_mut();
        let process = processes.get_mut(&node).ok_or("the node was not started")?;
        Ok(process.try_wait()?.is_some())
    }

    /// Kills a node, and removes its data.
    pub fn wipe(&self, node: u64) -> Outcome {
        self.kill(node)?;
        Ok(fs::remove_dir_all(self.path(node, "data"))?)
    }

    pub fn set_machine(&self, node: u64, machine: &Machine) -> Outcome {
        let words = [machine.clock_offset_s, machine.fails_syncs.into()].map(i64::to_ne_bytes);
        // In place: the node has mapped the file.
        let file = File::options()
            .create(true)
            .write(true)
            .truncate(false)
            .open(self.path(node, "machine"))?;
        Ok(file.write_all_at(words.as_flattened(), 0)?)
    }

    /// The length of a node's files, without space that is reserved behind their ends.
    pub fn disk_bytes(&self, node: u64) -> u64 {
        let files = WalkDir::new(self.path(node, "data")).into_iter().flatten();
        files
            .filter_map(|file| Some(file.metadata().ok()?.size()))
            .sum()
    }

    /// The process of a running node.
    pub fn process(&self, node: u64) -> Outcome<Process> {
        let id = self.processes.borrow().get(&node).map(Child::id);
        Ok(Process::new(
            id.ok_or("the node was not started")?.try_into()?,
        )?)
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

    fn path(&self, node: u64, extension: &str) -> PathBuf {
        self.place.data.join(format!("nodes/{node}.{extension}"))
    }

    fn config(&self, node: u64) -> String {
        let fields = |node| {
            format!(
                "id = {node}, client = {:?}, bridge = {:?}",
                client_address(node),
                bridge_address(node)
            )
        };
        let members: String = (1..=self.founders)
            .map(|node| format!("{{ {} }},", fields(node)))
            .collect();
        let (own, data, id) = (fields(node), self.path(node, "data"), "5".repeat(32));
        format!(
            "node = {{ {own}, data_dir = {data:?}, shards = 1 }}
             cluster = {{ id = {id:?}, secret = {id:?}, members = [{members}] }}
             memory.budget = '1GiB'"
        )
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // One that has ended needs no kill.
        self.nodes()
            .into_iter()
            .for_each(|node| _ = self.kill(node));
    }
}

/// A client of one node.
pub async fn client_of(node: u64) -> Outcome<Client> {
    let builder = Client::builder().endpoints([client_address(node)]);
    Ok(builder
        .timeout(Duration::from_secs(3))
        .retries(0)
        .build()
        .await?)
}

/// Waits until a node replies to reads of all its keys.
pub async fn serves(node: u64) -> Outcome {
    until(async || {
        let rebuild = client_of(node).await?.status().await?.rebuild;
        ensure(
            rebuild.is_none(),
            format!("node {node} rebuilds: {rebuild:?}"),
        )
    })
    .await
}
