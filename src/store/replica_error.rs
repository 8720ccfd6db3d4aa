//! Why a replica refuses or fails a request.

use serde::{Deserialize, Serialize};

use super::DiskUsage;
use crate::limits::RECORD_LEN_CEILING;
use crate::message::hello::VERSION_OF_2_0;

/// A replica's error for one get or put. No variant means "not found".
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ReplicaError {
    #[error("the link is down")]
    Unreachable,
    /// The coordinator has no credits left for the replica.
    #[error("too many requests in flight to the replica")]
    CreditsSpent,
    /// The replica accepts no more requests for now.
    #[error("overloaded")]
    Overloaded,
    #[error("the store failed: {0}")]
    StoreFailed(String),
    /// The checksum of the replica's record is wrong.
    #[error("the record is corrupt")]
    Corrupt,
    /// The replica is rebuilding the slice from its peers.
    #[error("the slice is being rebuilt")]
    Rebuilding,
    #[error("the replica does not know the bucket")]
    UnknownBucket,
    /// The node does not own the partition, according to the node's own view of the layout.
    #[error("the replica does not own the partition")]
    NotOwner,
    /// The hint quota is used up, so the replica can't act as a fallback.
    #[error(
        "hint quota exceeded: check `cartwheel hints`; the limits are repair.hint_owner_bytes_max \
         and repair.hint_bytes_max"
    )]
    HintsFull,
    /// The replica's free disk space is below a watermark, and the record would add a value.
    #[error("the disk has {} bytes free, with a reserve of {}", .0.free_bytes, .0.reserve_bytes)]
    DiskFull(DiskUsage),
    /// The record was in flight for so long that the owners may have purged a tombstone that replaces it.
    #[error("the record was in flight for {age_ms} ms, over the limit of {life_ms} ms")]
    Late { age_ms: u64, life_ms: u64 },
    #[error("a record of {len} bytes is over the limit of {limit} between nodes")]
    RecordTooLarge { len: u64, limit: u64 },
    #[error("the replica could not decode the record")]
    Malformed,
    /// The shard that was handling the get or put has restarted.
    #[error("the shard was restarted")]
    Restarted,
    #[error("no reply in time")]
    Silent,
    /// The refusal of an Accept by an acceptor that has voted in no later round, and votes in the bucket no more
    /// (CONSENSUS.md, "Writes").
    #[error("the bucket was truncated or deleted")]
    BucketClosed,
}

impl ReplicaError {
    /// [`Self::BucketClosed`] in the form of a cluster version. Nodes of release 1.2 know it only by a text.
    pub fn bucket_closed_in(version: u16) -> Self {
        if version < VERSION_OF_2_0 { Self::StoreFailed(Self::BucketClosed.to_string()) } else { Self::BucketClosed }
    }

    pub fn is_bucket_closed(&self) -> bool {
        *self == Self::BucketClosed || *self == Self::bucket_closed_in(VERSION_OF_2_0 - 1)
    }

    /// Refuses to send a record that exceeds the size limit of links: every send of the record would break the link.
    pub fn unless_it_moves(record: &[u8]) -> Result<(), Self> {
        let (len, limit) = (record.len() as u64, RECORD_LEN_CEILING as u64);
        if len > limit {
            return Err(Self::RecordTooLarge { len, limit });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_over_the_limit_of_links_is_not_sent() {
        let record = vec![0; RECORD_LEN_CEILING + 1];
        let (len, limit) = (record.len() as u64, RECORD_LEN_CEILING as u64);
        let refused = Err(ReplicaError::RecordTooLarge { len, limit });
        assert_eq!(ReplicaError::unless_it_moves(&record), refused);
        assert_eq!(ReplicaError::unless_it_moves(&record[1..]), Ok(()));
    }
}
