//! The records of a stream that a node may ingest without a merge (REPLICATION.md, section 12).

use bytes::Bytes;

use crate::failpoints::{self, PlantedBug};
use crate::gc::SliceClock;
use crate::store::{StoredKey, Table, successor};
use crate::version::Record;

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

    /// The key range to hold, with an exclusive end; `None` without records.
    pub fn range(&self) -> Option<(Bytes, Bytes)> {
        let ((first, _), (last, _)) = self.records.first().zip(self.records.last())?;
        Some((Bytes::copy_from_slice(first.as_bytes()), successor(last.as_bytes())))
    }

    /// Leaves out the keys of these local records, which are in key order: a local record may be newer.
    pub fn leave_out(&mut self, local: &[(Bytes, Bytes)]) {
        if !local.is_empty() && !failpoints::is_planted(PlantedBug::IngestOverNewerWrites) {
            self.records.retain(|(key, _)| local.binary_search_by(|(own, _)| own.cmp(key.as_bytes())).is_err());
        }
    }

    /// The table of the records that a merge would store unchanged: the local slice clock proves none of them obsolete.
    pub fn finish(mut self, clock: &SliceClock, is_known: impl Fn(&StoredKey) -> bool) -> Table {
        let covers = |dot| clock.covers(dot);
        let is_new = |record: Record| !record.dots().any(covers) && !record.is_purgeable(covers);
        self.records.retain(|(key, record)| is_known(key) && Record::decode_unchecked(record).is_ok_and(is_new));
        Table { records: self.records, file: None }
    }
}
