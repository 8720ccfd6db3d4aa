//! The dedup entries of hot items, and the outcomes of all items, which each owner keeps in memory after the records
//! have evicted them (CONSENSUS.md, "Retries").
//!
//! An SDK's retry has no timestamp, so it runs only if all entries of the last minutes are known. A record has room for
//! far fewer. The entries of successive records overlap, and an owner joins them into one list without a gap. An
//! owner that has restarted, is new, or has missed records backfills the earlier entries from another owner.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_128;

use super::dedup::{DedupEntries, DedupPolicy, ENTRY_LEN, Entry, Recalled, id_of, stamp, version_of};
use super::operation::Operation;
use super::outcome_cache::OutcomeCache;
use crate::consensus::messages::register::{DedupHistoryPage, DedupHistoryPull};
use crate::key::BucketId;
use crate::store::{SliceId, StoredKey};
use crate::time::WallTime;
use crate::version::Stamp;

/// 8 MiB for a shard: three minutes of 1400 writes a second.
const ENTRIES_MAX: usize = 256 * 1024;

/// An item is hot once its record has this many entries, which is before the record evicts a recent entry.
const HOT_ENTRIES: usize = 128;

/// 540 kB.
const PAGE_ENTRIES: usize = 16 * 1024;

/// The other owners may be unreachable at first, or be backfilling too.
const BACKFILL_ATTEMPTS: u8 = 20;

/// The histories of one shard, by the hashes of their stored keys.
#[derive(Debug)]
pub struct DedupHistories {
    by_key: BTreeMap<[u64; 2], History>,
    entries: usize,
    pub outcomes: OutcomeCache,
}

#[derive(Debug)]
struct History {
    slice: SliceId,
    bucket: BucketId,

    /// The highest timestamp of the entries before the first one.
    forgotten: Stamp,
    entries: VecDeque<Entry>,
    backfill_attempts_left: u8,
}

impl DedupHistories {
    /// The minimum length of a hot item's record.
    pub(crate) const RECORD_LEN_MIN: usize = HOT_ENTRIES * super::packed_entries::PACKED_LEN_MIN;

    pub(crate) fn beside_record_cache(record_cache_bytes: usize) -> Self {
        Self { by_key: BTreeMap::new(), entries: 0, outcomes: OutcomeCache::beside_record_cache(record_cache_bytes) }
    }

    /// The bytes of all entries and outcomes.
    pub fn bytes(&self) -> usize {
        self.entries * ENTRY_LEN + self.outcomes.bytes()
    }

    /// Makes the history of a key end with the entries of a record. Without an overlap, the history is reset.
    pub(super) fn follow(&mut self, key: &StoredKey, record: &DedupEntries) {
        let mut history = self.by_key.remove(&hash_of(key)).unwrap_or_else(|| History::new(key, Stamp::ZERO));
        self.entries -= history.entries.len();
        if record.len() < HOT_ENTRIES {
            return;
        }
        match history.start_of(record.entries()) {
            // The entries from there on may be those of a record that was never chosen.
            Some(start) => history.entries.truncate(start),
            None => history = History::new(key, record.evicted()),
        }
        // The record may have lowered its `evicted` timestamp, if clocks that were ahead had set it.
        history.forgotten = history.forgotten.min(record.evicted());
        history.entries.extend(record.entries());
        self.entries += history.entries.len();
        self.by_key.insert(hash_of(key), history);
        while self.entries > ENTRIES_MAX {
            self.forget_oldest();
        }
    }

    /// Restores to `record` the evicted entries and outcomes that the retries among `operations` need.
    pub(super) fn recall(
        &mut self,
        key: &StoredKey,
        record: &mut DedupEntries,
        operations: &[Operation],
        policy: &DedupPolicy,
    ) {
        let wanted = record.ids_in_doubt(operations, policy);
        self.recall_entries(key, record, wanted);
        record.recall_outcomes(operations, |entry| self.outcomes.recall(key, entry));
    }

    fn recall_entries(&mut self, key: &StoredKey, record: &mut DedupEntries, wanted: BTreeSet<u64>) {
        if wanted.is_empty() {
            return;
        }
        self.follow(key, record);
        if let Some(history) = self.by_key.get_mut(&hash_of(key)) {
            // Allow another backfill: a network partition may have failed all earlier ones.
            history.backfill_attempts_left = history.backfill_attempts_left.max(1);
            let entries = history.entries.iter().filter(|entry| wanted.contains(&id_of(entry))).copied().collect();
            record.set_recalled(Recalled { ids: wanted, entries, forgotten: history.forgotten });
        }
    }

