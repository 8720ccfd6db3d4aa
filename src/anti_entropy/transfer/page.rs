//! Pages: the packed records of a slice, as transfers and backups move them (`wire/message/client/backup.rs`).

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::anti_entropy::gc::SliceClock;
use crate::anti_entropy::merkle::{LEAVES, TreeNode};
use crate::key::{KeyHash, PartitionId};
use crate::keyspace::Keyspace;
use crate::limits::RANGE_BYTES_MAX;
use crate::message::client::SliceRead;
use crate::node::NodeId;
use crate::store::{Range, SliceId, StoredKey, Table, successor};
use crate::version::Record;

/// The bytes of the two lengths before each key.
const LENGTHS_LEN: usize = 8;

#[derive(Debug)]
pub struct Page;

/// A page that was damaged on a disk or on its way. `at` is the offset of the first damaged entry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the entry at byte {at} of a page {fault}")]
pub struct PageError {
    pub at: usize,
    pub fault: &'static str,
}

impl Page {
    /// The key range that a request reads, on a ring of `2^partition_bits` partitions.
    pub fn range(read: &SliceRead, partition_bits: u8) -> Range {
        let slice =
            SliceId { partition: PartitionId(read.partition), keyspace: read.keyspace.unwrap_or(Keyspace(read.n)) };
        let start_of = |leaf: u16| match leaf {
            ..LEAVES => TreeNode::leaf(slice, leaf).range(partition_bits).0,
            _ => StoredKey::range_of(slice).1,
        };
        Range::of_records(
            start_of(read.leaves.0).max(successor(&read.after)),
            start_of(read.leaves.1),
            usize::MAX,
            RANGE_BYTES_MAX.min(read.bytes_max as usize),
        )
    }

    /// Packs stored keys and records, which must be in key order.
    pub fn pack(entries: &[(Bytes, Bytes)]) -> Bytes {
        let len = entries.iter().map(|(key, record)| LENGTHS_LEN + key.len() + record.len());
        let mut page = BytesMut::with_capacity(len.sum());
        for (key, record) in entries {
            page.put_u32(key.len() as u32);
            page.put_u32(record.len() as u32);
            page.put_slice(key);
            page.put_slice(record);
        }
        page.freeze()
    }

    /// Splits a page without copying. Every byte is verified: a key by its hash, and a record by its checksum.
    pub fn unpack(page: &Bytes, slice: SliceId, partition_bits: u8) -> Result<Vec<(StoredKey, Bytes)>, PageError> {
        let (mut rest, mut records) = (page.clone(), Vec::<(StoredKey, Bytes)>::new());
        while !rest.is_empty() {
            let at = page.len() - rest.len();
            let failed = |fault| PageError { at, fault };
            let (key, record) = take(&mut rest).ok_or(failed("is cut short"))?;
            let hash = KeyHash::of(key.bucket(), &key.key());
            if key.slice() != slice || key.hash() != hash || hash.partition(partition_bits) != slice.partition {
                return Err(failed("has a damaged key, or a key of another slice"));
            }
            if records.last().is_some_and(|(last, _)| *last >= key) {
                return Err(failed("is out of order"));
            }
            Record::check(&record).map_err(|_| failed("has a corrupt record"))?;
            records.push((key, record));
        }
        Ok(records)
    }
}

/// Splits the next key and record off a page; `None` if the entry is cut short.
fn take(rest: &mut Bytes) -> Option<(StoredKey, Bytes)> {
    let (key_len, record_len) = (rest.try_get_u32().ok()? as usize, rest.try_get_u32().ok()? as usize);
    let mut record = (key_len.checked_add(record_len)? <= rest.len()).then(|| rest.split_to(key_len + record_len))?;
    Some((StoredKey::parse(record.split_to(key_len)).ok()?, record))
}

// The records of a stream that a node may ingest without a merge (REPLICATION.md, "Bulk transfer").

/// A table is ingested once it has this many bytes or records. Both bound the memory, and the time of a hold.
const BYTES_MAX: usize = 16 << 20;
const RECORDS_MAX: usize = 64 * 1024;

/// Records of one slice in key order, on their way into a table.
#[derive(Debug, Default)]
pub struct NewTable {
    records: Vec<(StoredKey, Bytes)>,
    bytes: usize,
}

impl NewTable {
    /// Adds the records of the next page. Returns false, and adds nothing, unless they follow the earlier records.
    #[must_use]
    pub fn add(&mut self, records: Vec<(StoredKey, Bytes)>) -> bool {
        let ends = self.records.last().zip(records.first());
        if ends.is_some_and(|((last, _), (first, _))| last >= first) {
            return false;
        }
        self.bytes += records.iter().map(|(key, record)| key.as_bytes().len() + record.len()).sum::<usize>();
        self.records.extend(records);
        true
    }

