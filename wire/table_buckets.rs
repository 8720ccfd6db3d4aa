//! The buckets of DynamoDB tables: one for a table's items, one for its index entries, and one that all tables share.

use std::sync::Arc;

use crate::bucket::Bucket;
use crate::limits::{KEY_LEN_CEILING, N_DEFAULT, VALUE_LEN_CEILING};
use crate::table::{STREAM_RETENTION_MS, TableSchema, TableStream};
use crate::time::WallTime;
use crate::version::ConflictRule;

/// The name of the bucket with the tags of all tables, and the cursors of their indexers.
pub const TABLES_BUCKET: &str = "@tables";

const INDEXES_PREFIX: &str = "@indexes.";

/// The retention of a feed that only the indexer or a history has asked for. Tombstone GC waits this long, and an indexer
/// or a drainer that lags by more reads the whole bucket again.
pub(crate) const FEED_RETENTION_MS: u64 = 3600 * 1000;

impl Bucket {
    pub fn of_table(name: String, schema: TableSchema) -> Self {
        Self::of_sorted_registers(name, N_DEFAULT).with_schema(Arc::new(schema)).with_history_for_stream()
    }

    /// The bucket for the entries of a table's global indexes, in the table's keyspace.
    pub fn of_indexes(table: &Self) -> Self {
        Self { keyspace: table.keyspace, ..Self::of_sorted_registers(table.indexes_name(), table.n) }
    }

    /// The bucket [`TABLES_BUCKET`].
    pub fn of_all_tables() -> Self {
        let name = TABLES_BUCKET.to_owned();
        Self { name, conflict: ConflictRule::Linearizable, ..Self::default_bucket(N_DEFAULT) }.resolved()
    }

    fn of_sorted_registers(name: String, n: u8) -> Self {
        Self {
            name,
            conflict: ConflictRule::Linearizable,
            ordered: true,
            partitioned: true,
            key_len_max: KEY_LEN_CEILING,
            value_len_max: VALUE_LEN_CEILING,
            ..Self::default_bucket(n)
        }
        .resolved()
    }

    /// This policy with a schema, and with a change feed if the schema needs one.
    #[must_use]
    pub fn with_schema(mut self, schema: Arc<TableSchema>) -> Self {
        if schema.needs_feed() && !self.has_feed() {
            self.feed_retention_ms = FEED_RETENTION_MS;
        }
        Self { table: Some(schema), ..self }
    }

    /// This policy with the history that its stream needs, and without a history that only a former stream has needed.
    #[must_use]
    pub fn with_history_for_stream(mut self) -> Self {
        let had_history = self.has_history();
        let Some(schema) = self.table.as_mut().filter(|schema| schema.stream.is_some() || schema.is_history_for_stream)
        else {
            return self;
        };
        let (has_stream, is_for_stream) = (schema.stream.is_some(), schema.is_history_for_stream || !had_history);
        Arc::make_mut(schema).is_history_for_stream = has_stream && is_for_stream;
        let own_ms = if is_for_stream { 0 } else { self.history_ms };
        self.with_history(if has_stream { own_ms.max(STREAM_RETENTION_MS) } else { own_ms })
    }

    /// This policy for a truncation, which begins a new history. An enabled stream gets a successor with another ARN.
    #[must_use]
    pub fn with_next_stream(mut self, now_ms: u64) -> Self {
        if let Some(schema) = &mut self.table
            && let Some(stream) = schema.stream
        {
            let next = TableStream::new(stream.view, now_ms, Some(stream));
            let schema = Arc::make_mut(schema);
            schema.stream = stream.is_enabled().then_some(next);
            schema.former_streams.clear();
        }
        self.with_history_for_stream()
    }

    #[must_use]
    pub fn without_former_streams(mut self) -> Self {
        if let Some(schema) = &mut self.table {
            Arc::make_mut(schema).former_streams.clear();
        }
        self
    }

    /// Whether this is a deleted table that the nodes keep only for the readers of its stream.
    pub fn is_kept_for_its_stream(&self) -> bool {
        self.is_deleted() && self.table.as_ref().is_some_and(|schema| schema.is_history_for_stream)
    }

    /// The name of this table's bucket of index entries. It has the id, so no entry outlives a truncation.
    pub fn indexes_name(&self) -> String {
        format!("{INDEXES_PREFIX}{:.32}.{:08x}", self.name, self.id.0)
    }

    pub fn holds_indexes(&self) -> bool {
        self.name.starts_with(INDEXES_PREFIX)
    }

    /// Whether the nodes create this bucket for the sake of tables.
    pub fn serves_tables(&self) -> bool {
        self.holds_indexes() || self.name == TABLES_BUCKET
    }

    /// The time with which a reader of stored records compares their expiries: `now`, or for a table a time before all
    /// expiries, since only an item's proposer can tell whether the table's time to live still applies.
    pub fn time_of_expiry(&self, now: WallTime) -> WallTime {
        if self.table.is_some() { WallTime::BEFORE_ALL_EXPIRIES } else { now }
    }

    /// What the policy of a table lacks, if anything.
    pub(crate) fn fault_as_table(&self) -> Option<&'static str> {
        let schema = self.table.as_ref()?;
        if !(self.is_linearizable() && self.ordered && self.partitioned) || self.name.starts_with('@') {
            return Some("a plain name, and linearizable, ordered and partitioned keys");
        }
        if self.key_len_max != KEY_LEN_CEILING || self.value_len_max != VALUE_LEN_CEILING {
            return Some("the largest key_len_max and value_len_max, since DynamoDB's limits apply");
        }
        if self.ttl_ms > 0 {
            return Some("its time to live in an attribute: use UpdateTimeToLive");
        }
        if schema.needs_feed() && !self.has_feed() {
            return Some("a change feed while it has a global index or a backfill");
        }
        if schema.stream.is_some() && self.history_ms < STREAM_RETENTION_MS {
            return Some("a history of at least 24 hours while it has a stream");
        }
        schema.fault()
    }
}
