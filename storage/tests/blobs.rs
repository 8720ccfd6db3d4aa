//! Large records in blob files.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::park_timeout;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::key::{BucketId, KeyHash, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::store::{Batch, Bulk, Durability, Family, SliceId, StoredKey, Table};
use cartwheel_storage::BLOB_BYTES_MIN;
use tempfile::TempDir;

use crate::bulk::{bytes_of, commit, entries, ingest, random_bytes, staged, until};
use crate::contract::{Shard, Subject};
use crate::rocks::Rocks;

const RECORDS: u64 = 200;
const LEN: usize = 2 * BLOB_BYTES_MIN;

fn slice(n: u8) -> SliceId {
    SliceId { partition: PartitionId(0), keyspace: Keyspace(n) }
}

fn key(n: u8, number: u64) -> StoredKey {
    StoredKey::new(slice(n), KeyHash(number), BucketId(0), b"key")
}

fn large() -> Option<Bytes> {
    Some(random_bytes(LEN).into())
}

fn write(store: &Rocks, changes: impl IntoIterator<Item = (StoredKey, Option<Bytes>)>) {
    let mut batch = Batch::new();
    for (key, value) in changes {
        match value {
            Some(value) => batch.put(Family::Objects, key.as_bytes().clone(), value),
            None => batch.delete(Family::Objects, key.as_bytes().clone()),
        }
    }
    Shard::attach(store, 0, 1).commit(batch, Durability::Synced);
}

/// A store whose blob file has the records of the slices 2 and 3.
fn filled(path: &Path) -> Rocks {
    write(&Rocks::at(path), (0..RECORDS).flat_map(|number| [2, 3].map(|n| (key(n, number), large()))));
    let store = Rocks::at(path);
    assert!(bytes_of(path, "blob") > 2 * RECORDS * LEN as u64 && bytes_of(path, "sst") < 100_000);
    store
}

fn blob_file(path: &Path) -> PathBuf {
    let files = fs::read_dir(path).unwrap().map(|file| file.unwrap().path());
    files
        .filter(|file| file.extension().is_some_and(|own| own == "blob"))
        .max_by_key(|file| file.metadata().unwrap().len())
        .unwrap()
}

fn wait_for_half_of_the_space(path: &Path) {
    until("the space returns", || bytes_of(path, "blob") + bytes_of(path, "sst") < RECORDS * LEN as u64 * 11 / 10);
}

#[test]
fn every_sequence_of_large_small_empty_and_removed_records_reads_as_its_last() {
    let values = [large(), large(), Some(Bytes::from_static(b"small")), Some(Bytes::new()), None];
    let value = |number: u64, step: u32| values[(number / 5_u64.pow(step) % 5) as usize].clone();
    let changes = |step| (0..625).map(move |number| (key(3, number), value(number, step)));
    let mut store = Rocks::new();
    write(&store, changes(0));
    store = store.killed();
    write(&store, changes(1));
    write(&store, changes(2).chain(changes(3)));
    let expected: Vec<_> = changes(3).filter_map(|(key, value)| Some((key.as_bytes().clone(), value?))).collect();
    for _ in 0..2 {
        assert!(entries(&store, Family::Objects) == expected);
        assert_eq!(entries(&store, Family::Blobs).len(), 3 * 125, "no blob stays without its stub");
        let shard = Shard::attach(&store, 0, 1);
        assert!(changes(3).all(|(key, value)| shard.read(Family::Objects, key.as_bytes()) == value));
        drop(shard);
        store = store.killed();
    }
}

#[test]
fn removed_large_records_return_their_space_also_after_a_restart() {
    let directory = TempDir::new().unwrap();
    let tombstone = |number: u64| number.is_multiple_of(2).then_some(Bytes::from_static(b"tombstone"));
    write(&filled(directory.path()), (0..RECORDS).map(|number| (key(2, number), tombstone(number))));
    let store = Rocks::at(directory.path());
    wait_for_half_of_the_space(directory.path());
    assert_eq!(entries(&store, Family::Objects).iter().filter(|(_, value)| value.len() == LEN).count() as u64, RECORDS);
}

