//! Range reads of partitioned buckets, whose partition keys are in the Bloom filters.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use cartwheel::key::{BucketId, KeyHash, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::store::{Batch, Bulk, Durability, Family, Range, SliceId, StoredKey, Table};
use cartwheel::version::Record;
use rocksdb::{DB, Options};
use tempfile::TempDir;

use crate::bulk::{commit, ingest, random_bytes};
use crate::contract::Shard;
use crate::rocks::Rocks;

const BUCKET: BucketId = BucketId(0xC000_0001);
const PARTITION_KEYS: u64 = 12;

type Records = BTreeMap<Bytes, Bytes>;

fn slice(partition_key: u64) -> SliceId {
    SliceId { partition: PartitionId(partition_key as u16 / 4), keyspace: Keyspace(3) }
}

fn key(partition_key: u64, sort_key: &[u8]) -> StoredKey {
    StoredKey::new(slice(partition_key), KeyHash(partition_key), BUCKET, sort_key)
}

/// Each round writes to other partition keys, and deletes a record of an earlier round.
fn write_round(store: &Rocks, round: u8, expected: &mut Records) {
    let mut batch = Batch::new();
    for partition_key in (0..PARTITION_KEYS).filter(|number| number % (u64::from(round) + 2) == 1) {
        let deleted = key(partition_key, &[round / 2]).as_bytes().clone();
        expected.remove(&deleted);
        batch.delete(Family::Objects, deleted);
        for sort_key in [round, 0x80 + round, 0x40] {
            let written = key(partition_key, &[sort_key]).as_bytes().clone();
            expected.insert(written.clone(), vec![round].into());
            batch.put(Family::Objects, written, vec![round].into());
        }
    }
    Shard::attach(store, 0, 1).commit(batch, Durability::Synced);
}

/// Reads each partition key, a part of each, and from each to the end of the store, in both directions.
fn check(store: &Rocks, expected: &Records) {
    let shard = Shard::attach(store, 0, 1);
    for first in 0..PARTITION_KEYS {
        for (from, until) in [
            (key(first, &[]), key(first, &[0xff; 600])),
            (key(first, &[2]), key(first, &[0x82])),
            (key(first, &[]), key(PARTITION_KEYS, &[])),
        ] {
            let range = Range::of_records(from.as_bytes().clone(), until.as_bytes().clone(), usize::MAX, usize::MAX);
            let wanted = expected.range(range.from.clone()..range.until.clone());
            let mut wanted = Vec::from_iter(wanted.map(|(key, record)| (key.clone(), record.clone())));
            assert!(shard.load_range(range.clone()).entries == wanted, "{range:?}");
            wanted.reverse();
            assert!(
                shard.load_range(Range { is_reversed: true, ..range.clone() }).entries == wanted,
                "back: {range:?}"
            );
        }
    }
}

/// Writes a table without the partition keys in its filter, as version 1.0 does.
fn write_unfiltered(path: &Path, expected: &mut Records) {
    let families = DB::list_cf(&Options::default(), path).unwrap();
    let mut options = Options::default();
    let mut format = rocksdb::BlockBasedOptions::default();
    format.set_bloom_filter(14.0, false);
    options.set_block_based_table_factory(&format);
    options.set_disable_auto_compactions(true);
    let database =
        DB::open_cf_with_opts(&Options::default(), path, families.iter().map(|name| (name, options.clone())));
    let database = database.unwrap();
    let objects = database.cf_handle(&Family::Objects.name()).unwrap();
    for (key, record) in &*expected {
        assert_eq!(database.get_cf(objects, key).unwrap().as_deref(), Some(&record[..]));
    }
    let written = key(2, &[9]).as_bytes().clone();
    database.put_cf(objects, &written, b"unfiltered").unwrap();
    database.flush_cf(objects).unwrap();
    expected.insert(written, "unfiltered".into());
}

#[test]
fn a_range_has_the_records_of_all_memtables_and_tables_whichever_partition_keys_these_hold() {
    let directory = TempDir::new().unwrap();
    let mut expected = Records::new();
    let mut records = Vec::new();
    for partition_key in [4, 6] {
        records.extend((0..2000).map(|_| (key(partition_key, &random_bytes(500)), Record::new().encode())));
    }
    records.sort();
    expected.extend(records.iter().map(|(key, record)| (key.as_bytes().clone(), record.clone())));
    ingest(&Rocks::at(directory.path()), Table { records, file: None });
    // Each opening flushes the last round into a table of its own.
    for round in 0..6 {
        let store = Rocks::at(directory.path());
        write_round(&store, round, &mut expected);
        if round == 3 {
            commit(&store, Bulk::Drop(slice(9)));
            expected.retain(|key, _| StoredKey::parse(key.clone()).unwrap().slice() != slice(9));
        }
        check(&store, &expected);
    }
    drop(Rocks::at(directory.path()));
    write_unfiltered(directory.path(), &mut expected);
    check(&Rocks::at(directory.path()), &expected);
}
