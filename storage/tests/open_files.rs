//! A store with more tables than its limit of open files.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread::park_timeout;
use std::time::Duration;

use cartwheel::store::{Batch, Durability, Family};
use cartwheel_storage::{OpenError, OpenOptions, RocksStore};
use tempfile::TempDir;

use crate::bulk::{entries, ingest, table_of, until};
use crate::contract::Shard;
use crate::rocks::{Rocks, options};

const OPEN_FILES_MAX: u32 = 128;
const TABLES: u8 = 160;
const RECORDS: u64 = 1100;

fn limited(path: &Path) -> OpenOptions {
    OpenOptions { open_files_max: Some(OPEN_FILES_MAX), ..options(path) }
}

fn filled(path: &Path) -> Rocks {
    let store = Rocks::with(limited(path));
    (0..TABLES).for_each(|n| ingest(&store, table_of(n, RECORDS)));
    store
}

/// The tables of the ingestions, in their order.
fn tables(path: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(path).unwrap().flatten();
    let large = files.filter(|file| file.metadata().is_ok_and(|own| own.len() > 500_000));
    let mut tables: Vec<_> = large.map(|file| file.path()).collect();
    tables.retain(|file| file.extension().is_some_and(|own| own == "sst"));
    tables.sort();
    tables
}

#[test]
#[cfg(target_os = "linux")]
fn a_scan_of_all_tables_keeps_the_limit() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().canonicalize().unwrap();
    let store = filled(&path);
    let records = entries(&store, Family::Objects).len() as u64;
    assert_eq!(records, u64::from(TABLES) * RECORDS);
    assert_eq!(tables(&path).len(), usize::from(TABLES));
    let descriptors = fs::read_dir("/proc/self/fd").unwrap().flatten();
    let files = descriptors.filter_map(|descriptor| fs::read_link(descriptor.path()).ok());
    let open = files.filter(|file| file.starts_with(&path)).count();
    assert!(open <= OPEN_FILES_MAX as usize, "{open} files are open");
}

#[test]
fn a_truncated_or_missing_table_is_refused_although_it_is_not_opened() {
    let directory = TempDir::new().unwrap();
    drop(filled(directory.path()));
    let table = tables(directory.path()).remove(usize::from(TABLES) / 2);
    let refused = |len: u64| {
        let error = RocksStore::open(limited(directory.path())).err().unwrap();
        assert!(error.is_damage());
        std::assert_matches!(&error, OpenError::DamagedTable { path, found, .. } if *path == table && *found == len,
            "{error}");
    };
    fs::write(&table, b"cut").unwrap();
    refused(3);
    fs::remove_file(&table).unwrap();
    refused(0);
}

/// Removes one record in `step` from a store whose restart has opened only a few tables.
fn after_removals(path: &Path, step: usize) -> (Rocks, Vec<PathBuf>) {
    let (store, mut removals) = (filled(path), Batch::new());
    for (key, _) in entries(&store, Family::Objects).into_iter().step_by(step) {
        removals.delete(Family::Objects, key);
    }
    drop(store);
    let (store, before) = (Rocks::with(limited(path)), tables(path));
    Shard::attach(&store, 0, 1).commit(removals, Durability::Synced);
    (store, before)
}

#[test]
fn many_removals_compact_the_tables_that_a_restart_has_not_opened() {
    let directory = TempDir::new().unwrap();
    let (_store, before) = after_removals(directory.path(), 5);
    until("the tables are compacted", || !before.iter().any(|table| table.exists()));
}

#[test]
fn few_removals_cause_no_compaction_of_the_tables_that_a_restart_has_not_opened() {
    let directory = TempDir::new().unwrap();
    // A twentieth of all records, but over an eighth of the records of forty tables.
    let (_store, before) = after_removals(directory.path(), 20);
    // The store counts its removals every ten seconds, and would compact after the second count.
    park_timeout(Duration::from_secs(25));
    assert!(!directory.path().join("cartwheel.compacting").exists());
    assert_eq!(tables(directory.path()), before);
}
