//! The change logs of a store: one for each start, shared by all shards and buckets.
//!
//! ```text
//!   feed/ | log number u32 | shard u16  →  log u64 | complete u64 | last u64 | service time u32       big-endian
//! ```
//!
//! A shard writes this checkpoint to the family `meta`, with each batch that has blocks.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes};

use super::block::{BlockKey, POSITIONS};
use crate::key::BucketId;
use crate::limits::RANGE_BYTES_MAX;
use crate::message::feed::{Changes, LogEnd};
use crate::node::{IncarnationId, ShardId};
use crate::store::{Batch, Family, Range, RangeRead};
use crate::version::LogId;

/// The most logs in one reply.
const LOGS_MAX: usize = 16;

/// A [`ChangeLog`] as the shards share it.
pub trait SharedLog: std::fmt::Debug + Send + Sync {
    fn change(&self, change: &mut dyn FnMut(&mut ChangeLog));
}

#[derive(Debug)]
pub struct ChangeLog {
    /// By log number. The current log is listed from its first commit on: no cursor names a log that a crash can undo.
    logs: BTreeMap<u32, LogEnd>,
    log_number: u32,
    id: LogId,
    /// The last position of the newest block, and of the newest committed block.
    reserved: u64,
    committed: u64,
    /// The blocks that are not committed, by their last positions.
    in_flight: BTreeMap<u64, ShardId>,
    /// The last position of each bucket in the current log.
    last_of: BTreeMap<BucketId, u64>,
    /// The seconds for which the store has been in contact with a majority, over all starts. Retention counts this time.
    pub service_time: u32,
}

/// A read of the blocks of one bucket.
#[derive(Debug)]
pub struct LogRead {
    /// `None` if the logs have no such block.
    pub range: Option<Range>,
    logs: Vec<(u32, LogEnd)>,
    is_whole: bool,
}

impl ChangeLog {
    /// The key range of the checkpoints.
    pub const RANGE: (&'static [u8], &'static [u8]) = (b"feed/", b"feed0");

    /// Begins a new log after the stored checkpoints; `None` if a checkpoint is malformed.
    pub fn load(checkpoints: &[(Bytes, Bytes)], IncarnationId(random): IncarnationId) -> Option<Self> {
        let mut logs: BTreeMap<u32, LogEnd> = BTreeMap::new();
        let mut service_time = 0;
        for (key, value) in checkpoints {
            let log = logs.entry(key.strip_prefix(Self::RANGE.0)?.try_get_u32().ok()?).or_default();
            let mut value = &value[..];
            log.id = LogId(value.try_get_u64().ok()?);
            log.complete = log.complete.max(value.try_get_u64().ok()?);
            log.last = log.last.max(value.try_get_u64().ok()?);
            service_time = service_time.max(value.try_get_u32().ok()?);
        }
        let (log_number, id) = logs.last_key_value().map_or((0, random), |(log_number, last)| {
            (log_number.saturating_add(1), u64::from(last.id.store()) << 32 | random >> 32)
        });
        let (in_flight, last_of) = Default::default();
        Some(Self { logs, log_number, id: LogId(id), reserved: 0, committed: 0, in_flight, last_of, service_time })
    }

    pub fn id(&self) -> LogId {
        self.id
    }

    /// Whether the store has never written a block.
    pub fn is_empty(&self) -> bool {
        self.logs.is_empty()
    }

    /// Reserves the positions of a block for a shard's open batch.
    pub fn reserve(&mut self, shard: ShardId, bucket: BucketId) -> BlockKey {
        self.reserved += POSITIONS;
        self.in_flight.insert(self.reserved, shard);
        self.last_of.insert(bucket, self.reserved);
        BlockKey { bucket, log_number: self.log_number, last: self.reserved }
    }

