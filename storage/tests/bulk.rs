//! Ingested tables and dropped slices.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::thread::park_timeout;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cartwheel::anti_entropy::merkle::Sum;
use cartwheel::anti_entropy::transfer::StoreState;
use cartwheel::background::Compaction;
use cartwheel::key::{BucketId, KeyHash, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::store::{Batch, Bulk, Durability, Family, SliceId, StoredKey, Table};
use cartwheel::version::Record;
use cartwheel_storage::STAGED_BYTES_MIN;
use tempfile::TempDir;

use crate::contract::{Shard, Subject};
use crate::rocks::Rocks;

const PATIENCE: Duration = Duration::from_secs(120);
const RECORDS: u64 = 4000;
const TABLES_BESIDE_WRITES: u8 = 20;

fn slice(n: u8) -> SliceId {
    SliceId { partition: PartitionId(0), keyspace: Keyspace(n) }
}

fn table(n: u8) -> Table {
    table_of(n, RECORDS)
}

/// The kernel's generator is optimised, whereas `rand` would be compiled without optimisation into this program.
pub fn random_bytes(len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    File::open("/dev/urandom").unwrap().read_exact(&mut bytes).unwrap();
    bytes
}

/// Long random keys make the table large.
pub fn table_of(n: u8, records: u64) -> Table {
    let key = |number| StoredKey::new(slice(n), KeyHash(number * 2), BucketId(0), &random_bytes(500));
    Table { records: (0..records).map(|number| (key(number), Record::new().encode())).collect(), file: None }
}

pub fn commit(store: &Rocks, bulk: Bulk) {
    let mut batch = Batch::new();
    batch.bulk = Some(bulk);
    Shard::attach(store, 0, 1).commit(batch, Durability::Synced);
}

pub fn staged(store: &Rocks, table: Table) -> Table {
    let (sender, staged) = sync_channel(1);
    store.store().stage(table, Box::new(move |table| sender.send(table).unwrap()));
    staged.recv().unwrap()
}

pub fn ingest(store: &Rocks, table: Table) {
    commit(store, Bulk::Ingest(Arc::new(staged(store, table))));
}

/// Writes a record within the bounds of `table(n)`.
fn write_between(store: &Rocks, n: u8) {
    let between = StoredKey::new(slice(n), KeyHash(101), BucketId(0), b"local");
    let mut batch = Batch::new();
    batch.put(Family::Objects, between.as_bytes().clone(), Record::new().encode());
    Shard::attach(store, 0, 1).commit(batch, Durability::Synced);
}

pub fn until(what: &str, holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < PATIENCE, "never: {what}");
        park_timeout(Duration::from_millis(10));
    }
}

pub fn entries(store: &Rocks, family: Family) -> Vec<(Bytes, Bytes)> {
    store.store().scan(family, b"", b"\xfe", usize::MAX).unwrap()
}

pub fn bytes_of(path: &Path, extension: &str) -> u64 {
    sizes_of(path, extension).sum()
}

fn sizes_of(path: &Path, extension: &str) -> impl Iterator<Item = u64> {
    let files = fs::read_dir(path).unwrap().flatten();
    files
        .filter(move |file| file.path().extension().is_some_and(|own| own == extension))
        .filter_map(|file| Some(file.metadata().ok()?.len()))
}

#[test]
fn an_ingested_table_bypasses_the_wal_and_survives_a_kill() {
    let directory = TempDir::new().unwrap();
    let store = Rocks::at(directory.path());
    write_between(&store, 3);
    // The staging waits only briefly for the flush, which may take longer on a busy machine.
    let table = staged(&store, table(3));
    until("the record is flushed", || store.store().stats().level_files[0] > 0);
    commit(&store, Bulk::Ingest(Arc::new(table)));
    assert!(bytes_of(directory.path(), "log") < 100_000);
    assert_eq!(entries(&store.killed(), Family::Objects).len() as u64, RECORDS + 1);
}

#[test]
fn a_crash_during_ingestion_recounts_the_merkle_leaves_of_the_partition() {
    let directory = TempDir::new().unwrap();
    ingest(&Rocks::at(directory.path()), table(3));
    assert_eq!(entries(&Rocks::at(directory.path()), Family::Trees), []);
    let marker = directory.path().join("cartwheel.ingesting-0-7");
    File::create(&marker).unwrap();
    let leaves = entries(&Rocks::at(directory.path()), Family::Trees);
    let counts = leaves.iter().map(|(_, sum)| u64::from(Sum::from_bytes(sum).unwrap().records));
    assert_eq!(counts.sum::<u64>(), RECORDS);
    assert!(!marker.exists());
}

