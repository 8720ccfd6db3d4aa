//! The migration of a store from before the oldest cluster version that this build speaks (COMPATIBILITY.md).
//!
//! 1. The store state schedules the sweep of the job `compaction`, which indexes old tombstones and local indexes. The
//!    releases 1.0 and 1.1 can't decode that state, so from here on they refuse the store.
//! 2. The layout and the vote get the oldest spoken version, and leave the first form of format 9.
//! 3. The records leave that first form, and each partition is marked for a recount of its Merkle leaves and sizes.
//! 4. The directory gets the mark of the version.
//!
//! Each write is atomic, and a finished step changes nothing when it runs again. After a crash the steps begin again
//! at the first, and step 3 goes on from its cursor.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel::anti_entropy::transfer::StoreState;
use cartwheel::background::Compaction;
use cartwheel::cluster::{VOTE_KEY, migrate_layouts};
use cartwheel::fixed_settings::FixedSettings;
use cartwheel::message::DecodeError;
use cartwheel::message::hello::CLUSTER_VERSIONS;
use cartwheel::ring::layout::LayoutState;
use cartwheel::store::{Batch, Family, StoreError, StoreOperation, successor};
use cartwheel::version::Record;

use super::{directory, loss};
use crate::commit::journal::Journal;
use crate::engine::Engine;

/// The key, in the family of node metadata, of the first record that step 3 has not read.
const CURSOR_KEY: &[u8] = b"migration";

/// The end of the keys of records.
const RECORDS_END: [u8; 3] = [u8::MAX; 3];

/// The bytes of records in one write of step 3.
const BATCH_BYTES: usize = 4 << 20;

/// Migrates the store, unless its directory has the mark of a spoken version.
pub(crate) fn run(engine: &Arc<Engine>) -> Result<(), StoreError> {
    if !directory::needs_migration(engine.path()) {
        return correct_mark(engine);
    }
    let version = CLUSTER_VERSIONS.min;
    tracing::info!(version, "migrating the store to a newer cluster version");
    schedule_sweep(engine)?;
    convert_layouts(engine)?;
    while convert_records(engine, BATCH_BYTES)? == Progress::Unfinished {}
    engine.sync()?;
    directory::mark_version(engine.path(), version).map_err(loss::unmarked)?;
    tracing::info!(version, "the store is migrated");
    Ok(())
}