#[test]
fn a_dropped_slice_of_large_records_returns_its_space() {
    let directory = TempDir::new().unwrap();
    let store = filled(directory.path());
    commit(&store, Bulk::Drop(slice(2)));
    wait_for_half_of_the_space(directory.path());
    assert!(entries(&store, Family::Objects).iter().all(|(key, value)| key[2] == 3 && value.len() == LEN));
}

#[test]
fn ingested_large_records_bypass_the_wal_and_return_their_space_when_removed() {
    let directory = TempDir::new().unwrap();
    let store = Rocks::at(directory.path());
    let record = |number: u64| if number.is_multiple_of(3) { "small".into() } else { large().unwrap() };
    let records: Vec<_> = (0..3 * RECORDS).map(|number| (key(3, number), record(number))).collect();
    ingest(&store, Table { records: records.clone(), file: None });
    assert!(bytes_of(directory.path(), "log") < 100_000);
    let read = entries(&store, Family::Objects);
    assert!(read.iter().map(|(_, value)| value).eq(records.iter().map(|(_, record)| record)));
    write(&store, (0..3 * RECORDS / 2).map(|number| (key(3, number), None)));
    wait_for_half_of_the_space(directory.path());
}

#[test]
fn tables_that_are_staged_together_have_separate_files_of_large_records() {
    let directory = TempDir::new().unwrap();
    let store = Rocks::at(directory.path());
    let records = |n| Vec::from_iter((0..RECORDS).map(|number| (key(n, number), large().unwrap())));
    let tables = [2, 3].map(|n| staged(&store, Table { records: records(n), file: None }));
    let expected: Vec<_> = tables.iter().flat_map(|table| &table.records).map(|(_, record)| record.clone()).collect();
    tables.into_iter().for_each(|table| commit(&store, Bulk::Ingest(Arc::new(table))));
    assert!(bytes_of(directory.path(), "log") < 100_000);
    assert!(entries(&store, Family::Objects).into_iter().map(|(_, value)| value).eq(expected));
}

#[test]
fn blob_gc_waits_for_the_repair_of_a_damaged_blob_and_fails_no_store() {
    let directory = TempDir::new().unwrap();
    write(&filled(directory.path()), (0..RECORDS).map(|number| (key(3, number), None)));
    let file = blob_file(directory.path());
    let mut bytes = fs::read(&file).unwrap();
    bytes[LEN / 2] ^= 1;
    fs::write(&file, &bytes).unwrap();
    let store = Rocks::at(directory.path());
    until("the garbage is known", || store.store().stats().blob_garbage_bytes > 0);
    // A pass is due at once, and would take milliseconds.
    park_timeout(Duration::from_secs(3));
    assert!(file.exists());
    until("the scrub is given the key", || store.store().take_damaged() == [key(2, 0).as_bytes().clone()]);
    write(&store, [(key(2, 0), large())]);
    wait_for_half_of_the_space(directory.path());
    assert!(entries(&store, Family::Objects).iter().all(|(_, value)| value.len() == LEN));
}

#[test]
fn a_damaged_or_missing_blob_file_reads_as_empty_records_and_fails_no_store() {
    let directory = TempDir::new().unwrap();
    let written = entries(&filled(directory.path()), Family::Objects);
    let file = blob_file(directory.path());
    let lost = || {
        let store = Rocks::at(directory.path());
        let read = entries(&store, Family::Objects);
        assert!(read.iter().zip(&written).all(|(read, written)| read == written || read.1.is_empty()));
        read.iter().filter(|(_, value)| value.is_empty()).count()
    };
    let mut bytes = fs::read(&file).unwrap();
    bytes[LEN / 2] ^= 1;
    fs::write(&file, &bytes).unwrap();
    assert_eq!(lost(), 1);
    fs::write(&file, &bytes[..bytes.len() / 2]).unwrap();
    assert!(lost() >= written.len() / 2);
    fs::remove_file(&file).unwrap();
    assert_eq!(lost(), written.len());
}
