//! Store of a node: opened as configured, closed before the process ends.

use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use cartwheel::config::{Config, MemoryParts, StorageKind, StoreThreads};
use cartwheel::node::StoreId;
use cartwheel::store::{Identity, ReplicaStore};
use cartwheel_actors::extension::Extension;
use cartwheel_memory_store::{MemoryMode, MemoryStore};
use cartwheel_storage::{OpenError, OpenOptions, RocksStore, file_system_of, holds_store};

use super::stop::is_stopped_within;
use super::{ServeError, version_mark};

/// Maximum time that `close` waits for other references to the store to be dropped.
const LET_GO: Duration = Duration::from_secs(5);

/// Timeout for a directory that another process has open. A killed node keeps its directory locked until the system has
/// freed its memory, which takes a few hundred milliseconds for a few gigabytes, and more on a busy machine.
const LOCK_WAIT: Duration = Duration::from_secs(10);

/// Interval between attempts to open a locked directory.
const LOCK_POLL: Duration = Duration::from_millis(50);

/// Interval between attempts to open a store on a full disk.
const SPACE_POLL: Duration = Duration::from_secs(1);

pub enum NodeStore {
    Rocks(Arc<RocksStore>),
    /// In memory, lost when the process ends.
    Memory {
        store: Arc<MemoryStore>,
        id: StoreId,
    },
}

impl NodeStore {
    pub fn open(
        config: &Config,
        (memory, threads): (MemoryParts, StoreThreads),
        extensions: &[Extension],
        open_files_max: Option<u32>,
        accept_lost_writes: bool,
    ) -> Result<Self, ServeError> {
        let new_id = StoreId(rand::random());
        match config.storage.kind {
            StorageKind::Memory => {
                let directory = Path::new(&config.node.data_dir);
                if holds_store(directory) {
                    let path = directory.to_owned();
                    return Err(ServeError::StoreOnDisk { path });
                }
                let store = Arc::new(MemoryStore::new(MemoryMode::Immediate));
                let identity =
                    store.open(Identity { store: new_id, node: config.node.id, cluster: config.cluster.id })?;
                let id = identity.store;
                Ok(Self::Memory { store, id })
            }
            StorageKind::Rocksdb => {
                version_mark::check(config.node.data_dir.as_ref())?;
                let options = OpenOptions {
                    path: config.node.data_dir.clone().into(),
                    node: config.node.id,
                    cluster: config.cluster.id,
                    settings: config.fixed_settings(),
                    new_store_id: new_id,
                    block_cache_bytes: bytes(memory.block_cache),
                    memtable_bytes: bytes(memory.memtable),
                    threads,
                    open_files_max,
                    reserve_bytes: config.storage.reserve_bytes,
                    extensions: extensions.iter().map(Extension::name).collect(),
                    accept_lost_writes,
                };
                Ok(Self::Rocks(Arc::new(open_once_free(&options)?)))
            }
        }
    }

    pub fn shared(&self) -> Arc<dyn ReplicaStore> {
        match self {
            Self::Rocks(store) => store.clone(),
            Self::Memory { store, .. } => store.clone(),
        }
    }

    pub fn id(&self) -> StoreId {
        match self {
            Self::Rocks(store) => store.identity().store,
            Self::Memory { id, .. } => *id,
        }
    }

    /// The file system of the data directory.
    pub fn file_system(&self, config: &Config) -> String {
        match self {
            Self::Rocks(_) => file_system_of(Path::new(&config.node.data_dir)),
            Self::Memory { .. } => "memory".to_owned(),
        }
    }

    /// Commits queued writes and closes the store. The caller must first tell all users of the store to stop.
    pub fn close(self) {
        let Self::Rocks(store) = self else { return };
        // Wait for other threads to release the store: a read during process exit would crash the process.
        let began = Instant::now();
        while Arc::strong_count(&store) > 1 && began.elapsed() < LET_GO {
            thread::sleep(Duration::from_millis(5));
        }
        if Arc::strong_count(&store) > 1 {
            tracing::warn!("closing the store although it is still in use after {LET_GO:?}");
        }
        store.close();
    }
}

/// Opens the store. Waits while another process has the store open, or while the disk is full.
fn open_once_free(options: &OpenOptions) -> Result<RocksStore, OpenError> {
    let began = Instant::now();
    let mut is_reported = false;
    loop {
        match RocksStore::open(options.clone()) {
            Err(OpenError::AlreadyOpen { path }) if began.elapsed() < LOCK_WAIT => {
                if !is_reported {
                    let path = path.display();
                    tracing::warn!("{path} is open in another process: waiting up to {LOCK_WAIT:?} for it to end");
                    is_reported = true;
                }
                thread::sleep(LOCK_POLL);
            }
            Err(error) if error.is_disk_full() => {
                tracing::warn!(%error, "the disk is full: trying again in {SPACE_POLL:?}");
                if is_stopped_within(SPACE_POLL) {
                    return Err(error);
                }
            }
            opened => return opened,
        }
    }
}

/// Converts a size, capped at what this machine can address.
fn bytes(setting: u64) -> usize {
    usize::try_from(setting).unwrap_or(usize::MAX)
}
