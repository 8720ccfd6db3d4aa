//! The tombstones that a page has confirmed, of which it tells the owners (TRANSACTIONS.md, "Dead ranges").

use bytes::Bytes;

use crate::key::BucketId;
use crate::replica::query_messages::TombstonesConfirm;
use crate::store::successor;

/// A *run* is a sequence of confirmed tombstones without another record between them.
#[derive(Debug)]
pub(super) struct TombstoneRuns {
    is_reversed: bool,
    /// The tombstones from which a run is worth a dead range.
    run_min: usize,
    /// The bound, in the direction of the query, at which the next request begins.
    edge: Bytes,
    /// The tombstones of the runs that are long enough, and those of the last run, each with its state.
    long: Vec<(Bytes, u64)>,
    open: Vec<(Bytes, u64)>,
}

impl TombstoneRuns {
    /// `edge` is the start of the query's range, or its end if the query is reversed.
    pub(super) fn new(edge: Bytes, is_reversed: bool, run_min: usize) -> Self {
        Self { is_reversed, run_min, edge, long: Vec::new(), open: Vec::new() }
    }

    pub(super) fn set_run_min(&mut self, run_min: usize) {
        self.run_min = run_min;
    }

    pub(super) fn add(&mut self, key: Bytes, state: u64) {
        self.open.push((key, state));
    }

    /// Ends the run at a key that has no confirmed tombstone.
    pub(super) fn interrupt(&mut self, key: &Bytes) {
        self.keep_long_run();
        self.open.clear();
        if self.long.is_empty() {
            self.edge = key.clone();
        }
    }

    fn keep_long_run(&mut self) {
        if self.open.len() >= self.run_min {
            self.long.append(&mut self.open);
        }
    }

    /// The request for the long runs since the last call. A short open run may still grow.
    pub(super) fn take(&mut self, bucket: BucketId) -> Option<TombstonesConfirm> {
        self.keep_long_run();
        let (last, _) = self.long.last()?;
        let end = if self.is_reversed { last.clone() } else { successor(last) };
        let edge = std::mem::replace(&mut self.edge, end.clone());
        let (from, until) = if self.is_reversed { (end, edge) } else { (edge, end) };
        Some(TombstonesConfirm { bucket, from, until, tombstones: std::mem::take(&mut self.long) })
    }
}
