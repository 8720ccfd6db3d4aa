//! What the DynamoDB port and the indexer of a node publish for its status and metrics.

use std::collections::BTreeMap;

use cartwheel::message::client::LaggingIndexes;

#[derive(Clone, Debug, Default)]
pub struct TableStats {
    /// Requests by operation, and by the name of their error, which is `none` for a success.
    pub requests: BTreeMap<(&'static str, &'static str), u64>,
    /// The tables that the status names.
    pub lagging: Vec<LaggingIndexes>,
    /// The greatest lag among this node's tables, without backfills that make progress.
    pub index_lag_ms: u64,
}
