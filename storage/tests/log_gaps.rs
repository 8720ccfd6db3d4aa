//! A log that lacks its end while the next one is whole: the kernel writes files back in any order.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use cartwheel::store::Durability;
use cartwheel_storage::{OpenError, RocksStore};
use tempfile::TempDir;

use crate::contract::{Shard, key};
use crate::damaged_log::left;
use crate::rocks::{Rocks, copy_files, options};

/// They fill more than two logs, and too few memtables for a flush.
const WRITES: u64 = 2300;
const VALUE_LEN: usize = 4000;

/// The writes before the gap.
const KEPT: u64 = 250;

#[test]
fn intact_wal_files_are_all_replayed() {
    let (directory, _) = written(Durability::Buffered);
    assert_eq!(open(&directory).unwrap(), WRITES);
}

/// A clock behind the gap would claim the records in it, and other owners would take them for deleted.
#[test]
fn no_write_after_a_wal_gap_is_replayed() {
    let directory = with_gap(Durability::Buffered);
    for _ in 0..2 {
        assert_eq!(open(&directory).unwrap(), KEPT);
    }
}

#[test]
fn a_gap_in_synced_writes_is_refused() {
    let opened = open(&with_gap(Durability::Synced));
    std::assert_matches!(opened, Err(OpenError::LostSynced { .. }));
}

#[test]
fn a_missing_log_between_others_is_refused() {
    let (directory, _) = written(Durability::Synced);
    fs::remove_file(&logs(directory.path())[1]).unwrap();
    let opened = open(&directory);
    std::assert_matches!(opened, Err(OpenError::LostSynced { .. }));
}

/// RocksDB passes over zeros in silence if the next block begins with a write.
#[test]
fn no_write_after_a_zeroed_wal_block_is_replayed() {
    const BLOCK_LEN: usize = 32 * 1024;
    let (own, copy) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let rocks = Rocks::at(own.path());
    let shard = Shard::attach(&rocks, 0, 0);
    let write = |number, len| {
        shard.wait_for_ticket(shard.put(&key(number), &vec![7; len], Durability::Buffered));
        fs::read(&logs(own.path())[0]).unwrap().len()
    };
    let (first, second) = (write(1, 10_000), write(2, 10_000));
    let overhead = second - first - 10_000;
    assert_eq!(write(3, BLOCK_LEN - second - overhead), BLOCK_LEN);
    write(4, 10_000);
    copy_files(own.path(), copy.path());
    let log = &logs(copy.path())[0];
    let mut bytes = fs::read(log).unwrap();
    bytes[second..BLOCK_LEN].fill(0);
    fs::write(log, bytes).unwrap();
    assert_eq!(open(&copy).unwrap(), 2);
}

/// The number of writes that the store has.
fn open(directory: &TempDir) -> Result<u64, OpenError> {
    RocksStore::open(options(directory.path())).map(|store| left(&store))
}

fn with_gap(durability: Durability) -> TempDir {
    let (directory, len) = written(durability);
    let first = File::options().write(true).open(&logs(directory.path())[0]);
    first.unwrap().set_len(len).unwrap();
    directory
}

/// The directory of a killed process, and the length of its first log after the writes that are kept.
fn written(durability: Durability) -> (TempDir, u64) {
    let (own, copy) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let rocks = Rocks::at(own.path());
    let shard = Shard::attach(&rocks, 0, 0);
    let write = |number| _ = shard.wait_for_ticket(shard.put(&key(number), &[7; VALUE_LEN], durability));
    (1..=KEPT).for_each(write);
    let len = fs::metadata(&logs(own.path())[0]).unwrap().len();
    (KEPT + 1..=WRITES).for_each(write);
    copy_files(own.path(), copy.path());
    assert_eq!(logs(copy.path()).len(), 3);
    (copy, len)
}

/// The logs, the oldest first.
fn logs(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|file| file.unwrap().path());
    let mut logs: Vec<_> = paths.filter(|path| path.extension().is_some_and(|end| end == "log")).collect();
    logs.sort();
    logs
}
