//! The dedup entries of hot items, which each owner keeps in memory after the records have evicted them
//! (CONSENSUS.md, "Retries").
//!
//! An SDK's retry has no stamp, so it may run only if all entries of the last minutes are known. A record has room for
//! far fewer. The entries of successive records overlap, and an owner joins them into one list without a gap.

use std::collections::{BTreeMap, VecDeque};

use xxhash_rust::xxh3::xxh3_128;

use super::dedup::{DedupEntries, ENTRY_LEN, Entry, Recalled, id_of, stamp, version_of};
use super::operation::Operation;
use crate::version::Stamp;

/// 8 MiB for a shard: three minutes of 1400 writes a second.
const ENTRIES_MAX: usize = 256 * 1024;

/// The entries from which an item is hot. Its record has not evicted a recent entry yet.
const HOT_ENTRIES: usize = 128;

/// The histories of one shard, by the hashes of their stored keys.
#[derive(Debug, Default)]
pub(crate) struct DedupHistories {
    by_key: BTreeMap<u128, History>,
    entries: usize,
}

#[derive(Debug, Default)]
struct History {
    /// The highest stamp of the entries before the first one.
    forgotten: Stamp,
    entries: VecDeque<Entry>,
}

impl DedupHistories {
    /// No shorter record is that of a hot item.
    pub(crate) const RECORD_LEN_MIN: usize = HOT_ENTRIES * ENTRY_LEN;

    /// Makes the history of a key end with the entries of a record. Without an overlap, the history is reset.
    pub(super) fn follow(&mut self, key: &[u8], record: &DedupEntries) {
        let key = xxh3_128(key);
        let mut history = self.by_key.remove(&key).unwrap_or_default();
        self.entries -= history.entries.len();
        if record.len() < HOT_ENTRIES {
            return;
        }
        match history.start_of(record.entries()) {
            // The entries from there on may be those of a record that was never chosen.
            Some(start) => history.entries.truncate(start),
            None => history = History { forgotten: record.evicted(), entries: VecDeque::new() },
        }
        // The record lowers a stamp from clocks that were ahead.
        history.forgotten = history.forgotten.min(record.evicted());
        history.entries.extend(record.entries());
        self.entries += history.entries.len();
        self.by_key.insert(key, history);
        while self.entries > ENTRIES_MAX {
            self.forget_oldest();
        }
    }

    /// Gives a record's entries what the history knows of the operations that they would refuse.
    pub(super) fn recall(&mut self, key: &[u8], record: &mut DedupEntries, operations: &[Operation]) {
        let wanted = record.ids_in_doubt(operations);
        if wanted.is_empty() {
            return;
        }
        self.follow(key, record);
        if let Some(history) = self.by_key.get(&xxh3_128(key)) {
            let entries = history.entries.iter().filter(|entry| wanted.contains(&id_of(entry))).copied().collect();
            record.set_recalled(Recalled { ids: wanted, entries, forgotten: history.forgotten });
        }
    }

    fn forget_oldest(&mut self) {
        let oldest = self.by_key.iter_mut().min_by_key(|(_, history)| history.entries.front().map(stamp));
        let Some((&key, history)) = oldest else {
            return;
        };
        for entry in history.entries.drain(..HOT_ENTRIES) {
            history.forgotten = history.forgotten.max(stamp(&entry));
        }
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
    /// The position of a record's first entry, if that record has evicted exactly the entries before it.
    fn start_of(&self, record: &[Entry]) -> Option<usize> {
        let first = record.first()?;
        let start = self.entries.iter().rposition(|entry| entry == first)?;
        // Two rival records can have the same failed repeats. But a version is a ballot, which only one write has, so
        // the same new version proves the same past.
        let mut shared = self.entries.range(start..).zip(record).take_while(|(own, other)| own == other);
        shared.any(|(entry, _)| ![0, version_of(first)].contains(&version_of(entry))).then_some(start)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;
    use crate::register::{Change, Verdict};
    use crate::time::WallTime;
    use crate::version::RequestId;

    #[derive(Debug, PartialEq)]
    enum Retry {
        IsAnswered,
        Runs,
        IsRefused,
    }

    fn repeat(id: u64) -> Operation {
        let stamp = Stamp::next(WallTime(100_000), Stamp::ZERO);
        Operation {
            change: Change::Delete,
            request: RequestId::new(id.into()),
            stamp,
            is_repeat: true,
            ..Operation::get()
        }
    }

    /// Applies the writes with these ids in batches of 50, whose records `owner` accepts.
    fn write(record: &mut DedupEntries, ids: Range<u64>, owner: &mut DedupHistories) {
        for batch in Vec::from_iter(ids).chunks(50) {
            let before = record.len();
            for id in batch {
                record.add(&repeat(*id), Verdict::Ok, *id, None);
            }
            record.evict_of_item(before, WallTime(100_000), 60_000);
            owner.follow(b"key", record);
        }
    }

    fn retry(id: u64, record: &DedupEntries, owner: &mut DedupHistories) -> Retry {
        let mut record = record.clone();
        owner.recall(b"key", &mut record, &[repeat(id)]);
        match record.find(&repeat(id)) {
            Some(_) => Retry::IsAnswered,
            None if record.may_have_evicted(&repeat(id)) => Retry::IsRefused,
            None => Retry::Runs,
        }
    }

    #[test]
    fn an_owner_knows_the_evicted_entries_unless_it_has_missed_more_than_a_record_holds() {
        for (missed, old, unknown) in [(100, Retry::IsAnswered, Retry::Runs), (300, Retry::IsRefused, Retry::IsRefused)]
        {
            let mut record = DedupEntries::default();
            let mut owner = DedupHistories::default();
            write(&mut record, 1..1000, &mut owner);
            write(&mut record, 1000..1000 + missed, &mut DedupHistories::default());
            write(&mut record, 2000..3000, &mut owner);
            assert_eq!(retry(1001, &record, &mut owner), old);
            assert_eq!(retry(5000, &record, &mut owner), unknown);
        }
    }

    #[test]
    fn the_entries_of_a_record_that_was_not_chosen_answer_no_retry() {
        let mut record = DedupEntries::default();
        let mut owner = DedupHistories::default();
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
        let mut owner = DedupHistories::default();
        write(&mut record, 1..ENTRIES_MAX as u64 + 1000, &mut owner);
        assert!(owner.by_key.values().all(|history| history.entries.len() <= ENTRIES_MAX));
        assert_eq!(retry(7, &record, &mut owner), Retry::IsRefused);
        assert_eq!(retry(2000, &record, &mut owner), Retry::IsAnswered);
    }
}
