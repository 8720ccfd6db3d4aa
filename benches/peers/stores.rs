//! The stores that `benches/compare peers` has started.

use std::cell::Cell;
use std::error::Error;
use std::time::Duration;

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

/// A running store with all keys.
pub struct Store {
    pub name: &'static str,
    pub processes: Processes,
    /// The versions of the keys for compare-and-set; empty in a store without consensus.
    pub versions: Vec<Cell<u64>>,
    endpoints: Vec<String>,
    kind: Kind,
}

impl Store {
    /// Writes all keys to the store of a line `KIND ENDPOINT,… PROCESS_ID,…`. Valkey's primary is its first endpoint.
    pub async fn filled(line: &str) -> Result<Self, Box<dyn Error>> {
        let words: Vec<&str> = line.split(' ').collect();
        let &[kind, endpoints, process_ids] = words.as_slice() else {
            return Err(format!("`{line}` is not a kind of store, its endpoints and its process ids").into());
        };
        let (name, kind) = match kind {
            "cartwheel-lww" => ("Cartwheel, 3 nodes, 2 synced", Kind::Cartwheel(ConflictRule::Lww)),
            "cartwheel-linearizable" => ("Cartwheel, linearizable", Kind::Cartwheel(ConflictRule::Linearizable)),
            "valkey-replicated" => ("Valkey, 3 nodes, 2 synced", Kind::Valkey { is_replicated: true }),
            "valkey-single" => ("Valkey, 1 node, synced each second", Kind::Valkey { is_replicated: false }),
            "etcd" => ("etcd, 3 nodes, 2 synced", Kind::Etcd),
            _ => return Err(format!("`{kind}` is not a kind of store").into()),
        };
        let endpoints = endpoints.split(',').map(str::to_owned).collect();
        let mut store = Self { name, processes: Processes::parse(process_ids)?, versions: Vec::new(), endpoints, kind };
        let has_consensus = matches!(kind, Kind::Etcd | Kind::Cartwheel(ConflictRule::Linearizable));
        store.versions = fill(&store.first_connection().await?, has_consensus).await?;
        Ok(store)
    }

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
