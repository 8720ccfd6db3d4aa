use bytes::Bytes;

use super::*;
use crate::anti_entropy::merkle::{Forest, LeafLoad, Replaced, leaf_of};
use crate::key::{BucketId, KeyHash, PartitionId};
use crate::keyspace::Keyspace;
use crate::node::ShardId;
use crate::store::{Batch, Family, Range, RangeRead};
use crate::version::{Digest, RecordHeader};

const SLICE: SliceId = SliceId { partition: PartitionId(0), keyspace: Keyspace(3) };

/// A partitioned bucket, so that all keys are in one leaf.
const BUCKET: BucketId = BucketId(0xC000_0001);

fn key(number: u32) -> StoredKey {
    let name = format!("jobs/{number:06}");
    StoredKey::new(SLICE, KeyHash::of(BUCKET, name.as_bytes()), BUCKET, name.as_bytes())
}

fn leaf() -> u16 {
    leaf_of(key(0).hash(), 0)
}

#[derive(Default)]
struct Owner {
    forest: Forest,
    records: BTreeMap<u32, RecordHeader>,
    stored: BTreeMap<(Family, Bytes), Bytes>,
    /// The blocks that were read from `stored`.
    blocks_read: usize,
}

impl Owner {
    /// An owner with the first version of 20 000 keys.
    fn loaded() -> Self {
        let mut owner = Self::default();
        owner.forest.log_keys_from(Some(0));
        (0..20_000).for_each(|number| owner.set(number, Some(1)));
        owner
    }

    fn set(&mut self, number: u32, version: Option<u32>) {
        let digest = |version| Digest(((u128::from(number) << 32) | u128::from(version)).to_be_bytes());
        let new = version.map(|version| RecordHeader { digest: digest(version), live_len: Some(1) });
        let old = match new {
            Some(new) => self.records.insert(number, new),
            None => self.records.remove(&number),
        };
        self.forest.replace(&key(number), old.map_or(Replaced::Nothing, Replaced::Record), new);
        self.commit();
    }

    fn commit(&mut self) {
        let mut batch = Batch::new();
        self.forest.write(&mut batch);
        for entry in batch.entries().iter().cloned() {
            match entry.value {
                Some(value) => self.stored.insert((entry.family, entry.key), value),
                None => self.stored.remove(&(entry.family, entry.key)),
            };
        }
    }

    fn read(&self, range: &Range) -> RangeRead {
        let inside = self.stored.range((range.family, range.from.clone())..(range.family, range.until.clone()));
        let mut entries = Vec::from_iter(inside.map(|((_, key), value)| (key.clone(), value.clone())));
        if range.is_reversed {
            entries.reverse();
        }
        RangeRead { entries, whole: true }
    }

    fn restart(&mut self) {
        let mut load = LeafLoad::new(0, ShardId(0), 1);
        self.forest = load.loaded(Ok(self.read(&load.range()))).unwrap();
        self.forest.log_keys_from(Some(0));
    }

    /// Returns false if the reading has ended.
    fn read_page(&mut self, changes: &mut RecentChanges) -> bool {
        let Some(request) = changes.request() else {
            return false;
        };
        let page = self.forest.read_key_log(SLICE, request);
        let stored = page.range().map(|range| self.read(&range)).unwrap_or_default();
        self.blocks_read += stored.entries.len();
        changes.add(page.finish(stored, 0));
        true
    }

    fn sum(&mut self) -> u64 {
        let mut changes = RecentChanges::new(SLICE, [leaf()], usize::MAX);
        self.read_page(&mut changes);
        changes.leaves[&leaf()].sum.unwrap()
    }

    fn blocks(&self) -> usize {
        self.stored.keys().filter(|(family, _)| *family == Family::KeyLog).count()
    }
}

fn differing(one: &mut Owner, other: &mut Owner) -> Option<BTreeSet<StoredKey>> {
    let [mut here, mut there] = [(); 2].map(|()| RecentChanges::new(SLICE, [leaf()], usize::MAX));
    while one.read_page(&mut here) | other.read_page(&mut there) {
        if let Some(keys) = here.differing_keys(&there, leaf()) {
            return Some(keys);
        }
    }
    None
}