    /// The first request of a backfill for each history that lacks entries since `oldest`. Each call counts as an attempt.
    pub fn take_due_backfills(&mut self, oldest: WallTime) -> Vec<(BucketId, DedupHistoryPull)> {
        let mut pulls = Vec::new();
        for (key_hash, history) in &mut self.by_key {
            if history.backfill_attempts_left > 0 && history.forgotten.time() >= oldest {
                history.backfill_attempts_left -= 1;
                pulls.push((history.bucket, history.pull(*key_hash)));
            }
        }
        pulls
    }

    /// The page of entries that precede `pull.head`, for a peer's backfill; `None` if this history lacks that head.
    pub fn page(&self, pull: &DedupHistoryPull) -> Option<DedupHistoryPage> {
        let history = self.by_key.get(&pull.key_hash)?;
        let end = history.start_of(pull.head.as_chunks().0)?;
        let start = end.saturating_sub(PAGE_ENTRIES);
        let forgotten = history.entries.range(..start).map(stamp).fold(history.forgotten, Stamp::max);
        Some(DedupHistoryPage { entries: encode(history.entries.range(start..end)), forgotten })
    }

    /// Prepends a peer's page to a history. Returns the request for the preceding page, unless the history is complete
    /// since `oldest`, the peer has no more entries, or the shard has no room.
    pub fn backfill(
        &mut self,
        pull: &DedupHistoryPull,
        page: &DedupHistoryPage,
        oldest: WallTime,
    ) -> Option<DedupHistoryPull> {
        let history = self.by_key.get_mut(&pull.key_hash)?;
        let (entries, rest) = page.entries.as_chunks();
        // The history may have been reset or shortened since the request.
        if entries.is_empty() || !rest.is_empty() || history.start_of(pull.head.as_chunks().0) != Some(0) {
            return None;
        }
        for entry in entries.iter().rev() {
            history.entries.push_front(*entry);
        }
        history.forgotten = history.forgotten.min(page.forgotten);
        self.entries += entries.len();
        while self.entries > ENTRIES_MAX {
            self.forget_oldest();
        }
        let history = self.by_key.get(&pull.key_hash)?;
        let has_room = history.entries.front() == entries.first();
        (has_room && history.forgotten.time() >= oldest).then(|| history.pull(pull.key_hash))
    }

    fn forget_oldest(&mut self) {
        let oldest = self.by_key.iter_mut().min_by_key(|(_, history)| history.entries.front().map(stamp));
        let Some((&key, history)) = oldest else {
            return;
        };
        for entry in history.entries.drain(..HOT_ENTRIES) {
            history.forgotten = history.forgotten.max(stamp(&entry));
        }
        history.backfill_attempts_left = 0;
        self.entries -= HOT_ENTRIES;
        let len = history.entries.len();
        if len < HOT_ENTRIES {
            self.entries -= len;
            self.by_key.remove(&key);
        } else if history.entries.capacity() > 3 * len {
            history.entries.shrink_to_fit();
        }
    }
}

impl History {
    fn new(key: &StoredKey, forgotten: Stamp) -> Self {
        Self {
            slice: key.slice(),
            bucket: key.bucket(),
            forgotten,
            entries: VecDeque::new(),
            backfill_attempts_left: BACKFILL_ATTEMPTS,
        }
    }

    fn pull(&self, key_hash: [u64; 2]) -> DedupHistoryPull {
        DedupHistoryPull { slice: self.slice, key_hash, head: encode(self.entries.iter().take(HOT_ENTRIES)) }
    }

    /// The index of `record`'s first entry in this history; `None` unless their overlap proves that they share a past.
    fn start_of(&self, record: &[Entry]) -> Option<usize> {
        let first = record.first()?;
        let start = self.entries.iter().rposition(|entry| entry == first)?;
        // Two rival records can have the same failed retries. But a version is a ballot, which only one write has, so
        // the same new version proves the same past.
        let mut shared = self.entries.range(start..).zip(record).take_while(|(own, other)| own == other);
        shared.any(|(entry, _)| ![0, version_of(first)].contains(&version_of(entry))).then_some(start)
    }
}

fn hash_of(key: &StoredKey) -> [u64; 2] {
    let hash = xxh3_128(key.as_bytes());
    [(hash >> 64) as u64, hash as u64]
}

