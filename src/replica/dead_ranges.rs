//! The dead ranges of a replica, which queries skip (TRANSACTIONS.md, "Dead ranges").
//!
//! A **dead range** is a range of one partition key in which this replica has no record but confirmed tombstones. A
//! tombstone is **confirmed** once a query has found it on a quorum. Dead ranges are a cache in memory: to forget one
//! costs time, and is always safe.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Included};

use bytes::Bytes;

use crate::failpoints::{self, PlantedBug};
use crate::store::{KeyRange, successor};

/// The memory of a shard's dead ranges: about 10 000 ranges of short keys.
const BYTES_MAX: usize = 2 << 20;

/// The memory of a range beside its two keys.
const RANGE_BYTES: usize = 128;

/// The checks in progress. A further one replaces the oldest, whose caller may have gone.
const CHECKS_MAX: usize = 16;

/// The writes that one check notes. After more, its range is too busy to be worth keeping.
const WRITES_MAX: usize = 256;

/// All keys are stored keys.
#[derive(Debug, Default)]
pub(super) struct DeadRanges {
    /// By their first keys. No two ranges overlap or touch.
    ranges: BTreeMap<Bytes, DeadRange>,
    bytes: usize,
    checks: VecDeque<Check>,
}

#[derive(Debug)]
struct DeadRange {
    until: Bytes,
    /// An estimate, which only decides what is evicted.
    tombstones: u64,
}

/// A range that is being read, to see whether it is dead.
#[derive(Debug)]
struct Check {
    id: u64,
    range: KeyRange,
    /// The keys whose writes were committed since the check began, and which the read may therefore lack.
    written: Vec<Bytes>,
}

impl DeadRanges {
    /// Whether no write can concern a dead range or a check.
    pub(super) fn is_empty(&self) -> bool {
        self.ranges.is_empty() && self.checks.is_empty()
    }

    /// The dead parts of a range, in ascending order: at most `limit`, from its start or from its end.
    pub(super) fn within(&self, (from, until): &KeyRange, is_reversed: bool, limit: usize) -> Vec<KeyRange> {
        if self.ranges.is_empty() || from >= until {
            return Vec::new();
        }
        let first = self.containing(from).unwrap_or(from);
        let overlapping = self.ranges.range::<Bytes, _>((Included(first), Excluded(until)));
        let parts = overlapping.map(|(start, range)| (start.max(from).clone(), (&range.until).min(until).clone()));
        if !is_reversed {
            return parts.take(limit).collect();
        }
        let mut parts = Vec::from_iter(parts.rev().take(limit));
        parts.reverse();
        parts
    }

    /// The first key of the range that has `key`.
    fn containing(&self, key: &Bytes) -> Option<&Bytes> {
        let (start, range) = self.ranges.range::<Bytes, _>(..=key).next_back()?;
        (*key < range.until).then_some(start)
    }

    /// Takes a key whose record was committed out of the dead ranges.
    pub(super) fn written(&mut self, key: &Bytes) {
        if failpoints::is_planted(PlantedBug::KeepADeadRangeAfterAWrite) {
            return;
        }
        self.checks.retain_mut(|check| {
            if check.range.0 <= *key && *key < check.range.1 {
                check.written.push(key.clone());
            }
            check.written.len() <= WRITES_MAX
        });
        if let Some(start) = self.containing(key).cloned()
            && let Some(DeadRange { until, tombstones }) = self.remove(&start)
        {
            // The key may be a slice of a large buffer.
            self.put((start, Bytes::copy_from_slice(key)), tombstones / 2);
            self.put((successor(key), until), tombstones - tombstones / 2);
            self.evict();
        }
    }

    /// Forgets all that overlaps a range into which a table was ingested.
    pub(super) fn forget(&mut self, range: &KeyRange) {
        self.checks.retain(|check| check.range.1 <= range.0 || range.1 <= check.range.0);
        for (part, _) in self.within(range, false, usize::MAX) {
            if let Some(start) = self.containing(&part).cloned() {
                self.remove(&start);
            }
        }
    }

    /// Begins to note the writes in a range. The caller then reads the range.
    pub(super) fn begin_check(&mut self, id: u64, range: KeyRange) {
        if self.checks.len() == CHECKS_MAX {
            self.checks.pop_front();
        }
        self.checks.push_back(Check { id, range, written: Vec::new() });
    }

    /// Ends a check whose read has covered the keys before `until`, and has found no record but the `confirmed`
    /// tombstones and those with the keys `others`. Each part between two others becomes dead if it has a confirmed key.
    pub(super) fn end_check(&mut self, id: u64, until: &Bytes, confirmed: &[Bytes], mut others: Vec<Bytes>) {
        let position = self.checks.iter().position(|check| check.id == id);
        let Some(Check { range: (mut from, _), written, .. }) = position.and_then(|at| self.checks.remove(at)) else {
            return;
        };
        others.extend(written.into_iter().filter(|key| key < until));
        others.sort_unstable();
        for end in others.iter().chain([until]) {
            let count_before = |bound: &Bytes| confirmed.partition_point(|key| key < bound);
            let tombstones = count_before(end).saturating_sub(count_before(&from));
            if tombstones > 0 {
                self.merge((Bytes::copy_from_slice(&from), Bytes::copy_from_slice(end)), tombstones as u64);
            }
            from = successor(end);
        }
        self.evict();
    }