#[test]
fn the_key_logs_name_the_keys_that_an_owner_has_missed_at_a_cost_that_follows_them() {
    let (mut fresh, mut stale) = (Owner::loaded(), Owner::loaded());
    (0..100).for_each(|number| fresh.set(number * 7, Some(2)));
    assert_eq!(differing(&mut stale, &mut fresh), Some((0..100).map(|number| key(number * 7)).collect()));
    assert!(fresh.blocks_read + stale.blocks_read <= 4);
}

#[test]
fn changes_that_both_owners_have_applied_in_another_order_are_left_out() {
    let (mut one, mut other) = (Owner::loaded(), Owner::loaded());
    one.set(5000, Some(2));
    (0..900).for_each(|number| one.set(number, None));
    (0..900).rev().for_each(|number| other.set(number, None));
    other.set(6000, Some(2));
    assert_eq!(differing(&mut one, &mut other), Some([key(5000), key(6000)].into()));
}

#[test]
fn a_difference_that_is_older_than_the_logs_is_not_explained() {
    let (mut one, mut other) = (Owner::loaded(), Owner::loaded());
    one.set(19_999, Some(2));
    for owner in [&mut one, &mut other] {
        (0..5000).for_each(|number| owner.set(number, Some(2)));
    }
    assert_eq!(differing(&mut one, &mut other), None);
}

#[test]
fn a_restart_keeps_the_written_changes_and_a_gap_explains_nothing() {
    let (mut one, mut other) = (Owner::loaded(), Owner::loaded());
    one.set(1, Some(2));
    one.forest.write_key_log(SLICE);
    one.commit();
    one.restart();
    one.set(2, Some(2));
    assert_eq!(differing(&mut one, &mut other), Some([key(1), key(2)].into()));
    one.restart();
    assert_eq!(differing(&mut one, &mut other), None);
}

#[test]
fn the_changes_since_a_sum_have_the_fingerprints_of_that_time() {
    let mut owner = Owner::loaded();
    let earlier = owner.sum();
    for (number, version) in [(1, Some(2)), (1, Some(3)), (2, None), (30_000, Some(1))] {
        owner.set(number, version);
    }
    let mut changes = RecentChanges::new(SLICE, [leaf()], usize::MAX);
    owner.read_page(&mut changes);
    let keys = changes.since(leaf(), earlier).unwrap();
    assert!(keys.keys().eq(&[key(1), key(2), key(30_000)]));
    assert_eq!(changes.since(leaf(), earlier + 1), None);
    for (number, version) in [(1, None), (30_000, None)] {
        owner.set(number, version);
    }
    assert_eq!(keys.into_values().fold(owner.sum(), u64::wrapping_add), earlier);
}

#[test]
fn a_log_has_an_eighth_of_the_records_and_a_small_slice_has_none() {
    let mut owner = Owner::loaded();
    assert_eq!(owner.blocks(), 4 + 20_000 / 8 / 64);
    owner.forest.clear_key_log(SLICE);
    owner.commit();
    assert_eq!(owner.blocks(), 0);

    let mut small = Owner::default();
    small.forest.log_keys_from(Some(1000));
    (0..1000).for_each(|number| small.set(number, Some(1)));
    assert_eq!(small.blocks(), 0);
}

#[test]
fn reading_stops_at_the_limit_of_memory() {
    let (mut owner, mut changes) = (Owner::loaded(), RecentChanges::new(SLICE, [leaf()], 1000));
    assert!(owner.read_page(&mut changes) && !owner.read_page(&mut changes));
}

#[test]
fn a_small_leaf_that_the_log_does_not_explain_costs_one_page() {
    let (mut owner, mut changes) = (Owner::loaded(), RecentChanges::new(SLICE, [leaf() ^ 1], usize::MAX));
    assert!(owner.read_page(&mut changes) && !owner.read_page(&mut changes));
}
