//! Where the keys of a run are kept: the clusters that there are, and who owns what in them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::key::BucketId;
use cartwheel::node::NodeId;
use cartwheel::ring::layout::{Epoch, Layout, LayoutMember, LayoutState, Metadata, Phase};
use cartwheel::ring::{Ring, Target};
use cartwheel::store::StoredKey;

use crate::history::BucketKey;

/// What the harness knows of the ring, by itself.
#[derive(Clone)]
pub struct Placement {
    ring: Ring,
}

impl Placement {
    /// The ring of so many nodes, and of 2 to the power of so many partitions; it knows no bucket.
    pub fn new(nodes: u64, partition_bits: u8, founding_version: u16) -> Self {
        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        let epoch = Epoch::founded((1..=nodes).map(member).collect(), partition_bits, founding_version);
        let layout = Layout::new(LayoutState { epoch, phase: Phase::Stable, former: None });
        let ring = Ring::new(Arc::new(layout), []);
        Self { ring }
    }

    /// The number of leading bits of a key's hash that name its partition.
    pub fn partition_bits(&self) -> u8 {
        self.ring.layout().partition_bits()
    }

    /// Learns of buckets, by name; those it knows stay what they are.
    pub fn learn(&mut self, buckets: &BTreeMap<String, Arc<Bucket>>) {
        let news = buckets.values().filter(|bucket| self.ring.bucket(&bucket.name).is_err());
        let news: Vec<Bucket> = news.map(|bucket| Bucket::clone(bucket)).collect();
        news.into_iter().for_each(|bucket| self.ring.insert(bucket));
    }

    /// Follows a layout that is newer than the own one. Returns the layout's metadata if its revision is new.
    pub fn follow(&mut self, state: LayoutState) -> Option<Metadata> {
        let own = self.ring.layout().state();
        let state = own.heard(state)?;
        let metadata = (state.epoch.revision() > own.epoch.revision()).then(|| state.epoch.metadata.clone());
        self.ring = self.ring.with_layout(Layout::new(state));
        metadata
    }

    /// Whether a node is no member, and no layout change is open.
    pub fn is_settled_without(&self, node: u64) -> bool {
        self.ring.layout().view().phase == Phase::Stable && self.ring.layout().member(NodeId(node)).is_none()
    }

    /// Whether a key's bucket exists.
    pub fn has(&self, key: &BucketKey) -> bool {
        self.has_bucket(&key.bucket)
    }

    /// Whether a bucket has this name.
    pub fn has_bucket(&self, name: &str) -> bool {
        self.ring.bucket(name).is_ok()
    }

    /// Whether a bucket has this id.
    pub fn has_id(&self, id: BucketId) -> bool {
        self.ring.bucket_of(id).is_some()
    }

    /// The nodes that own a key.
    pub fn owners(&self, key: &BucketKey) -> Vec<u64> {
        let target = self.target(key);
        target.owners().iter().map(|owner| owner.0).collect()
    }

    /// The key as stores know it.
    pub fn stored(&self, key: &BucketKey) -> StoredKey {
        self.target(key).stored
    }

    /// The key of a stored form, if it is one of a bucket that is known.
    pub fn key(&self, stored: &StoredKey) -> Option<BucketKey> {
        let bucket = self.ring.bucket_of(stored.bucket())?;
        let key = stored.key();
        let key = std::str::from_utf8(&key).ok()?;
        Some(BucketKey::new(bucket.original_name(), key))
    }

    /// The bucket and the owners of a key; `None` during a layout change, or without the bucket.
    pub fn stable_target(&self, key: &BucketKey) -> Option<Target> {
        if self.ring.layout().view().phase != Phase::Stable {
            return None;
        }
        self.ring.locate(&key.bucket, &Bytes::copy_from_slice(key.key.as_bytes())).ok()
    }

    fn target(&self, key: &BucketKey) -> Target {
        let target = self.ring.locate(&key.bucket, &Bytes::copy_from_slice(key.key.as_bytes()));
        target.expect("every key of a run has a place")
    }
}
