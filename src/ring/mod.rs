//! The ring: maps a bucket's name and a key to their owners.
//!
//! A [`Ring`] is an immutable, shared snapshot: a request uses the same snapshot from start to end.

pub mod layout;
pub mod messages;
pub mod quorum;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use crate::bucket::Bucket;
use crate::key::{BucketId, KeyHash, PartitionId, shard_of, split_key};
use crate::keyspace::Keyspace;
use crate::message::client::{QuorumOptions, RequestError};
use crate::node::{NodeId, ShardId};
use crate::ring::layout::JobSettings;
use crate::ring::layout::{Layout, LayoutMark, LayoutNews, MetadataDelta, Phase, Placement, SharedLayout};
use crate::ring::layout::{Leases, Users};
use crate::ring::quorum::{Quorum, QuorumKind, Zones};
use crate::store::{SliceId, StoredKey};
use crate::time::Moment;

/// The metadata revisions by which a peer may lag, and still get deltas instead of the whole layout.
const DELTAS_KEPT: usize = 16;

/// Layout and buckets at one instant.
#[derive(Clone, Debug)]
pub struct Ring {
    pub(crate) layout: SharedLayout,
    buckets: BTreeMap<String, Arc<Bucket>>,
    /// The policies as they were set, of the buckets whose keyspace has another n in either epoch. The policies in
    /// `buckets` have the n of the epoch that serves reads.
    set_policies: BTreeMap<BucketId, Bucket>,
    names: BTreeMap<BucketId, String>,
    /// When this node learned of each bucket that may have replaced a deleted or truncated bucket of the same name.
    emptied: BTreeMap<BucketId, Moment>,
    /// The policy of each linearizable bucket before its last truncation, by name.
    truncated: BTreeMap<String, Arc<Bucket>>,
    keeps_deleted_buckets: bool,
    /// See [`Leases::sealed`].
    sealed: Vec<BucketId>,
    feeds: Arc<[BucketId]>,
    locally_indexed: Arc<BTreeMap<BucketId, Arc<Bucket>>>,
    /// One bucket for each combination of keyspace and quorums: thousands of tables share one.
    quorum_policies: Vec<Arc<Bucket>>,
    databases: BTreeMap<u8, Arc<Bucket>>,
    /// The deltas of the last metadata revisions, without a gap, the newest last.
    deltas: Vec<MetadataDelta>,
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
    /// The request's quorum among the owners of the epoch that reads don't use, if that epoch has another n.
    pub joint_quorum: Option<Quorum>,
}

impl Ring {
    pub fn new(layout: SharedLayout, buckets: impl IntoIterator<Item = Bucket>) -> Self {
        let mut ring = Self {
            sealed: layout.state().epoch.metadata.leases.sealed(),
            layout,
            buckets: BTreeMap::new(),
            set_policies: BTreeMap::new(),
            names: BTreeMap::new(),
            emptied: BTreeMap::new(),
            truncated: BTreeMap::new(),
            keeps_deleted_buckets: false,
            feeds: Arc::default(),
            locally_indexed: Arc::default(),
            quorum_policies: Vec::new(),
            databases: BTreeMap::new(),
            deltas: Vec::new(),
        };
        for bucket in buckets {
            ring.add(bucket);
        }
        ring.summarize_buckets();
        ring
    }

