use bytes::Bytes;

use super::super::LeafLoad;
use super::*;
use crate::key::{BucketId, KeyHash};
use crate::keyspace::Keyspace;
use crate::node::ShardId;
use crate::store::{BatchEntry, Range, RangeRead, StoreError, StoreOperation};
use crate::version::Digest;

const BITS: u8 = 2;

fn key(number: u8) -> StoredKey {
    let key = [number];
    let hash = KeyHash::of(BucketId(1), &key);
    let partition = hash.partition(BITS);
    StoredKey::new(SliceId { partition, keyspace: Keyspace(3) }, hash, BucketId(1), &key)
}

fn header(number: u8) -> RecordHeader {
    RecordHeader { digest: Digest([number; 16]), live_len: None }
}

/// The entries of a batch.
fn written(forest: &mut Forest) -> Vec<(Bytes, Bytes)> {
    let mut batch = Batch::new();
    forest.write(&mut batch);
    let entry = |entry: &BatchEntry| (entry.key.clone(), entry.value.clone().unwrap());
    batch.entries().iter().map(entry).collect()
}

fn sums(forest: &Forest) -> Vec<Option<Sum>> {
    let roots =
        (0..1 << BITS).map(PartitionId).map(|partition| TreeNode::root(SliceId { partition, keyspace: Keyspace(3) }));
    roots.filter(|root| forest.trees.get(&root.slice).is_some()).map(|root| forest.sum(root)).collect()
}

/// The trees that a shard loads from these entries.
fn loaded(mut entries: Vec<(Bytes, Bytes)>) -> Forest {
    entries.sort();
    let mut load = LeafLoad::new(BITS, ShardId(0), 1);
    loop {
        let range = load.range();
        let inside = entries.iter().filter(|(key, _)| range.from <= *key);
        let inside = inside.filter(|(key, _)| *key < range.until).cloned();
        // So few that there are several ranges.
        let range = Range { entries_max: 7, ..range.clone() };
        if let Some(forest) = load.loaded(range.read(inside.map(Ok))) {
            return forest;
        }
    }
}

#[test]
fn merkle_trees_are_restored_from_their_stored_leaves() {
    let mut forest = Forest::new(BITS);
    (0..200).for_each(|number| {
        forest.replace(&key(number), Replaced::Nothing, Some(header(number)));
    });
    let mut entries = written(&mut forest);
    assert!(entries.len() <= 200);
    assert!(written(&mut forest).is_empty(), "written once");
    let reloaded = loaded(entries.clone());
    assert_eq!(sums(&reloaded), sums(&forest));
    forest.replace(&key(7), Replaced::Record(header(7)), Some(header(8)));
    let changed = written(&mut forest);
    assert_eq!(changed.len(), 1);
    entries.retain(|(key, _)| *key != changed[0].0);
    entries.extend(changed);
    assert_eq!(sums(&loaded(entries)), sums(&forest));
}

#[test]
fn merkle_trees_of_equal_records_are_equal_whatever_the_write_history() {
    let (mut one, mut other) = (Forest::new(BITS), Forest::new(BITS));
    for number in 0..50 {
        one.replace(&key(number), Replaced::Nothing, Some(header(1)));
        other.replace(&key(number), Replaced::Nothing, Some(header(2)));
        other.replace(&key(number), Replaced::Record(header(2)), Some(header(1)));
    }
    assert_eq!(sums(&one), sums(&other));
    other.replace(&key(9), Replaced::Record(header(1)), Some(header(2)));
    assert_ne!(sums(&one), sums(&other));
}

#[test]
fn overwriting_an_unreadable_record_makes_its_merkle_sum_unknown() {
    let mut forest = Forest::new(BITS);
    forest.replace(&key(1), Replaced::Nothing, Some(header(1)));
    forest.replace(&key(1), Replaced::Unreadable, Some(header(2)));
    assert_eq!(sums(&forest), [None]);
    let mut reloaded = loaded(written(&mut forest));
    assert_eq!(sums(&reloaded), [None]);
    reloaded.replace(&key(1), Replaced::Record(header(2)), None);
    assert_eq!(sums(&reloaded), [None], "a later write does not know it either");
}

#[test]
fn a_shard_loads_its_own_merkle_trees_and_marks_unreadable_ones_unknown() {
    let mut forest = Forest::new(BITS);
    (0..50).for_each(|number| {
        forest.replace(&key(number), Replaced::Nothing, Some(header(number)));
    });
    let entries = written(&mut forest);
    let half = entries.iter().position(|(key, _)| key[1] == 2).unwrap();
    let mut load = LeafLoad::new(BITS, ShardId(1), 2);
    let entries = entries[..=half].to_vec();
    let whole = false;
    assert!(load.loaded(Ok(RangeRead { entries, whole })).is_none());
    let error = StoreError { operation: StoreOperation::Read, cause: "a bad block".to_owned() };
    let loaded = load.loaded(Err(error)).expect("there is no more to load");
    let root = |partition| {
        let partition = PartitionId(partition);
        TreeNode::root(SliceId { partition, keyspace: Keyspace(3) })
    };
    assert_eq!(loaded.sum(root(0)), Some(Sum::default()), "of another shard");
    assert_eq!(loaded.sum(root(1)), forest.sum(root(1)));
    assert_eq!([2, 3].map(|partition| loaded.sum(root(partition))), [None; 2]);
}

#[test]
fn a_merkle_leaf_is_deleted_with_its_last_record() {
    let (mut forest, mut batch) = (Forest::new(BITS), Batch::new());
    forest.replace(&key(7), Replaced::Nothing, Some(header(7)));
    let (leaf, _) = written(&mut forest).remove(0);
    forest.replace(&key(7), Replaced::Record(header(7)), None);
    forest.write(&mut batch);
    std::assert_matches!(batch.entries(), [BatchEntry { key, value: None, .. }] if *key == leaf);
}
