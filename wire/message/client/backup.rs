//! The messages of backup and restore, and the reads and writes of whole slices.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Grant, PasswordHash};
use crate::bucket::Bucket;
use crate::key::BucketId;
use crate::keyspace::Keyspace;

/// Requests the cluster metadata as one node knows it, with the password hashes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataExport {}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportedMetadata {
    /// The metadata revision; a higher revision is newer.
    pub revision: u32,
    pub buckets: Vec<Bucket>,
    pub users: Vec<ExportedUser>,
    /// The id of the backup whose restore has begun and not ended.
    pub restoring: Option<String>,
    /// The ids of the buckets that were most recently deleted or truncated.
    pub deleted: Vec<BucketId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportedUser {
    pub name: String,
    /// `None` if the user logs in with a client certificate.
    pub password: Option<PasswordHash>,
    pub grants: Vec<Grant>,
    /// The ids of the user's access keys, whose secrets derive from the cluster secret.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub access_keys: Vec<String>,
}

/// Creates the buckets and users of a backup, in one metadata revision. Until the end of the restore, the cluster refuses
/// requests for data, and the job `gc` waits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreBegin {
    /// The id of the backup.
    pub backup: String,
    /// The buckets with their original ids, which the key hashes include.
    pub buckets: Vec<Bucket>,
    pub users: Vec<ExportedUser>,
    /// The ids of buckets that the backup lacks, and that its intents or transaction records may name. They count as
    /// deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub omitted: Vec<BucketId>,
}

/// Ends the restore of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreEnd {
    /// The id of the backup.
    pub backup: String,
}

/// Merges a record into one owner's replica, during a restore. A record that is longer than a frame is sent as several
/// records of one sibling each.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordMerge {
    pub bucket: String,
    pub key: Bytes,
    /// The encoded record.
    pub record: Bytes,
}

/// Records in the cluster metadata that a backup is complete now, for the metric of the last backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupEnd {}
// Bulk reads and writes of the records of one slice: for transfers between nodes, backups and restores.
//
// Records travel packed, in key order: `key length u32 | record length u32 | stored key | record`, big-endian.

/// Reads the next page of a slice from one of its owners. A node that may lack writes of the slice refuses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceRead {
    pub partition: u16,
    /// The replication factor of the slice's buckets.
    pub n: u8,
    /// The first Merkle leaf to read, and the leaf after the last one. A slice has 1024 leaves.
    pub leaves: (u16, u16),
    /// The cursor from the previous page; empty for the first page.
    pub after: Bytes,
    /// The page ends with the record that reaches this many bytes, or one mebibyte.
    pub bytes_max: u32,
    /// The keyspace of the slice. May be left out while each keyspace has the replicas of its number.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub keyspace: Option<Keyspace>,
    /// Stored keys in ascending order, to read instead of `leaves`. A page omits the keys without a record, and covers
    /// at most 256 keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")] // Only in maps.
    pub keys: Vec<Bytes>,
}

/// Reads a page of a slice's key log, from the newest change backwards. A node that may lack writes of the slice refuses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyLogRead {
    pub partition: u16,
    pub keyspace: Keyspace,
    /// The Merkle leaves whose changes to read, in ascending order.
    pub leaves: Vec<u16>,
    /// The field `older` of the previous page; `None` for the first page.
    pub before: Option<u64>,
    /// The blocks of up to 64 changes to examine, at most 512. With zero, the page has only the sums.
    pub blocks: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyLogPage {
    /// In the first page, the sum modulo 2^64 of the fingerprints in each requested leaf; `None` if it is unknown.
    pub sums: Vec<Option<u64>>,
    /// The number of records in the requested leaves.
    pub records: u64,
    /// The changes in the requested leaves, newest first, packed as in a block of the key log.
    pub changes: Bytes,
    /// The cursor of the next page; `None` if the log has no older change.
    pub older: Option<u64>,
    /// A digest of the shards' origins, which changes whenever the node may have lost a record.
    pub origins_digest: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlicePage {
    /// The packed records, tombstones included.
    pub records: Bytes,
    /// The cursor of the next page; empty if this page is the last.
    pub through: Bytes,
    /// The node's counts of answered and of slow client requests since its start, which throttle the reader.
    pub requests: (u64, u64),
}

/// Reads the sums of a slice's Merkle leaves. A node that may lack writes of the slice refuses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceLeaves {
    pub partition: u16,
    pub n: u8,
    /// The keyspace of the slice. May be left out while each keyspace has the replicas of its number.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub keyspace: Option<Keyspace>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceSums {
    /// One sum for each leaf; `None` if the sum is unknown.
    pub sums: Vec<Option<u64>>,
}

/// Adds records to one owner of a slice, durably, during a restore. A key that the owner has, or has deleted, stays unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceWrite {
    pub partition: u16,
    pub n: u8,
    /// The packed records.
    pub records: Bytes,
    /// The keyspace of the slice. May be left out while each keyspace has the replicas of its number.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub keyspace: Option<Keyspace>,
}

/// The counts of records that were added, and that were left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceWritten {
    pub stored: u32,
    pub skipped: u32,
}
