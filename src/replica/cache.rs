//! Cache of the newest records of recently used keys. The cache saves the disk read before a write.

use std::collections::VecDeque;
use std::hint::black_box;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::ballot_cache::{BallotCache, StoredBallot};
use crate::failpoints::{self, PlantedBug};
use crate::key::PartitionId;
use crate::store::StoredKey;
use crate::util::UnorderedMap;
use crate::version::{Digest, Record};

/// Growing a table stalls the shard, so the cache has many small tables.
const TABLES: usize = 256;

/// Limit on the used entries that the CLOCK hand skips per insert. Without the limit, one insert could scan millions.
const SPARED_MAX: usize = 256;

/// The ballots take at most this part of the cache. For records of 1 kB, they cover ten times as many keys as the rest.
const BALLOTS_PART: usize = 8;

/// CLOCK cache (Corbató, "A Paging Experiment with the Multics System", 1968): the hand evicts the first
/// record that was not used since its last pass.
///
/// A full cache admits a record only when its key is requested again soon. Without this rule, reads of a data set far
/// larger than the cache would thrash the cache.
#[derive(Debug)]
pub(super) struct RecordCache {
    /// Entries by the seeded hash of their key. Two keys with one hash replace each other.
    tables: Vec<UnorderedMap<u64, CacheEntry>>,
    /// The CLOCK queue, with the hash of each entry. The hand is at the front.
    clock: VecDeque<u64>,
    seed: u64,
    /// Added to the seed, by the low byte of a key's partition. A new number makes the partition's entries unreachable.
    salts: Box<[u32; 256]>,
    refused: Seen,
    /// Current for each key without an entry: a record that is refused or evicted leaves its ballot here.
    ballots: BallotCache,
    bytes: usize,
    bytes_max: usize,
    /// The part of `bytes_max` for entries: all of it, until the first register needs room for ballots.
    entry_bytes_max: usize,
}

impl RecordCache {
    pub(super) fn new(bytes_max: usize, seed: u64) -> Self {
        Self {
            tables: (0..TABLES).map(|_| UnorderedMap::default()).collect(),
            clock: VecDeque::new(),
            seed,
            salts: Box::new([0; 256]),
            refused: Seen::default(),
            ballots: BallotCache::new(bytes_max / BALLOTS_PART),
            bytes: 0,
            bytes_max,
            entry_bytes_max: bytes_max,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes + self.ballots.bytes()
    }

    /// Prefetches the entries of these keys into the CPU cache. Each stage is a short loop, so that the memory accesses
    /// of several keys overlap (Chen et al., "Improving Hash Join Performance through Prefetching", 2004).
    pub(super) fn prefetch<'a>(&self, keys: impl Iterator<Item = &'a StoredKey>) {
        let hashes: Vec<u64> = keys.map(|key| self.hash(key)).collect();
        let entries: Vec<_> = hashes.into_iter().map(|hash| self.tables[table_of(hash)].get(&hash)).collect();
        black_box(entries.iter().flatten().fold(0, |all, entry| all ^ entry.touch()));
    }

    pub(super) fn get(&mut self, key: &StoredKey) -> Option<Bytes> {
        Some(self.find(key)?.to_record())
    }

    pub(super) fn digest(&mut self, key: &StoredKey) -> Option<Digest> {
        Record::digest_unchecked(self.find(key)?.record())
    }

    /// The ballot of a register. The entry does not count as used, since its ballot outlasts its eviction.
    pub(super) fn ballot(&mut self, key: &StoredKey) -> Option<StoredBallot> {
        let hash = self.hash(key);
        match self.tables[table_of(hash)].get(&hash).filter(|entry| entry.is_of(key)) {
            Some(entry) => StoredBallot::of(entry.record()),
            None => self.ballots.get(hash),
        }
    }

    pub(super) fn insert(&mut self, key: &StoredKey, record: &Bytes) {
        let (hash, cost) = (self.hash(key), CacheEntry::cost_of(key.as_bytes().len() + record.len()));
        if Record::is_register(record) {
            self.entry_bytes_max = self.bytes_max.saturating_sub(self.ballots.bytes_max());
        }
        // A few large records would evict everything else.
        if cost > self.bytes_max / 8 {
            if failpoints::is_planted(PlantedBug::KeepACachedBallot) && self.ballots.get(hash).is_some() {
                return;
            }
            self.remove(key);
            self.ballots.insert(hash, record);
        } else if let Some(entry) = self.tables[table_of(hash)].get_mut(&hash) {
            self.bytes = self.bytes + cost - entry.cost();
            entry.set(key, record);
            entry.used = true;
        } else if self.admits(hash, cost) {
            self.add(hash, key, record);
        } else {
            self.ballots.insert(hash, record);
        }
        // A cache that has to shrink does so in steps, which stall no shard.
        self.evict(self.entry_bytes_max.max(self.bytes.saturating_sub(2 * cost)));
    }

