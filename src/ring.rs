//! The ring: maps a bucket's name and a key to their owners.
//!
//! A [`Ring`] is an immutable, shared snapshot: a request uses the same snapshot from start to end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use crate::auth::Users;
use crate::background::JobSettings;
use crate::bucket::Bucket;
use crate::key::{BucketId, KeyHash, PartitionId, shard_of};
use crate::layout::{Layout, Phase, Placement, SharedLayout};
use crate::message::client::{QuorumOptions, RequestError};
use crate::node::{NodeId, ShardId};
use crate::quorum::{Quorum, QuorumKind, Zones};
use crate::store::{SliceId, StoredKey};
use crate::time::Moment;

/// Layout and buckets at one instant.
#[derive(Clone, Debug)]
pub struct Ring {
    pub(crate) layout: SharedLayout,
    buckets: BTreeMap<String, Arc<Bucket>>,
    names: BTreeMap<BucketId, String>,
    /// When this node learned of each bucket that may have replaced a deleted or truncated bucket of the same name.
    emptied: BTreeMap<BucketId, Moment>,
    feeds: Arc<[BucketId]>,
    databases: BTreeMap<u8, Arc<Bucket>>,
}

/// The location and policy of one key.
#[derive(Clone, Debug)]
pub struct Target {
    pub bucket: Arc<Bucket>,
    pub key: Bytes,
    /// The key on disk.
    pub stored: StoredKey,
    /// The owners of the key, and their fallbacks.
    pub placement: Placement,
    /// The key's owners by zone, if the request's consistency level counts by zone.
    pub zones: Zones,
}

impl Ring {
    /// The ring of a layout with these buckets.
    pub fn new(layout: SharedLayout, buckets: impl IntoIterator<Item = Bucket>) -> Self {
        let mut ring = Self {
            layout,
            buckets: BTreeMap::new(),
            names: BTreeMap::new(),
            emptied: BTreeMap::new(),
            feeds: Arc::default(),
            databases: BTreeMap::new(),
        };
        buckets.into_iter().for_each(|bucket| ring.insert(bucket));
        ring
    }

    /// A copy of the ring with another layout and only that layout's buckets, since the lineages may differ.
    #[must_use]
    pub fn with_layout(&self, layout: Layout) -> Self {
        let before = &self.layout.state().epoch.metadata.buckets;
        let deleted = &layout.state().epoch.metadata.deleted;
        let is_kept =
            |own: &&Arc<Bucket>| before.iter().all(|bucket| bucket.id != own.id) && !deleted.contains(&own.id);
        let kept: Vec<_> = self.buckets().filter(is_kept).map(|bucket| Bucket::clone(bucket)).collect();
        let buckets = layout.state().epoch.metadata.buckets.clone();
        let mut ring = Self::new(Arc::new(layout), kept.into_iter().chain(buckets));
        let emptied = self.emptied.iter().filter(|(id, _)| ring.names.contains_key(id));
        ring.emptied = emptied.map(|(id, at)| (*id, *at)).collect();
        ring
    }

    /// Like [`Self::with_layout`], for a layout that a running node learns at `now`.
    #[must_use]
    pub fn with_layout_at(&self, layout: Layout, now: Moment) -> Self {
        let mut ring = self.with_layout(layout);
        if ring.last_deleted().is_some() {
            let new = ring.names.keys().filter(|id| !self.names.contains_key(id));
            ring.emptied.extend(new.map(|id| (*id, now)));
        }
        ring
    }

    /// When this node learned that the bucket was truncated or created again; `None` if that was before its start.
    pub fn emptied_at(&self, id: BucketId) -> Option<Moment> {
        self.emptied.get(&id).copied()
    }

    /// The buckets that have a change feed, in order.
    pub fn feeds(&self) -> &Arc<[BucketId]> {
        &self.feeds
    }

    /// The buckets that are Redis databases, by their numbers.
    pub fn databases(&self) -> &BTreeMap<u8, Arc<Bucket>> {
        &self.databases
    }

    pub fn insert(&mut self, bucket: Bucket) {
        let mut feeds: Vec<_> = self.feeds.iter().copied().filter(|id| *id != bucket.id).collect();
        feeds.extend(bucket.has_feed().then_some(bucket.id));
        feeds.sort();
        self.feeds = feeds.into();
        self.names.insert(bucket.id, bucket.name.clone());
        let bucket = Arc::new(bucket);
        if let Some(number) = bucket.redis_database {
            self.databases.insert(number, Arc::clone(&bucket));
        }
        self.buckets.insert(bucket.name.clone(), bucket);
    }

    pub fn layout(&self) -> &SharedLayout {
        &self.layout
    }

    /// The pauses and rate limits of background jobs.
    pub fn job_settings(&self) -> &JobSettings {
        &self.layout.state().epoch.metadata.jobs
    }

    pub fn users(&self) -> &Users {
        &self.layout.state().epoch.metadata.users
    }

    /// Every bucket by name.
    pub fn buckets(&self) -> impl Iterator<Item = &Arc<Bucket>> {
        self.buckets.values()
    }

    pub fn bucket(&self, name: &str) -> Result<&Arc<Bucket>, RequestError> {
        self.buckets.get(name).ok_or_else(|| RequestError::UnknownBucket {
            name: name.chars().take(crate::limits::BUCKET_NAME_LEN_MAX).collect(),
        })
    }

