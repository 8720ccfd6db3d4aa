//! The schema of a DynamoDB table, which the policy of the table's bucket holds (docs/using/DYNAMODB.md).

use serde::{Deserialize, Serialize};

/// DynamoDB's 20 global and 5 local indexes.
const INDEXES_MAX: usize = 25;

/// The longest encoded schema. Every node keeps all schemas in its metadata.
const SCHEMA_LEN_MAX: usize = 64 * 1024;

/// 366 days, far below the age of five years from which an expiry is ignored.
const TTL_DELAY_MS_MAX: u64 = 366 * 24 * 3600 * 1000;

/// The least retention of a stream's records, and the time for which a disabled stream stays readable: DynamoDB's 24 hours.
pub const STREAM_RETENTION_MS: u64 = 24 * 3600 * 1000;

/// The most replaced streams that a table keeps readable.
const FORMER_STREAMS_MAX: usize = 100;

/// The number of an index is its position, plus this much for each revision before its creation.
const NUMBERS_PER_REVISION: u32 = 32;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TableSchema {
    /// The primary key, which never changes.
    pub key: KeySchema,
    pub indexes: Vec<Index>,
    pub ttl: Option<TimeToLive>,
    /// In milliseconds since 1970.
    pub created_ms: u64,
    /// The number of changes of the schema. A change names the revision that it replaces.
    pub revision: u32,
    /// Whether the deletion and the truncation of the bucket are refused.
    pub is_protected: bool,
    /// A JSON object with the settings that `DescribeTable` reports and that have no effect, such as the billing mode.
    pub settings: String,
    /// How long an item stays readable after the expiry in its attribute. It outlasts a change of `ttl`.
    #[serde(default, skip_serializing_if = "is_zero")] // Only in maps.
    pub ttl_delay_ms: u64,
    /// The newest stream, which may be disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub stream: Option<TableStream>,
    /// Whether only the stream needs the table's history, which then ends with the stream. Otherwise a history is the
    /// table's point-in-time recovery.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")] // Only in maps.
    pub is_history_for_stream: bool,
    /// The disabled streams that newer ones have replaced, oldest first. They are in the same history as `stream`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub former_streams: Vec<TableStream>,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KeySchema {
    pub partition: KeyAttribute,
    pub sort: Option<KeyAttribute>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KeyAttribute {
    pub name: String,
    pub key_type: KeyType,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum KeyType {
    String,
    Number,
    Binary,
}

/// A secondary index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Index {
    pub name: String,
    pub key: KeySchema,
    pub projection: IndexProjection,
    pub is_global: bool,
    /// Begins the keys of the index's entries. No other index of the table has had this number.
    pub number: u32,
    /// Whether older items may still lack their entries, so that the index can't be read.
    pub is_backfilling: bool,
}

/// The attributes that an index returns beside the keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum IndexProjection {
    All,
    KeysOnly,
    Include(Vec<String>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TimeToLive {
    /// The attribute that has an item's expiry, in seconds since 1970.
    pub attribute: String,
    /// Whether older items may still lack their expiries.
    pub is_backfilling: bool,
}

/// A DynamoDB stream: a range of the segments of the table's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TableStream {
    pub view: StreamView,
    /// In milliseconds since 1970. It is the label in the stream's ARN, so no earlier stream of the table has had it.
    pub created_ms: u64,
    /// Earlier segments have the changes from before the stream.
    pub first_segment: u64,
    /// `None` while the stream is enabled.
    pub end: Option<StreamEnd>,
}

/// The images of an item that a stream's records have beside the keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum StreamView {
    KeysOnly,
    NewImage,
    OldImage,
    NewAndOldImages,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StreamEnd {
    /// When the stream was disabled, in milliseconds since 1970.
    pub time_ms: u64,
    /// The number after the stream's last segment.
    pub segment: u64,
}

impl StreamEnd {
    /// In place of a segment, for the stream of a deleted table: it ends with its history.
    pub const WITH_THE_LOG: u64 = 999_999_999_999_999;
}

impl TableStream {
    /// A stream from the start of a history, with a later label than the `previous` one.
    pub fn new(view: StreamView, now_ms: u64, previous: Option<Self>) -> Self {
        let created_ms = now_ms.max(previous.map_or(0, |stream| stream.created_ms.saturating_add(1)));
        Self { view, created_ms, first_segment: 1, end: None }
    }

    pub fn is_enabled(&self) -> bool {
        self.end.is_none()
    }

    /// Whether the stream has been disabled for its whole retention.
    pub fn has_expired(&self, now_ms: u64) -> bool {
        self.end.is_some_and(|end| end.time_ms.saturating_add(STREAM_RETENTION_MS) < now_ms)
    }

    /// Makes a new stream begin at a segment, or a disabled stream end before it.
    pub fn switch_at(&mut self, segment: u64) {
        match &mut self.end {
            Some(end) => end.segment = segment,
            None => self.first_segment = segment,
        }
    }
}

impl KeySchema {
    /// The partition key, and then the sort key if there is one.
    pub fn attributes(&self) -> impl Iterator<Item = &KeyAttribute> {
        [&self.partition].into_iter().chain(&self.sort)
    }
}

impl TableSchema {
    pub fn index(&self, name: &str) -> Option<&Index> {
        self.indexes.iter().find(|index| index.name == name)
    }

    pub fn global_indexes(&self) -> impl Iterator<Item = &Index> {
        self.indexes.iter().filter(|index| index.is_global)
    }

    pub fn has_global_indexes(&self) -> bool {
        self.global_indexes().next().is_some()
    }

    pub fn local_indexes(&self) -> impl Iterator<Item = &Index> {
        self.indexes.iter().filter(|index| !index.is_global)
    }

    pub fn is_backfilling(&self) -> bool {
        self.indexes.iter().any(|index| index.is_backfilling) || self.ttl.as_ref().is_some_and(|ttl| ttl.is_backfilling)
    }

    /// Whether the indexer follows the table's change feed.
    pub fn needs_feed(&self) -> bool {
        self.has_global_indexes() || self.is_backfilling()
    }

    /// Makes this the schema of a restored table. A backup is no snapshot, so each global index needs a backfill. The time
    /// to live is off, as in DynamoDB: it would delete the items that were restored. The stream ends, since its readers
    /// would take the restored items for the result of its records.
    pub fn prepare_restored(&mut self) {
        self.ttl = None;
        self.stream = None;
        self.former_streams.clear();
        for index in &mut self.indexes {
            index.is_backfilling = index.is_global;
        }
    }

    /// Keeps the stream of the schema `before` readable for its 24 hours, if this schema has replaced it.
    pub fn keep_replaced_stream(&mut self, before: &Self, now_ms: u64) {
        match (before.stream, self.stream) {
            (Some(old), Some(new)) if old.created_ms != new.created_ms => self.former_streams.push(old),
            (Some(_), Some(_)) => {}
            // The history may have ended.
            (None, _) | (_, None) => self.former_streams.clear(),
        }
        self.former_streams.retain(|stream| !stream.has_expired(now_ms));
        self.former_streams.drain(..self.former_streams.len().saturating_sub(FORMER_STREAMS_MAX));
    }

    /// The streams that can be read, oldest first.
    pub fn streams(&self, now_ms: u64) -> Vec<TableStream> {
        let Some(newest) = self.stream else {
            return Vec::new();
        };
        let mut streams = self.former_streams.clone();
        streams.push(newest);
        streams.retain(|stream| !stream.has_expired(now_ms));
        streams
    }

    /// The next revision, with another delay. Its backfill gives the stored items their new expiries.
    #[must_use]
    pub(crate) fn with_ttl_delay(&self, ttl_delay_ms: u64) -> Self {
        let mut next = Self { ttl_delay_ms, revision: self.revision.saturating_add(1), ..self.clone() };
        if let Some(ttl) = &mut next.ttl {
            ttl.is_backfilling = true;
        }
        next
    }

    /// The next revision, for a history that its owner has set. The stream ends if the history does.
    #[must_use]
    pub(crate) fn with_own_history(&self, has_history: bool) -> Self {
        let (stream, revision) = (self.stream.filter(|_| has_history), self.revision.saturating_add(1));
        Self { stream, is_history_for_stream: false, revision, ..self.clone() }
    }

    /// Numbers the indexes that this revision adds, whose numbers are zero.
    pub fn number_new_indexes(&mut self) {
        let first = self.revision.saturating_mul(NUMBERS_PER_REVISION);
        for (index, position) in self.indexes.iter_mut().zip(1..) {
            if index.number == 0 {
                index.number = first.saturating_add(position);
            }
        }
    }

    /// The first rule that the schema breaks, if any.
    pub(crate) fn fault(&self) -> Option<&'static str> {
        if self.indexes.len() > INDEXES_MAX || crate::message::encode(self).len() > SCHEMA_LEN_MAX {
            return Some("at most 25 indexes, and a schema of at most 64 KiB");
        }
        if self.ttl_delay_ms > TTL_DELAY_MS_MAX {
            return Some("a delay of its time to live of at most 366 days");
        }
        if self.stream.map_or(self.is_history_for_stream, |stream| stream.first_segment == 0) {
            return Some("a stream from segment 1 or later, if it has one or its history is for one");
        }
        for (position, index) in self.indexes.iter().enumerate() {
            let is_repeated = self.indexes[..position].iter().any(|other| other.number == index.number);
            if is_repeated || index.number == 0 || revision_of_index(index.number) > self.revision {
                return Some("distinct index numbers from its revisions");
            }
        }
        None
    }
}

/// The revision of a schema that has added the index with this number.
pub fn revision_of_index(number: u32) -> u32 {
    number / NUMBERS_PER_REVISION
}
