//! The scrub's check of the sizes, which counts the records of each partition again while clients write.
//!
//! ```text
//!   … counted ………… │ one range, being read │ ………… not read yet …
//!   a write changes  │ a write overrides     │ a write is ignored
//!   the recount      │ what the read returns │
//! ```

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;

use super::counts::Counts;
use crate::store::StoredKey;

/// The most keys that may be written during the read of one range. Beyond them, the check skips the range.
const WRITTEN_MAX: usize = 16 * 1024;

/// The key of a record, and the bytes of its live values; `None` for a tombstone or a removed record.
pub type LiveLen = (StoredKey, Option<u32>);

#[derive(Debug, Default)]
pub(super) struct SizeCheck {
    /// The first key that is not counted.
    cursor: Bytes,
    /// The counts of the cursor's partition before the cursor; `None` if some records were missed.
    counted: Option<Counts>,
    /// The writes that the range's read may miss; `None` between two reads.
    written: Option<BTreeMap<StoredKey, Option<u32>>>,
}

/// The partitions whose last records a range has had.
#[derive(Default)]
pub(super) struct Recounted {
    pub(super) partitions: Range<usize>,
    /// The counts of those partitions that have records.
    pub(super) counts: BTreeMap<usize, Counts>,
}

impl SizeCheck {
    /// Call this before reading a range that begins at `from`. The store may not have the `uncommitted` records yet.
    pub(super) fn begin(&mut self, from: Bytes, uncommitted: Vec<LiveLen>) {
        // A bound too short for a key starts a partition, so count anew. Any other jump has skipped records.
        if StoredKey::bucket_of(&from).is_none() {
            self.counted = Some(Counts::default());
        } else if from != self.cursor {
            self.counted = None;
        }
        self.cursor = from;
        self.written = Some(uncommitted.into_iter().collect());
    }

    /// Applies a concurrent write: to the recount if its key is counted already, or else to the range being read.
    #[inline]
    pub(super) fn replace(&mut self, key: &StoredKey, old_len: Option<u32>, new_len: Option<u32>) {
        if let Some(counted) = &mut self.counted
            && partition_of(key.as_bytes()) == partition_of(&self.cursor)
            && *key.as_bytes() < self.cursor
        {
            counted.entry(key.bucket(), key.slice().keyspace).replace(key, old_len, new_len);
        } else if let Some(written) = &mut self.written {
            written.insert(key.clone(), new_len);
            if written.len() > WRITTEN_MAX {
                *self = Self::default();
            }
        }
    }

    /// Counts the records of the range, which ends before `until`. Returns the partitions that are now fully counted.
    pub(super) fn end(&mut self, until: Bytes, mut records: Vec<LiveLen>) -> Recounted {
        let Some(written) = self.written.take() else {
            return Recounted::default();
        };
        records.retain(|(key, _)| !written.contains_key(key));
        records.extend(written.into_iter().filter(|(key, _)| (&self.cursor..&until).contains(&key.as_bytes())));
        let mut partitions = partition_of(&self.cursor)..partition_of(&until);
        let mut counts = BTreeMap::new();
        match self.counted.take() {
            Some(counted) => _ = counts.insert(partitions.start, counted),
            // Some records of the first partition were missed, so leave it out.
            None => partitions.start += 1,
        }
        for (key, len) in records {
            let counts = counts.entry(partition_of(key.as_bytes())).or_default();
            counts.entry(key.bucket(), key.slice().keyspace).replace(&key, None, len);
        }
        if partitions.start <= partitions.end {
            self.counted = Some(counts.remove(&partitions.end).unwrap_or_default());
        }
        self.cursor = until;
        Recounted { partitions, counts }
    }
}

/// The partition of a key or a range bound. A bound with the unused keyspace number 255 belongs to the next partition.
fn partition_of(bound: &[u8]) -> usize {
    match *bound {
        [high, low, u8::MAX, ..] => usize::from(u16::from_be_bytes([high, low])) + 1,
        [high, low, ..] => usize::from(u16::from_be_bytes([high, low])),
        _ => 0,
    }
}
