//! The change logs of a store. Each start of the node begins a new log, which all shards (threads) and buckets share.
//!
//! Shards reserve blocks of positions in order, but commit them in any order, so a crash can leave gaps. A *checkpoint*
//! therefore has two ends: the log has no gap up to `complete`, and may have entries up to `last`.
//!
//! ```text
//!   feed/ | log number u32 | shard u16  →  log u64 | complete u64 | last u64 | service time u32       big-endian
//! ```
//!
//! A shard writes its checkpoint to the column family `meta`, in each write batch that has blocks.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes};

use super::block::{BlockKey, POSITIONS};
use crate::feed::messages::{Changes, LogEnd};
use crate::key::BucketId;
use crate::limits::RANGE_BYTES_MAX;
use crate::node::{IncarnationId, ShardId};
use crate::store::{Batch, Family, Range, RangeRead};
use crate::version::LogId;

/// The most logs in one reply.
const LOGS_MAX: usize = 16;

/// Access to the [`ChangeLog`] that all shards share. The crate `actors` implements this trait with a lock.
pub trait SharedLog: std::fmt::Debug + Send + Sync {
    /// Calls `change` once, with exclusive access to the log.
    fn change(&self, change: &mut dyn FnMut(&mut ChangeLog));
}

/// The positions of a store's change logs. The blocks themselves are in the store.
#[derive(Debug)]
pub struct ChangeLog {
    /// The end of each log, by log number. The current log is listed only after its first commit. Until then a crash
    /// could leave no trace of the log, so no cursor may refer to it.
    logs: BTreeMap<u32, LogEnd>,
    /// The number and the id of the current log.
    log_number: u32,
    id: LogId,
    /// The last position of the newest block, committed or not.
    reserved: u64,
    /// The last position of the newest committed block.
    committed: u64,
    /// The shard that writes each uncommitted block, by the block's last position.
    in_flight: BTreeMap<u64, ShardId>,
    /// The last position of each bucket in the current log.
    last_of: BTreeMap<BucketId, u64>,
    /// The seconds for which the store has been in contact with a majority, over all starts. Blocks age by this clock.
    pub service_time: u32,
}

/// A read of the blocks of one bucket.
#[derive(Debug)]
pub struct LogRead {
    /// The keys to read from the store; `None` if the bucket has no unread block.
    pub range: Option<Range>,
    logs: Vec<NumberedLog>,
    /// False if newer logs were left out because of `LOGS_MAX`.
    is_whole: bool,
}

#[derive(Debug)]
struct NumberedLog {
    number: u32,
    end: LogEnd,
}

impl ChangeLog {
    /// The key range of the checkpoints: all keys with the prefix `feed/`, since `0` is the byte after `/`.
    pub const RANGE: (&'static [u8], &'static [u8]) = (b"feed/", b"feed0");

    /// Restores the ends of the earlier logs from the `checkpoints` of all shards, and begins a new log. Returns `None`
    /// if a checkpoint is malformed.
    pub fn load(checkpoints: &[(Bytes, Bytes)], IncarnationId(random): IncarnationId) -> Option<Self> {
        let mut logs: BTreeMap<u32, LogEnd> = BTreeMap::new();
        let mut service_time = 0;
        // A log has one checkpoint for each shard that wrote to it. The highest positions are the most recent.
        for (key, value) in checkpoints {
            let log_number = key.strip_prefix(Self::RANGE.0)?.try_get_u32().ok()?;
            let log = logs.entry(log_number).or_default();
            let mut value = &value[..];
            log.id = LogId(value.try_get_u64().ok()?);
            log.complete = log.complete.max(value.try_get_u64().ok()?);
            log.last = log.last.max(value.try_get_u64().ok()?);
            service_time = service_time.max(value.try_get_u32().ok()?);
        }
        let mut log_number = 0;
        let mut id = LogId(random);
        if let Some((previous_number, previous)) = logs.last_key_value() {
            log_number = previous_number.saturating_add(1);
            // The upper 32 bits of a log id identify the store, and never change. The lower 32 bits are random.
            id = LogId((u64::from(previous.id.store()) << 32) | (random >> 32));
        }
        Some(Self {
            logs,
            log_number,
            id,
            reserved: 0,
            committed: 0,
            in_flight: BTreeMap::new(),
            last_of: BTreeMap::new(),
            service_time,
        })
    }

    pub fn id(&self) -> LogId {
        self.id
    }

    /// Whether the store has never written a block.
    pub fn is_empty(&self) -> bool {
        self.logs.is_empty()
    }

    /// Reserves the next `POSITIONS` log positions for a new block of `bucket`, and returns the block's key. Readers
    /// stop before the block until `shard` has committed it.
    pub fn reserve(&mut self, shard: ShardId, bucket: BucketId) -> BlockKey {
        self.reserved += POSITIONS;
        self.in_flight.insert(self.reserved, shard);
        self.last_of.insert(bucket, self.reserved);
        BlockKey { bucket, log_number: self.log_number, last: self.reserved }
    }

