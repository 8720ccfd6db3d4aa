//! Salvage of one record: compares a lost node's values with the cluster's values, and writes the missing values.

use bytes::Bytes;
use cartwheel::bucket::{Bucket, ValueType, is_of_nodes};
use cartwheel::key::BucketId;
use cartwheel::time::WallTime;
use cartwheel::version::crdt::{counter, map};
use cartwheel::version::{Context, ContextError, ContextSecret, Record, RecordError};
use cartwheel_client::{Client, Error, FieldType};
use serde::Serialize;

use crate::import_export::{ItemValue, now_ms};

#[derive(Debug, thiserror::Error)]
pub enum OfferError {
    #[error("its record is corrupt: {0}")]
    Corrupt(#[from] RecordError),
    #[error("the cluster has no such bucket: create it first")]
    NoBucket,
    #[error("the lost bucket had the type {0}, and the cluster's bucket of that name has another")]
    OtherType(ValueType),
    #[error("the key has the intent of a transaction that may have committed, and its value is not salvaged")]
    Intent,
    #[error("the cluster's context is invalid: {0}")]
    Context(#[from] ContextError),
    #[error(transparent)]
    Folded(#[from] counter::FoldedSince),
    #[error(transparent)]
    Request(#[from] Error),
}

/// Counts of the values of one key.
#[derive(Default, Serialize)]
pub struct Offered {
    /// Values that the cluster had.
    pub present: usize,
    /// Values that the cluster lacked.
    pub missing: usize,
    /// Missing values that are older than the cluster's value, in a last-writer-wins or linearizable bucket, or a map.
    pub older: usize,
    pub written: usize,
    /// Values that the cluster lacked, and that have expired.
    pub expired: usize,
    /// The sum of the increments that a counter lacked, as decimal text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sum: Option<String>,
}

/// The cluster into which values are salvaged.
pub struct Offers {
    pub client: Client,
    pub buckets: Vec<Bucket>,
    /// The buckets that were deleted or truncated, whose records must not return.
    pub deleted: Vec<BucketId>,
    /// Number of members that own data.
    pub owners: u8,
    pub secret: ContextSecret,
    pub writes: bool,
    pub writes_older: bool,
}

impl Offers {
    /// Salvages one record of the lost node's bucket. Updates `offered` after each value, so that the counts are valid
    /// after an error too.
    pub async fn offer(
        &self,
        lost: &Bucket,
        key: &Bytes,
        record: &Bytes,
        offered: &mut Offered,
    ) -> Result<(), OfferError> {
        let policy = self.buckets.iter().find(|known| known.name == lost.name).ok_or(OfferError::NoBucket)?;
        if policy.value_type != lost.value_type {
            return Err(OfferError::OtherType(lost.value_type));
        }
        let (record, (mut found, read)) = (Record::decode(record)?, self.read(policy, key).await?);
        let now = policy.time_of_expiry(WallTime(now_ms(&self.client)));
        offered.present = found.len();
        offered.expired = record.unseen(&read).filter(|version| version.has_expired(now)).count();
        let unseen = if policy.value_type == ValueType::Counter {
            let (sum, increments) = counter::unobserved(&record, &read, now)?.unzip();
            offered.sum = sum.map(|sum| sum.to_string());
            let expires_ms = counter::expiry(&record, now);
            Vec::from_iter(increments.map(|bytes| (ItemValue { bytes, expires_ms, ..ItemValue::default() }, false)))
        } else if policy.value_type == ValueType::Map {
            let lost_fields = map::unobserved(&record, &read, now)?.into_iter().map(ItemValue::from);
            // A get has no timestamps, so the cluster's field counts as newer than a lost value of that name.
            let is_older = |lost: &ItemValue| {
                matches!(lost.field(), Some((FieldType::Value, _)))
                    && found.iter().any(|own| own.field().unzip().1 == lost.field().unzip().1)
            };
            lost_fields.map(|lost| (lost.clone(), is_older(&lost))).collect()
        } else {
            unseen(&record, &read, policy, now)
        };
        for (value, is_older) in unseen {
            if found.iter().any(|own| has(own, &value, policy.value_type)) {
                continue;
            }
            offered.missing += 1;
            offered.older += usize::from(is_older);
            found.extend((policy.value_type == ValueType::Set).then(|| value.clone()));
            // Clients can't write the nodes' own buckets. A table's lost tags are only reported, to be set by hand.
            if self.writes && !is_of_nodes(&policy.name) && (self.writes_older || !is_older) {
                // The put has no context: the lost value is concurrent with the cluster's current values.
                let bucket = self.client.bucket(&policy.name);
                match policy.value_type {
                    ValueType::Bytes if policy.is_linearizable() => {
                        drop(value.put(&bucket, key).if_version(read.stamp.0).await?)
                    }
                    ValueType::Bytes => drop(value.put(&bucket, key).strict().await?),
                    ValueType::Set => drop(value.add_to(&bucket, key).strict().await?),
                    ValueType::Map if matches!(value.field(), Some((FieldType::Value, _))) => {
                        let name = value.field().map_or("", |(_, name)| name);
                        for update in value.updates(&bucket.map(key)).unwrap_or_default() {
                            // The cluster's field may be a counter.
                            let update = if is_older { update.remove(name) } else { update };
                            update.strict().await?;
                        }
                    }
                    ValueType::Counter | ValueType::Map => drop(value.merge(&bucket, key).strict().await?),
                }
                offered.written += 1;
            }
        }
        if record.intends_a_value() {
            return Err(OfferError::Intent);
        }
        Ok(())
    }

    /// Reads from all owners: a newer value or a delete may be on only one of them.
    async fn read(&self, policy: &Bucket, key: &Bytes) -> Result<(Vec<ItemValue>, Context), OfferError> {
        let get = self.client.bucket(&policy.name).get(key);
        let found = get.r(policy.n.min(self.owners)).strict().await?;
        let read = Context::open_in(policy, found.context.as_bytes(), &self.secret, key)?;
        Ok((found.values.into_iter().map(ItemValue::from).collect(), read))
    }
}

/// The unexpired values that a read has not seen, and whether each is older than the value that was read.
fn unseen(record: &Record, read: &Context, policy: &Bucket, now: WallTime) -> Vec<(ItemValue, bool)> {
    let unexpired = record.unseen(read).filter(|version| !version.has_expired(now));
    unexpired
        .filter_map(|version| Some((ItemValue::of_version(version)?, version.is_older(read, policy.conflict))))
        .collect()
}

/// Whether the cluster's value `own` makes `lost` redundant; a set element must also live at least as long. Compares
/// contents, not dots: a value that an earlier salvage has written has a different dot.
fn has(own: &ItemValue, lost: &ItemValue, value_type: ValueType) -> bool {
    // An expiry of zero (never) wraps to the greatest value.
    let end = |value: &ItemValue| value.expires_ms.unwrap_or(0).wrapping_sub(1);
    match value_type {
        ValueType::Bytes => own == lost,
        ValueType::Set => own.bytes == lost.bytes && end(own) >= end(lost),
        ValueType::Map if matches!(lost.field(), Some((FieldType::Value, _))) => {
            own.field() == lost.field() && own.bytes == lost.bytes
        }
        ValueType::Counter | ValueType::Map => false,
    }
}
