//! Cluster metadata: the part of a layout that operators change without moving data.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::leases::Leases;
use super::shared_buckets::SharedBuckets;
use crate::key::BucketId;
use crate::limits::DELETED_BUCKETS_MAX;
use crate::message::hello::CLUSTER_VERSIONS;
use crate::ring::layout::JobSettings;
use crate::ring::layout::Users;
use crate::store::SliceId;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metadata {
    /// The number of metadata changes since the cluster was founded. Metadata with a higher revision always wins.
    pub revision: u32,
    /// All buckets but an unchanged default one, in the order of their creation.
    pub buckets: SharedBuckets,
    /// Pauses and rate limits of background jobs.
    pub jobs: JobSettings,
    pub users: Users,
    /// The ids of deleted and truncated buckets, oldest first. Nodes discard the records of these buckets.
    pub deleted: Vec<BucketId>,
    /// The change feeds that were turned on, or whose retention was changed, after the creation of their bucket.
    pub feeds: Vec<(BucketId, FeedState)>,
    /// The id of the backup whose restore has begun and not ended.
    #[serde(default)]
    pub restoring: Option<String>,
    /// Whether a restore has ended. Tombstone GC may have closed its origins since, so a second restore would lose records.
    pub was_restored: bool,
    /// The request ids of the last commands that were applied, oldest first.
    pub commands: Vec<u64>,
    /// When the last complete backup has ended, in milliseconds since 1970; zero before the first.
    pub last_backup_ms: u64,
    /// The active cluster version: the newest protocol version whose features may be used. It never falls.
    pub version: u16,
    /// The time, in milliseconds since 1970, whose round is the lowest that a proposer of registers may use.
    #[serde(default)]
    pub round_floor_ms: u64,
    /// The numbers of Redis databases that a bucket has had, and no bucket has now.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")] // Only in maps.
    pub former_databases: BTreeSet<u8>,
    /// The time of the last requested erasure, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")] // Only in maps.
    pub erase_before_ms: Option<u64>,
    /// The slices whose registers are refused until an operator accepts the loss of their writes.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")] // Only in maps.
    pub lost_slices: BTreeSet<SliceId>,
    /// When each deleted user was deleted, in milliseconds since 1970, until the name has a user again.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")] // Only in maps.
    pub deleted_users: BTreeMap<String, u64>,
    /// The tables from before the activation of version 4. Their Scans keep the order of the keys, since a client may
    /// resume one at any time.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")] // Only in maps.
    pub tables_scanned_by_key: BTreeSet<BucketId>,
    #[serde(default, skip_serializing_if = "Leases::is_empty")] // Only in maps.
    pub leases: Leases,
    /// When version 4 was activated, in milliseconds since 1970. The first shard of an older stream counts from then.
    #[serde(default, skip_serializing_if = "crate::counters::is_zero")] // Only in maps.
    pub shards_from_ms: u64,
}

/// What the cursors of a change feed must match.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedState {
    /// Drawn when the feed was turned on; zero for a feed that is as old as its bucket. A counter would repeat itself
    /// after a rollback of all nodes.
    pub nonce: u64,
    /// The time in seconds since 1970 before which an earlier, shorter retention has let tombstones go.
    pub kept_from: u32,
}

impl Metadata {
    pub(crate) fn note_deleted(&mut self, bucket: BucketId) {
        self.deleted.drain(..(self.deleted.len() + 1).saturating_sub(DELETED_BUCKETS_MAX));
        self.deleted.push(bucket);
        self.tables_scanned_by_key.remove(&bucket);
    }

    pub fn feed(&self, bucket: BucketId) -> FeedState {
        self.feeds.iter().find(|(id, _)| *id == bucket).map(|(_, feed)| *feed).unwrap_or_default()
    }
}

impl Default for Metadata {
    fn default() -> Self {
        Self {
            revision: 0,
            buckets: SharedBuckets::default(),
            jobs: JobSettings::default(),
            users: Users::default(),
            deleted: Vec::new(),
            feeds: Vec::new(),
            restoring: None,
            was_restored: false,
            commands: Vec::new(),
            last_backup_ms: 0,
            // Founders of different builds must compute the same first layout, so only their configuration raises this.
            version: CLUSTER_VERSIONS.min,
            round_floor_ms: 0,
            former_databases: BTreeSet::new(),
            erase_before_ms: None,
            lost_slices: BTreeSet::new(),
            deleted_users: BTreeMap::new(),
            tables_scanned_by_key: BTreeSet::new(),
            leases: Leases::default(),
            shards_from_ms: 0,
        }
    }
}
