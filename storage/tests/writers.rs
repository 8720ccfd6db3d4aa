//! Several shards that write at the same time, through several writers.

use std::fs;
use std::thread;

use bytes::Bytes;
use cartwheel::store::{Batch, Durability, Family, ReplicaStore};
use cartwheel_storage::{BLOB_BYTES_MIN, RocksStore};
use tempfile::TempDir;

use crate::contract::{Shard, key};
use crate::rocks::{Rocks, copy_files, options};

const SHARDS: u16 = 8;
const BATCHES: u64 = 40;

/// The first large record comes while the other writers are busy.
fn value(shard: u16, number: u64) -> Bytes {
    vec![shard as u8; if (shard, number) == (0, BATCHES - 2) { BLOB_BYTES_MIN } else { 100 }].into()
}

#[test]
fn the_files_of_an_open_store_have_all_acknowledged_batches_of_all_writers() {
    for _ in 0..10 {
        let (directory, copy) = (TempDir::new().unwrap(), TempDir::new().unwrap());
        let rocks = Rocks::at(directory.path());
        let shards = Vec::from_iter((0..SHARDS).map(|shard| Shard::attach(&rocks, shard, 1)));
        thread::scope(|threads| {
            for (id, shard) in (0..).zip(shards) {
                threads.spawn(move || {
                    for number in 0..BATCHES {
                        let mut batch = Batch::new();
                        for family in [Family::Objects, Family::Trees] {
                            batch.put(family, key(u64::from(id) * BATCHES + number), value(id, number));
                        }
                        shard.commit(batch, if number % 4 == 3 { Durability::Synced } else { Durability::Buffered });
                    }
                });
            }
        });
        copy_files(directory.path(), copy.path());
        assert!(fs::metadata(copy.path().join("cartwheel.synced")).unwrap().len() > 0);

        // The opening refuses a mark beyond the log, and families with different commit numbers.
        let store = RocksStore::open(options(copy.path())).unwrap();
        let written = (0..SHARDS).flat_map(|id| (0..BATCHES).map(move |number| (id, number)));
        let written =
            Vec::from_iter(written.map(|(id, number)| (key(u64::from(id) * BATCHES + number), value(id, number))));
        for family in [Family::Objects, Family::Trees] {
            assert!(store.scan(family, b"", b"\xff", usize::MAX).unwrap() == written, "{family:?}");
        }
    }
}
