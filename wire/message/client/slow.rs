//! The slow log of a node.

use serde::{Deserialize, Serialize};

/// Requests the slowest requests of the node's clients in the last quarter of an hour.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowRequests {}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SlowRequestsDescription {
    /// The node's `repair.slow_request_ms`: no faster request is logged.
    pub slow_after_ms: u64,
    /// Up to 32 requests of each minute, the newest first.
    pub requests: Vec<SlowRequest>,
}

/// One request of a client, with all that its port has asked of the cluster for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SlowRequest {
    /// Counts up from the node's start.
    pub id: u64,
    /// The end of the request by the node's clock, in milliseconds since 1970.
    pub time_ms: u64,
    /// `native`, `http`, `redis` or `dynamodb`.
    pub port: String,
    /// In the words of the port.
    pub operation: String,
    /// `None` without a login. Only an admin and the user see the user and the address.
    pub user: Option<String>,
    pub address: Option<String>,
    /// The first bucket that the request has used.
    pub bucket: String,
    /// The first key or partition key, escaped and cut short. `None` for a scan, and unless the caller may read the bucket.
    pub key: Option<String>,
    pub duration_us: u64,
    pub costs: RequestCosts,
}

/// The phases of a request, and what it has read. Phases that have run at the same time each count in full.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RequestCosts {
    /// The wait in a shard's fair queue. On the other ports than `native`, that wait is a part of `keys_us`.
    pub queue_us: u64,
    /// Gets, puts and deletes.
    pub keys_us: u64,
    /// The pages of queries, scans and listings.
    pub ranges_us: u64,
    /// Transactions and snapshot reads.
    pub transactions_us: u64,
    /// The keys that it has read or written, one by one or by a query.
    pub records: u64,
    /// The deleted or expired keys among them that a query has passed.
    pub tombstones: u64,
}
