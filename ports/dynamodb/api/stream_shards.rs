//! The shards of a stream, each the child of the one before. A consumer such as Flink takes a trimmed position for the end
//! of its shard, so it needs a later shard to go on with.
//!
//! Shards are computed, not stored: one begins with the log's first change at or after its time.

use std::ops::RangeInclusive;

use cartwheel_wire::table::{StreamEnd, TableStream};
use serde_json::{Value, json};

use crate::store::{Store, Table};
use crate::stream_names::sequence_number;

/// The time of one shard, as in DynamoDB.
const SHARD_MS: u64 = 4 * 3600 * 1000;

/// More than the clocks of two nodes differ.
pub const SKEW_MS: u64 = 60_000;

pub struct Shards<'a> {
    table: &'a Table,
    stream: TableStream,
    /// The time from which the first shard counts; `None` if that shard never ends.
    from_ms: Option<u64>,
    now_ms: u64,
}

impl<'a> Shards<'a> {
    pub fn of(store: &impl Store, table: &'a Table, stream: TableStream) -> Self {
        let from_ms = store.shards_from_ms().map(|from_ms| from_ms.max(stream.created_ms));
        Self { table, stream, from_ms, now_ms: store.now_ms() }
    }

    /// The time at which a shard begins.
    pub fn start_ms(&self, shard: u64) -> u64 {
        match self.from_ms {
            Some(from_ms) if shard > 0 => from_ms.saturating_add(shard.saturating_mul(SHARD_MS)),
            _ => self.stream.created_ms,
        }
    }

    /// The time at which the next shard begins; `None` for the last shard of the stream.
    pub fn end_ms(&self, shard: u64) -> Option<u64> {
        let end_ms = self.from_ms.map(|_| self.start_ms(shard.saturating_add(1)))?;
        self.stream.end.is_none_or(|end| end_ms <= end.time_ms.saturating_add(SKEW_MS)).then_some(end_ms)
    }

    /// The shard that has this time.
    fn at(&self, time_ms: u64) -> u64 {
        let last_ms = self.stream.end.map_or(u64::MAX, |end| end.time_ms.saturating_add(SKEW_MS));
        self.from_ms.map_or(0, |from_ms| time_ms.min(last_ms).saturating_sub(from_ms) / SHARD_MS)
    }

    /// The shards that have begun, and may still have records.
    pub fn current(&self) -> RangeInclusive<u64> {
        self.at(self.now_ms.saturating_sub(self.table.history_ms + SHARD_MS))..=self.at(self.now_ms)
    }

    pub fn id(&self, shard: u64) -> String {
        format!("shardId-{:020}-{:08x}", self.start_ms(shard), self.table.id)
    }

    /// The shard with this id, which a node with a faster clock may have named.
    pub fn find(&self, id: &str) -> Option<u64> {
        let start_ms = id.strip_prefix("shardId-")?.split_once('-')?.0.parse().ok()?;
        let shard = self.at(start_ms);
        (self.id(shard) == id && shard <= self.at(self.now_ms.saturating_add(SKEW_MS))).then_some(shard)
    }

    pub fn describe(&self, shard: u64) -> Value {
        let first = if shard == 0 { self.stream.first_segment } else { 0 };
        let mut range = json!({"StartingSequenceNumber": sequence_number(shard, (first, 0))});
        let last = match self.end_ms(shard) {
            Some(end_ms) => (end_ms <= self.now_ms).then_some(StreamEnd::WITH_THE_LOG),
            None => self.stream.end.map(|end| end.segment),
        };
        if let Some(segment) = last {
            range["EndingSequenceNumber"] = json!(sequence_number(shard, (segment, 0)));
        }
        let mut description = json!({"ShardId": self.id(shard), "SequenceNumberRange": range});
        if shard > 0 {
            description["ParentShardId"] = json!(self.id(shard - 1));
        }
        description
    }
}
