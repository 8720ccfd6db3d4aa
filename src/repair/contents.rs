//! The records of a node, as read from the store.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};

use super::{Detail, SetSums};
use crate::gc::SliceClock;
use crate::limits::RANGE_BYTES_MAX;
use crate::merkle::{Fingerprint, TreeNode};
use crate::store::{Family, Range, RangeRead, StoredKey, successor};
use crate::version::Record;

/// The fewest fingerprints that are summed: fewer take no more bytes than the sums.
const SUMMED_MIN: usize = 3;

/// The most bytes of records that are summed: half of those that a peer reads at once, since it needs all of its own.
const SUMMED_BYTES_MAX: usize = RANGE_BYTES_MAX / 8;

/// A read of a node's records, range by range.
#[derive(Debug)]
pub struct ContentsRead {
    node: TreeNode,
    partition_bits: u8,
    /// What this node has processed, unless it wants every record.
    own: Option<Arc<SliceClock>>,
    /// Whether sums may stand for the fingerprints, where they take fewer bytes.
    pub(super) sums: bool,
    /// The bytes of the records so far.
    bytes: usize,
    /// What the peer has processed.
    theirs: Arc<SliceClock>,
    after: Bytes,
    fingerprints: Vec<u64>,
    /// The fingerprints of which the own clock says enough.
    implied: Vec<u64>,
    doubtful: Vec<(u64, StoredKey)>,
    /// False if a record is corrupt.
    is_whole: bool,
}

/// The records of a node.
#[derive(Debug)]
pub struct Contents {
    pub node: TreeNode,
    /// Their fingerprints, in order, without those of which the clock says enough.
    pub fingerprints: Vec<u64>,
    /// The sums of all of them, which take the place of long lists.
    pub sums: Option<SetSums>,
    /// What this node has processed; nothing if it wants every record that it lacks.
    pub clock: Option<Arc<SliceClock>>,
    /// Those with a write that the peer has processed: if it lacks the key, the write is obsolete.
    pub doubtful: Vec<(u64, StoredKey)>,
}

impl ContentsRead {
    /// The read of a node's records, on a ring of `2^partition_bits` partitions, for a peer with this clock.
    pub fn new(node: TreeNode, partition_bits: u8, theirs: Arc<SliceClock>) -> Self {
        Self {
            node,
            partition_bits,
            own: None,
            sums: false,
            bytes: 0,
            theirs,
            after: Bytes::new(),
            fingerprints: Vec::new(),
            implied: Vec::new(),
            doubtful: Vec::new(),
            is_whole: true,
        }
    }

    /// Tells the peer so much of the records of this node, and spares it what this clock has processed.
    #[must_use]
    pub fn telling(self, detail: Detail, own: Arc<SliceClock>) -> Self {
        let own = (detail != Detail::Everything).then_some(own);
        let sums = detail == Detail::Sums && self.node.is_leaf();
        Self { own, sums, ..self }
    }

    /// The next range to read.
    pub fn range(&self) -> Range {
        range(self.node, self.partition_bits, &self.after)
    }

    /// Takes the range. Returns the contents if it was the last one.
    pub fn read(&mut self, read: &RangeRead) -> Option<Contents> {
        for (key, record) in &read.entries {
            self.bytes += key.len() + record.len();
            match fingerprint(key, record) {
                Some((key, fingerprint)) => self.add(key, fingerprint, record),
                None => self.is_whole = false,
            }
        }
        if let Some((last, _)) = read.entries.last().filter(|_| !read.whole) {
            self.after = last.clone();
            return None;
        }
        // The clock may speak of what a corrupt record held.
        let clock = self.own.take().filter(|_| self.is_whole);
        if clock.is_none() {
            self.fingerprints.append(&mut self.implied);
        }
        let is_short = self.bytes < SUMMED_BYTES_MAX && self.fingerprints.len() >= SUMMED_MIN;
        let sums = (self.sums && is_short).then(|| {
            let all = self.fingerprints.drain(..).chain(self.implied.drain(..));
            SetSums::of(all)
        });
        self.fingerprints.sort_unstable();
        Some(Contents {
            node: self.node,
            fingerprints: std::mem::take(&mut self.fingerprints),
            sums,
            clock,
            doubtful: std::mem::take(&mut self.doubtful),
        })
    }

    fn add(&mut self, key: StoredKey, fingerprint: u64, record: &Bytes) {
        let record = Record::decode_unchecked(record).unwrap_or_default();
        if record.dots().any(|dot| self.theirs.covers(dot)) {
            self.fingerprints.push(fingerprint);
            self.doubtful.push((fingerprint, key));
            return;
        }
        match &self.own {
            Some(own) if own.implies(&record) => self.implied.push(fingerprint),
            _ => self.fingerprints.push(fingerprint),
        }
    }
}

/// Fingerprints as a message has them.
pub(super) fn to_bytes(fingerprints: &[u64]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(fingerprints.len() * 8);
    let fingerprints = fingerprints.iter();
    fingerprints.for_each(|fingerprint| bytes.put_u64(*fingerprint));
    bytes.freeze()
}

/// The records of a node behind a key.
pub(super) fn range(node: TreeNode, partition_bits: u8, after: &Bytes) -> Range {
    let (first, until) = node.range(partition_bits);
    Range {
        family: Family::Objects,
        from: first.max(successor(after)),
        until,
        entries_max: usize::MAX,
        bytes_max: RANGE_BYTES_MAX,
    }
}

/// A key and the short fingerprint of its record; nothing for a corrupt one.
pub(super) fn fingerprint(key: &Bytes, record: &Bytes) -> Option<(StoredKey, u64)> {
    let key = StoredKey::parse(key.clone()).ok()?;
    let digest = Record::digest_of(record).ok()?;
    let fingerprint = Fingerprint::of(key.hash(), digest).short();
    Some((key, fingerprint))
}
