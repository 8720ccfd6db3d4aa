//! Errors in decoding a record.

use super::encoding::{BODY_AT, FORMAT};
use crate::limits::DEDUP_IDS_MAX;

/// An invalid encoded record. Such a record is neither served to clients nor sent to other nodes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The record is shorter than its header.
    #[error("a record of {len} bytes is under the minimum of {BODY_AT}")]
    TooShort { len: usize },
    /// Unsupported format.
    #[error("record format {format} is unknown, only {FORMAT} is supported")]
    UnknownFormat { format: u8 },
    /// The bytes have changed since they were written.
    #[error("checksum mismatch: stored {stored:08x}, computed {computed:08x}")]
    Checksum {
        /// The checksum in the record.
        stored: u32,
        /// The checksum computed from the record's bytes.
        computed: u32,
    },
    /// Unsupported kind of version.
    #[error("version tag {tag} is unknown")]
    UnknownTag { tag: u64 },
    /// The dedup ids are not a list of short ids.
    #[error("invalid dedup ids: {len} bytes, expected 8 per id (at most {DEDUP_IDS_MAX}) and 24 per retried write")]
    DedupIds { len: usize },
    /// The checksum matches, but the body does not decode.
    #[error("a record of {len} bytes is malformed: {cause}")]
    Malformed { len: usize, cause: String },
}
