//! Errors that stop a node or keep it from starting.

use std::io;
use std::path::PathBuf;

use cartwheel::admission::TooFewFiles;
use cartwheel_actors::node::StartError;
use cartwheel_memory_store::MemoryOpenError;
use cartwheel_storage::OpenError;

#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    #[error("can't use the data directory: {0}")]
    Store(#[from] OpenError),
    #[error("can't open the store in memory: {0}")]
    Memory(#[from] MemoryOpenError),
    #[error("can't start: {0}")]
    Files(#[from] TooFewFiles),
    /// A store in memory is configured, but the data directory holds a store on disk.
    #[error(
        "storage.kind = \"memory\", but {} holds a store on disk, whose records would be ignored",
        path.display()
    )]
    StoreOnDisk { path: PathBuf },
    /// The node can't start: a port is in use, for example.

    #[error("can't start: {0}")]
    Start(#[from] StartError),
    #[error("can't start: {0}")]
    Http(#[from] cartwheel_http::ListenError),
    #[error(transparent)]
    Redis(#[from] cartwheel_resp::ListenError),
    #[error(transparent)]
    DynamoDb(cartwheel_http::ListenError),
    #[error("can't get the settings of the cluster from the seed {seed}: {cause}")]
    Seed { seed: String, cause: Box<cartwheel_client::Error> },
    #[error("{key} differs from the setting on the seed {seed}")]
    SeedDiffers { seed: String, key: &'static str },
    /// The operating system refused a resource.
    #[error("can't start: {0}")]
    System(#[from] io::Error),
    /// A fault that restarting an actor does not fix.
    #[error("{node} stopped on a fatal error: {cause}")]
    GaveUp { node: String, cause: String },
}

impl ServeError {
    pub fn advice(&self) -> Option<&'static str> {
        let advice = match self {
            Self::Store(OpenError::WrongLibrary { .. } | OpenError::MissingCompression { .. }) => {
                "Unset LD_LIBRARY_PATH if it names another RocksDB, or run `make release`, whose program contains \
                 the right one."
            }
            Self::Store(OpenError::AlreadyOpen { .. }) => {
                "Check whether this node is already running. Each node needs its own directory: \
                 node.data_dir, or --data."
            }
            Self::Store(OpenError::BelongsToAnotherNode { .. }) => {
                "Start that node there, or give this one its own directory: node.data_dir, or --data."
            }
            Self::Store(OpenError::BelongsToAnotherCluster { .. }) => {
                "Use the cluster.id that it was created with, or another directory: node.data_dir, or --data."
            }
            Self::Store(OpenError::SettingDiffers { .. }) => {
                "This setting is fixed when the cluster is created: restore it, or give a new cluster its own \
                 directory: node.data_dir, or --data."
            }
            Self::StoreOnDisk { .. } => {
                "Set storage.kind to \"rocksdb\", or give this node its own directory: node.data_dir, or --data."
            }
            Self::Store(OpenError::LostSynced { .. } | OpenError::FamiliesDiffer { .. }) => {
                "The disk, or a copy of its files, is damaged: check it. If the other nodes are intact, start once \
                 with --accept-lost-writes: the node rebuilds from them before it serves reads."
            }
            Self::Store(OpenError::LogsMissing { .. }) => {
                "Restore the missing logs. If they are lost and the other nodes are intact, start once with \
                 --accept-lost-writes: the node rebuilds from them before it serves reads."
            }
            // Stored metadata with a field of a later version does not decode, like damaged metadata.
            _ if self.to_string().contains("newer version") => {
                "A newer program has written this directory, and its features are active: install that program again."
            }
            _ if self.is_damage() => {
                "The disk, or a copy of its files, is damaged: check it. If the other nodes are intact, start with an \
                 empty directory: the node rebuilds from them before it serves reads."
            }
            Self::DynamoDb(_) => {
                "Stop the process that uses this port, or set listen.dynamodb to another address, or to off."
            }
            Self::Redis(_) => {
                "Stop the process that uses this port, or set listen.redis to another address, or to off."
            }
            Self::Http(_) => "Stop the process that uses this port, or set listen.http to another address, or to off.",
            Self::Seed { .. } => "Give the client address of a running node: node.seed, or --seed.",
            Self::SeedDiffers { .. } => "Copy the setting from a node of that cluster.",
            _ if self.lacks_files() => {
                "Raise the hard limit of open files: `ulimit -Hn`, or LimitNOFILE in a systemd unit."
            }
            Self::Start(StartError::Listen { error, .. }) if error.kind() == io::ErrorKind::AddrInUse => {
                "Another process uses this port: stop it, or choose another address in cluster.members."
            }
            _ => return None,
        };
        Some(advice)
    }

    /// Whether the limit of open files is too low. The bindings expose RocksDB's errors only as text.
    fn lacks_files(&self) -> bool {
        matches!(self, Self::Files(_)) || self.to_string().contains("Too many open files")
    }

    /// Whether the store's files are damaged beyond use.
    fn is_damage(&self) -> bool {
        match self {
            Self::Store(error) => error.is_damage(),
            Self::Start(StartError::Store(error)) => error.is_damage(),
            _ => false,
        }
    }
}
