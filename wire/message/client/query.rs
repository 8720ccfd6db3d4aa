//! Queries: the items of one partition key, in the order of their sort keys.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Got;
use crate::extensible;

/// Requests the next items of a partition key. A sort key must meet `prefix`, `start` and `end` together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Query {
    pub bucket: String,
    /// The part of the keys before their first `/`.
    pub partition_key: Bytes,
    pub prefix: Bytes,
    /// The least sort key; empty for no bound.
    pub start: Bytes,
    /// The sort key before which the range ends; empty for no bound.
    pub end: Bytes,
    /// True to begin with the greatest sort key.
    pub reverse: bool,
    /// The cursor from the previous page of the same query; empty for the first page.
    pub cursor: Bytes,
    /// The most items, from 1 to [`LIST_LIMIT_MAX`](crate::limits::LIST_LIMIT_MAX).
    pub limit: u32,
    /// `Some(true)` to get a short page with a cursor, and no error, if the time runs out behind deleted or expired keys.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
    pub accepts_progress: Option<bool>,
}

/// One page of a query. It has `limit` items, or [`QUERY_PAGE_BYTES`](crate::limits::QUERY_PAGE_BYTES), or is the last,
/// or is progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Queried {
    pub items: Vec<QueriedItem>,
    /// The cursor of the next page, which may have no items; empty if this page is the last.
    pub next: Bytes,
    /// `Some(true)` if the time has run out before the page was full. Only for a query that accepts progress.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only as the last field.
    pub is_progress: Option<bool>,
}

/// A key that has a value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct QueriedItem {
    /// The whole key: the partition key, `/` and the sort key.
    pub key: Bytes,
    /// What a get of the key returns.
    pub got: Got,
}

extensible!(Refused: Query);
extensible!(Skipped: Queried, QueriedItem);