    /// Adds a shard's checkpoint to its write batch. `last` is the last position of the shard's newest block.
    pub fn checkpoint(&self, shard: ShardId, last: u64, batch: &mut Batch) {
        // The log is complete up to the first uncommitted block of another shard. This shard's own blocks leave no gap,
        // since its earlier batches precede this batch in the write-ahead log.
        let complete = match self.in_flight.iter().find(|(_, writer)| **writer != shard) {
            Some((block_end, _)) => block_end - POSITIONS,
            None => self.reserved,
        };
        let log_end = last.max(complete);
        let mut value = [self.id.0, complete, log_end].map(u64::to_be_bytes).concat();
        value.put_u32(self.service_time);
        let key = [Self::RANGE.0, &self.log_number.to_be_bytes(), &shard.0.to_be_bytes()].concat();
        batch.put(Family::Meta, key.into(), value.into());
    }

    /// Records that a shard has synced its checkpoint and its blocks up to the position `last`, and advances the
    /// position up to which the log can be read.
    pub fn committed(&mut self, shard: ShardId, last: u64) {
        self.in_flight.retain(|position, writer| *writer != shard || *position > last);
        self.committed = self.committed.max(last);
        // Readers must stop before the first uncommitted block, or their cursors would skip that block.
        let head = match self.in_flight.keys().next() {
            Some(block_end) => block_end - POSITIONS,
            None => self.committed,
        };
        self.logs.insert(self.log_number, LogEnd { id: self.id, complete: head, last: head });
    }

    /// The last position of a shard's newest uncommitted block; `None` if all its blocks are committed.
    pub fn last_in_flight(&self, shard: ShardId) -> Option<u64> {
        self.in_flight.iter().rfind(|(_, writer)| **writer == shard).map(|(last, _)| *last)
    }

    /// The highest position that any shard has reserved in the current log, committed or not.
    pub fn reserved(&self) -> u64 {
        self.reserved
    }

    /// The position up to which the current log can be read.
    pub fn head(&self) -> u64 {
        self.logs.get(&self.log_number).map_or(0, |log| log.last)
    }

    /// The ends of the store's newest logs, at most 16, oldest first.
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

    /// Plans a range read of about `bytes` bytes of a bucket's unread blocks. `after` has the last position that the
    /// reader has read in each log. The caller reads the planned range from the store.
    pub fn read(&self, bucket: BucketId, after: &[(LogId, u64)], bytes: u32) -> LogRead {
        let from = self.first_unread(bucket, after);
        let mut unread_logs = self.logs.range(from.log_number..);
        let logs: Vec<_> =
            unread_logs.by_ref().take(LOGS_MAX).map(|(&number, &end)| NumberedLog { number, end }).collect();
        let is_whole = unread_logs.next().is_none();
        let range = logs.last().and_then(|newest| self.block_range(from, newest, bytes));
        LogRead { range, logs, is_whole }
    }

    /// The block key at which a reader continues. A reader takes a store's logs in order, so it continues in the newest
    /// log that `after` names. If `after` names no log of this store, the reader begins at the oldest block.
    fn first_unread(&self, bucket: BucketId, after: &[(LogId, u64)]) -> BlockKey {
        let positions: BTreeMap<_, _> =
            after.iter().filter(|(log, _)| log.store() == self.id.store()).copied().collect();
        for (&log_number, log) in self.logs.iter().rev() {
            if let Some(position) = positions.get(&log.id) {
                return BlockKey { bucket, log_number, last: position.saturating_add(1) };
            }
        }
        BlockKey { bucket, log_number: 0, last: 1 }
    }

    /// The key range of a bucket's blocks from `from` to the end of the log `newest`; `None` if the range is empty.
    fn block_range(&self, from: BlockKey, newest: &NumberedLog, bytes: u32) -> Option<Range> {
        let mut last = newest.end.last;
        if newest.number == self.log_number {
            // End at the bucket's newest block, so that writes to other buckets cause no read and wake no long poll.
            let last_of_bucket = self.last_of.get(&from.bucket).copied().unwrap_or(0);
            last = last.min(last_of_bucket);
        }
        let until = BlockKey { bucket: from.bucket, log_number: newest.number, last: last.saturating_add(1) };
        let bytes = RANGE_BYTES_MAX.min(bytes as usize);
        let range = Range::of_records(from.to_bytes(), until.to_bytes(), usize::MAX, bytes);
        if range.from < range.until { Some(Range { family: Family::Index, ..range }) } else { None }
    }
}

impl LogRead {
    /// Fills `reply` with the blocks that the store has returned for the planned range, and with the ends of their
    /// logs.
    pub fn reply(mut self, read: RangeRead, reply: &mut Changes) {
        reply.blocks = Vec::with_capacity(read.entries.len());
        for (key, block) in read.entries {
            if let Some(key) = BlockKey::parse(&key)
                && let Some(log_index) = self.logs.iter().position(|log| log.number == key.log_number)
            {
                reply.blocks.push((log_index as u32, key.last, block));
            }
        }
        // A watch moves its cursor to the log ends in the reply. If the read has stopped at its size limit, the logs
        // must therefore end at the last returned block, or the watch would skip the remaining blocks.
        if !read.whole
            && let Some(&(log_index, last, _)) = reply.blocks.last()
        {
            self.logs.truncate(log_index as usize + 1);
            self.logs[log_index as usize].end.last = last;
        }
        reply.logs = self.logs.into_iter().map(|log| log.end).collect();
        reply.is_whole = self.is_whole && read.whole;
    }
}