    /// Adds a range, and joins it with those that it overlaps or touches.
    fn merge(&mut self, (mut from, mut until): KeyRange, mut tombstones: u64) {
        while let Some((start, last)) = self.ranges.range::<Bytes, _>(..=&until).next_back()
            && last.until >= from
        {
            let start = start.clone();
            let Some(joined) = self.remove(&start) else { break };
            (from, until) = (from.min(start), until.max(joined.until));
            tombstones = tombstones.saturating_add(joined.tombstones);
        }
        self.put((from, until), tombstones);
    }

    fn put(&mut self, (from, until): KeyRange, tombstones: u64) {
        if from < until {
            self.bytes += RANGE_BYTES + from.len() + until.len();
            self.ranges.insert(from, DeadRange { until, tombstones });
        }
    }

    fn remove(&mut self, start: &Bytes) -> Option<DeadRange> {
        let range = self.ranges.remove(start)?;
        self.bytes -= RANGE_BYTES + start.len() + range.until.len();
        Some(range)
    }

    /// At the limit of the memory, frees half of it: the ranges with the fewest tombstones are the cheapest to find again.
    fn evict(&mut self) {
        if self.bytes <= BYTES_MAX {
            return;
        }
        let mut by_size = Vec::from_iter(self.ranges.iter().map(|(start, range)| (range.tombstones, start.clone())));
        by_size.sort_unstable();
        for (_, start) in by_size {
            if self.bytes <= BYTES_MAX / 2 {
                break;
            }
            self.remove(&start);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(text: &str) -> Vec<Bytes> {
        text.bytes().map(|key| Bytes::from(vec![key])).collect()
    }

    /// Checks the range from `a` to `z`, in which each letter is a key.
    fn check(dead: &mut DeadRanges, confirmed: &str, others: &str, written: &str) {
        dead.begin_check(1, ("a".into(), "z".into()));
        for key in keys(written) {
            dead.written(&key);
        }
        dead.end_check(1, &"z".into(), &keys(confirmed), keys(others));
    }

    fn dead_letters(dead: &DeadRanges) -> String {
        let letters = keys("abcdefghz").into_iter().filter(|key| dead.containing(key).is_some());
        letters.map(|key| char::from(key[0])).collect()
    }

    #[test]
    fn a_part_is_dead_if_it_has_a_confirmed_tombstone_and_no_other_record() {
        let mut dead = DeadRanges::default();
        check(&mut dead, "bg", "ce", "");
        assert_eq!(dead_letters(&dead), "abfgh");
    }

    #[test]
    fn a_write_during_the_check_or_after_it_is_in_no_dead_range() {
        let mut dead = DeadRanges::default();
        check(&mut dead, "bcg", "", "cc");
        assert_eq!(dead_letters(&dead), "abdefgh");
        dead.written(&"f".into());
        assert_eq!(dead_letters(&dead), "abdegh");
    }

    #[test]
    fn a_confirmed_tombstone_joins_the_ranges_beside_it() {
        let mut dead = DeadRanges::default();
        check(&mut dead, "bg", "c", "");
        dead.begin_check(2, ("c".into(), successor(b"c")));
        dead.end_check(2, &successor(b"c"), &keys("c"), Vec::new());
        assert_eq!(dead.within(&("b".into(), "zz".into()), false, 9), [("b".into(), "z".into())]);
        assert_eq!((dead.ranges[&b"a"[..]].tombstones, dead.bytes), (3, RANGE_BYTES + 2));
    }

    #[test]
    fn an_ingested_table_ends_the_ranges_and_the_checks_that_it_overlaps() {
        let mut dead = DeadRanges::default();
        check(&mut dead, "bg", "c", "");
        dead.begin_check(2, ("a".into(), "z".into()));
        dead.forget(&("e".into(), "f".into()));
        dead.end_check(2, &"z".into(), &keys("g"), Vec::new());
        assert_eq!(dead_letters(&dead), "ab");
    }

    #[test]
    fn many_small_ranges_stay_within_the_memory_and_evict_no_large_one() {
        let mut dead = DeadRanges::default();
        check(&mut dead, "bcdefg", "", "");
        for number in 0..50_000 {
            let key = Bytes::from(format!("z{number:05}"));
            dead.begin_check(2, (key.clone(), successor(&key)));
            dead.end_check(2, &successor(&key), &[key], Vec::new());
            assert!(dead.bytes <= BYTES_MAX);
        }
        assert_eq!(dead_letters(&dead), "abcdefgh");
    }
}
