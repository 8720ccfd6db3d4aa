//! The compression of the last level.

use std::fs;
use std::path::Path;
use std::sync::mpsc::sync_channel;

use bytes::Bytes;
use cartwheel::store::{Batch, Durability, Family, StorePart};
use rand::RngExt;
use tempfile::TempDir;

use crate::contract::{Shard, Subject, key};
use crate::rocks::Rocks;

/// Random digits: LZ4 finds few repeats in them, and zstd needs half a byte for each.
fn digits() -> Bytes {
    (0..500).map(|_| rand::rng().random_range(b'0'..=b'9')).collect()
}

fn table_bytes(path: &Path) -> u64 {
    let tables = fs::read_dir(path).unwrap().flatten().filter(|file| file.path().extension() == Some("sst".as_ref()));
    tables.map(|file| file.metadata().unwrap().len()).sum()
}

/// Compacts the records of a closed store, and returns the size of its tables.
fn compacted(path: &Path) -> u64 {
    let (rocks, (sender, ended)) = (Rocks::at(path), sync_channel(1));
    rocks.store().compact(StorePart::Partitions(0..=u16::MAX), Box::new(move |outcome| sender.send(outcome).unwrap()));
    ended.recv().unwrap().unwrap();
    drop(rocks);
    table_bytes(path)
}

#[test]
fn a_compaction_uses_zstd_and_a_later_opening_reads_it() {
    let (directory, values) = (TempDir::new().unwrap(), Vec::from_iter((0..4000).map(|_| digits())));
    let mut batch = Batch::new();
    (0..).zip(&values).for_each(|(number, value)| batch.put(Family::Objects, key(number), value.clone()));
    Shard::attach(&Rocks::at(directory.path()), 0, 1).commit(batch, Durability::Synced);
    // LZ4 leaves over 1 600 000 bytes.
    assert!(compacted(directory.path()) < 1_200_000);
    let rocks = Rocks::at(directory.path());
    assert_eq!(Shard::attach(&rocks, 0, 1).read(Family::Objects, &key(3999)), values.last().cloned());
}
