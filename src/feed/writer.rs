//! One shard's writes to the change log.
//!
//! The *open batch* is the write batch that the shard is filling. An entry goes into the same batch as its record, so a
//! crash keeps both or neither.
//!
//! Entries are stored in *blocks*, each of which reserves a range of log positions for one bucket. A *feed dot* is the
//! log and position of an entry. A *checkpoint* records where the log ends, for recovery after a crash.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use super::block::{self, Arrival, BlockKey, POSITIONS};
use super::log::SharedLog;
use crate::key::BucketId;
use crate::node::ShardId;
use crate::store::{Batch, Family, StoredKey, Ticket};
use crate::version::{FeedDot, FeedTime};

#[derive(Debug, Default)]
pub struct LogWriter {
    log: Option<Arc<dyn SharedLog>>,
    shard: ShardId,
    /// The buckets with a feed, in order.
    pub buckets: Arc<[BucketId]>,
    pub time: FeedTime,
    /// The blocks of the open batch.
    open: Vec<OpenBlock>,
    /// The last position of the shard's newest block; `None` if no block needs a checkpoint.
    last: Option<u64>,
    /// The batches that wait for their commit, each with the last position of its blocks.
    submitted: VecDeque<(Ticket, u64)>,
}

#[derive(Debug)]
struct OpenBlock {
    key: BlockKey,
    /// The dot of the last entry.
    dot: FeedDot,
    bytes: Vec<u8>,
}

impl LogWriter {
    /// Creates a shard's writer. Call this only once all batches that the shard has submitted are committed.
    ///
    /// If the shard has restarted, its previous writer may have left blocks reserved, and no reader can pass a reserved
    /// block. The new writer's first batch therefore marks these blocks as committed. No change is missed: each block
    /// is either on disk, or was never submitted, in which case no peer has seen its records.
    pub fn new(log: Arc<dyn SharedLog>, shard: ShardId) -> Self {
        let mut last = None;
        log.change(&mut |log| last = log.last_in_flight(shard));
        Self { log: Some(log), shard, last, ..Self::default() }
    }

    /// Whether the shard must submit a write batch, even without records, because reserved blocks await their
    /// checkpoint.
    pub fn needs_a_batch(&self) -> bool {
        self.last.is_some()
    }

    /// Whether the key's bucket has a feed.
    #[inline]
    pub fn logs(&self, key: &StoredKey) -> bool {
        !self.buckets.is_empty() && self.buckets.binary_search(&key.bucket()).is_ok()
    }

    /// Logs a changed record in the open batch, and reserves a new block if its bucket has none with room. Returns the
    /// entry's feed dot; `None` if the writer has no log.
    ///
    /// `arrival` tells how the record has reached this store, and `has_expired` whether a value of the replaced record
    /// had expired.
    pub fn append(&mut self, key: &StoredKey, record: &Bytes, arrival: Arrival, has_expired: bool) -> Option<FeedDot> {
        let bucket = key.bucket();
        let has_room = |open: &OpenBlock| open.key.bucket == bucket && open.dot.position < open.key.last;
        if !self.open.iter().rev().any(has_room) {
            self.log.as_ref()?.change(&mut |log| {
                let key = log.reserve(self.shard, bucket);
                // The dot starts just before the block's first position, and advances with each entry.
                let dot = FeedDot { log: log.id(), position: key.last - POSITIONS, time: self.time };
                let bytes = block::begin(log.service_time, self.time.verified_seconds());
                self.open.push(OpenBlock { key, dot, bytes });
                self.last = Some(key.last);
            });
        }
        let open = self.open.iter_mut().rfind(|open| has_room(open))?;
        block::append(&mut open.bytes, &key.key(), record, arrival, has_expired);
        open.dot.position += 1;
        Some(open.dot)
    }

    /// Adds the open blocks and a checkpoint to `batch`, which has their records and must be synced. Pass the same
    /// `ticket` to [`Self::committed`] after the sync.
    pub fn write(&mut self, ticket: Ticket, batch: &mut Batch) {
        if let Some(last) = self.last.take()
            && let Some(log) = &self.log
        {
            for open in self.open.drain(..) {
                batch.put(Family::Index, open.key.to_bytes(), open.bytes.into());
            }
            log.change(&mut |log| log.checkpoint(self.shard, last, batch));
            self.submitted.push_back((ticket, last));
        }
    }

    /// Lets watches read the blocks of the batch with this `ticket`, which the store has synced. Call this in the order
    /// in which the batches were submitted. A batch that wrote nothing to the log is ignored.
    pub fn committed(&mut self, ticket: Ticket) {
        if let Some((_, last)) = self.submitted.pop_front_if(|(oldest, _)| *oldest == ticket)
            && let Some(log) = &self.log
        {
            log.change(&mut |log| log.committed(self.shard, last));
        }
    }
}
