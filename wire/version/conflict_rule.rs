//! Conflict resolution of a bucket.

use serde::{Deserialize, Serialize};

/// Treatment of concurrent values of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ConflictRule {
    /// All are kept until a client resolves them.
    Siblings,
    /// The greatest (stamp, dot) wins; the losers are counted.
    Lww,
    /// Like `Siblings`, but a put without a context on an existing key is refused.
    Refuse,
}
