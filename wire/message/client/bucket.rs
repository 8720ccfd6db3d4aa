//! Bucket messages of clients.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::bucket::{Bucket, RedisAtomicity};
use crate::key::BucketId;
use crate::quorum::QuorumKind;
use crate::table::TableSchema;

/// Creates a bucket; every member has to be up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketCreate {
    /// The policy of the new bucket. The node ignores the id in the policy, and assigns a new id.
    pub bucket: Bucket,
    /// A random number that is the same in all attempts of the command, so that it takes effect once; zero for none.
    #[serde(default)]
    pub request: u64,
}

/// Requests all buckets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketList {
    /// Ignored, except by a node of release 1.2, which otherwise leaves out the buckets of maps.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")] // Only in maps.
    pub with_maps: bool,
}

impl BucketList {
    pub const ALL: Self = Self { with_maps: true };
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BucketDescription {
    pub bucket: Bucket,
}

/// Updates, truncates or deletes a bucket; a majority of the members has to be up. The truncation or deletion of a bucket
/// that is not linearizable needs every member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BucketChange {
    pub name: String,
    /// The id that the sender has seen. With an id, a repeated request never changes a later bucket of the same name.
    #[serde(default)]
    pub id: Option<BucketId>,
    pub change: BucketEdit,
    /// A random number that is the same in all attempts of the command, so that it takes effect once; zero for none.
    #[serde(default)]
    pub request: u64,
    /// Truncates or deletes the bucket although members are down. Such a member may still run, cut off from the others,
    /// and the puts that it acknowledges until it hears of the change are lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")] // Only as the last field.
    pub force: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum BucketEdit {
    Update(BucketUpdate),
    /// Deletes all keys: the bucket gets a new id, and keeps its policy.
    Truncate,
    Delete,
    /// Puts all later versions of a linearizable bucket above those that any bucket or cluster has given so far, if the
    /// clocks are right. Other buckets have no versions, and stay as they are.
    RaiseVersions,
    /// Replaces the schema of a table by its next revision. Fails with `ConditionFailed` if another change came first.
    Schema(Arc<TableSchema>),
}

/// The new values of the fields of [`Bucket`] that may change; `None` keeps a field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct BucketUpdate {
    pub r: Option<QuorumKind>,
    pub w: Option<QuorumKind>,
    pub pr: Option<u8>,
    pub pw: Option<u8>,
    pub dw: Option<u8>,
    pub strict: Option<bool>,
    pub key_len_max: Option<u32>,
    pub value_len_max: Option<u32>,
    pub siblings_max: Option<u32>,
    pub ttl_ms: Option<u64>,
    pub stamp_on_arrival: Option<bool>,
    /// Zero turns the feed off, which ends its cursors.
    pub feed_retention_ms: Option<u64>,
    pub quota_bytes: Option<u64>,
    pub rate_limit: Option<u32>,
    pub redis_database: Option<DatabaseEdit>,
    #[serde(skip_serializing_if = "Option::is_none")] // Only in maps.
    pub redis_atomicity: Option<RedisAtomicity>,
    /// Only for a table: [`TableSchema::ttl_delay_ms`].
    #[serde(skip_serializing_if = "Option::is_none")] // Only in maps.
    pub ttl_delay_ms: Option<u64>,
    /// Zero turns the history off, which deletes it.
    #[serde(skip_serializing_if = "Option::is_none")] // Only in maps.
    pub history_ms: Option<u64>,
}

/// A change of the number by which Redis clients select a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum DatabaseEdit {
    /// No other bucket may have the number. If a bucket has had the number before, every node must be up.
    Set(u8),
    Remove,
}

impl BucketUpdate {
    /// The updated policy, which is not checked yet.
    pub fn applied_to(self, bucket: &Bucket) -> Bucket {
        let mut updated = Bucket {
            r: self.r.unwrap_or(bucket.r),
            w: self.w.unwrap_or(bucket.w),
            pr: self.pr.unwrap_or(bucket.pr),
            pw: self.pw.unwrap_or(bucket.pw),
            dw: self.dw.unwrap_or(bucket.dw),
            strict: self.strict.unwrap_or(bucket.strict),
            key_len_max: self.key_len_max.unwrap_or(bucket.key_len_max),
            value_len_max: self.value_len_max.unwrap_or(bucket.value_len_max),
            siblings_max: self.siblings_max.unwrap_or(bucket.siblings_max),
            ttl_ms: self.ttl_ms.unwrap_or(bucket.ttl_ms),
            stamp_on_arrival: self.stamp_on_arrival.unwrap_or(bucket.stamp_on_arrival),
            feed_retention_ms: self.feed_retention_ms.unwrap_or(bucket.feed_retention_ms),
            quota_bytes: self.quota_bytes.unwrap_or(bucket.quota_bytes),
            rate_limit: self.rate_limit.unwrap_or(bucket.rate_limit),
            redis_database: match self.redis_database {
                Some(DatabaseEdit::Set(number)) => Some(number),
                Some(DatabaseEdit::Remove) => None,
                None => bucket.redis_database,
            },
            redis_atomicity: self.redis_atomicity.unwrap_or(bucket.redis_atomicity),
            ..bucket.clone()
        }
        .with_history(self.history_ms.unwrap_or(bucket.history_ms))
        .resolved();
        // The new revision also fails a concurrent change of the schema, which has decided by the former history.
        if let (Some(schema), Some(history_ms)) = (&bucket.table, self.history_ms)
            && (history_ms != bucket.history_ms || schema.is_history_for_stream)
        {
            updated.table = Some(Arc::new(schema.with_own_history(history_ms > 0)));
        }
        match (updated.table.clone(), self.ttl_delay_ms) {
            (Some(schema), Some(delay_ms)) if delay_ms != schema.ttl_delay_ms => {
                updated.with_schema(Arc::new(schema.with_ttl_delay(delay_ms)))
            }
            _ => updated,
        }
    }

    /// Whether the update gives r, w, pr, pw or dw.
    pub fn sets_levels(&self) -> bool {
        self.r.is_some() || self.w.is_some() || self.pr.is_some() || self.pw.is_some() || self.dw.is_some()
    }
}

/// Requests the sizes of all buckets, as one owner of each slice has counted them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketSizes {}

/// The size of one copy of a bucket, without tombstones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BucketSize {
    pub name: String,
    pub keys: u64,
    /// The bytes of keys and values.
    pub bytes: u64,
}
