//! The outcomes of item writes that their records have no room for (CONSENSUS.md, "Retries").
//!
//! An outcome may hold a whole item. Each Accept carries the outcomes that its batch has evicted from the record, and
//! every owner caches them, so a retry gets its `ReturnValues` after a failover too.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_128;

use super::dedup::{Entry, stamp};
use crate::consensus::messages::register::{EvictedOutcome, OutcomeId, OutcomePull};
use crate::store::{SliceId, StoredKey};
use crate::time::WallTime;
use crate::version::Stamp;

/// The capacity is the shard's record cache divided by this number, but at least `CAPACITY_MIN`.
const RECORD_CACHE_PART: usize = 16;
const CAPACITY_MIN: usize = 8 * 1024 * 1024;

/// The memory of an outcome beside its bytes.
const OVERHEAD: usize = 128;

/// The most bytes of outcomes in one Accept. DynamoDB takes a quarter of this for an item in a whole second.
const ACCEPT_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The most misses between two pulls. A held retry causes its miss again.
const MISSES_MAX: usize = 1024;

/// The outcomes of one shard, which are evicted in the order of their arrival.
#[derive(Debug)]
pub struct OutcomeCache {
    by_id: BTreeMap<OutcomeId, (Stamp, Bytes)>,
    arrivals: VecDeque<OutcomeId>,
    bytes: usize,
    capacity: usize,
    misses: BTreeMap<OutcomeId, SliceId>,
}

