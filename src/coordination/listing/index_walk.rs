//! One node's part of a scan: a walk through its index of an ordered bucket (REPLICATION.md, "Ordered keys").

use bytes::Bytes;

use crate::key::PartitionId;
use crate::limits::{LIST_LIMIT_MAX, RANGE_BYTES_MAX};
use crate::message::client::RequestError;
use crate::message::hello::VERSION_OF_2_0;
use crate::replica::messages::{ReplicaScan, ReplicaScanned};
use crate::ring::layout::View;
use crate::store::{Family, Range, RangeRead, index};
use crate::time::WallTime;

/// The most range reads for one reply, and the entries of a read that may end at a common prefix.
const READS_MAX: usize = 256;
const ENTRIES_PER_SEEK: usize = 32;

#[derive(Debug)]
pub struct IndexWalk {
    /// The range that is left.
    scan: ReplicaScan,
    names: Vec<(Bytes, bool)>,
    witnesses: Vec<Bytes>,
    bytes: usize,
    reads: usize,
    is_done: bool,
}

impl IndexWalk {
    pub fn new(mut scan: ReplicaScan) -> Self {
        scan.limit = scan.limit.clamp(1, LIST_LIMIT_MAX);
        Self { scan, names: Vec::new(), witnesses: Vec::new(), bytes: 0, reads: 0, is_done: false }
    }

    /// The next range to read; `None` once the reply is complete.
    pub fn range(&self) -> Option<Range> {
        let ReplicaScan { bucket, from, until, .. } = &self.scan;
        let wanted = (self.scan.limit as usize).saturating_sub(self.names.len());
        let end = || after_prefix(&index::key_entry(*bucket, &[])).unwrap_or_default();
        (!self.is_done && wanted > 0 && self.reads < READS_MAX && self.bytes < RANGE_BYTES_MAX).then(|| Range {
            family: Family::Index,
            from: index::key_entry(*bucket, from),
            until: until.as_ref().map_or_else(end, |until| index::key_entry(*bucket, until)),
            entries_max: if self.scan.delimiter.is_empty() { wanted.max(ENTRIES_PER_SEEK) } else { ENTRIES_PER_SEEK },
            bytes_max: RANGE_BYTES_MAX,
            is_reversed: self.scan.reverse,
            selection: None,
            skipped: Vec::new(),
        })
    }

    /// Adds the keys of a read that have a value at `now`, in partitions that this node owns.
    pub fn read(
        &mut self,
        read: &RangeRead,
        now: WallTime,
        owns: impl Fn(PartitionId) -> bool,
    ) -> Result<(), RequestError> {
        self.reads += 1;
        for (key, partition, expiry) in read.entries.iter().filter_map(index::parse_key_entry) {
            if self.is_done || self.names.len() >= self.scan.limit as usize {
                return Ok(());
            }
            if !self.scan.contains(&key) {
                continue;
            }
            if now == WallTime::UNKNOWN && expiry.0 < u64::MAX {
                return Err(RequestError::TimeUnverified);
            }
            let is_listed = expiry > now && owns(partition);
            let name = if is_listed { self.name_of(key.clone()) } else { (key.clone(), false) };
            self.is_done = !self.scan.pass(&name);
            if is_listed {
                self.bytes += key.len();
                self.witnesses.extend(name.1.then_some(key));
                self.names.push(name);
            }
        }
        self.is_done |= read.whole;
        Ok(())
    }

    /// The name to list for a key: its common prefix through the next delimiter (true), or else the key itself (false).
    fn name_of(&self, key: Bytes) -> (Bytes, bool) {
        let (delimiter, skipped) = (&self.scan.delimiter, self.scan.prefix_len as usize);
        let rest = key.get(skipped..).filter(|_| !delimiter.is_empty());
        match rest.and_then(|rest| rest.windows(delimiter.len()).position(|window| window == delimiter)) {
            Some(at) => (key.slice(..skipped + at + delimiter.len()), true),
            None => (key, false),
        }
    }

    pub fn finish(mut self, (view, cluster_version): (View, u16), lacking: Vec<u16>) -> ReplicaScanned {
        // A node of release 1.2 refuses a reply with witnesses.
        if cluster_version < VERSION_OF_2_0 {
            self.witnesses.clear();
        }
        let rest = (!self.is_done).then(|| self.scan.bound());
        ReplicaScanned { view, names: self.names, rest, lacking, witnesses: self.witnesses }
    }
}

impl ReplicaScan {
    fn contains(&self, key: &Bytes) -> bool {
        self.from <= key && self.until.as_ref().is_none_or(|until| key < until)
    }

    /// The bound at which the scan continues: `from`, or `until` in reverse.
    pub(super) fn bound(&self) -> Bytes {
        if self.reverse { self.until.clone().unwrap_or_default() } else { self.from.clone() }
    }

    /// Advances the range to `bound` in the scan's direction; never widens the range.
    pub(super) fn narrow(&mut self, bound: Bytes) {
        if !self.reverse {
            self.from = bound.max(self.from.clone());
        } else if self.until.as_ref().is_none_or(|until| bound < until) {
            self.until = Some(bound);
        }
    }

    /// Moves the range past a key, or past all keys with a common prefix. Returns false if no key can follow.
    pub(super) fn pass(&mut self, (name, is_prefix): &(Bytes, bool)) -> bool {
        let bound = match (self.reverse, is_prefix) {
            (true, _) => Some(name.clone()),
            (false, true) => after_prefix(name),
            (false, false) => Some([name, &[0][..]].concat().into()),
        };
        bound.map(|bound| self.narrow(bound)).is_some()
    }
}

/// The least key after all keys with a prefix; `None` if there is none.
pub(crate) fn after_prefix(prefix: &[u8]) -> Option<Bytes> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    Some([&prefix[..last], &[prefix[last] + 1]].concat().into())
}