    /// Empties the entry of a key. The entry's slot is freed when the CLOCK hand reaches it.
    pub(super) fn remove(&mut self, key: &StoredKey) {
        self.ballots.remove(self.hash(key));
        if let Some(removed) = self.find(key).map(std::mem::take) {
            self.bytes -= removed.cost() - CacheEntry::cost_of(0);
        }
    }

    /// Removes the records of a partition, and maybe of some others. The CLOCK hand frees their memory.
    pub(super) fn remove_partition(&mut self, partition: PartitionId) {
        let salt = &mut self.salts[usize::from(partition.0 as u8)];
        *salt = salt.wrapping_add(1);
    }

    pub(super) fn clear(&mut self) {
        *self = Self::new(self.bytes_max, self.seed);
    }

    fn hash(&self, key: &StoredKey) -> u64 {
        let salt = self.salts[usize::from(key.slice().partition.0 as u8)];
        xxh3_64_with_seed(key.as_bytes(), self.seed.wrapping_add(salt.into()))
    }

    fn find(&mut self, key: &StoredKey) -> Option<&mut CacheEntry> {
        let hash = self.hash(key);
        let entry = self.tables[table_of(hash)].get_mut(&hash);
        let entry = entry.filter(|entry| entry.is_of(key))?;
        entry.used = true;
        Some(entry)
    }

    fn admits(&mut self, hash: u64, cost: usize) -> bool {
        self.bytes + cost <= self.entry_bytes_max || self.refused.again(hash, self.clock.len())
    }

    /// Adds an entry marked as unused, so that the CLOCK hand evicts the entry unless it is read again.
    fn add(&mut self, hash: u64, key: &StoredKey, record: &Bytes) {
        let entry = self.tables[table_of(hash)].entry(hash).or_default();
        entry.set(key, record);
        self.bytes += entry.cost();
        self.clock.push_back(hash);
    }

    fn evict(&mut self, bytes_left: usize) {
        let mut spared = 0;
        while self.bytes > bytes_left
            && let Some(hash) = self.clock.pop_front()
        {
            let table = &mut self.tables[table_of(hash)];
            let was_used = table.get_mut(&hash).is_some_and(|entry| std::mem::take(&mut entry.used));
            if was_used && spared < SPARED_MAX {
                spared += 1;
                self.clock.push_back(hash);
            } else if let Some(entry) = table.remove(&hash) {
                self.bytes -= entry.cost();
                table.shrink();
                // An emptied entry has no record, and its key may have a newer ballot by now.
                if !entry.record().is_empty() {
                    self.ballots.insert(hash, entry.record());
                }
            }
        }
    }
}

fn table_of(hash: u64) -> usize {
    hash as usize % TABLES
}

/// Records above this length are shared with the requests that read them: a copy for each would cost more than it saves.
const COPIED_LEN_MAX: usize = 4096;

/// The memory overhead of an entry: its slots in the hash table and the CLOCK queue, which may both be half empty.
const OVERHEAD: usize = 112;

/// A key and its record, copied into one allocation. With one allocation a lookup has one CPU cache miss rather than
/// several, and a request can free its own copy while that memory is still in the CPU cache.
///
/// The default entry has no record for any key.
#[derive(Debug, Default)]
pub(super) struct CacheEntry {
    /// The key, followed by the record unless the record is shared with requests.
    bytes: Box<[u8]>,
    shared: Option<Box<Bytes>>,
    key_len: u32,
    /// Whether the entry was used since the CLOCK hand last passed the entry.
    pub(super) used: bool,
}

impl CacheEntry {
    /// The memory cost of an entry whose key and record total `len` bytes. The allocator adds an eighth on average.
    pub(super) fn cost_of(len: usize) -> usize {
        len + len / 8 + OVERHEAD
    }

    pub(super) fn cost(&self) -> usize {
        Self::cost_of(self.bytes.len() + self.shared.as_deref().map_or(0, Bytes::len))
    }

    pub(super) fn is_of(&self, key: &StoredKey) -> bool {
        self.bytes[..self.key_len as usize] == key.as_bytes()[..]
    }

