//! Why the cursor of a listing is refused.

use serde::{Deserialize, Serialize};

use crate::key::BucketId;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum CursorError {
    /// Too few bytes for a cursor.
    #[error("{len} bytes are too few; a cursor has at least {len_min}")]
    TooShort { len: u64, len_min: u64 },
    /// The cursor was changed, or comes from another cluster.
    #[error("it is damaged or does not come from a listing")]
    Damaged,
    /// The cursor belongs to another bucket.
    #[error("it belongs to bucket id {}, not to bucket id {}", .found.0, .wanted.0)]
    OtherBucket {
        /// The bucket that is listed.
        wanted: BucketId,
        /// The bucket of the cursor.
        found: BucketId,
    },
    /// The cursor belongs to a cluster with more partitions.
    #[error("its partition {partition} is out of range: there are {partitions} partitions")]
    NoPartition {
        /// The partition of the cursor.
        partition: u16,
        partitions: u32,
    },
    /// The cursor belongs to a forward scan and this scan is reversed, or the opposite.
    #[error("it belongs to a scan in the other direction")]
    OtherDirection,
}