#[test]
fn a_crash_during_ingestion_has_the_local_indexes_stored_again() {
    let directory = TempDir::new().unwrap();
    let (mut state, mut batch) = (StoreState::default(), Batch::new());
    state.compaction = Some(Compaction::at_activation(false));
    batch.put(Family::Meta, Bytes::from_static(StoreState::KEY), state.to_bytes());
    let store = Rocks::at(directory.path());
    Shard::attach(&store, 0, 1).commit(batch, Durability::Synced);
    drop(store);
    let saved = || {
        let all = entries(&Rocks::at(directory.path()), Family::Meta);
        let (_, state) = all.iter().find(|(key, _)| key == StoreState::KEY).unwrap();
        StoreState::parse(state).unwrap().compaction
    };
    assert_eq!(saved(), state.compaction);
    File::create(directory.path().join("cartwheel.ingesting-0-7")).unwrap();
    assert_eq!(saved(), Some(Compaction::at_activation(true)));
}

#[test]
fn the_space_of_a_dropped_slice_returns_also_after_a_restart() {
    let directory = TempDir::new().unwrap();
    let store = Rocks::at(directory.path());
    (2..=3).for_each(|n| ingest(&store, table(n)));
    let before = bytes_of(directory.path(), "sst");
    commit(&store, Bulk::Drop(slice(2)));
    drop(store);
    let store = Rocks::at(directory.path());
    until("the space returns", || bytes_of(directory.path(), "sst") <= before * 6 / 10);
    let left = entries(&store, Family::Objects);
    assert!(left.len() as u64 == RECORDS && left.iter().all(|(key, _)| key[2] == 3));
}

#[test]
fn tables_ingested_between_writes_are_compacted_together_after_the_last_one() {
    let directory = TempDir::new().unwrap();
    let store = Rocks::at(directory.path());
    for n in 0..TABLES_BESIDE_WRITES {
        write_between(&store, n);
        ingest(&store, table(n));
    }
    let level_0 = || store.store().stats().level_files[0];
    assert!(level_0() >= TABLES_BESIDE_WRITES.into(), "{}", level_0());
    until("level 0 is compacted", || {
        let has_backlog = store.store().has_compaction_backlog();
        assert!(!has_backlog, "a transfer would pause");
        level_0() < 8
    });
    let largest = sizes_of(directory.path(), "sst").max().unwrap();
    assert!((4_000_000..10_000_000).contains(&largest), "{largest}");
}

#[test]
fn small_tables_are_flushed_long_before_the_memtable_is_full() {
    let directory = TempDir::new().unwrap();
    let store = Rocks::at(directory.path());
    for n in 0..10 {
        let small = table_of(n, 500);
        assert!(small.bytes() < STAGED_BYTES_MIN);
        ingest(&store, small);
    }
    until("the tables are flushed", || bytes_of(directory.path(), "sst") > 1_000_000);
    assert_eq!(entries(&store, Family::Objects).len(), 5000);
}

#[test]
fn a_close_during_the_compaction_of_a_dropped_slice_leaves_the_slice_to_compact() {
    let directory = TempDir::new().unwrap();
    let (path, store) = (directory.path(), Rocks::at(directory.path()));
    (2..=20).for_each(|n| ingest(&store, table(n)));
    let (before, began) = (bytes_of(path, "sst"), Instant::now());
    for n in [2, 20] {
        commit(&store, Bulk::Drop(slice(n)));
    }
    let is_noted = || path.join("cartwheel.dropped-0-20").exists();
    while is_noted() && !path.join("cartwheel.compacting").exists() {
        assert!(began.elapsed() < PATIENCE);
        park_timeout(Duration::from_millis(1));
    }
    drop(store);
    assert!(is_noted() || bytes_of(path, "sst") < before);
    assert!(!path.join("cartwheel.compacting").exists());
}

#[test]
fn the_compaction_throttle_is_installed_and_starts_no_periodic_compactions() {
    let directory = TempDir::new().unwrap();
    drop(Rocks::at(directory.path()));
    let files = fs::read_dir(directory.path()).unwrap().flatten();
    let mut files = files.filter(|file| file.file_name().to_string_lossy().starts_with("OPTIONS-"));
    let options = fs::read_to_string(files.next().unwrap().path()).unwrap();
    let mut families = options.split("[CFOptions");
    let throttled = families.find(|own| own.contains("cartwheel.throttle"));
    assert!(throttled.unwrap().contains("periodic_compaction_seconds=0\n"));
}