    pub(super) fn record(&self) -> &[u8] {
        match &self.shared {
            Some(record) => record,
            None => &self.bytes[self.key_len as usize..],
        }
    }

    pub(super) fn to_record(&self) -> Bytes {
        self.shared.as_deref().cloned().unwrap_or_else(|| Bytes::copy_from_slice(self.record()))
    }

    pub(super) fn set(&mut self, key: &StoredKey, record: &Bytes) {
        let (key, is_shared) = (&key.as_bytes()[..], record.len() > COPIED_LEN_MAX);
        self.bytes = [key, if is_shared { &[] } else { record }].concat().into();
        // The record may be a slice of a much larger read buffer, which the cache's size would not count.
        self.shared = is_shared.then(|| Box::new(Bytes::copy_from_slice(record)));
        self.key_len = key.len() as u32;
    }

    /// Reads one byte from each of the entry's first cache lines. The CPU prefetches the later lines by itself.
    pub(super) fn touch(&self) -> u8 {
        let last = self.bytes.len().saturating_sub(1);
        (0..6).filter_map(|line| self.bytes.get(last.min(line * 64))).fold(0, |all, byte| all ^ byte)
    }
}

/// A lossy set of recently added keys: a new key may displace an older one. One lookup in 65 536 is a false positive.
#[derive(Debug, Default)]
pub(super) struct Seen {
    marks: Vec<u16>,
}

