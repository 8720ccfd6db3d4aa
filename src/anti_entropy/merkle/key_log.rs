//! The key log of a slice: its recent changes, by which a repair or a backup finds the few keys that differ in a large
//! Merkle leaf (REPLICATION.md, "The key log"; after Gonçalves et al., "Concise Server-Wide Causality Management", 2015).
//!
//! ```text
//!   key_log family   partition u16 | keyspace u8 | block u64   →  change …              big-endian, oldest first
//!   trees family     partition u16 | keyspace u8 | 3 u8        →  first block u64 | next block u64
//!   change           has old 1 bit | has new 1 bit | leaf 14 bits | bucket u32 | length u16 | key | [old u64] | [new u64]
//! ```
//!
//! The log may have gaps: a crash loses the changes that were only in memory, and an ingested table is not logged. A
//! reader therefore checks each conclusion against the sums of the leaves.

use std::collections::VecDeque;

use bytes::{Buf, BufMut, Bytes};

use super::Sum;
use crate::key::{BucketId, KeyHash, PartitionId};
use crate::keyspace::Keyspace;
use crate::message::client::{KeyLogPage, KeyLogRead};
use crate::store::{Batch, Family, Range, RangeRead, SliceId, StoredKey};

/// The key byte that distinguishes the bounds of a key log from the other entries of a slice.
const TAG: u8 = 3;

/// A block ends with this many changes, or bytes.
pub(super) const BLOCK_CHANGES: u8 = 64;
const BLOCK_BYTES: usize = 4096;

/// About the bytes of a full block with short keys, for the throttle.
pub const KEY_LOG_BLOCK_LEN: u64 = 2048;

/// A log keeps one change for this many records of its slice, which adds about five bytes to a record. After more
/// changes, reading whole leaves costs no more than reading the changed records one by one.
const RECORDS_PER_CHANGE: u64 = 8;
const BLOCKS_KEPT_MIN: u64 = 4;

/// The most blocks that one page examines: 2 MB.
pub(super) const PAGE_BLOCKS_MAX: u16 = 512;

const HAS_OLD: u16 = 1 << 15;
const HAS_NEW: u16 = 1 << 14;

/// The replacement of one record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyChange {
    pub leaf: u16,
    pub bucket: BucketId,
    pub key: Bytes,
    /// The short fingerprints of the record before and after the change; zero for no record.
    pub old: u64,
    pub new: u64,
}

impl KeyChange {
    pub fn stored_key(&self, slice: SliceId) -> StoredKey {
        StoredKey::new(slice, KeyHash::of(self.bucket, &self.key), self.bucket, &self.key)
    }

    /// The sum that a leaf had before the change.
    pub(super) fn undo(&self, sum: u64) -> u64 {
        sum.wrapping_sub(self.new).wrapping_add(self.old)
    }

    fn write(&self, out: &mut Vec<u8>) {
        write_change(out, (self.leaf, self.bucket, &self.key), self.old, self.new);
    }

    /// The changes of a block or a page, up to the first one that is cut short.
    pub(super) fn unpack(mut packed: Bytes) -> Vec<Self> {
        std::iter::from_fn(|| Self::take(&mut packed)).collect()
    }

    fn take(rest: &mut Bytes) -> Option<Self> {
        let (head, bucket) = (rest.try_get_u16().ok()?, BucketId(rest.try_get_u32().ok()?));
        let len = usize::from(rest.try_get_u16().ok()?);
        if len > rest.len() {
            return None;
        }
        let key = rest.split_to(len);
        let old = if head & HAS_OLD != 0 { rest.try_get_u64().ok()? } else { 0 };
        let new = if head & HAS_NEW != 0 { rest.try_get_u64().ok()? } else { 0 };
        Some(Self { leaf: head & !(HAS_OLD | HAS_NEW), bucket, key, old, new })
    }
}

fn write_change(out: &mut Vec<u8>, (leaf, bucket, key): (u16, BucketId, &[u8]), old: u64, new: u64) {
    out.put_u16(leaf | if old != 0 { HAS_OLD } else { 0 } | if new != 0 { HAS_NEW } else { 0 });
    out.put_u32(bucket.0);
    out.put_u16(key.len() as u16);
    out.put_slice(key);
    for fingerprint in [old, new] {
        if fingerprint != 0 {
            out.put_u64(fingerprint);
        }
    }
}

/// The newest part of one slice's key log, and the bounds of its stored blocks.
#[derive(Clone, Debug, Default)]
pub struct KeyLog {
    /// The number of the oldest stored block.
    first: u64,
    /// The number of the open block.
    next: u64,
    open: Vec<u8>,
    open_changes: u8,
    /// Whether the open block has changes that are in no batch.
    has_unwritten: bool,
    /// The full blocks just before the open one, oldest first: those that are in no batch, or else the last one, whose
    /// batch may be uncommitted.
    full: VecDeque<Bytes>,
    unwritten_full: usize,
}

impl KeyLog {
    /// Decodes the key of a log's bounds; `None` for any other key of the column family.
    pub(super) fn parse_key(key: &[u8]) -> Option<SliceId> {
        let [high, low, keyspace, TAG] = *key else {
            return None;
        };
        Some(SliceId { partition: PartitionId(u16::from_be_bytes([high, low])), keyspace: Keyspace(keyspace) })
    }

    /// The log with these stored bounds.
    pub(super) fn load(mut bounds: &[u8]) -> Self {
        let (first, next) = (bounds.try_get_u64().unwrap_or(0), bounds.try_get_u64().unwrap_or(0));
        Self { first: first.min(next), next, ..Self::default() }
    }