/// Release 1.2 may have stored an older version in a directory that this release has created. The node then refuses to
/// start, and its next start asks its peers, and migrates.
fn correct_mark(engine: &Engine) -> Result<(), StoreError> {
    // A start reports a layout that can't be read.
    let stored = engine.get(Family::Meta, LayoutState::KEY).ok().flatten();
    match stored.and_then(|stored| LayoutState::parse(&stored).ok()).map(|layout| layout.epoch.metadata.version) {
        Some(version) if version < CLUSTER_VERSIONS.min => {
            directory::mark_version(engine.path(), version).map_err(loss::unmarked)?;
            let mark = format!("{}{}", directory::VERSION_MARK, CLUSTER_VERSIONS.min);
            std::fs::remove_file(engine.path().join(mark)).map_err(loss::unmarked)
        }
        _ => Ok(()),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Unfinished,
    Finished,
}

fn schedule_sweep(engine: &Arc<Engine>) -> Result<(), StoreError> {
    convert_entry(engine, StoreState::KEY, |stored| {
        let mut state = StoreState::parse(stored)?;
        state.compaction = Some(Compaction::at_activation(true));
        Ok(state.to_bytes())
    })
}

fn convert_layouts(engine: &Arc<Engine>) -> Result<(), StoreError> {
    convert_entry(engine, LayoutState::KEY, |stored| migrate_layouts(stored))?;
    convert_entry(engine, VOTE_KEY, |stored| migrate_layouts(stored))
}

fn convert_entry(
    engine: &Arc<Engine>,
    key: &'static [u8],
    convert: impl Fn(&Bytes) -> Result<Bytes, DecodeError>,
) -> Result<(), StoreError> {
    let mut batch = Batch::new();
    if let Some(stored) = engine.get(Family::Meta, key)? {
        batch.put(Family::Meta, Bytes::from_static(key), convert(&stored).map_err(|error| damaged(key, &error))?);
    }
    engine.write([&batch].into_iter())
}

/// Converts the records from the cursor on, up to the one that reaches `bytes_max`.
fn convert_records(engine: &Arc<Engine>, bytes_max: usize) -> Result<Progress, StoreError> {
    let from = match engine.get(Family::Meta, CURSOR_KEY)? {
        Some(cursor) => cursor,
        None if has_first_form(engine)? => Bytes::new(),
        None => return Ok(Progress::Finished),
    };
    let (mut batch, mut bytes, cursor_key) = (Batch::new(), 0, Bytes::from_static(CURSOR_KEY));
    let last = find_in_records(engine, from, |key, record| {
        bytes += record.len();
        if let Some(converted) = Record::of_first_form(&record) {
            batch.put(Family::Objects, key.clone(), converted);
        }
        (bytes >= bytes_max).then_some(key)
    })?;
    if let Some(last) = last {
        batch.put(Family::Meta, cursor_key, successor(&last));
        engine.write([&batch].into_iter())?;
        return Ok(Progress::Unfinished);
    }
    // The marks are durable before the cursor goes. The first form has no sizes of buckets.
    loss::mark_for_recount(engine, partitions(engine)?)?;
    batch.delete(Family::Meta, cursor_key);
    engine.write([&batch].into_iter())?;
    Ok(Progress::Finished)
}

/// Without a cursor, all records have the form of the first one that decodes.
fn has_first_form(engine: &Engine) -> Result<bool, StoreError> {
    let found = find_in_records(engine, Bytes::new(), |_, record| {
        let has_first_form = Record::of_first_form(&record).is_some();
        (has_first_form || Record::decode(&record).is_ok()).then_some(has_first_form)
    })?;
    Ok(found == Some(true))
}

/// Passes the records from a key on to `visit`, until it returns a value. Behind a damaged block it goes on with the next
/// partition: a failure would leave a store that no release opens, whereas a repair can replace one partition.
fn find_in_records<T>(
    engine: &Engine,
    mut from: Bytes,
    mut visit: impl FnMut(Bytes, Bytes) -> Option<T>,
) -> Result<Option<T>, StoreError> {
    let partition_of = |key: &[u8]| key.first_chunk().map_or(0, |first| u16::from_be_bytes(*first));
    loop {
        let (mut partition, mut damage) = (partition_of(&from), None);
        for entry in engine.entries(Family::Objects, &from, &RECORDS_END)? {
            match entry {
                Ok((key, record)) => {
                    partition = partition_of(&key);
                    if let found @ Some(_) = visit(key, record) {
                        return Ok(found);
                    }
                }
                Err(error) if error.is_damage() => {
                    damage = Some(error);
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        let Some(error) = damage else {
            return Ok(None);
        };
        tracing::warn!(%error, partition, "the migration skips the rest of a damaged partition");
        match partition.checked_add(1).filter(|next| partitions(engine).is_ok_and(|count| u32::from(*next) < count)) {
            Some(next) => from = Bytes::copy_from_slice(&next.to_be_bytes()),
            None => return Ok(None),
        }
    }
}

fn partitions(engine: &Engine) -> Result<u32, StoreError> {
    let stored = engine.get(Family::Meta, FixedSettings::KEY)?.unwrap_or_default();
    Ok(FixedSettings::decode(&stored).map_err(|error| damaged(FixedSettings::KEY, &error))?.partitions)
}

fn damaged(key: &[u8], error: &DecodeError) -> StoreError {
    let cause = format!("its entry `{}` does not decode: {}", key.escape_ascii(), error.cause);
    StoreError { operation: StoreOperation::Verify, cause }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use cartwheel::key::{BucketId, KeyHash};
    use cartwheel::keyspace::Keyspace;
    use cartwheel::node::NodeId;
    use cartwheel::ring::layout::{Epoch, LayoutMember, Phase};
    use cartwheel::store::{SliceId, StoredKey};
    use cartwheel::version::{ConflictRule, Dot, Extras, Origin, RequestId, SecretDigest, Stamp, Value, Version};
    use tempfile::TempDir;

    use super::*;
    use crate::compaction::cpu_yield::tests::open;
    use crate::ingestion::{MARKER, named};
    use crate::tuning::BLOB_BYTES_MIN;

    /// Small and large records, in the order of their keys.
    fn records() -> Vec<(Bytes, Bytes)> {
        let mut records = Vec::new();
        for number in 1..=6_u8 {
            let hash = KeyHash::of(BucketId(0), &[number]);
            let slice = SliceId { partition: hash.partition(2), keyspace: Keyspace(3) };
            let bytes = vec![number; if number % 2 == 0 { BLOB_BYTES_MIN } else { 1 }].into();
            let version = Version {
                aliases: Vec::new(),
                extras: Extras::default(),
                repeated: false,
                dot: Dot { origin: Origin(1), counter: number.into() },
                request: RequestId::new(number.into()),
                stamp: Stamp(1),
                value: Value::Live { bytes, attributes: None },
            };
            let mut record = Record::new();
            record.write(version, ConflictRule::Siblings);
            records.push((StoredKey::new(slice, hash, BucketId(0), &[number]).as_bytes().clone(), record.encode()));
        }
        records.sort();
        records
    }

    /// Cuts the length of the values out of the header.
    fn first_form(record: &[u8]) -> Bytes {
        let covered = [&record[5..21], &record[25..]].concat();
        [&record[..1], &crc32c::crc32c(&covered).to_be_bytes(), &covered].concat().into()
    }

    fn corrupt(record: &[u8]) -> Bytes {
        let mut flipped = record.to_vec();
        *flipped.last_mut().unwrap() ^= 1;
        flipped.into()
    }

    fn settings() -> Bytes {
        let secret = SecretDigest([0; 16]);
        FixedSettings { partitions: 4, members: Vec::new(), secret, second_secret: None, founding_version: None }
            .encode()
    }

    #[test]
    fn a_damaged_block_costs_only_its_partition() {
        let (directory, mut batch) = (TempDir::new().unwrap(), Batch::new());
        batch.put(Family::Meta, Bytes::from_static(FixedSettings::KEY), settings());
        let record = records().into_iter().map(|(_, record)| record).min_by_key(Bytes::len).unwrap();
        let key = |number: u16| Bytes::from([number / 1000, number].map(u16::to_be_bytes).concat());
        (0..4000).for_each(|number| batch.put(Family::Objects, key(number), first_form(&record)));
        let engine = Arc::new(open(&directory));
        engine.write([&batch].into_iter()).unwrap();
        engine.db.flush_cf(engine.handle(Family::Objects, StoreOperation::Write).unwrap()).unwrap();
        let table = directory.path().join(&engine.db.live_files().unwrap()[0].name[1..]);
        std::fs::File::options().write(true).open(table).unwrap().write_all_at(b"damage", 20).unwrap();

        while convert_records(&engine, BATCH_BYTES).unwrap() == Progress::Unfinished {}
        assert!(engine.get(Family::Objects, &key(0)).unwrap_err().is_damage());
        assert!((1000..4000).all(|number| engine.get(Family::Objects, &key(number)).unwrap().unwrap() == record));
    }

    #[test]
    fn a_layout_of_version_2_takes_the_mark_of_version_3_back() {
        let (directory, mut batch) = (TempDir::new().unwrap(), Batch::new());
        let mut epoch =
            Epoch::first(vec![LayoutMember { node: NodeId(1), client: String::new(), bridge: String::new() }], 2);
        epoch.metadata.version = 2;
        let layout = LayoutState { epoch, phase: Phase::Stable, former: None };
        batch.put(Family::Meta, Bytes::from_static(LayoutState::KEY), layout.to_bytes());
        let engine = Arc::new(open(&directory));
        engine.write([&batch].into_iter()).unwrap();
        for mark in [2, 3, 3] {
            run(&engine).unwrap();
            assert_eq!(directory::marked_version(directory.path()), Some(mark));
        }
    }

    #[test]
    fn a_migration_that_is_interrupted_after_any_write_converts_each_intact_record_once() {
        for writes in 0..=7 {
            let (directory, mut records) = (TempDir::new().unwrap(), records());
            let engine = Arc::new(open(&directory));
            let mut batch = Batch::new();
            batch.put(Family::Meta, Bytes::from_static(FixedSettings::KEY), settings());
            for (key, record) in &records {
                batch.put(Family::Objects, key.clone(), first_form(record));
            }
            records[0].1 = corrupt(&first_form(&records[0].1));
            batch.put(Family::Objects, records[0].0.clone(), records[0].1.clone());
            engine.write([&batch].into_iter()).unwrap();
            for (mark, _) in named(directory.path(), directory::VERSION_MARK).unwrap() {
                std::fs::remove_file(mark).unwrap();
            }
            for _ in 0..writes {
                convert_records(&engine, 1).unwrap();
            }
            engine.sync().unwrap();
            drop(engine);

            let engine = Arc::new(open(&directory));
            run(&engine).unwrap();
            assert!(engine.scan(Family::Objects, &[], &RECORDS_END, 9).unwrap() == records, "after {writes} writes");
            assert_eq!(named(directory.path(), MARKER).unwrap().len(), 4);
            assert!(!directory::needs_migration(directory.path()));
        }
    }
}
