//! How far an indexer has followed a table, as the next indexer finds it in the bucket `@tables`.

use bytes::{Buf, Bytes};
use cartwheel::table::{TableSchema, revision_of_index};
use cartwheel::table_buckets::TABLES_BUCKET;

/// The key of a position is this prefix and the table's id.
pub const KEY_PREFIX: &str = "cursor/";

/// Whether this key holds an indexer's progress, and so nothing that a client has written.
pub fn is_indexer_position(bucket: &str, key: &[u8]) -> bool {
    bucket == TABLES_BUCKET && key.starts_with(KEY_PREFIX.as_bytes())
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// All changes before the cursor are indexed for the indexes and the time to live of this revision of the schema.
    pub revision: u32,
    /// An empty cursor reads the whole table first.
    pub cursor: Bytes,
}

impl Position {
    pub fn start(schema: &TableSchema) -> Self {
        Self { revision: schema.revision, cursor: Bytes::new() }
    }

    pub fn decode(mut bytes: Bytes) -> Option<Self> {
        Some(Self { revision: bytes.try_get_u32().ok()?, cursor: bytes })
    }

    pub fn encode(&self) -> Bytes {
        [&self.revision.to_be_bytes(), &self.cursor[..]].concat().into()
    }

    /// Whether an indexer with `schema` can resume here. The position may stem from an older or a newer schema.
    pub fn serves(&self, schema: &TableSchema) -> bool {
        if schema.ttl.as_ref().is_some_and(|ttl| ttl.is_backfilling) {
            return self.revision == schema.revision;
        }
        self.revision <= schema.revision
            && schema.global_indexes().all(|index| revision_of_index(index.number) <= self.revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::tests::schema;

    #[test]
    fn a_position_from_before_an_index_or_from_a_newer_schema_does_not_serve() {
        let schema = TableSchema { revision: 2, ..schema() };
        let serves = |revision| Position { revision, cursor: Bytes::new() }.serves(&schema);
        assert_eq!([0, 1, 2, 3].map(serves), [false, true, true, false]);
    }
}