    pub fn is_full(&self) -> bool {
        self.bytes >= BYTES_MAX || self.records.len() >= RECORDS_MAX
    }

    /// The stored keys that sort after `last`.
    pub fn keys_after(&self, last: &Bytes) -> Vec<Bytes> {
        self.records.iter().map(|(key, _)| key.as_bytes()).filter(|key| *key > last).cloned().collect()
    }

    /// The key range to hold, with an exclusive end; `None` without records.
    pub fn range(&self) -> Option<(Bytes, Bytes)> {
        let ((first, _), (last, _)) = self.records.first().zip(self.records.last())?;
        Some((Bytes::copy_from_slice(first.as_bytes()), successor(last.as_bytes())))
    }

    /// Leaves out the keys of these local records, which are in key order: a local record may be newer.
    pub fn leave_out(&mut self, local: &[(Bytes, Bytes)]) {
        if !local.is_empty() {
            self.records.retain(|(key, _)| local.binary_search_by(|(own, _)| own.cmp(key.as_bytes())).is_err());
        }
    }

    /// The table of the records that a merge would store unchanged: `is_known` accepts the key, and the local slice
    /// clock covers none of the versions. Vote marks are cleared.
    pub fn finish(mut self, clock: &SliceClock, is_known: impl Fn(&StoredKey) -> bool) -> Table {
        let covers = |dot| clock.covers(dot);
        let is_new = |record: Record| !record.dots().any(covers) && !record.is_purgeable(covers);
        self.records.retain(|(key, record)| is_known(key) && Record::decode_unchecked(record).is_ok_and(is_new));
        for (_, record) in &mut self.records {
            *record = Record::with_vote(std::mem::take(record), false);
        }
        Table { records: self.records, file: None }
    }
}

/// The owners that offer each slice.
#[derive(Debug, Default)]
pub struct Streams(BTreeMap<SliceId, Vec<NodeId>>);

/// A slice to stream, and its sources in the order in which to try them.
#[derive(Debug, PartialEq, Eq)]
pub struct Stream {
    pub slice: SliceId,
    pub sources: Vec<NodeId>,
}

impl Streams {
    pub fn offer(&mut self, source: NodeId, slices: impl IntoIterator<Item = SliceId>) {
        slices.into_iter().for_each(|slice| self.0.entry(slice).or_default().push(source));
    }

    /// Takes each slice from the node's own zone if possible, and otherwise from the source with the fewest slices so far.
    pub fn plan(self, is_near: impl Fn(NodeId) -> bool) -> Vec<Stream> {
        let mut assigned = BTreeMap::<NodeId, usize>::new();
        let stream = |(slice, mut sources): (SliceId, Vec<NodeId>)| {
            sources.sort_by_key(|source| (!is_near(*source), assigned.get(source).copied()));
            if let Some(first) = sources.first() {
                *assigned.entry(*first).or_default() += 1;
            }
            Stream { slice, sources }
        };
        self.0.into_iter().map(stream).collect()
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::key::{BucketId, PartitionId};

    const SLICE: SliceId = SliceId { partition: PartitionId(0), keyspace: Keyspace(3) };

    fn entries() -> Vec<(Bytes, Bytes)> {
        let key = |key: &[u8]| StoredKey::new(SLICE, KeyHash::of(BucketId(7), key), BucketId(7), key);
        let mut entries = [b"a", b"b", b"c"].map(|own| (key(own).as_bytes().clone(), Record::new().encode()));
        entries.sort();
        entries.to_vec()
    }

    #[test]
    fn every_flipped_bit_of_a_page_is_noticed() {
        let page = Page::pack(&entries());
        assert_eq!(Page::unpack(&page, SLICE, 0).unwrap().len(), 3);
        for bit in 0..page.len() * 8 {
            let mut damaged = page.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(Page::unpack(&damaged.into(), SLICE, 0).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn records_out_of_order_are_refused() {
        let reversed: Vec<_> = entries().into_iter().rev().collect();
        assert_eq!(Page::unpack(&Page::pack(&reversed), SLICE, 0).unwrap_err().fault, "is out of order");
    }

    fn first_sources(is_near: impl Fn(NodeId) -> bool) -> Vec<u64> {
        let mut streams = Streams::default();
        let slices = (0..4).map(|partition| SliceId { partition: PartitionId(partition), keyspace: Keyspace(3) });
        (1..=3).for_each(|source| streams.offer(NodeId(source), slices.clone()));
        streams.plan(is_near).iter().map(|stream| stream.sources[0].0).collect()
    }

    #[test]
    fn transfers_rotate_over_the_source_owners_and_prefer_the_local_zone() {
        assert_eq!(first_sources(|_| true), [1, 2, 3, 1]);
        assert_eq!(first_sources(|source| source.0 > 1), [2, 3, 2, 3]);
    }
}
