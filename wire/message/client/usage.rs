//! The use that a node's clients make of buckets and keys.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The requests of one node's clients for a bucket, since the node's start or the bucket's truncation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BucketUsage {
    pub name: String,
    /// Gets and pages of queries, including failed ones.
    pub reads: u64,
    /// Puts and deletes, including failed ones.
    pub writes: u64,
    /// Failed requests, except for conflicts.
    pub errors: u64,
    /// The errors `RateLimited`.
    pub rate_limited: u64,
    /// The errors `QuotaExceeded`.
    pub over_quota: u64,
    /// The keys of the whole bucket, at most a minute ago.
    pub keys: u64,
    /// The bytes of the keys and values of one copy of the whole bucket.
    pub bytes: u64,
    /// Zero for no quota.
    pub quota_bytes: u64,
}

/// Samples the requests of a node's clients for a second, or for three quarters of a shorter timeout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HotKeys {
    /// `None` for all buckets.
    pub bucket: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HotKeysDescription {
    pub sampled_ms: u64,
    /// Up to 100 keys, the hottest first.
    pub keys: Vec<HotKey>,
    /// Up to 100 keys of the node's store with at least 64 KiB, the largest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub largest: Vec<LargeKey>,
}

/// The size of a key, or of a partition key, when the node's scrub has last read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LargeKey {
    pub bucket: String,
    /// In a partitioned bucket, a partition key and `/`.
    pub key: Bytes,
    /// The bytes of the keys and values.
    pub bytes: u64,
    /// The keys that have a value.
    pub records: u64,
}

/// The requests for a key in a sample. The counts may be too low by a thousandth of all requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HotKey {
    pub bucket: String,
    pub key: Bytes,
    pub reads: u64,
    pub writes: u64,
}
