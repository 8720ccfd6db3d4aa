use std::cell::Cell;

use bytes::Bytes;
use cartwheel::key::{BucketId, KeyHash, PartitionId};
use cartwheel::keyspace::Keyspace;
use cartwheel::store::{Family, Range, ReadPriority, SliceId, StoreOperation, StoredKey, Table};
use rocksdb::compaction_filter::CompactionFilter;
use rocksdb::compaction_filter_factory::{CompactionFilterContext, CompactionFilterFactory};
use tempfile::TempDir;

use super::*;
use crate::compaction::level_0::Limits;
use crate::compaction::throttle::Urgency;
use crate::engine::Engine;
use crate::ingestion::{StagedFile, ingest};
use crate::open::directory;
use crate::table_limits::TableCompression;
use crate::tuning::Resources;

thread_local! {
    /// The steps that this thread has ended. Whether a step yields depends on the load of the machine.
    pub(super) static STEPS: Cell<u64> = const { Cell::new(0) };
}

const SLICE: SliceId = SliceId { partition: PartitionId(0), keyspace: Keyspace(3) };

/// The yields and the milliseconds of a task with 100 ms of work in a thousand steps.
fn task(each_yield: Duration) -> (u32, u128) {
    let mut task = CpuYield::begin();
    let (mut now, mut yields) = (task.began, 0);
    for _ in 0..1000 {
        now += Duration::from_micros(100);
        task.end_step(now, || {
            (now, yields) = (now + each_yield, yields + 1);
            each_yield
        });
    }
    (yields, (now - task.began).as_millis())
}

#[test]
fn a_task_yields_after_every_step_beside_short_requests() {
    assert_eq!(task(Duration::from_micros(200)), (1000, 300));
}

#[test]
fn a_task_keeps_a_quarter_of_its_speed_on_saturated_cores() {
    assert_eq!(task(Duration::from_millis(8)), (38, 404));
}

pub(crate) fn open(directory: &TempDir) -> Engine {
    let resources = Resources {
        threads: cartwheel::config::StoreThreads::FEWEST,
        block_cache_bytes: 1 << 20,
        memtable_bytes: 4 << 20,
        open_files_max: None,
        preallocates: false,
    };
    let lock = directory::take(directory.path()).unwrap();
    Engine::open(directory.path(), resources, &[], lock, false).unwrap()
}

#[test]
fn the_table_writer_and_background_reads_yield_and_foreground_reads_do_not() {
    let directory = TempDir::new().unwrap();
    let engine = open(&directory);
    let key = |hash| StoredKey::new(SLICE, KeyHash(hash), BucketId(0), b"key");
    let records = (0..5).map(|hash| (key(hash), Bytes::from(vec![0; STEP_BYTES])));
    let table = Table { records: records.collect(), file: None };
    let file = StagedFile::write(engine.path(), &table, 0, &mut TableCompression::default());
    assert_eq!(STEPS.take(), 5);

    let objects = engine.handle(Family::Objects, StoreOperation::Write);
    let objects = objects.unwrap();
    assert!(file.unwrap().begin_ingestion().all(|(_, path)| ingest(&engine.db, objects, path)));
    let (from, until) = StoredKey::range_of(SLICE);
    let range = Range {
        family: Family::Objects,
        from,
        until,
        entries_max: usize::MAX,
        bytes_max: usize::MAX,
        is_reversed: false,
        selection: None,
        skipped: Vec::new(),
    };
    for (priority, steps) in [(ReadPriority::Background, 5), (ReadPriority::Foreground, 0)] {
        assert_eq!(engine.range(&range, priority).unwrap().entries.len(), 5);
        assert_eq!(STEPS.take(), steps);
    }
}

#[test]
fn a_compaction_with_a_full_backlog_yields_only_while_the_limits_of_level_0_are_raised() {
    let directory = TempDir::new().unwrap();
    let engine = open(&directory);
    engine.throttle.set_urgency(Urgency::Backlog(1.0));
    let mut compaction = engine
        .throttle
        .clone()
        .create(CompactionFilterContext { is_full_compaction: false, is_manual_compaction: false });
    let mut steps = || {
        compaction.filter(0, b"key", &vec![0; STEP_BYTES]);
        STEPS.take()
    };
    assert_eq!(steps(), 0);
    let limits = Limits::Normal.raise(&engine);
    assert_eq!(steps(), 1);
    limits.lower(&engine);
    assert_eq!(steps(), 0);
}
