//! The messages of backup and restore, apart from the reads and writes of whole slices.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Grant, PasswordHash};
use crate::bucket::Bucket;
use crate::key::BucketId;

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