    /// Adds the checkpoint to the batch that has the shard's newest block, which ends at `last`.
    pub fn checkpoint(&self, shard: ShardId, last: u64, batch: &mut Batch) {
        // The shard's own earlier batches precede this batch in the write-ahead log.
        let of_others = self.in_flight.iter().find(|(_, of)| **of != shard);
        let complete = of_others.map_or(self.reserved, |(last, _)| last - POSITIONS);
        let mut value = [self.id.0, complete, last.max(complete)].map(u64::to_be_bytes).concat();
        value.put_u32(self.service_time);
        let key = [Self::RANGE.0, &self.log_number.to_be_bytes(), &shard.0.to_be_bytes()].concat();
        batch.put(Family::Meta, key.into(), value.into());
    }

    /// Notes that a shard's blocks up to `last` are synced, with a checkpoint.
    pub fn committed(&mut self, shard: ShardId, last: u64) {
        self.in_flight.retain(|position, of| *of != shard || *position > last);
        self.committed = self.committed.max(last);
        let head = self.in_flight.keys().next().map_or(self.committed, |first| first - POSITIONS);
        self.logs.insert(self.log_number, LogEnd { id: self.id, complete: head, last: head });
    }

    /// The newest block of a shard that is not known to be committed.
    pub fn last_in_flight(&self, shard: ShardId) -> Option<u64> {
        self.in_flight.iter().rfind(|(_, of)| **of == shard).map(|(last, _)| *last)
    }

    /// The last position of the blocks that were begun so far.
    pub fn reserved(&self) -> u64 {
        self.reserved
    }

    /// The position up to which the current log can be read.
    pub fn head(&self) -> u64 {
        self.logs.get(&self.log_number).map_or(0, |log| log.last)
    }

    /// The ends of the last logs.
    pub fn ends(&self) -> Vec<LogEnd> {
        self.logs.values().skip(self.logs.len().saturating_sub(LOGS_MAX)).copied().collect()
    }

    /// The last position of a log of this store, however old the log is.
    pub fn end_of(&self, id: LogId) -> Option<u64> {
        if id.store() != self.id.store() {
            return None;
        }
        self.logs.values().rfind(|log| log.id == id).map(|log| log.last)
    }

    /// The read for a reader at these positions. A reader reads a store's logs in order, so its newest log counts.
    pub fn read(&self, bucket: BucketId, after: &[(LogId, u64)], bytes: u32) -> LogRead {
        let own: BTreeMap<_, _> = after.iter().filter(|(log, _)| log.store() == self.id.store()).copied().collect();
        let newest = self.logs.iter().rev().find_map(|(log_number, log)| Some((*log_number, *own.get(&log.id)?)));
        let (log_number, position) = newest.unwrap_or((0, 0));
        let logs: Vec<_> = self.logs.range(log_number..).take(LOGS_MAX).map(|(at, log)| (*at, *log)).collect();
        let key = |log_number, last: u64| BlockKey { bucket, log_number, last: last.saturating_add(1) }.to_bytes();
        let range = logs.last().and_then(|&(newest, LogEnd { mut last, .. })| {
            if newest == self.log_number {
                last = last.min(self.last_of.get(&bucket).copied().unwrap_or(0));
            }
            let bytes = RANGE_BYTES_MAX.min(bytes as usize);
            let range = Range::of_records(key(log_number, position), key(newest, last), usize::MAX, bytes);
            (range.from < range.until).then_some(Range { family: Family::Index, ..range })
        });
        LogRead { range, is_whole: self.logs.range(log_number..).nth(LOGS_MAX).is_none(), logs }
    }
}

impl LogRead {
    /// Puts the blocks that were read into a reply, whose logs end where the read has ended.
    pub fn reply(mut self, read: RangeRead, reply: &mut Changes) {
        let blocks = read.entries.into_iter().filter_map(|(key, block)| {
            let key = BlockKey::parse(&key)?;
            Some((self.logs.iter().position(|(log_number, _)| *log_number == key.log_number)? as u32, key.last, block))
        });
        reply.blocks = blocks.collect();
        if let Some((log, last, _)) = reply.blocks.last().filter(|_| !read.whole) {
            self.logs.truncate(*log as usize + 1);
            self.logs[*log as usize].1.last = *last;
        }
        reply.logs = self.logs.into_iter().map(|(_, log)| log).collect();
        reply.is_whole = self.is_whole && read.whole;
    }
}
