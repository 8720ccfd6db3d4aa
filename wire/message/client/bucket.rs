//! Bucket messages of clients.

use serde::{Deserialize, Serialize};

use crate::bucket::Bucket;

/// Creates a bucket; every member has to be up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketCreate {
    /// The policy of the new bucket. The node ignores the id in the policy, and assigns a new id.
    pub bucket: Bucket,
}

/// Requests all buckets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketList {}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BucketDescription {
    pub bucket: Bucket,
}
