//! The contract of stores, tested on RocksStore.

use std::fs;
use std::path::{Path, PathBuf};

use cartwheel::config::StoreThreads;
use cartwheel::fixed_settings::FixedSettings;
use cartwheel::node::{ClusterId, NodeId, StoreId};
use cartwheel::store::{Batch, Durability, Family, Peek, ReplicaStore};
use cartwheel::version::SecretDigest;
use cartwheel_storage::{OpenOptions, RocksStore};
use tempfile::TempDir;

use crate::contract::{EXTENSION, Shard, Subject, contract_holds_for, key};

contract_holds_for!(Rocks);

/// A store in its own directory.
pub struct Rocks {
    store: RocksStore,
    path: PathBuf,
    /// Removes it, if it is temporary.
    temporary: Option<TempDir>,
}

impl Subject for Rocks {
    fn new() -> Self {
        Self::within(TempDir::new().unwrap())
    }

    fn store(&self) -> &dyn ReplicaStore {
        &self.store
    }

    /// A copy of the directory has the kernel's state, as after a killed process.
    fn killed(self) -> Self {
        let copy = TempDir::new().unwrap();
        copy_files(&self.path, copy.path());
        Self::within(copy)
    }

    fn break_writes(&self) {
        panic!("this needs a full or failing disk: see full_disk.rs and broken_disk.rs");
    }
}

impl Rocks {
    /// A store in a directory that the caller removes.
    pub fn at(path: &Path) -> Self {
        Self::with(options(path))
    }

    pub fn with(options: OpenOptions) -> Self {
        Self { path: options.path.clone(), store: RocksStore::open(options).unwrap(), temporary: None }
    }

    fn within(directory: TempDir) -> Self {
        let mut rocks = Self::at(directory.path());
        rocks.temporary = Some(directory);
        rocks
    }
}

/// The options of a store of node 1.
pub fn options(path: &Path) -> OpenOptions {
    OpenOptions {
        reserve_bytes: 0,
        path: path.to_owned(),
        node: NodeId(1),
        cluster: ClusterId(1),
        settings: settings(),
        new_store_id: StoreId(1),
        block_cache_bytes: 8 * 1024 * 1024,
        memtable_bytes: 16 * 1024 * 1024,
        // The process tests have one writer.
        threads: StoreThreads { shards: 8, writers: 4, ..StoreThreads::FEWEST },
        open_files_max: None,
        extensions: vec![EXTENSION],
        accept_lost_writes: false,
    }
}

/// The fixed settings of the test stores.
pub fn settings() -> FixedSettings {
    FixedSettings {
        partitions: 256,
        members: vec![NodeId(1), NodeId(2), NodeId(3)],
        secret: SecretDigest([1; 16]),
        second_secret: None,
        founding_version: None,
    }
}

/// Copies the files of a directory without subdirectories.
pub fn copy_files(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let copied = fs::copy(entry.path(), to.join(entry.file_name()));
        // An open store removes obsolete files in the background.
        assert!(copied.is_ok() || !entry.path().exists(), "{copied:?}");
    }
}

/// Reopening writes the log's records into files whose blocks are not cached yet.
#[test]
fn a_loaded_value_stays_in_memory_unless_it_is_a_record() {
    let kept = [(Family::Extension(EXTENSION), Peek::Found("value".into())), (Family::Objects, Peek::NotInMemory)];
    for (family, kept) in kept {
        let (subject, mut batch) = (Rocks::new(), Batch::new());
        batch.put(family, key(1), "value".into());
        Shard::attach(&subject, 0, 1).commit(batch, Durability::Synced);
        let subject = subject.killed();
        let shard = Shard::attach(&subject, 0, 1);
        let peek = |number| subject.store.peek(family, &key(number)).unwrap();
        assert_eq!(peek(1), Peek::NotInMemory);
        assert_eq!(peek(2), Peek::Absent, "the filter is always in memory");
        assert_eq!(shard.load(family, &key(1)).unwrap(), "value");
        assert_eq!(peek(1), kept);
    }
}
