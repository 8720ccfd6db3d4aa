//! The metadata of a stopped node, opened without a check of the store's identity.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::config::StoreThreads;
use cartwheel::store::{Batch, Family, StoreError};

use super::library::Library;
use super::{directory, migration};
use crate::OpenError;
use crate::commit::journal::Journal;
use crate::engine::Engine;
use crate::tuning::Resources;

/// Enough to replay the log and to write a few entries.
const RESOURCES: Resources = Resources {
    threads: StoreThreads::FEWEST,
    preallocates: false,
    block_cache_bytes: 8 << 20,
    memtable_bytes: 64 << 20,
    open_files_max: Some(256),
};

/// A store without threads, for a command that edits the node's metadata.
pub struct OfflineStore(Arc<Engine>);

impl OfflineStore {
    /// Opens and migrates an existing store. Refuses a store that is open, or that has lost synced writes.
    pub fn open(path: &Path) -> Result<Self, OpenError> {
        Library::in_use().check()?;
        if !directory::holds_store(path) {
            let (path, source) = (path.to_owned(), std::io::Error::other("it holds no store"));
            return Err(OpenError::Io { path, source });
        }
        directory::check(path)?;
        let engine = Engine::open(path, RESOURCES, &[], directory::take(path)?, false)?;
        let store = Self(Arc::new(engine));
        migration::run(&store.0).map_err(|source| OpenError::Failed { path: path.to_owned(), source })?;
        Ok(store)
    }

    pub fn metadata(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.0.get(Family::Meta, key)
    }

    /// Writes a batch atomically, and syncs it.
    pub fn write(&self, batch: &Batch) -> Result<(), StoreError> {
        self.0.write([batch].into_iter())?;
        self.0.sync()
    }
}

impl Drop for OfflineStore {
    fn drop(&mut self) {
        self.0.end_background_work();
    }
}