    /// A copy of the ring in which the buckets of `layout` replace those of the old layout, since the lineages may
    /// differ. Buckets that the old layout did not list, such as an unchanged `default`, stay unless they are deleted.
    #[must_use]
    pub fn with_layout(&self, layout: Layout) -> Self {
        let before = BTreeSet::from_iter(self.layout.state().epoch.metadata.buckets.iter().map(|bucket| bucket.id));
        let deleted = &layout.state().epoch.metadata.deleted;
        let is_kept = |own: &&Arc<Bucket>| !before.contains(&own.id) && !deleted.contains(&own.id);
        let kept: Vec<_> = self.buckets().filter(is_kept).map(|bucket| self.set_policy(bucket).clone()).collect();
        let buckets = layout.state().epoch.metadata.buckets.to_vec();
        let mut ring = Self::new(Arc::new(layout), kept.into_iter().chain(buckets));
        let emptied = self.emptied.iter().filter(|(id, _)| ring.names.contains_key(id));
        ring.emptied = emptied.map(|(id, at)| (*id, *at)).collect();
        for old in self.truncated.values().chain(self.buckets.values()) {
            let is_replaced = |new: &Arc<Bucket>| new.id != old.id && new.keyspace() == old.keyspace();
            if old.is_linearizable() && ring.buckets.get(&old.name).is_some_and(is_replaced) {
                ring.truncated.insert(old.name.clone(), Arc::clone(old));
            }
        }
        ring
    }

    /// Like [`Self::with_layout`] for a running node: also notes the metadata delta, and the buckets emptied at `now`.
    #[must_use]
    pub fn with_layout_at(&self, layout: Layout, now: Moment) -> Self {
        let mut ring = self.with_layout(layout);
        if ring.last_deleted().is_some() || ring.keeps_deleted_buckets {
            let new = ring.names.keys().filter(|id| !self.names.contains_key(id));
            ring.emptied.extend(new.map(|id| (*id, now)));
        }
        let (before, after) = (&self.layout.state().epoch, &ring.layout.state().epoch);
        if before.revision() == after.revision() {
            ring.deltas.clone_from(&self.deltas);
        } else if let Some(delta) = MetadataDelta::between(before, after) {
            let kept = &self.deltas[self.deltas.len().saturating_sub(DELTAS_KEPT - 1)..];
            ring.deltas = kept.iter().cloned().chain([delta]).collect();
        }
        ring
    }

    /// The delta that has led to this metadata revision, if this node knows it.
    pub fn last_delta(&self) -> Option<&MetadataDelta> {
        self.deltas.last()
    }

    /// The shortest update for a peer whose layout is at `known`: nothing, metadata deltas, or the whole layout.
    pub fn news_since(&self, known: LayoutMark) -> LayoutNews {
        let own = self.layout.state().mark();
        if known.covers(own) {
            return LayoutNews::Nothing;
        }
        if known.lineage == own.lineage && known.revision.epoch == own.revision.epoch {
            if known.revision >= own.revision {
                return LayoutNews::Revised { phase: own.phase, deltas: Vec::new() };
            }
            if let Some(first) = self.deltas.iter().position(|delta| delta.after == known.revision) {
                return LayoutNews::Revised { phase: own.phase, deltas: self.deltas[first..].to_vec() };
            }
        }
        LayoutNews::Whole(Box::new(self.layout.state().clone()))
    }

    /// When this node learned that the bucket was truncated or created again; `None` if that was before its start.
    pub fn emptied_at(&self, id: BucketId) -> Option<Moment> {
        self.emptied.get(&id).copied()
    }

    /// The buckets that have a change log, in order.
    pub fn feeds(&self) -> &Arc<[BucketId]> {
        &self.feeds
    }

    /// The tables that have a local index.
    pub fn locally_indexed(&self) -> &Arc<BTreeMap<BucketId, Arc<Bucket>>> {
        &self.locally_indexed
    }

    /// The buckets that are Redis databases, by their numbers.
    pub fn databases(&self) -> &BTreeMap<u8, Arc<Bucket>> {
        &self.databases
    }

    /// Adds a bucket, which takes the replication factor of its keyspace.
    pub fn insert(&mut self, bucket: Bucket) {
        self.add(bucket);
        self.summarize_buckets();
    }

