//! The scope of a watch: a feed, and the keys that the watch wants of it.

use std::sync::Arc;

use bytes::Bytes;

use crate::bucket::Bucket;
use crate::key::{BucketId, KeyHash, PartitionId};
use crate::message::Message;
use crate::message::client::{RequestError, Watch, WatchedKeys};
use crate::message::feed::{FeedId, Wanted};
use crate::ring::Ring;
use crate::store::{SliceId, StoredKey, successor};

/// The partitions that one page of a small bucket reads.
const PARTITIONS_AT_ONCE: usize = 64;

#[derive(Clone, Debug)]
pub struct Scope {
    pub ring: Arc<Ring>,
    pub bucket: Arc<Bucket>,
    pub feed: FeedId,
    pub keys: WatchedKeys,
}

impl Ring {
    /// `None` for a bucket that is unknown or has no feed.
    pub fn feed_of(&self, bucket: BucketId) -> Option<FeedId> {
        let epoch = &self.layout().state().epoch;
        let nonce = epoch.metadata.feed(bucket).nonce;
        let feed = FeedId { bucket, nonce, lineage: epoch.lineage.id(), was_restored: epoch.metadata.was_restored };
        self.bucket_of(bucket)?.has_feed().then_some(feed)
    }
}

impl Scope {
    pub fn of(ring: Arc<Ring>, watch: &Watch) -> Result<Self, RequestError> {
        ring.check_not_restoring()?;
        let bucket = Arc::clone(ring.bucket(&watch.bucket)?);
        let feed = ring.feed_of(bucket.id).ok_or_else(|| RequestError::NoFeed { name: bucket.name.clone() })?;
        if watch.keys.is_key || !watch.keys.prefix.is_empty() {
            ring.locate(&bucket.name, &watch.keys.prefix)?;
        }
        if let Some((index, count)) = watch.keys.share.filter(|(index, count)| index >= count) {
            let cause = format!("the share {index} of {count} does not exist: shares count from 0");
            return Err(RequestError::Malformed { kind: Watch::KIND.0, cause });
        }
        Ok(Self { ring, bucket, feed, keys: watch.keys.clone() })
    }

    /// Whether a key has the prefix, or is the key of the watch.
    pub fn spans(&self, key: &[u8]) -> bool {
        if self.keys.is_key { key == self.keys.prefix } else { key.starts_with(&self.keys.prefix) }
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.spans(key) && (self.keys.share.is_none() || self.shares(self.partition_of(key)))
    }

    fn shares(&self, partition: u16) -> bool {
        self.keys.share.is_none_or(|(index, count)| partition % count == index)
    }

    fn partition_of(&self, key: &[u8]) -> u16 {
        KeyHash::of(self.bucket.id, key).partition(self.ring.layout().partition_bits()).0
    }

    pub(super) fn stored(&self, key: &Bytes) -> Bytes {
        self.ring.target(&self.bucket, key).stored.as_bytes().clone()
    }

    /// The slices that can have keys of the watch, in order.
    pub(super) fn slices(&self) -> impl Iterator<Item = SliceId> {
        let only = self.keys.is_key.then(|| self.partition_of(&self.keys.prefix));
        let all = 0..=(self.ring.layout().preference_lists().len() - 1) as u16;
        let partitions = only.map_or(all, |only| only..=only).filter(|partition| self.shares(*partition));
        partitions.map(|partition| SliceId { partition: PartitionId(partition), n: self.bucket.n })
    }

    /// The records to read from a stored key on, and the stored key after them; `None` after the last records.
    pub(super) fn records_from(&self, from: &Bytes, limit: usize) -> (Wanted, Option<Bytes>) {
        let mut slices = self.slices().skip_while(|slice| StoredKey::range_of(*slice).1 <= from).peekable();
        // A page ends where the first owner has stopped, so with large slices the owners of later slices would read in vain.
        let is_within = slices.peek().is_some_and(|slice| StoredKey::range_of(*slice).0 < from);
        let has_other_owners = self.ring.layout().members().len() > self.bucket.n.into();
        let count = if is_within && has_other_owners { 2 } else { PARTITIONS_AT_ONCE };
        let partitions = slices.by_ref().take(count).map(|slice| slice.partition.0).collect();
        let (from, until) = match self.keys.is_key.then(|| self.stored(&self.keys.prefix)) {
            Some(key) => (key.clone(), successor(&key)),
            None => (from.clone(), Bytes::from_static(&[u8::MAX; 4])),
        };
        let limit = if self.keys.prefix.is_empty() { limit as u32 + 1 } else { u32::MAX };
        (Wanted::Records { partitions, from, until, limit }, slices.next().map(|slice| StoredKey::range_of(slice).0))
    }
}
