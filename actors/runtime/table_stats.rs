//! What the DynamoDB port, the indexer and the drainer of a node publish for its status and metrics.

use std::collections::BTreeMap;

use cartwheel::message::client::{LaggingHistory, LaggingIndexes};

#[derive(Clone, Debug, Default)]
pub struct TableStats {
    /// Requests by operation, and by the name of their error, which is `none` for a success.
    pub requests: BTreeMap<(&'static str, &'static str), u64>,
    /// The tables that the status names.
    pub lagging: Vec<LaggingIndexes>,
    /// The greatest lag among this node's tables, without backfills that make progress.
    pub index_lag_ms: u64,
    /// The histories that the status names.
    pub lagging_histories: Vec<LaggingHistory>,
    /// The greatest lag among the histories that this node drains.
    pub history_lag_ms: u64,
    /// Among the same histories, the greatest age of the newest instant that `backup follow` has stored.
    pub history_backup_age_ms: u64,
}
