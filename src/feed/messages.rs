//! The messages by which a node reads the change logs of its peers.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::key::BucketId;
use crate::ring::layout::View;
use crate::version::LogId;

/// The identity of a bucket's change feed. A truncation, a restore or a forced commit changes the id, which makes all
/// cursors stale.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FeedId {
    pub bucket: BucketId,
    /// [`FeedState::nonce`](crate::ring::layout::FeedState::nonce).
    pub nonce: u64,
    /// A forced commit may lose writes that were reported.
    pub lineage: u64,
    pub was_restored: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangesRead {
    pub feed: FeedId,
    pub wanted: Wanted,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wanted {
    /// The ends of the node's last logs, without entries.
    Ends,
    /// About `bytes` of the entries after these positions. The node waits up to `wait_ms` for an entry.
    Entries { after: Vec<(LogId, u64)>, bytes: u32, wait_ms: u32 },
    /// An entry for each of the first `limit` records of these partitions, from the stored key `from` up to `until`.
    Records {
        partitions: Vec<u16>,
        from: Bytes,
        until: Bytes,
        limit: u32,
        /// Needs cluster version 4. Without a role, the member reads alone.
        #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
        role: Option<ScanRole>,
    },
    /// As `Ends`, and how far these logs of any stores are known to have reached.
    Proof(Vec<LogId>),
    /// All log ends that the node knows: its own last ones, and the inherited ones.
    Inheritance,
}

/// Merkle leaves in ascending order: the partition, the number of the leaf, and its sum.
pub type PartitionSums = Vec<(u16, u16, u64)>;

/// A member's part in a page of the initial scan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScanRole {
    /// The member adds the sums of the leaves that it has read, and some of the records.
    First,
    /// The member reads only the leaves that lack these sums of the first member.
    Confirms(PartitionSums),
}

/// A node's part of a page.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    pub view: View,
    /// The partitions that the node is rebuilding.
    pub lacking: Vec<u16>,
    /// The verified time of the read in seconds since 1970, or zero.
    pub time: u32,
    /// The log to which the node writes.
    pub current: LogId,
    /// The logs of the read, oldest first.
    pub logs: Vec<LogEnd>,
    /// Each block with the index of its log, and with its last position.
    pub blocks: Vec<(u32, u64, Bytes)>,
    /// The stored key at which a read of records goes on.
    pub rest: Bytes,
    /// Whether the read has reached its end.
    pub is_whole: bool,
    /// The log ends for [`Wanted::Proof`] or [`Wanted::Inheritance`].
    pub known: Vec<KnownEnd>,
    /// The sums of the first member; or those of them that a confirming member has too, and whose keys it leaves out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub sums: PartitionSums,
    /// Keys with their committed records, from the first member. Registers take a get, since a sum proves no vote.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub records: Vec<(Bytes, Bytes)>,
}

/// A position that a change log has reached, in the history that the cluster has now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownEnd {
    pub id: LogId,
    pub last: u64,
    /// When the log's own store has told this end, in seconds since 1970.
    pub told: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEnd {
    pub id: LogId,
    /// The store has every entry up to this position. A crash may have lost later ones.
    pub complete: u64,
    /// The last position that can be read.
    pub last: u64,
}