    pub fn bucket_of(&self, id: BucketId) -> Option<&Arc<Bucket>> {
        self.buckets.get(self.names.get(&id)?)
    }

    /// Whether a bucket was deleted or truncated, as opposed to one that this node does not know yet.
    pub fn is_deleted(&self, id: BucketId) -> bool {
        !self.names.contains_key(&id) && self.layout.state().epoch.metadata.deleted.iter().rev().any(|own| *own == id)
    }

    pub fn last_deleted(&self) -> Option<BucketId> {
        self.layout.state().epoch.metadata.deleted.last().copied()
    }

    /// Locates a key, after checking its length against the bucket's limit.
    pub fn locate(&self, bucket: &str, key: &Bytes) -> Result<Target, RequestError> {
        let bucket = self.bucket(bucket)?;
        let (len, limit) = (key.len() as u64, u64::from(bucket.key_len_max));
        if len == 0 || len > limit {
            return Err(RequestError::KeyLength { len, limit });
        }
        Ok(self.target(bucket, key))
    }

    /// The shard that handles requests for a key, on a node with `shards` shards; `None` for an unknown bucket.
    pub fn shard_of(&self, bucket: &str, key: &[u8], shards: u16) -> Option<ShardId> {
        let hash = KeyHash::of(self.buckets.get(bucket)?.id, key);
        let partition = hash.partition(self.layout.partition_bits());
        Some(shard_of(partition, shards))
    }

    /// The slices that both nodes own, whether they have records or not.
    pub fn slices_of(&self, one: NodeId, other: NodeId) -> Vec<SliceId> {
        let shared = self.slices().filter(|slice| {
            let placement = self.placement(*slice);
            let owners = placement.owners();
            owners.contains(&one) && owners.contains(&other)
        });
        shared.collect()
    }

    /// Every slice that can have records, in order.
    pub fn slices(&self) -> impl Iterator<Item = SliceId> {
        let ns: BTreeSet<u8> = self.buckets.values().map(|bucket| bucket.n).collect();
        let partitions = (0..=u16::MAX).take(self.layout.preference_lists().len());
        partitions.flat_map(move |partition| {
            let partition = PartitionId(partition);
            ns.clone().into_iter().map(move |n| SliceId { partition, n })
        })
    }

    /// The owners and fallbacks of a slice.
    pub fn placement(&self, slice: SliceId) -> Placement {
        self.layout.placement(slice.partition, slice.n)
    }

    /// Whether a node is a new owner of a slice whose old owners still reply to reads.
    pub fn gains(&self, slice: SliceId, node: NodeId) -> bool {
        let placement = self.placement(slice);
        let is_new = placement.owners().contains(&node) && !placement.readers().contains(&node);
        is_new && self.layout.view().phase <= Phase::Copying
    }

    /// Whether a layout change is open, and that change force-removes no member.
    pub fn only_moves(&self) -> bool {
        self.layout.view().phase != Phase::Stable && self.layout.lost().is_empty()
    }

    /// The owners of a slice other than `node`.
    pub fn other_owners(&self, slice: SliceId, node: NodeId) -> Vec<NodeId> {
        let placement = self.placement(slice);
        placement.owners().iter().filter(|owner| **owner != node).copied().collect()
    }

    /// The fewest owners of a slice that acknowledge a write, whatever consistency level the request asks for.
    pub fn least_w(&self, slice: SliceId, owners: &[NodeId]) -> usize {
        self.least(slice, owners, |bucket| bucket.w)
    }

    /// The fewest owners of a slice that reply to a read, whatever consistency level the request asks for.
    pub(crate) fn least_r(&self, slice: SliceId, owners: &[NodeId]) -> usize {
        self.least(slice, owners, |bucket| bucket.r)
    }

    fn least(&self, slice: SliceId, owners: &[NodeId], of: impl Fn(&Bucket) -> QuorumKind) -> usize {
        let buckets = self.buckets().filter(|bucket| bucket.n == slice.n);
        let least = buckets.map(|bucket| self.layout.least(of(bucket), owners)).min();
        usize::from(least.unwrap_or(1).max(1))
    }

    /// Locates a key of a known bucket.
    pub fn target(&self, bucket: &Arc<Bucket>, key: &Bytes) -> Target {
        let hash = KeyHash::of(bucket.id, key);
        let partition = hash.partition(self.layout.partition_bits());
        let slice = SliceId { partition, n: bucket.n };
        Target {
            bucket: Arc::clone(bucket),
            key: key.clone(),
            stored: StoredKey::new(slice, hash, bucket.id, key),
            placement: self.layout.placement(partition, bucket.n),
            zones: Zones::default(),
        }
    }
}

impl Target {
    /// The quorum of one request.
    pub fn quorum(&self, options: &QuorumOptions) -> Result<Quorum, RequestError> {
        let owners = u8::try_from(self.readers().len()).unwrap_or(u8::MAX);
        self.bucket.quorum(options, owners)
    }

    pub fn partition(&self) -> PartitionId {
        self.stored.slice().partition
    }

    /// The owners in order of preference; the old and new owners while the slice is transferred.
    pub fn owners(&self) -> &[NodeId] {
        self.placement.owners()
    }

    /// The owners that a read is sent to.
    pub fn readers(&self) -> &[NodeId] {
        self.placement.readers()
    }

    /// The shard that holds the partition, on a node with `shards` shards.
    pub fn shard(&self, shards: u16) -> ShardId {
        shard_of(self.partition(), shards)
    }
}