impl OutcomeCache {
    pub(crate) fn beside_record_cache(record_cache_bytes: usize) -> Self {
        Self {
            by_id: BTreeMap::new(),
            arrivals: VecDeque::new(),
            bytes: 0,
            capacity: CAPACITY_MIN.max(record_cache_bytes / RECORD_CACHE_PART),
            misses: BTreeMap::new(),
        }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn get(&self, id: OutcomeId) -> Option<EvictedOutcome> {
        let (stamp, outcome) = self.by_id.get(&id)?;
        Some(EvictedOutcome { id, stamp: *stamp, outcome: outcome.clone() })
    }

    pub fn insert(&mut self, evicted: &EvictedOutcome) {
        if self.by_id.contains_key(&evicted.id) {
            return;
        }
        // A copy, since the outcome may point into the frame of its Accept.
        self.by_id.insert(evicted.id, (evicted.stamp, Bytes::copy_from_slice(&evicted.outcome)));
        self.arrivals.push_back(evicted.id);
        self.bytes += OVERHEAD + evicted.outcome.len();
        while self.bytes > self.capacity {
            self.evict_first();
        }
    }

    /// Caches the outcomes that a batch has evicted from the record of a key, and returns those for its Accept.
    pub(super) fn insert_batch(&mut self, key: &StoredKey, outcomes: Vec<(Entry, Bytes)>) -> Vec<EvictedOutcome> {
        let mut for_accept = VecDeque::new();
        let mut bytes = 0;
        for (entry, outcome) in outcomes {
            let evicted = EvictedOutcome { id: id_of(key, &entry), stamp: stamp(&entry), outcome };
            self.insert(&evicted);
            bytes += evicted.outcome.len();
            for_accept.push_back(evicted);
        }
        // Drop the first outcomes: they belong to retries and earlier batches, whose clients may have their replies.
        while bytes > ACCEPT_BYTES_MAX
            && let Some(first) = for_accept.pop_front()
        {
            bytes -= first.outcome.len();
        }
        for_accept.into()
    }

    /// The outcome of a dedup entry, for a retry. A miss is noted for [`Self::take_misses`].
    pub(super) fn recall(&mut self, key: &StoredKey, entry: &Entry) -> Option<Bytes> {
        let id = id_of(key, entry);
        if let Some(evicted) = self.get(id) {
            return Some(evicted.outcome);
        }
        if self.misses.len() < MISSES_MAX {
            self.misses.insert(id, key.slice());
        }
        None
    }

    /// The requests to other owners for the outcomes that retries have missed since the last call.
    pub fn take_misses(&mut self) -> Vec<OutcomePull> {
        std::mem::take(&mut self.misses).into_iter().map(|(id, slice)| OutcomePull { slice, id }).collect()
    }

    /// Evicts the outcomes of the writes before `oldest`, for which no retry is expected.
    pub fn expire(&mut self, oldest: WallTime) {
        while let Some(first) = self.arrivals.front()
            && self.by_id.get(first).is_none_or(|(stamp, _)| stamp.time() < oldest)
        {
            self.evict_first();
        }
        if self.arrivals.is_empty() {
            self.arrivals.shrink_to_fit();
        }
    }

    fn evict_first(&mut self) {
        if let Some(first) = self.arrivals.pop_front()
            && let Some((_, outcome)) = self.by_id.remove(&first)
        {
            self.bytes -= OVERHEAD + outcome.len();
        }
    }
}

/// Hashes the key and the whole entry, not just the request id: the request may also have run, with another outcome and
/// version, in a batch that was never chosen.
fn id_of(key: &StoredKey, entry: &Entry) -> OutcomeId {
    let hash = xxh3_128(&[&entry[..], key.as_bytes()].concat());
    [(hash >> 64) as u64, hash as u64]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::register::dedup::{DedupEntries, KeptReplies};
    use crate::consensus::register::{Applied, Change, Operation, Verdict};
    use crate::key::{BucketId, KeyHash, PartitionId};
    use crate::keyspace::Keyspace;
    use crate::version::RequestId;

    const MIB: usize = 1024 * 1024;

    fn key(name: &[u8]) -> StoredKey {
        StoredKey::new(SliceId { partition: PartitionId(0), keyspace: Keyspace(3) }, KeyHash(0), BucketId(1), name)
    }

    /// The entry of the request that was sent at `at_ms`.
    fn entry(at_ms: u64, version: u64) -> Entry {
        let write = Operation {
            change: Change::Delete,
            request: RequestId::new(at_ms.into()),
            stamp: Stamp::next(WallTime(at_ms), Stamp::ZERO),
            ..Operation::get()
        };
        let mut record = DedupEntries::default();
        record.add(&write, &Applied::of(Verdict::Replies), version, KeptReplies::OfAllEntries);
        record.entries()[0]
    }

    #[test]
    fn an_outcome_answers_only_the_run_of_its_request_on_its_item() {
        let mut cache = OutcomeCache::beside_record_cache(0);
        cache.insert_batch(&key(b"a"), vec![(entry(1, 7), "never chosen".into())]);
        assert_eq!(cache.recall(&key(b"a"), &entry(1, 8)), None);
        assert_eq!(cache.recall(&key(b"b"), &entry(1, 7)), None);
        assert_eq!(cache.recall(&key(b"a"), &entry(1, 7)), Some("never chosen".into()));
        assert_eq!([cache.take_misses().len(), cache.take_misses().len()], [2, 0]);
    }

    #[test]
    fn the_oldest_outcomes_go_when_the_cache_is_full_or_their_retries_are_over() {
        let mut cache = OutcomeCache::beside_record_cache(0);
        let outcomes = Vec::from_iter((1..=10).map(|at_ms| (entry(at_ms, at_ms), vec![0; MIB].into())));
        assert_eq!(cache.insert_batch(&key(b"a"), outcomes).len(), ACCEPT_BYTES_MAX / MIB);
        let cached = |cache: &mut OutcomeCache| {
            Vec::from_iter((1..=10).filter(|at_ms| cache.recall(&key(b"a"), &entry(*at_ms, *at_ms)).is_some()))
        };
        assert_eq!(cached(&mut cache), [4, 5, 6, 7, 8, 9, 10]);
        cache.expire(WallTime(9));
        assert_eq!(cached(&mut cache), [9, 10]);
        cache.expire(WallTime(11));
        assert_eq!(cache.bytes(), 0);
    }
}
