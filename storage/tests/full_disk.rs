//! A full disk: the contract of failures, on a file system of 64 MiB.
//!
//! The child mounts it in its own mount namespace, so that nothing is left behind; without root this
//! needs a kernel with user namespaces, or the test is skipped.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::mpsc::sync_channel;

use bytes::Bytes;
use cartwheel::store::{Batch, Durability, Family, ReplicaStore, StorePart};
use cartwheel_storage::{RocksStore, file_system_of};
use tempfile::TempDir;

use crate::bulk::until;
use crate::child;
use crate::contract::{Shard, Subject, a_failed_write_fails_everything_later, key};
use crate::rocks::options;

const CHILD: &str = "full_disk::child_on_a_disk_that_fills_up";

/// Mounts the small disk on its first argument, then runs the others.
const ON_A_SMALL_DISK: &str = r#"mount -t tmpfs -o size=64m cartwheel "$0" && exec "$@""#;

#[test]
#[ignore = "needs a mount namespace: `make test` runs it where that works"]
fn a_full_disk_fails_everything_later_and_nothing_earlier_with_a_small_disk() {
    run_on_a_small_disk(CHILD);
}

#[test]
#[ignore = "needs a mount namespace: `make test` runs it where that works"]
fn a_compaction_succeeds_after_an_earlier_one_has_met_a_full_disk_with_a_small_disk() {
    run_on_a_small_disk("full_disk::child_that_compacts_on_a_full_disk");
}

fn run_on_a_small_disk(child: &str) {
    let directory = TempDir::new().unwrap();
    let fence = fence(directory.path());
    let fence: Vec<_> = fence.iter().map(String::as_str).collect();
    let ran = child::command(&fence, child, directory.path()).output().unwrap();
    let printed = String::from_utf8_lossy(&ran.stdout);
    assert!(ran.status.success(), "{printed}");
    assert!(printed.contains("1 passed"), "{printed}");
}

fn fence(directory: &Path) -> Vec<String> {
    let directory = directory.to_str().unwrap();
    let words = ["unshare", "--mount", "--map-root-user", "sh", "-c", ON_A_SMALL_DISK, directory];
    words.map(str::to_owned).into()
}

struct SmallDisk {
    store: RocksStore,
    mount: PathBuf,
}

impl SmallDisk {
    fn filler(&self) -> PathBuf {
        self.mount.join("filler")
    }
}

impl Subject for SmallDisk {
    fn new() -> Self {
        let mount = child::directory().unwrap();
        assert_eq!(file_system_of(&mount), "tmpfs");
        let store = RocksStore::open(options(&mount.join("store"))).unwrap();
        Self { store, mount }
    }

    fn store(&self) -> &dyn ReplicaStore {
        &self.store
    }

    /// In its place, on the disk that was full.
    fn killed(self) -> Self {
        drop(self.store);
        Self::new()
    }

    fn break_writes(&self) {
        let mut filler = File::create(self.filler()).unwrap();
        while filler.write_all(&[0; 4096]).is_ok() {}
    }

    fn mend(&self) {
        fs::remove_file(self.filler()).unwrap();
    }
}

#[test]
fn child_on_a_disk_that_fills_up() {
    if child::directory().is_some() {
        a_failed_write_fails_everything_later(SmallDisk::new());
    }
}

#[test]
fn child_that_compacts_on_a_full_disk() {
    if child::directory().is_none() {
        return;
    }
    let disk = SmallDisk::new();
    let compacts = || {
        let (sender, ended) = sync_channel(1);
        disk.store.compact(StorePart::Partitions(0..=u16::MAX), Box::new(move |outcome| sender.send(outcome).unwrap()));
        ended.recv().unwrap().is_ok()
    };
    let mut batch = Batch::new();
    for number in 0..8000 {
        batch.put(Family::Objects, key(number), Bytes::from_iter(rand::random_iter().take(1000)));
    }
    Shard::attach(&disk, 0, 1).commit(batch, Durability::Synced);
    assert!(compacts());

    disk.break_writes();
    let filler = File::options().write(true).open(disk.filler()).unwrap();
    filler.set_len(filler.metadata().unwrap().len() - (1 << 20)).unwrap();
    drop(filler);
    assert!(!compacts());

    disk.mend();
    // RocksDB looks for free space every few seconds.
    until("a compaction succeeds", || {
        // As the error advises.
        fs::remove_file(disk.mount.join("store/cartwheel.rewriting")).unwrap();
        compacts()
    });
}
