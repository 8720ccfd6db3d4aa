//! The stores, and how each is started on loopback.

use std::cell::Cell;
use std::error::Error;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use cartwheel::limits::N_DEFAULT;
use cartwheel_client::{BucketPolicy, Client, ConflictRule};
use tokio::time::{Instant, sleep};

use crate::connection::{BUCKET, Connection};
use crate::load::fill;
use crate::processes::Processes;

/// The time that a store has to start.
const START_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy)]
enum Kind {
    Cartwheel(ConflictRule),
    /// One node that syncs each second, or three that sync each write.
    Valkey {
        is_replicated: bool,
    },
    Etcd,
}

/// A store that is not started.
pub struct Plan {
    pub name: &'static str,
    /// The Debian packages.
    pub package: &'static str,
    program: PathBuf,
    first_port: u16,
    kind: Kind,
}

/// A running store with all keys.
pub struct Store {
    pub name: &'static str,
    pub processes: Processes,
    /// The versions of the keys for compare-and-set; empty in a store without consensus.
    pub versions: Vec<Cell<u64>>,
    endpoints: Vec<String>,
    kind: Kind,
}

/// All of them.
pub fn plans(cartwheel: &Path) -> [Plan; 5] {
    let plan = |name, package, program: &OsStr, first_port, kind| Plan {
        name,
        package,
        program: program.into(),
        first_port,
        kind,
    };
    let valkey = |name, port, is_replicated| {
        plan(name, "valkey-server", OsStr::new("valkey-server"), port, Kind::Valkey { is_replicated })
    };
    [
        plan("Cartwheel, 3 nodes, 2 synced", "", cartwheel.as_os_str(), 7800, Kind::Cartwheel(ConflictRule::Lww)),
        plan("Cartwheel, linearizable", "", cartwheel.as_os_str(), 7900, Kind::Cartwheel(ConflictRule::Linearizable)),
        valkey("Valkey, 3 nodes, 2 synced", 7851, true),
        valkey("Valkey, 1 node, synced each second", 7850, false),
        plan(
            "etcd, 3 nodes, 2 synced",
            "etcd-server protobuf-compiler libprotobuf-dev",
            OsStr::new("etcd"),
            7860,
            Kind::Etcd,
        ),
    ]
}

impl Plan {
    pub fn is_installed(&self) -> bool {
        let paths = env::var_os("PATH").unwrap_or_default();
        let has_client = cfg!(feature = "etcd") || !matches!(self.kind, Kind::Etcd);
        has_client && env::split_paths(&paths).any(|path| path.join(&self.program).is_file())
    }

    /// Starts it below a directory, and writes the keys.
    pub async fn start(&self, directory: &Path) -> Result<Store, Box<dyn Error>> {
        let directory = directory.join(self.first_port.to_string());
        fs::create_dir(&directory)?;
        let mut processes = Processes::default();
        let mut endpoints = Vec::new();
        for command in &mut self.commands(&directory, &mut endpoints) {
            processes.start(command)?;
        }
        let mut store = Store { name: self.name, processes, versions: Vec::new(), endpoints, kind: self.kind };
        let has_consensus = matches!(self.kind, Kind::Etcd | Kind::Cartwheel(ConflictRule::Linearizable));
        store.versions = fill(&store.first_connection().await?, has_consensus).await?;
        Ok(store)
    }

    fn commands(&self, directory: &Path, endpoints: &mut Vec<String>) -> Vec<Command> {
        let (nodes, step) = match self.kind {
            Kind::Cartwheel(_) => (3, 10),
            Kind::Valkey { is_replicated } => (if is_replicated { 3 } else { 1 }, 1),
            Kind::Etcd => (3, 2),
        };
        let ports: Vec<_> = (0..nodes).map(|node| self.first_port + node * step).collect();
        endpoints.extend(ports.iter().map(|port| format!("127.0.0.1:{port}")));
        let mut command = Command::new(&self.program);
        match self.kind {
            Kind::Cartwheel(_) => {
                command.args(["dev", "--nodes", "3", "--port", &ports[0].to_string(), "--data"]);
                command.arg(directory.join("nodes"));
            }
            Kind::Valkey { is_replicated } => {
                return ports.iter().map(|port| self.valkey(directory, *port, is_replicated)).collect();
            }
            Kind::Etcd => {
                return ports.iter().map(|port| self.etcd(directory, *port, &ports)).collect();
            }
        }
        vec![command]
    }

    /// The primary at the first port, or one of its replicas.
    fn valkey(&self, directory: &Path, port: u16, is_replicated: bool) -> Command {
        let mut command = Command::new(&self.program);
        command.args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--save", "", "--dir"]).arg(directory);
        command.args(["--appendonly", "yes", "--appendfsync", if is_replicated { "always" } else { "everysec" }]);
        command.args(["--appenddirname", &port.to_string(), "--dbfilename", &format!("{port}.rdb")]);
        if port != self.first_port {
            command.args(["--replicaof", "127.0.0.1", &self.first_port.to_string()]);
        }
        command
    }

    /// One member of three. The port above that for clients is for the members.
    fn etcd(&self, directory: &Path, port: u16, all: &[u16]) -> Command {
        let url = |port: u16| format!("http://127.0.0.1:{port}");
        let (client, peer) = (url(port), url(port + 1));
        let members = all.iter().map(|port| format!("{port}={}", url(port + 1))).collect::<Vec<_>>().join(",");
        let mut command = Command::new(&self.program);
        command.args(["--name", &port.to_string(), "--initial-cluster", &members]);
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.arg("--data-dir").arg(directory.join(port.to_string()));
        command
    }
}

impl Store {
    /// Opens a connection, to each node in turn.
    pub async fn connect(&self, number: usize) -> Result<Connection, Box<dyn Error>> {
        let mut endpoints = self.endpoints.clone();
        let nodes = endpoints.len();
        endpoints.rotate_left(number % nodes);
        match self.kind {
            // Any of three nodes coordinates a plain put, but only one proposes for a register.
            Kind::Cartwheel(rule) => {
                Connection::to_cartwheel(&endpoints[..1], rule == ConflictRule::Linearizable).await
            }
            Kind::Valkey { is_replicated } => Connection::to_valkey(&self.endpoints[0], is_replicated).await,
            #[cfg(feature = "etcd")]
            Kind::Etcd => Connection::to_etcd(&endpoints).await,
            #[cfg(not(feature = "etcd"))]
            Kind::Etcd => Err("this build has no client of etcd".into()),
        }
    }

    /// Waits until the store takes writes.
    async fn first_connection(&self) -> Result<Connection, Box<dyn Error>> {
        let until = Instant::now() + START_TIMEOUT;
        loop {
            match self.prepare().await {
                Ok(connection) => return Ok(connection),
                Err(error) if Instant::now() >= until => {
                    return Err(format!("{} did not start in time: {error}", self.name).into());
                }
                Err(_) => sleep(Duration::from_millis(100)).await,
            }
        }
    }

    async fn prepare(&self) -> Result<Connection, Box<dyn Error>> {
        if let Kind::Cartwheel(conflict) = self.kind {
            let client = Client::builder().endpoints(&self.endpoints).build().await?;
            let policy = BucketPolicy { name: BUCKET.to_owned(), conflict, ..BucketPolicy::default_bucket(N_DEFAULT) };
            client.create_bucket(policy).await?;
        }
        let mut connection = self.connect(0).await?;
        connection.put("first", b"value").await?;
        Ok(connection)
    }
}