    /// Recomputes `feeds` and `quorum_policies`.
    fn summarize_buckets(&mut self) {
        self.keeps_deleted_buckets = self.buckets.values().any(|bucket| bucket.is_deleted());
        let mut feeds = Vec::from_iter(self.buckets().filter(|bucket| bucket.has_change_log()).map(|bucket| bucket.id));
        feeds.sort();
        self.feeds = feeds.into();
        let mut locally_indexed = BTreeMap::new();
        for bucket in self.buckets() {
            if bucket.table.as_ref().is_some_and(|schema| schema.local_indexes().next().is_some()) {
                locally_indexed.insert(bucket.id, Arc::clone(bucket));
            }
        }
        self.locally_indexed = locally_indexed.into();
        let quorums = |bucket: &Bucket| {
            let set = self.set_policy(bucket);
            (set.keyspace(), set.n, set.r, set.w)
        };
        let mut policies: Vec<Arc<Bucket>> = Vec::new();
        for bucket in self.buckets() {
            if policies.iter().all(|known| quorums(known) != quorums(bucket)) {
                policies.push(Arc::clone(bucket));
            }
        }
        self.quorum_policies = policies;
    }

    fn add(&mut self, mut bucket: Bucket) {
        let (n, joint_n) = self.layout.read_and_joint_n(bucket.keyspace());
        if (n, joint_n) == (bucket.n, bucket.n) {
            self.set_policies.remove(&bucket.id);
        } else {
            self.set_policies.insert(bucket.id, bucket.clone());
            bucket = bucket.with_n(n);
        }
        self.names.insert(bucket.id, bucket.name.clone());
        let bucket = Arc::new(bucket);
        if let Some(number) = bucket.redis_database {
            self.databases.insert(number, Arc::clone(&bucket));
        }
        self.buckets.insert(bucket.name.clone(), bucket);
    }

    /// A bucket's policy as the operator has configured it, not adjusted to the current n of its keyspace.
    pub(crate) fn set_policy<'a>(&'a self, bucket: &'a Bucket) -> &'a Bucket {
        self.set_policies.get(&bucket.id).unwrap_or(bucket)
    }

    /// The policy of a bucket in an epoch in which its keyspace has `n` replicas.
    pub fn policy_with_n(&self, bucket: &Bucket, n: u8) -> Bucket {
        self.set_policy(bucket).with_n(n)
    }

