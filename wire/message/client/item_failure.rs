//! The cause of a failed transaction.

use serde::{Deserialize, Serialize};

/// Why an item has failed its transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ItemFailure {
    /// `version` is the version that the key has; 0 for no value.
    #[error("its condition has failed: the key has {}", found(*version))]
    ConditionFailed { version: u64 },
    #[error("its increment would take the total of {total} beyond the bound")]
    BoundExceeded { total: i64 },
    #[error("its value is not the decimal text of a signed 64-bit number")]
    NotAnInteger,
}

fn found(version: u64) -> String {
    if version == 0 { "no value".to_owned() } else { format!("the version {version}") }
}