impl Seen {
    /// Adds a key by its hash. Returns whether the key was among roughly the last `keys` keys that were added.
    pub(super) fn again(&mut self, hash: u64, keys: usize) -> bool {
        if self.marks.len() < keys {
            self.marks = vec![0; keys.next_power_of_two()];
        }
        let [.., high, low] = hash.to_be_bytes();
        let mark = u16::from_be_bytes([high, low]);
        let places = self.marks.len() as u64;
        let place = usize::try_from((hash >> 16) % places).unwrap_or_default();
        std::mem::replace(&mut self.marks[place], mark) == mark
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::key::{BucketId, KeyHash, PartitionId};
    use crate::keyspace::Keyspace;
    use crate::store::SliceId;

    fn key(at: u64) -> StoredKey {
        let slice = SliceId { partition: PartitionId(0), keyspace: Keyspace(3) };
        StoredKey::new(slice, KeyHash(at), BucketId(0), b"")
    }

    #[test]
    fn used_records_stay_and_others_are_evicted() {
        let mut cache = RecordCache::new(20_000, 7);
        cache.insert(&key(0), &Bytes::from_static(b"used"));
        for at in 1..1_000 {
            assert!(cache.get(&key(0)).is_some(), "after {at} others");
            // The second time it gets in.
            cache.insert(&key(at), &Bytes::from_static(b"other"));
            cache.insert(&key(at), &Bytes::from_static(b"other"));
        }
        assert!(cache.get(&key(1)).is_none());
        assert!(cache.bytes <= 20_000);
    }

    #[test]
    fn a_full_cache_admits_a_record_only_on_its_second_use() {
        let mut cache = RecordCache::new(20_000, 7);
        let hash = |at: u64| at.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        // Its first byte lacks the flag of a register, which would take room for ballots.
        let once = Bytes::from_static(b"data");
        (0..1_000).for_each(|at| cache.insert(&key(hash(at)), &once));
        let kept: Vec<u64> = (0..1_000).filter(|at| cache.get(&key(hash(*at))).is_some()).collect();
        assert!(kept.len() > 140 && kept.iter().all(|at| *at < 160), "{kept:?}");
        for at in 2_000..3_000 {
            cache.insert(&key(hash(at)), &once);
            cache.insert(&key(hash(at)), &once);
        }
        assert!(kept.iter().all(|at| cache.get(&key(hash(*at))).is_none()));
        assert!(cache.get(&key(hash(2_999))).is_some());
    }

    #[test]
    fn every_key_keeps_its_own_record_after_evictions() {
        let mut cache = RecordCache::new(5_000, 7);
        for at in 0..1_000_u64 {
            let record = Bytes::from(at.to_be_bytes().to_vec());
            cache.insert(&key(at % 50), &record);
            cache.remove(&key(at * 7 % 50 + 1));
            assert!(cache.get(&key(at % 50)).is_none_or(|kept| kept == record));
        }
        let costs: usize = cache.clock.iter().map(|hash| cache.tables[table_of(*hash)].get(hash).unwrap().cost()).sum();
        assert_eq!(cache.bytes, costs);
        assert_eq!(cache.tables.iter().map(UnorderedMap::len).sum::<usize>(), cache.clock.len());
    }

    #[test]
    fn a_record_too_large_for_the_cache_is_not_kept_and_removes_the_older_one() {
        let mut cache = RecordCache::new(2_000, 7);
        cache.insert(&key(0), &Bytes::from_static(b"old"));
        cache.insert(&key(0), &Bytes::from(vec![0; 10_000]));
        assert_eq!(cache.get(&key(0)), None);
    }

    #[test]
    fn the_first_register_makes_room_for_ballots_in_steps() {
        let mut cache = RecordCache::new(1 << 20, 7);
        for at in 0..20_000 {
            cache.insert(&key(at), &Bytes::from_static(b"data"));
        }
        let (dot, before) = (crate::version::Dot { origin: crate::version::Origin(1), counter: 1 }, cache.clock.len());
        let register = Record::of_change(None, 1, dot);
        cache.insert(&key(0), &register);
        assert!(cache.bytes > cache.entry_bytes_max && before - cache.clock.len() < 10);
        for _ in 0..before {
            cache.insert(&key(0), &register);
        }
        assert!(cache.bytes <= cache.entry_bytes_max);
    }

    #[test]
    fn a_cached_record_keeps_no_read_buffer_alive() {
        let (mut cache, buffer) = (RecordCache::new(1 << 20, 7), Bytes::from(vec![1; 1 << 16]));
        cache.insert(&key(0), &buffer.slice(..2 * COPIED_LEN_MAX));
        assert!(cache.get(&key(0)).is_some() && buffer.is_unique());
    }

    #[test]
    fn copied_and_shared_records_replace_each_other() {
        let mut cache = RecordCache::new(1_000_000, 7);
        for len in [30, 50_000, 4096, 4097, 0, 30] {
            let record = Bytes::from(vec![len as u8; len]);
            cache.insert(&key(0), &record);
            assert_eq!(cache.digest(&key(0)), Record::digest_unchecked(&record));
            assert_eq!(cache.get(&key(0)), Some(record));
            assert_eq!(cache.bytes, CacheEntry::cost_of(15 + len));
        }
    }

    #[test]
    fn a_cache_hash_collision_never_returns_the_record_of_another_key() {
        let mut cache = RecordCache::new(20_000, 7);
        cache.add(cache.hash(&key(0)), &key(1), &Bytes::from_static(b"other"));
        assert_eq!(cache.get(&key(0)), None);
    }

    #[test]
    fn the_recent_key_filter_expires_a_key_after_many_other_keys() {
        let mut seen = Seen::default();
        let hash = |key: u64| key.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        assert!(!seen.again(hash(1), 1000));
        assert!(seen.again(hash(1), 1000));
        let others = (2..10_000).filter(|key| seen.again(hash(*key), 1000));
        assert!(others.count() < 10);
        assert!(!seen.again(hash(1), 1000));
    }

    #[test]
    fn a_ballot_is_that_of_the_last_record_or_unknown() {
        let dot = crate::version::Dot { origin: crate::version::Origin(1), counter: 1 };
        let (mut cache, mut stored, mut known) = (RecordCache::new(16_000, 7), [None; 150], 0);
        for step in 1..40_000_u64 {
            let drawn = xxh3_64_with_seed(&step.to_be_bytes(), 1);
            let at = drawn % 150;
            match drawn >> 56 {
                0 => {
                    cache.remove_partition(PartitionId(0));
                    stored = [None; 150];
                }
                1..20 => {
                    cache.remove(&key(at));
                    stored[at as usize] = None;
                }
                kind => {
                    let value = vec![0; if kind < 40 { 3000 } else { 300 }].into();
                    let value = crate::message::client::Sibling { value, attributes: None, expires_ms: None };
                    let record = Record::with_vote(Record::of_change(Some(value), step, dot), kind % 2 == 0);
                    cache.insert(&key(at), &record);
                    stored[at as usize] = StoredBallot::of(&record);
                }
            }
            let asked = (drawn >> 16) % 150;
            let ballot = cache.ballot(&key(asked));
            assert!(ballot.is_none() || ballot == stored[asked as usize], "step {step}");
            known += usize::from(ballot.is_some() && cache.get(&key(asked)).is_none());
            assert!(cache.bytes() <= 16_000);
        }
        assert!(known > 10_000, "only {known} ballots have outlasted their records");
    }
}
