//! Pruning of version vectors: drops counters of origins whose versions were all replaced (REPLICATION.md,
//! "Slice clocks and GC").
//!
//! Each start of a node draws new origins, so the history and contexts of a key that is written for years keep growing.
//! A counter may be pruned once no store can hold a version of its origin. That is certain once every owner has
//! processed the record's history up to the replacement of the origin's last version.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::limits::{COUNTERS_KEPT_MAX, PRUNING_KEYS_MAX};
use crate::store::{SliceId, StoredKey};
use crate::version::{Dot, History, Origin, Record};

/// Tracks the keys whose records have many counters, until the counters can be pruned.
#[derive(Debug, Default)]
pub(super) struct Pruning {
    keys: BTreeMap<StoredKey, Counters>,
    /// The number of keys that were not tracked because `keys` was full.
    refused: usize,
    pub(super) pruned: u64,
}

/// The last counter of each origin.
pub(super) type Last = BTreeMap<Origin, u64>;

#[derive(Debug)]
struct Counters {
    /// The record's history when tracking of the key began.
    seen: History,
    /// The origins that had no version left in the record when tracking of the key began.
    replaced: Last,
}

impl Pruning {
    /// Prunes counters from a record with many counters, and returns the pruned counters. `before` is the record before
    /// the change. `is_at_watermark` tells whether a dot is at or below the slice's GC watermark.
    pub(super) fn settle(
        &mut self,
        key: &StoredKey,
        before: Option<&Bytes>,
        after: &mut Record,
        is_at_watermark: impl Fn(SliceId, Dot) -> bool,
    ) -> Last {
        if after.history().len() <= COUNTERS_KEPT_MAX {
            return Last::new();
        }
        if !self.keys.contains_key(key) && !self.add(key, before, &is_at_watermark) {
            return Last::new();
        }
        let is_at_watermark = |dot| is_at_watermark(key.slice(), dot);
        let is_ready = |seen: &History| seen.is_within(is_at_watermark);
        if !self.keys.get(key).is_some_and(|key| is_ready(&key.seen)) {
            return Last::new();
        }
        let pruned = self.keys.remove(key).map(|key| key.replaced).unwrap_or_default();
        let has_lost = after.settle(|dot| pruned.get(&dot.origin) == Some(&dot.counter));
        self.pruned += u64::from(has_lost);
        pruned
    }

    /// Starts to track a key. Returns false if `keys` is full.
    fn add(&mut self, key: &StoredKey, before: Option<&Bytes>, is_at_watermark: impl Fn(SliceId, Dot) -> bool) -> bool {
        if self.keys.len() >= PRUNING_KEYS_MAX {
            self.refused += 1;
            if self.refused.is_multiple_of(PRUNING_KEYS_MAX) {
                // Evict keys at or below the GC watermark: the next write of such a key prunes it even if untracked.
                self.keys.retain(|key, counters| {
                    let seen = &counters.seen;
                    !seen.is_within(|dot| is_at_watermark(key.slice(), dot))
                });
            }
            return false;
        }
        let before = before.and_then(|before| Record::decode_unchecked(before).ok()).unwrap_or_default();
        let counters = Counters { seen: before.history().clone(), replaced: before.replaced().collect() };
        self.keys.insert(key.clone(), counters);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{BucketId, KeyHash, PartitionId};
    use crate::keyspace::Keyspace;
    use crate::store::SliceId;
    use crate::version::Extras;
    use crate::version::{ConflictRule, RequestId, Stamp, Value, Version};

    const ORIGINS: u64 = 20;

    fn key() -> StoredKey {
        let partition = PartitionId(0);
        StoredKey::new(SliceId { partition, keyspace: Keyspace(3) }, KeyHash(0), BucketId(0), b"key")
    }

    fn dot(origin: u64) -> Dot {
        let (origin, counter) = (Origin(origin), 7);
        Dot { origin, counter }
    }

    /// The record with the next value, by this origin.
    fn write(record: &Record, origin: u64) -> Record {
        let mut record = record.clone();
        let (context, request) = (record.context(), RequestId::new(u128::from(origin)));
        record.replace(&context, request, ConflictRule::Siblings);
        let version = Version {
            dot: dot(origin),
            aliases: Vec::new(),
            extras: Extras::default(),
            repeated: false,
            request,
            stamp: Stamp::ZERO,
            value: Value::Live { bytes: Bytes::from_static(b"value"), attributes: None },
        };
        record.write(version, ConflictRule::Siblings);
        record
    }

    /// A record that so many origins have written, one after the other.
    fn written() -> Record {
        (1..=ORIGINS).fold(Record::new(), |record, origin| write(&record, origin))
    }

    /// What is left of a change, where the floor covers the origins up to `floor`.
    fn left(pruning: &mut Pruning, before: &Record, after: &Record, floor: u64) -> Record {
        let mut after = after.clone();
        let at_floor = |_, dot: Dot| dot.origin.0 <= floor;
        pruning.settle(&key(), Some(&before.encode()), &mut after, at_floor);
        after
    }

    fn origins(record: &Record) -> Vec<u64> {
        let covered = record.history().covered();
        covered.map(|(origin, _)| origin.0).collect()
    }

    #[test]
    fn a_write_prunes_version_vector_entries_that_every_owner_has_processed() {
        let (mut pruning, before) = (Pruning::default(), written());
        let after = write(&before, 99);
        let all = left(&mut pruning, &before, &after, ORIGINS - 1);
        assert_eq!(all, after);
        let left = origins(&left(&mut pruning, &before, &after, ORIGINS));
        assert_eq!(left, [ORIGINS, 99], "others may still have the last value");
        assert!(pruning.keys.is_empty());
    }

    /// Else it would keep all its counters for ever.
    #[test]
    fn the_version_vector_of_a_hot_key_is_pruned_although_the_floor_lags() {
        let (mut pruning, mut before) = (Pruning::default(), written());
        for next in ORIGINS + 1..ORIGINS + 10 {
            let after = write(&before, next);
            // The floor is always behind the last two writes.
            before = left(&mut pruning, &before, &after, next - 3);
            let left = origins(&before);
            let is_short = (left.len() as u64) < ORIGINS;
            assert_eq!(is_short, next >= ORIGINS + 3, "{next}: {left:?}");
        }
    }

    #[test]
    fn a_short_version_vector_is_not_pruned() {
        let (mut pruning, before) = (Pruning::default(), write(&Record::new(), 1));
        let after = write(&before, 2);
        assert_eq!(left(&mut pruning, &before, &after, u64::MAX), after);
    }

    #[test]
    fn idle_keys_leave_the_pruning_table_once_the_floor_covers_them() {
        let (mut pruning, before) = (Pruning::default(), written());
        let mut touch = |number: usize, floor: u64| {
            let partition = PartitionId(0);
            let slice = SliceId { partition, keyspace: Keyspace(3) };
            let key = StoredKey::new(slice, KeyHash(number as u64), BucketId(0), b"");
            let at_floor = |_, dot: Dot| dot.origin.0 <= floor;
            let mut after = write(&before, 99);
            pruning.settle(&key, Some(&before.encode()), &mut after, at_floor);
            pruning.keys.len()
        };
        let full = (0..2 * PRUNING_KEYS_MAX).map(|number| touch(number, 0));
        assert_eq!(full.max(), Some(PRUNING_KEYS_MAX));
        let emptied = (0..PRUNING_KEYS_MAX).map(|number| touch(usize::MAX - number, 99));
        assert_eq!(emptied.min(), Some(0));
    }
}
