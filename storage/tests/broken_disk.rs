//! A failing disk: the contract of failures, with `write` or `fdatasync` returning EIO.

use cartwheel::store::ReplicaStore;
use cartwheel_storage::RocksStore;
use tempfile::TempDir;

use crate::contract::{Subject, a_failed_write_fails_everything_later};
use crate::rocks::{Rocks, options};
use crate::{child, strace};

const CHILD: &str = "broken_disk::child_on_a_broken_disk";

#[test]
#[ignore = "needs strace: `make test` runs it where that works"]
fn a_failed_sync_fails_everything_later_and_is_never_retried_with_strace() {
    the_second_fails("fdatasync", "inject=fdatasync:error=EIO:when=2+");
}

/// RocksDB alone would write the next batch, and silently lose the failed one.
#[test]
#[ignore = "needs strace: `make test` runs it where that works"]
fn a_single_failed_write_fails_everything_later_though_the_next_would_succeed_with_strace() {
    the_second_fails("write", "inject=write:error=EIO:when=2");
}

/// `strace` counts by thread: the identity is written by the thread that opens, the batch before
/// the failure by the commit thread, and the second call of either fails.
fn the_second_fails(call: &str, fault: &str) {
    let directory = TempDir::new().unwrap();
    let log = directory.path().join("store").join(name_of_the_first_log());
    let trace = format!("trace={call}");
    let options = ["-P", log.to_str().unwrap(), "-e", &trace, "-e", fault];
    let calls = strace::calls(&options, CHILD, directory.path());
    let succeeded = calls.iter().map(|call| !call.answer.starts_with('-'));
    assert_eq!(succeeded.collect::<Vec<_>>(), [true, true, false]);
}

/// RocksDB numbers its files; two new stores begin with the same numbers.
fn name_of_the_first_log() -> String {
    let directory = TempDir::new().unwrap();
    let _store = RocksStore::open(options(directory.path())).unwrap();
    let names = std::fs::read_dir(directory.path()).unwrap();
    let mut names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.find(|name| name.ends_with(".log")).unwrap()
}

/// A store whose failures its parent injects.
struct Traced(Rocks);

impl Subject for Traced {
    fn new() -> Self {
        let path = child::directory().unwrap().join("store");
        Self(Rocks::at(&path))
    }

    fn store(&self) -> &dyn ReplicaStore {
        self.0.store()
    }

    fn killed(self) -> Self {
        Self(self.0.killed())
    }

    fn break_writes(&self) {}
}

#[test]
fn child_on_a_broken_disk() {
    if child::directory().is_some() {
        a_failed_write_fails_everything_later(Traced::new());
    }
}
