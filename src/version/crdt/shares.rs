//! The value of a counter's version: runs of increments, and how far deletes have observed them.
//!
//! ```text
//!   runs u32 | (origin u64 | first u64 | last u64 | total i128)*      the runs, then the deleted parts; big-endian
//! ```

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes};

use crate::version::{Dot, Origin, Value, Version};

/// A run up to the increment with the counter `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ShareProgress {
    pub(super) last: u64,
    pub(super) total: i128,
}

/// A semilattice: shares that name the same run may be joined in any order, and any number of times.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Shares {
    /// A run is a sequence of increments by one origin. The dot of its first increment names the run.
    pub(super) runs: BTreeMap<Dot, ShareProgress>,
    /// For each origin, the first counter of the newest run that was deleted, and how far. Whoever has seen a run has
    /// seen all of the origin's earlier runs.
    pub(super) deleted: BTreeMap<Origin, (u64, ShareProgress)>,
}

impl Shares {
    pub(super) fn of<'a>(versions: impl IntoIterator<Item = &'a Version>) -> Self {
        let parsed = versions.into_iter().filter_map(|version| match &version.value {
            Value::Live { bytes, .. } | Value::Reset(bytes) => Self::parse(bytes),
            Value::Tombstone => None,
        });
        parsed.reduce(Self::join).unwrap_or_default()
    }

    #[must_use]
    pub(super) fn join(mut self, other: Self) -> Self {
        for (run, progress) in other.runs {
            let known = self.runs.entry(run).or_insert(progress);
            *known = progress.max(*known);
        }
        for (origin, (counter, progress)) in other.deleted {
            self.delete(Dot { origin, counter }, progress);
        }
        self
    }

    pub(super) fn delete(&mut self, run: Dot, progress: ShareProgress) {
        let known = self.deleted.entry(run.origin).or_insert((run.counter, progress));
        *known = (run.counter, progress).max(*known);
    }

    /// Marks all runs as deleted up to their current progress, as a delete that has observed them would.
    #[must_use]
    pub(super) fn all_deleted(mut self) -> Self {
        std::mem::take(&mut self.runs).into_iter().for_each(|(run, progress)| self.delete(run, progress));
        self
    }

    /// The sum of the increments of a run that are not deleted; `None` if there are none.
    pub(super) fn rest(&self, run: Dot, progress: ShareProgress) -> Option<i128> {
        match self.deleted.get(&run.origin) {
            Some((first, deleted)) if (*first, deleted.last) >= (run.counter, progress.last) => None,
            Some((first, deleted)) if *first == run.counter => Some(progress.total.wrapping_sub(deleted.total)),
            _ => Some(progress.total),
        }
    }

    /// The sum of the increments that are not deleted; `None` if there are none.
    pub(super) fn total(&self) -> Option<i128> {
        self.runs.iter().filter_map(|(run, progress)| self.rest(*run, *progress)).reduce(i128::wrapping_add)
    }

    pub(super) fn parse(mut bytes: &[u8]) -> Option<Self> {
        let (runs, mut shares) = (bytes.try_get_u32().ok()?, Self::default());
        for index in 0.. {
            if bytes.is_empty() {
                return (index >= runs).then_some(shares);
            }
            let run = Dot { origin: Origin(bytes.try_get_u64().ok()?), counter: bytes.try_get_u64().ok()? };
            let progress = ShareProgress { last: bytes.try_get_u64().ok()?, total: bytes.try_get_i128().ok()? };
            if index < runs {
                shares.runs.insert(run, progress);
            } else {
                shares.delete(run, progress);
            }
        }
        None
    }

    pub(super) fn to_bytes(&self) -> Bytes {
        let runs = self.runs.iter().map(|(run, progress)| (run.origin, run.counter, progress));
        let deleted = self.deleted.iter().map(|(origin, (first, progress))| (*origin, *first, progress));
        let mut bytes = (self.runs.len() as u32).to_be_bytes().to_vec();
        for (Origin(origin), first, ShareProgress { last, total }) in runs.chain(deleted) {
            [origin, first, *last].into_iter().for_each(|number| bytes.put_u64(number));
            bytes.put_i128(*total);
        }
        bytes.into()
    }
}
