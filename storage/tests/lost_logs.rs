//! A directory without its logs, whose families were flushed at different times.

use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cartwheel::anti_entropy::gc::ClockKey;
use cartwheel::anti_entropy::merkle::{Forest, Replaced};
use cartwheel::anti_entropy::transfer::StoreState;
use cartwheel::key::{BucketId, KeyHash};
use cartwheel::keyspace::Keyspace;
use cartwheel::store::{Batch, Durability, Family, ReplicaStore, SliceId, StoredKey};
use cartwheel::version::Record;
use cartwheel_storage::{OpenError, RocksStore};
use tempfile::TempDir;

use crate::contract::Shard;
use crate::rocks::{Rocks, options};

const PARTITION_BITS: u8 = 8;

/// Values that fill a memtable.
const FILLERS: [(Family, usize); 2] = [(Family::Trees, 9 << 20), (Family::Meta, 2 << 20)];

#[test]
fn a_store_without_its_wal_is_refused_and_opens_once_the_wal_is_back() {
    let directory = with_a_record_only_in_the_log();
    let logs = files(directory.path(), "log");
    let moved = |log: &Path| log.with_extension("moved");
    logs.iter().for_each(|log| fs::rename(log, moved(log)).unwrap());
    let refused = RocksStore::open(options(directory.path())).err();
    std::assert_matches!(refused, Some(OpenError::LogsMissing { .. }));
    logs.iter().for_each(|log| fs::rename(moved(log), log).unwrap());
    let store = RocksStore::open(options(directory.path())).unwrap();
    assert_eq!(all(&store, Family::Objects).len(), 2);
}

/// A power cut may leave an older synced mark, or none.
#[test]
fn emptied_logs_are_noticed_without_the_synced_mark() {
    let directory = with_a_record_only_in_the_log();
    let logs = files(directory.path(), "log").into_iter();
    for file in logs.chain([directory.path().join("cartwheel.synced")]) {
        fs::write(file, []).unwrap();
    }
    for _ in 0..2 {
        let refused = RocksStore::open(options(directory.path())).err();
        let is_noticed = matches!(refused, Some(OpenError::FamiliesDiffer { .. }));
        assert!(is_noticed, "{refused:?}");
    }
    let mut accepting = options(directory.path());
    accepting.accept_lost_writes = true;
    drop(RocksStore::open(accepting).unwrap());
    let store = RocksStore::open(options(directory.path())).unwrap();
    let (from, until) = ClockKey::RANGE;
    assert_eq!(store.scan(Family::Meta, from, until, 1).unwrap(), []);
}

/// A leaf would hide the lost record from the rebuild, and a clock would make other owners remove it.
#[test]
fn merkle_leaves_and_slice_clocks_do_not_cover_records_lost_with_the_wal() {
    let directory = with_a_record_only_in_the_log();
    for log in files(directory.path(), "log") {
        fs::remove_file(log).unwrap();
    }
    let mut accepting = options(directory.path());
    accepting.accept_lost_writes = true;
    drop(RocksStore::open(accepting).unwrap());

    let store = RocksStore::open(options(directory.path())).unwrap();
    let kept = write_of(b"flushed");
    for family in [Family::Objects, Family::Trees] {
        let kept = kept.entries().iter().filter(|entry| entry.family == family);
        let kept = kept.map(|entry| (entry.key.clone(), entry.value.clone().unwrap()));
        assert!(all(&store, family).into_iter().eq(kept), "{family:?}");
    }
    let (from, until) = ClockKey::RANGE;
    assert_eq!(store.scan(Family::Meta, from, until, 1).unwrap(), []);
    let mark = store.scan(Family::Meta, StoreState::KEY, b"\xff", 1).unwrap();
    assert!(StoreState::parse(&mark[0].1).unwrap().has_lost);
}

/// Tables have the leaves and clocks of two records, and one of the records.
fn with_a_record_only_in_the_log() -> TempDir {
    let directory = TempDir::new().unwrap();
    let commit = |rocks: &Rocks, batch| Shard::attach(rocks, 0, 0).commit(batch, Durability::Synced);
    commit(&Rocks::at(directory.path()), write_of(b"flushed"));
    let rocks = Rocks::at(directory.path());
    commit(&rocks, write_of(b"logged"));
    // Behind three full memtables a write waits for a flush. The log stays too short to cause that of the records.
    (0..5).for_each(|_| commit(&rocks, filler()));
    directory
}

/// A record with its leaf and a clock.
fn write_of(name: &[u8]) -> Batch {
    let (bucket, record) = (BucketId(0), Record::new());
    let hash = KeyHash::of(bucket, name);
    let partition = hash.partition(PARTITION_BITS);
    let key = StoredKey::new(SliceId { partition, keyspace: Keyspace(3) }, hash, bucket, name);
    let (mut batch, mut forest) = (Batch::new(), Forest::new(PARTITION_BITS));
    batch.put(Family::Objects, key.as_bytes().clone(), record.encode());
    let clock = ClockKey::Slice(key.slice()).to_bytes();
    batch.put(Family::Meta, clock, Bytes::from_static(b"clock"));
    forest.replace(&key, Replaced::Nothing, cartwheel::version::RecordHeader::of(&record.encode()));
    forest.write(&mut batch);
    batch
}

fn filler() -> Batch {
    let mut batch = Batch::new();
    for (family, len) in FILLERS {
        batch.put(family, Bytes::from_static(b"filler"), vec![7; len].into());
    }
    batch
}

fn all(store: &RocksStore, family: Family) -> Vec<(Bytes, Bytes)> {
    store.scan(family, b"", &[u8::MAX; 4], usize::MAX).unwrap()
}

fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|file| file.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|end| end == extension)).collect()
}