    /// The quorum of a request among the owners of the epoch that reads don't use; `None` unless n changes.
    #[inline]
    pub fn joint_quorum(&self, target: &Target, options: &QuorumOptions) -> Option<Quorum> {
        let owners = target.placement.joint().len();
        if owners == 0 {
            return None;
        }
        let (n, joint_n) = self.layout.read_and_joint_n(target.bucket.keyspace());
        if n == joint_n {
            return None;
        }
        // A request that asks for more replicas than that epoch has keeps its own quorum, which is capped.
        self.policy_with_n(&target.bucket, joint_n).quorum(options, owners).ok()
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

    /// All buckets, in the order of their names.
    pub fn buckets(&self) -> impl Iterator<Item = &Arc<Bucket>> {
        self.buckets.values()
    }

    pub fn buckets_in(&self, keyspace: Keyspace) -> impl Iterator<Item = &Arc<Bucket>> {
        self.buckets().filter(move |bucket| bucket.keyspace() == keyspace)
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

    /// The policy that a linearizable bucket had under this id, if the bucket's last truncation has deleted the id.
    pub fn truncated(&self, id: BucketId) -> Option<&Arc<Bucket>> {
        self.truncated.values().find(|old| old.id == id && self.is_deleted(id))
    }

    /// Whether the nodes keep a bucket after its deletion. `bucket` may be its policy from before.
    #[inline]
    pub fn keeps_as_deleted(&self, bucket: &Bucket) -> bool {
        bucket.is_linearizable()
            && self.keeps_deleted_buckets
            && self.bucket_of(bucket.id).is_some_and(|own| own.is_deleted())
    }

    /// Fails if a bucket that a request has begun with was truncated or deleted since. The request must have had no effect.
    pub fn check_not_deleted(&self, bucket: &Bucket) -> Result<(), RequestError> {
        if !self.is_deleted(bucket.id) && self.keeps_as_deleted(bucket) == bucket.is_deleted() {
            return Ok(());
        }
        self.bucket(&bucket.name)?;
        let message = format!("the bucket {:?} was truncated during the request: send it again", bucket.name);
        Err(RequestError::Other { kind: crate::message::client::ErrorKind::Retry, message })
    }

    pub fn leases(&self) -> &Leases {
        &self.layout.state().epoch.metadata.leases
    }

    /// Whether a load replaces the bucket, or has replaced it, so that no write may succeed (BACKUP.md, "Bulk loads").
    #[inline]
    pub fn is_sealed(&self, bucket: &Bucket) -> bool {
        self.sealed.contains(&bucket.id) && !bucket.is_deleted()
    }

    /// The error of a write that has begun before its bucket was sealed.
    #[cold]
    pub fn sealed_during_a_write(bucket: &Bucket) -> RequestError {
        let message = format!("an import or a restore was replacing the bucket {:?} during the request", bucket.name);
        RequestError::Other { kind: crate::message::client::ErrorKind::OutcomeUnknown, message }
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
        if bucket.partitioned && split_key(key).is_none() {
            return Err(RequestError::BadPartitionKey { name: bucket.name.clone() });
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

    /// The nodes that own a slice together with `node`.
    pub fn co_owners(&self, node: NodeId) -> BTreeSet<NodeId> {
        self.slices_of(node, node).into_iter().flat_map(|slice| self.other_owners(slice, node)).collect()
    }

    /// Every slice that can have records, in order.
    pub fn slices(&self) -> impl Iterator<Item = SliceId> {
        let keyspaces = Vec::from_iter(self.keyspaces());
        (0..self.layout.partitions() * keyspaces.len()).map(move |index| SliceId {
            partition: PartitionId((index / keyspaces.len()) as u16),
            keyspace: keyspaces[index % keyspaces.len()],
        })
    }

    /// Whether a Merkle leaf may be very large, since it has all keys of a partition key.
    pub fn has_partitioned_buckets(&self) -> bool {
        self.buckets().any(|bucket| bucket.partitioned)
    }

    /// The keyspaces that have buckets.
    pub fn keyspaces(&self) -> BTreeSet<Keyspace> {
        self.quorum_policies.iter().map(|bucket| bucket.keyspace()).collect()
    }

    pub fn placement(&self, slice: SliceId) -> Placement {
        self.layout.placement(slice.partition, slice.keyspace)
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

    /// The smallest write quorum among `owners` of any bucket in the slice's keyspace, if that keyspace has `n`
    /// replicas.
    pub fn least_w(&self, slice: SliceId, owners: &[NodeId], n: u8) -> usize {
        self.least(slice, owners, n, |bucket| bucket.w)
    }

    /// Like [`Self::least_w`], for the replies to a read.
    pub(crate) fn least_r(&self, slice: SliceId, owners: &[NodeId], n: u8) -> usize {
        self.least(slice, owners, n, |bucket| bucket.r)
    }

    fn least(&self, slice: SliceId, owners: &[NodeId], n: u8, of: impl Fn(&Bucket) -> QuorumKind) -> usize {
        let level = |bucket: &Bucket| if bucket.n == n { of(bucket) } else { of(&self.policy_with_n(bucket, n)) };
        let policies = self.quorum_policies.iter().filter(|bucket| bucket.keyspace() == slice.keyspace);
        let least = policies.map(|bucket| self.layout.least(level(bucket), owners)).min();
        usize::from(least.unwrap_or(1).max(1))
    }

    /// Locates a key of a known bucket.
    pub fn target(&self, bucket: &Arc<Bucket>, key: &Bytes) -> Target {
        let hash = KeyHash::of(bucket.id, key);
        let partition = hash.partition(self.layout.partition_bits());
        let slice = SliceId { partition, keyspace: bucket.keyspace() };
        Target {
            bucket: Arc::clone(bucket),
            key: key.clone(),
            stored: StoredKey::new(slice, hash, bucket.id, key),
            placement: self.layout.placement(partition, slice.keyspace),
            zones: Zones::default(),
            joint_quorum: None,
        }
    }
}

impl Target {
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
