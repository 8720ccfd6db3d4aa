//! The writes that several writers are inserting into the memtables, so that a read can wait for whole batches.
//!
//! With `unordered_write`, RocksDB 11.8.1 raises its sequence number once a batch is in the log, and inserts the batch
//! afterwards. An iterator of that number sees the rest of the batch once the insert has ended.

use std::collections::BTreeSet;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

#[derive(Default)]
pub(crate) struct Inserts {
    state: Mutex<State>,
    has_ended: Condvar,
}

#[derive(Default)]
struct State {
    next: u64,
    /// The numbers of the writes that have begun and not ended.
    open: BTreeSet<u64>,
    /// The sequence number that RocksDB has if no open write has reached the log.
    settled: u64,
    waiting: usize,
}

/// A write, until it is dropped.
pub(crate) struct Insert<'a> {
    inserts: &'a Inserts,
    number: u64,
    entries: u64,
}

impl Inserts {
    /// Begins the write of a batch. `sequence` returns RocksDB's sequence number, which each entry raises by one.
    pub(crate) fn begin(&self, entries: usize, sequence: impl Fn() -> u64) -> Insert<'_> {
        let mut state = self.state();
        // An ingestion raises the sequence number too.
        if state.open.is_empty() {
            state.settled = sequence();
        }
        let number = state.next;
        state.next += 1;
        state.open.insert(number);
        Insert { inserts: self, number, entries: entries as u64 }
    }

    /// Whether all batches that a read may have seen so far are whole.
    pub(crate) fn are_whole(&self, sequence: impl Fn() -> u64) -> bool {
        let state = self.state();
        state.open.is_empty() || state.settled == sequence()
    }

    /// Waits until all batches that a read may have seen so far are whole. A write stall delays no read, since a stalled
    /// write has not reached the log.
    pub(crate) fn wait(&self, sequence: impl Fn() -> u64) {
        let mut state = self.state();
        let later = state.next;
        while state.open.first().is_some_and(|first| *first < later) && state.settled != sequence() {
            state.waiting += 1;
            state = self.has_ended.wait(state).unwrap_or_else(PoisonError::into_inner);
            state.waiting -= 1;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Insert<'_> {
    fn drop(&mut self) {
        let mut state = self.inserts.state();
        state.open.remove(&self.number);
        state.settled += self.entries;
        // A notification is a system call even if no thread waits.
        if state.waiting > 0 {
            self.inserts.has_ended.notify_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_waits_for_a_write_that_has_reached_the_log_and_not_for_a_stalled_one() {
        let inserts = Inserts::default();
        let (_stalled, logged) = (inserts.begin(3, || 10), inserts.begin(2, || 10));
        assert!(inserts.are_whole(|| 10) && !inserts.are_whole(|| 12));
        std::thread::scope(|threads| {
            threads.spawn(|| inserts.wait(|| 12));
            while inserts.state().waiting == 0 {
                std::thread::yield_now();
            }
            drop(logged);
        });
        assert!(inserts.are_whole(|| 12));
    }
}