fn encode<'a>(entries: impl Iterator<Item = &'a Entry>) -> Bytes {
    Vec::from_iter(entries.copied()).into_flattened().into()
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;
    use crate::consensus::register::dedup::KeptReplies;
    use crate::consensus::register::{Applied, Change, DedupPolicy, Verdict};
    use crate::key::{KeyHash, PartitionId};
    use crate::keyspace::Keyspace;
    use crate::version::RequestId;

    #[derive(Debug, PartialEq)]
    enum Retry {
        IsAnswered,
        Runs,
        IsRefused,
    }

    fn key() -> StoredKey {
        StoredKey::new(SliceId { partition: PartitionId(0), keyspace: Keyspace(3) }, KeyHash(0), BucketId(1), b"key")
    }

    fn retry_of(id: u64) -> Operation {
        let stamp = Stamp::next(WallTime(100_000), Stamp::ZERO);
        Operation {
            change: Change::Delete,
            request: RequestId::new(id.into()),
            stamp,
            is_retry: true,
            ..Operation::get()
        }
    }

    /// Applies the writes with these ids in batches of 50, whose records `owner` accepts.
    fn write(record: &mut DedupEntries, ids: Range<u64>, owner: &mut DedupHistories) {
        for batch in Vec::from_iter(ids).chunks(50) {
            let before = record.len();
            for id in batch {
                record.add(&retry_of(*id), &Applied::of(Verdict::Ok), *id, KeptReplies::OfAllEntries);
            }
            record.evict(before, WallTime(100_000), &DedupPolicy::of_items(60_000));
            owner.follow(&key(), record);
        }
    }

    fn retry(id: u64, record: &DedupEntries, owner: &mut DedupHistories) -> Retry {
        let mut record = record.clone();
        let policy = DedupPolicy::of_items(60_000);
        owner.recall(&key(), &mut record, &[retry_of(id)], &policy);
        match record.find(&retry_of(id), KeptReplies::OfAllEntries) {
            Some(_) => Retry::IsAnswered,
            None if record.may_have_evicted(&retry_of(id), &policy) => Retry::IsRefused,
            None => Retry::Runs,
        }
    }

    #[test]
    fn an_owner_knows_the_evicted_entries_unless_it_has_missed_more_than_a_record_holds() {
        for (missed, old, unknown) in [(100, Retry::IsAnswered, Retry::Runs), (300, Retry::IsRefused, Retry::IsRefused)]
        {
            let mut record = DedupEntries::default();
            let mut owner = DedupHistories::beside_record_cache(0);
            write(&mut record, 1..1000, &mut owner);
            write(&mut record, 1000..1000 + missed, &mut DedupHistories::beside_record_cache(0));
            write(&mut record, 2000..3000, &mut owner);
            assert_eq!(retry(1001, &record, &mut owner), old);
            assert_eq!(retry(5000, &record, &mut owner), unknown);
        }
    }

    #[test]
    fn a_restarted_owner_backfills_as_much_as_its_peer_knows() {
        let pages = 3 * PAGE_ENTRIES as u64;
        for (missed, unknown) in [(1, Retry::Runs), (1000, Retry::IsRefused)] {
            let mut record = DedupEntries::default();
            let mut peer = DedupHistories::beside_record_cache(0);
            write(&mut record, 1..missed, &mut DedupHistories::beside_record_cache(0));
            write(&mut record, 1000..pages, &mut peer);
            let mut owner = DedupHistories::beside_record_cache(0);

            assert_eq!(retry(1001, &record, &mut owner), Retry::IsRefused);
            let mut pull = owner.take_due_backfills(WallTime(1)).pop().map(|(_, pull)| pull);
            while let Some(request) = pull {
                assert_eq!(retry(pages, &record, &mut owner), Retry::IsRefused);
                let page = peer.page(&request).unwrap();
                pull = owner.backfill(&request, &page, WallTime(1));
                assert_eq!(owner.backfill(&request, &page, WallTime(1)), None, "a stale page");
            }
            assert_eq!(owner.entries, peer.entries);
            assert_eq!(retry(1001, &record, &mut owner), Retry::IsAnswered);
            assert_eq!(retry(pages, &record, &mut owner), unknown);
        }
    }

    #[test]
    fn the_entries_of_a_record_that_was_not_chosen_answer_no_retry() {
        let mut record = DedupEntries::default();
        let mut owner = DedupHistories::beside_record_cache(0);
        write(&mut record, 1..1000, &mut owner);
        write(&mut record.clone(), 1000..1050, &mut owner);
        assert_eq!(retry(1001, &record, &mut owner), Retry::Runs);
        write(&mut record.clone(), 1100..1150, &mut owner);
        write(&mut record, 2000..3000, &mut owner);
        assert_eq!(retry(1101, &record, &mut owner), Retry::Runs);
        assert_eq!(retry(7, &record, &mut owner), Retry::IsAnswered);
    }

    #[test]
    fn a_full_history_refuses_the_retries_of_the_entries_that_it_forgets() {
        let mut record = DedupEntries::default();
        let mut owner = DedupHistories::beside_record_cache(0);
        write(&mut record, 1..ENTRIES_MAX as u64 + 1000, &mut owner);
        assert!(owner.by_key.values().all(|history| history.entries.len() <= ENTRIES_MAX));
        assert_eq!(retry(7, &record, &mut owner), Retry::IsRefused);
        assert_eq!(retry(2000, &record, &mut owner), Retry::IsAnswered);
    }
}
