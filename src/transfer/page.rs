//! Pages: the packed records of a slice, as transfers and backups move them (`wire/message/client/slices.rs`).

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::key::{KeyHash, PartitionId};
use crate::limits::RANGE_BYTES_MAX;
use crate::merkle::{LEAVES, TreeNode};
use crate::message::client::SliceRead;
use crate::store::{Family, Range, SliceId, StoredKey, successor};
use crate::version::Record;

/// The bytes of the two lengths before each key.
const LENGTHS_LEN: usize = 8;

/// The packed form of records.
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
        let slice = SliceId { partition: PartitionId(read.partition), n: read.n };
        let start_of = |leaf: u16| match leaf {
            ..LEAVES => TreeNode::leaf(slice, leaf).range(partition_bits).0,
            _ => StoredKey::range_of(slice).1,
        };
        Range {
            family: Family::Objects,
            from: start_of(read.leaves.0).max(successor(&read.after)),
            until: start_of(read.leaves.1),
            entries_max: usize::MAX,
            bytes_max: RANGE_BYTES_MAX.min(read.bytes_max as usize),
            is_reversed: false,
        }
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

fn take(rest: &mut Bytes) -> Option<(StoredKey, Bytes)> {
    let (key_len, record_len) = (rest.try_get_u32().ok()? as usize, rest.try_get_u32().ok()? as usize);
    let mut record = (key_len.checked_add(record_len)? <= rest.len()).then(|| rest.split_to(key_len + record_len))?;
    Some((StoredKey::parse(record.split_to(key_len)).ok()?, record))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::BucketId;

    const SLICE: SliceId = SliceId { partition: PartitionId(0), n: 3 };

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
}
