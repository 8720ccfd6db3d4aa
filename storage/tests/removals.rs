//! The disk space of removed records.

use std::fs;
use std::path::Path;
use std::thread::park_timeout;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cartwheel::store::{Batch, Durability, Family};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;

use crate::contract::{Shard, is_failed, key};
use crate::rocks::Rocks;

const MARK: &str = "cartwheel.compacting";

const RECORDS: u64 = 8000;

/// A few times what the store takes to notice removals.
const PATIENCE: Duration = Duration::from_secs(120);

/// A file that RocksDB removes meanwhile counts as empty.
fn megabytes(path: &Path) -> u64 {
    let files = fs::read_dir(path).unwrap().flatten().filter(|file| file.file_name() != "cartwheel.ballast");
    files.filter_map(|file| Some(file.metadata().ok()?.len())).sum::<u64>() / 1_000_000
}

fn commit(path: &Path, batch: Batch) {
    Shard::attach(&Rocks::at(path), 0, 1).commit(batch, Durability::Synced);
}

/// Random bytes, which no table compresses.
fn value(number: u64) -> Bytes {
    let mut random = StdRng::seed_from_u64(number);
    (0..1000).map(|_| random.random::<u8>()).collect()
}

/// A closed store with a table of records, all of which but the first are removed.
fn emptied() -> TempDir {
    let directory = TempDir::new().unwrap();
    let (mut puts, mut removals) = (Batch::new(), Batch::new());
    (0..RECORDS).for_each(|number| puts.put(Family::Objects, key(number), value(number)));
    (1..RECORDS).for_each(|number| removals.delete(Family::Objects, key(number)));
    commit(directory.path(), puts);
    commit(directory.path(), removals);
    directory
}

#[test]
fn a_compaction_that_fails_on_a_corrupt_table_leaves_its_marker_file() {
    let directory = emptied();
    let files = fs::read_dir(directory.path()).unwrap().flatten();
    let table = files.max_by_key(|file| file.metadata().unwrap().len()).unwrap().path();
    let mut bytes = fs::read(&table).unwrap();
    bytes[4_000_000] ^= 1;
    fs::write(table, bytes).unwrap();

    let (store, began) = (Rocks::at(directory.path()), Instant::now());
    let shard = Shard::attach(&store, 0, 1);
    while !is_failed(&shard.wait_for_ticket(shard.put(b"key", b"value", Durability::Synced))) {
        assert!(began.elapsed() < PATIENCE, "nothing was compacted");
        park_timeout(Duration::from_millis(200));
    }
    drop(shard);
    drop(store);
    assert!(directory.path().join(MARK).exists());
}

#[test]
fn removed_records_leave_the_disk_without_another_write_also_after_a_restart() {
    let directory = emptied();
    let path = directory.path();
    let (store, began) = (Rocks::at(path), Instant::now());
    assert!(megabytes(path) >= 8);
    while megabytes(path) > 0 || path.join(MARK).exists() {
        assert!(began.elapsed() < PATIENCE, "{} MB are left", megabytes(path));
        park_timeout(Duration::from_millis(200));
    }
    let shard = Shard::attach(&store, 0, 1);
    assert_eq!(shard.read(Family::Objects, &key(0)), Some(value(0)));
    assert_eq!(shard.read(Family::Objects, &key(1)), None);
}
