//! Conflict resolution of a bucket.

use serde::{Deserialize, Serialize};

/// Treatment of concurrent values of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum ConflictRule {
    /// All concurrent values are kept as siblings until a client resolves them.
    Siblings,
    /// Last writer wins: the value with the greatest (stamp, dot) is kept, and the discarded values are counted.
    Lww,
    /// Like `Siblings`, but a put without a context on an existing key is refused.
    Refuse,
}
