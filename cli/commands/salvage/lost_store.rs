//! Reads the store of a stopped node, page by page.

use std::path::Path;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::config::{Config, MemoryParts};
use cartwheel::key::BucketId;
use cartwheel::layout::LayoutState;
use cartwheel::limits::N_DEFAULT;
use cartwheel::store::{Family, successor};
use cartwheel_storage::{holds_store, is_open};

use crate::failure::Failure;
use crate::node::NodeStore;

/// A salvage scans the tables in order, and must fit the usual limit of 1024 open files.
const OPEN_FILES_MAX: Option<u32> = Some(256);

/// The number of records read at a time, which is also the number of keys in flight.
const PAGE: usize = 32;

/// The store of a lost node, opened without starting the node.
pub struct LostStore<'a> {
    store: NodeStore,
    path: &'a Path,
}

impl<'a> LostStore<'a> {
    pub fn open(config: &'a Config, memory: MemoryParts, accept_lost_writes: bool) -> Result<Self, Failure> {
        let path = Path::new(&config.node.data_dir);
        if !holds_store(path) {
            return Err(refused(path, "it holds no store: name the directory of the lost node with --data"));
        }
        if is_open(path) {
            return Err(refused(path, "its node is running: only a stopped node can be salvaged"));
        }
        let store = NodeStore::open(config, memory, &[], OPEN_FILES_MAX, accept_lost_writes)?;
        Ok(Self { store, path })
    }

    /// The lost node's own bucket list: after a network partition, the cluster may use an id for another bucket.
    /// Also returns the ids of the buckets that the node knew to be deleted.
    pub fn buckets(&self) -> Result<(Vec<Bucket>, Vec<BucketId>), Failure> {
        let (mut buckets, mut deleted) = (vec![Bucket::default_bucket(N_DEFAULT)], Vec::new());
        let key = Bytes::from_static(LayoutState::KEY);
        for (_, layout) in self.scan(Family::Meta, &key, &successor(&key))? {
            let layout = LayoutState::parse(&layout).map_err(|cause| refused(self.path, cause))?;
            buckets.extend(layout.epoch.metadata.buckets);
            deleted.extend(layout.epoch.metadata.deleted);
        }
        Ok((buckets, deleted))
    }

    /// The next records of a partition after a stored key; empty at the partition's end.
    pub fn page(&self, partition: u16, after: &Bytes) -> Result<Vec<(Bytes, Bytes)>, Failure> {
        let [high, low] = partition.to_be_bytes();
        let from = successor(after).max(Bytes::copy_from_slice(&[high, low]));
        self.scan(Family::Objects, &from, &[high, low, u8::MAX])
    }

    fn scan(&self, family: Family, from: &[u8], until: &[u8]) -> Result<Vec<(Bytes, Bytes)>, Failure> {
        let entries = self.store.shared().scan(family, from, until, PAGE);
        entries.map_err(|cause| refused(self.path, cause))
    }
}

pub fn refused(path: &Path, cause: impl ToString) -> Failure {
    Failure::File { action: "salvage", path: path.to_owned(), cause: std::io::Error::other(cause.to_string()) }
}