    /// Logs a change. Returns whether a block is full now, so that [`Self::write`] is due.
    pub(super) fn append(&mut self, leaf: u16, key: &StoredKey, old: u64, new: u64) -> bool {
        let bytes = key.as_bytes();
        write_change(&mut self.open, (leaf, key.bucket(), &bytes[bytes.len() - key.key_len()..]), old, new);
        self.open_changes += 1;
        self.has_unwritten = self.open_changes < BLOCK_CHANGES && self.open.len() < BLOCK_BYTES;
        if self.has_unwritten {
            return false;
        }
        self.full.push_back(Bytes::copy_from_slice(&self.open));
        self.open.clear();
        self.open_changes = 0;
        self.unwritten_full += 1;
        self.next += 1;
        true
    }

    pub(super) fn has_unwritten(&self) -> bool {
        self.has_unwritten
    }

    /// Adds the unwritten blocks to a batch, and removes the blocks that a slice of `records` does not keep.
    pub(super) fn write(&mut self, slice: SliceId, records: u32, batch: &mut Batch) {
        for (age, block) in (1..).zip(self.full.iter().rev().take(self.unwritten_full)) {
            batch.put(Family::KeyLog, block_key(slice, self.next - age), block.clone());
        }
        self.unwritten_full = 0;
        self.full.drain(..self.full.len().saturating_sub(1));
        if std::mem::take(&mut self.has_unwritten) {
            batch.put(Family::KeyLog, block_key(slice, self.next), Bytes::copy_from_slice(&self.open));
        }
        let kept = BLOCKS_KEPT_MIN + u64::from(records) / RECORDS_PER_CHANGE / u64::from(BLOCK_CHANGES);
        while self.next - self.first > kept {
            batch.delete(Family::KeyLog, block_key(slice, self.first));
            self.first += 1;
        }
        // After a restart, the open block counts as full.
        let bounds = [self.first, self.end()].map(u64::to_be_bytes).concat();
        batch.put(Family::Trees, bounds_key(slice), bounds.into());
    }

    /// Adds the removal of all blocks to a batch.
    pub(super) fn remove(self, slice: SliceId, batch: &mut Batch) {
        if self.end() > 0 {
            (self.first..self.end()).for_each(|number| batch.delete(Family::KeyLog, block_key(slice, number)));
            batch.delete(Family::Trees, bounds_key(slice));
        }
    }

    /// The number after that of the last block with changes.
    fn end(&self) -> u64 {
        self.next + u64::from(!self.open.is_empty())
    }

    /// Begins a page with the blocks that are in memory. `leaves` has the sums of the requested leaves at this instant.
    pub(super) fn begin_page(&self, slice: SliceId, read: KeyLogRead, leaves: &[Option<Sum>]) -> PageRead {
        let records = leaves.iter().flatten().map(|sum| u64::from(sum.records)).sum();
        let mut sums = Vec::new();
        if read.before.is_none() {
            sums.extend(leaves.iter().map(|sum| sum.map(Sum::of_short_fingerprints)));
        }
        let before = read.before.unwrap_or(u64::MAX).min(self.end());
        let from = before.saturating_sub(read.blocks.min(PAGE_BLOCKS_MAX).into()).max(self.first).min(before);
        let older = (from > self.first).then_some(from);
        let mut page =
            PageRead { slice, leaves: read.leaves, sums, records, changes: Vec::new(), unread: from..before, older };
        if page.unread.contains(&self.next) {
            page.add_block(Bytes::copy_from_slice(&self.open));
            page.unread.end = self.next;
        }
        for (age, block) in (1..).zip(self.full.iter().rev()) {
            if page.unread.contains(&(self.next - age)) {
                page.add_block(block.clone());
                page.unread.end = self.next - age;
            }
        }
        page
    }
}

/// A page of a key log whose stored blocks are still to be read.
#[derive(Debug)]
pub struct PageRead {
    slice: SliceId,
    leaves: Vec<u16>,
    sums: Vec<Option<u64>>,
    records: u64,
    changes: Vec<u8>,
    /// The numbers of the stored blocks.
    unread: std::ops::Range<u64>,
    older: Option<u64>,
}

impl PageRead {
    /// The stored blocks, newest first; `None` if the page needs none.
    pub fn range(&self) -> Option<Range> {
        let [from, until] = [self.unread.start, self.unread.end].map(|number| block_key(self.slice, number));
        let range = Range::of_records(from, until, usize::MAX, usize::MAX);
        (!self.unread.is_empty()).then_some(Range { family: Family::KeyLog, is_reversed: true, ..range })
    }

    pub fn finish(mut self, stored: RangeRead, origins_digest: u64) -> KeyLogPage {
        stored.entries.into_iter().for_each(|(_, block)| self.add_block(block));
        KeyLogPage {
            sums: self.sums,
            records: self.records,
            changes: self.changes.into(),
            older: self.older,
            origins_digest,
        }
    }

    fn add_block(&mut self, block: Bytes) {
        for change in KeyChange::unpack(block).iter().rev() {
            if self.leaves.binary_search(&change.leaf).is_ok() {
                change.write(&mut self.changes);
            }
        }
    }
}

fn block_key(slice: SliceId, number: u64) -> Bytes {
    [&slice.partition.0.to_be_bytes()[..], &[slice.keyspace.0], &number.to_be_bytes()].concat().into()
}

fn bounds_key(slice: SliceId) -> Bytes {
    [&slice.partition.0.to_be_bytes()[..], &[slice.keyspace.0, TAG]].concat().into()
}
