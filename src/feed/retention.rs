//! The retention of a feed: how long blocks and tombstones stay.
//!
//! A tombstone ages by the wall clock. A block ages by its store's *service time*, which runs only while the store is
//! in contact with a majority.
//!
//! A *block* is a group of change log entries of one bucket. Trimming deletes old blocks, but leaves the newest of them
//! as a *marker* without entries, by which a lagging watch notices that it has missed changes.

use bytes::Bytes;

use super::block::{self, BlockKey};
use crate::ring::Ring;
use crate::store::{Batch, Family, Range, RangeRead, StoredKey, successor};
use crate::time::WallTime;
use crate::version::Record;

/// Blocks and tombstones are kept this much longer than the retention. Their times and a cursor's time are rounded to
/// seconds, so without a margin a valid cursor could need data that is already gone.
const MARGIN_MS: u64 = 5000;

/// The number of blocks to read to see if a bucket needs trimming: the marker, and the oldest block with entries.
const PROBE_BLOCKS: usize = 2;

/// The most blocks in one read while a bucket has a backlog to trim.
const BACKLOG_BLOCKS: usize = 4096;

/// The longest time for which a watch leaves out the log of a sick member. Blocks are kept this much longer.
pub(super) fn skip_logs_ms(retention_ms: u64) -> u64 {
    (retention_ms / 4).min(60_000)
}

/// The milliseconds for which tombstone GC must still keep a record. `None` if the record is not a tombstone in a
/// bucket with a feed, or has outlived the feed's retention.
///
/// A new or rebuilt owner logs only the records that it receives. Without the tombstone its log would lack the delete,
/// and a lagging watch would miss that delete.
pub fn tombstone_wait(ring: &Ring, key: &StoredKey, record: &Bytes, now: WallTime) -> Option<u64> {
    let written = u64::from(Record::feed_dot(record)?.time.seconds) * 1000;
    let bucket = ring.bucket_of(key.bucket()).filter(|bucket| bucket.has_change_log())?;
    let is_tombstone = Record::decode(record).ok()?.is_tombstone();
    if !is_tombstone {
        return None;
    }
    // Use the absolute difference. Otherwise a tombstone from a clock that was years ahead would stay for years.
    let age_ms = now.0.abs_diff(written);
    (bucket.log_retention_ms() + MARGIN_MS).checked_sub(age_ms)
}

/// One pass over a store's blocks, which removes those that are older than their bucket's retention.
///
/// The newest trimmed block of a feed stays as a marker without entries, so that a watch notices the gap.
#[derive(Debug)]
pub struct Trim {
    /// The block key at which the pass continues; `None` at its end.
    from: Option<Bytes>,
    /// Whether the last read had only blocks to trim.
    has_backlog: bool,
}

impl Default for Trim {
    /// A pass that begins at the store's first block.
    fn default() -> Self {
        Self { from: Some(BlockKey::RANGE.0), has_backlog: false }
    }
}

impl Trim {
    /// The next blocks to read; `None` at the end of the pass.
    pub fn range(&self) -> Option<Range> {
        let blocks = if self.has_backlog { BACKLOG_BLOCKS } else { PROBE_BLOCKS };
        let range = Range::of_records(self.from.clone()?, BlockKey::RANGE.1, blocks, crate::limits::RANGE_BYTES_MAX);
        Some(Range { family: Family::Index, ..range })
    }

    /// Takes the blocks that were read for [`Self::range`], and returns the write batch that trims the first bucket
    /// among them. Fetch `ring` after reading the blocks, or an outdated retention setting could trim new blocks.
    pub fn read(&mut self, read: &RangeRead, ring: &Ring, service_time: u32) -> Batch {
        let mut batch = Batch::new();
        let Some(BlockKey { bucket, .. }) = read.entries.first().and_then(|(key, _)| BlockKey::parse(key)) else {
            self.from = None;
            return batch;
        };
        let bucket_end = BlockKey { bucket, log_number: u32::MAX, last: u64::MAX }.to_bytes();
        let retention_ms = match ring.bucket_of(bucket) {
            Some(bucket) => bucket.log_retention_ms() + skip_logs_ms(bucket.log_retention_ms()),
            None if ring.is_deleted(bucket) => 0,
            // The node may not have heard of the bucket yet, so keep its entries.
            None => u64::MAX,
        };
        let due: Vec<_> = read
            .entries
            .iter()
            .take_while(|(key, block)| *key < bucket_end && is_due(block, retention_ms, service_time))
            .collect();
        for (index, (key, block)) in due.iter().enumerate() {
            let stays_as_marker = retention_ms > 0 && index + 1 == due.len();
            let has_entries = block::service_time(block).is_some();
            if !stays_as_marker {
                batch.delete(Family::Index, key.clone());
            } else if has_entries {
                batch.put(Family::Index, key.clone(), block::trimmed(block));
            }
        }
        self.has_backlog = due.len() == read.entries.len() && !read.whole;
        // Stay in this bucket if it may have more to trim. A backlog that takes several reads leaves one marker per
        // read. The next pass deletes all but the newest marker.
        self.from = match due.last() {
            Some((key, _)) if self.has_backlog => Some(successor(key)),
            _ => Some(bucket_end),
        };
        batch
    }
}

/// Whether a block is due for trimming: it is a marker already, or has outlived the retention. A retention of zero
/// means that the bucket has no feed any more. `service_time` is the store's current service time, in seconds.
fn is_due(block: &[u8], retention_ms: u64, service_time: u32) -> bool {
    let Some(written) = block::service_time(block) else {
        return true;
    };
    let age_ms = u64::from(service_time.saturating_sub(written)) * 1000;
    retention_ms == 0 || age_ms > retention_ms.saturating_add(MARGIN_MS)
}
