//! The scope of a watch: a bucket's feed, and the key, prefix or share of partitions that is watched.
//!
//! *Shares* split a feed among several consumers: the share `(index, count)` has the partitions whose number modulo
//! `count` is `index`. A *slice* is the part of a partition that is in one keyspace.
//!
//! The *initial scan* reports the existing keys to a new watch, one *page* (reply) at a time. It goes in the order of
//! the *stored keys*, the keys of the storage engine, which begin with the slice.

use std::sync::Arc;

use bytes::Bytes;

use crate::bucket::Bucket;
use crate::feed::messages::{FeedId, Wanted};
use crate::key::{BucketId, KeyHash, PartitionId};
use crate::message::Message;
use crate::message::client::{RequestError, Watch, WatchedKeys};
use crate::ring::Ring;
use crate::store::{SliceId, StoredKey, successor};

/// The most partitions that one page of the initial scan reads.
const PARTITIONS_AT_ONCE: usize = 64;

/// The most partitions that one page of the initial scan reads if partitions are large: the rest of the current
/// partition, and the next one.
const LARGE_PARTITIONS_AT_ONCE: usize = 2;

/// An upper bound for all stored keys.
const AFTER_ALL_KEYS: &[u8] = &[u8::MAX; 4];

#[derive(Clone, Debug)]
pub struct Scope {
    pub ring: Arc<Ring>,
    pub bucket: Arc<Bucket>,
    pub feed: FeedId,
    pub keys: WatchedKeys,
}

/// One step of a watch's initial scan.
pub(super) struct ScanStep {
    /// The request to each member.
    pub(super) wanted: Wanted,
    /// The stored key after the requested partitions; `None` if they are the last ones.
    pub(super) rest: Option<Bytes>,
}

impl Ring {
    /// The id of a bucket's feed; `None` for a bucket that is unknown or has no feed.
    pub fn feed_of(&self, bucket: BucketId) -> Option<FeedId> {
        let epoch = &self.layout().state().epoch;
        let nonce = epoch.metadata.feed(bucket).nonce;
        let feed = FeedId { bucket, nonce, lineage: epoch.lineage.id(), was_restored: epoch.metadata.was_restored };
        if self.bucket_of(bucket)?.has_change_log() { Some(feed) } else { None }
    }
}

impl Scope {
    /// The scope of a request. Fails during a restore, for a bucket without a feed, and for an invalid key or share.
    pub fn of(ring: Arc<Ring>, watch: &Watch) -> Result<Self, RequestError> {
        ring.check_not_restoring()?;
        let bucket = Arc::clone(ring.bucket(&watch.bucket)?);
        let feed = ring.feed_of(bucket.id).ok_or_else(|| RequestError::NoFeed { name: bucket.name.clone() })?;
        if watch.keys.is_key || watch.keys.prefix.len() > bucket.key_len_max as usize {
            // Called only for its errors. A prefix need not have a whole partition key.
            ring.locate(&bucket.name, &watch.keys.prefix)?;
        }
        if let Some((index, count)) = watch.keys.share
            && index >= count
        {
            let cause = format!("the share {index} of {count} does not exist: shares count from 0");
            return Err(RequestError::Malformed { kind: Watch::KIND.0, cause });
        }
        Ok(Self { ring, bucket, feed, keys: watch.keys.clone() })
    }

    /// Whether a key matches the watched key or prefix. Unlike [`Self::contains`], this ignores the key's partition.
    pub fn spans(&self, key: &[u8]) -> bool {
        if self.keys.is_key { key == self.keys.prefix } else { key.starts_with(&self.keys.prefix) }
    }

    /// Whether the watch reports changes of this key.
    pub fn contains(&self, key: &[u8]) -> bool {
        self.spans(key) && (self.keys.share.is_none() || self.is_in_share(self.partition_of(key)))
    }

    fn is_in_share(&self, partition: u16) -> bool {
        self.keys.share.is_none_or(|(index, count)| partition % count == index)
    }

    fn partition_of(&self, key: &[u8]) -> u16 {
        KeyHash::of(self.bucket.id, key).partition(self.ring.layout().partition_bits()).0
    }

    /// The key under which stores keep a client's key. The initial scan goes in the order of these stored keys.
    pub(super) fn stored(&self, key: &Bytes) -> Bytes {
        self.ring.target(&self.bucket, key).stored.as_bytes().clone()
    }

    /// The slices that can have keys of the watch, in order.
    pub(super) fn slices(&self) -> impl Iterator<Item = SliceId> {
        let candidates = if self.keys.is_key {
            let partition = self.partition_of(&self.keys.prefix);
            partition..=partition
        } else {
            0..=(self.ring.layout().partitions() - 1) as u16
        };
        let partitions = candidates.filter(|partition| self.is_in_share(*partition));
        partitions.map(|partition| SliceId { partition: PartitionId(partition), keyspace: self.bucket.keyspace() })
    }

    /// Plans the next page of the initial scan: which partitions and keys to request from the members. The page begins
    /// at the stored key `from`, and has up to `limit` keys.
    pub(super) fn records_from(&self, from: &Bytes, limit: usize) -> ScanStep {
        let start_of = |slice: SliceId| StoredKey::range_of(slice).0;
        let end_of = |slice: SliceId| StoredKey::range_of(slice).1;
        let mut slices = self.slices().skip_while(|slice| end_of(*slice) <= from).peekable();
        // If the last page ended within a slice, slices are probably large, and one or two will fill this page. Members
        // that own only later slices would then read keys that the page discards, so request few slices.
        let resumes_within_slice = slices.peek().is_some_and(|slice| start_of(*slice) < from);
        let owners_vary_by_slice = self.ring.layout().members().len() > self.bucket.n.into();
        let count =
            if resumes_within_slice && owners_vary_by_slice { LARGE_PARTITIONS_AT_ONCE } else { PARTITIONS_AT_ONCE };
        let partitions = slices.by_ref().take(count).map(|slice| slice.partition.0).collect();
        let rest = slices.next().map(start_of);
        // Members don't filter by prefix, so a watch with a prefix can't tell how many records fill its page.
        let limit = if self.keys.prefix.is_empty() { limit as u32 + 1 } else { u32::MAX };
        let wanted = if self.keys.is_key {
            let key = self.stored(&self.keys.prefix);
            Wanted::Records { partitions, until: successor(&key), from: key, limit, role: None }
        } else {
            Wanted::Records {
                partitions,
                from: from.clone(),
                until: Bytes::from_static(AFTER_ALL_KEYS),
                limit,
                role: None,
            }
        };
        ScanStep { wanted, rest }
    }
}

#[cfg(test)]
impl Scope {
    /// A watch of a whole bucket with a retention of 60 s, in a cluster of the nodes 1 to `members`.
    pub(crate) fn example(members: u64) -> Self {
        use crate::node::NodeId;
        use crate::ring::layout::{Layout, LayoutMember};

        let member = |node| LayoutMember { node: NodeId(node), client: String::new(), bridge: String::new() };
        let mut state = Layout::first((1..=members).map(member).collect(), 2).state().clone();
        state.epoch.metadata.version = crate::message::hello::VERSION_OF_2_0;
        let layout = Layout::new(state);
        let bucket = Bucket { feed_retention_ms: 60_000, ..Bucket::default_bucket(3) };
        let ring = Arc::new(Ring::new(Arc::new(layout), [bucket.clone()]));
        let feed = ring.feed_of(bucket.id).unwrap();
        Self { ring, bucket: Arc::new(bucket), feed, keys: WatchedKeys::default() }
    }
}
