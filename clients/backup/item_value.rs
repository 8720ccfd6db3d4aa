//! A value with all its attributes, as export, import, salvage and the restore of a bucket copy it.
//!
//! Every conversion of an [`ItemValue`] names all its fields, so that a new attribute compiles only once each tool keeps it.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use cartwheel::message::client::Sibling;
use cartwheel::time::WallTime;
use cartwheel::version::Record;
use cartwheel::version::{Attributes, Version};
use cartwheel_client::{Add, FieldType, Increment, Map, MapUpdate};
use cartwheel_client::{Bucket, Client, Put, Value};

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ItemValue {
    pub bytes: Bytes,
    pub attributes: Attributes,
    /// When the value expires, in milliseconds since 1970. Zero is never, and `None` is after the bucket's time to live.
    pub expires_ms: Option<u64>,
}

macro_rules! expiring {
    ($write:expr, $expires_ms:expr) => {
        match $expires_ms {
            None => $write,
            Some(0) => $write.no_expiry(),
            Some(at) => $write.expires_at(time_of(at)),
        }
    };
}

impl ItemValue {
    /// A version of a stored record; `None` for a tombstone.
    pub fn of_version(version: &Version) -> Option<Self> {
        let cartwheel::version::Value::Live { bytes, attributes } = &version.value else {
            return None;
        };
        Some(Self {
            bytes: bytes.clone(),
            attributes: attributes.as_deref().cloned().unwrap_or_default(),
            expires_ms: Some(version.extras.expires_ms),
        })
    }

    /// Leaves out an expiry of "never", unless the bucket has a time to live that would apply in its place.
    pub fn without_default_expiry(self, bucket_has_ttl: bool) -> Self {
        Self { expires_ms: self.expires_ms.filter(|at| *at > 0 || bucket_has_ttl), ..self }
    }

    pub fn has_expired(&self, now_ms: u64) -> bool {
        self.expires_ms.is_some_and(|at| (1..=now_ms).contains(&at))
    }

    /// Whether the stored value `held` has the expiry that a write of `self` sets. If `self` leaves the expiry to the
    /// bucket, `held` must expire if and only if the bucket has a time to live.
    pub fn expires_as(&self, held: &Self, bucket_has_ttl: bool) -> bool {
        match self.expires_ms {
            Some(_) => held.expires_ms == self.expires_ms,
            None => (held.expires_ms != Some(0)) == bucket_has_ttl,
        }
    }

    /// The put of this value to a bucket of bytes.
    pub fn put(self, bucket: &Bucket, key: &[u8]) -> Put {
        let Attributes { content_type, metadata } = self.attributes;
        let put = bucket.put(key, self.bytes).content_type(content_type);
        expiring!(metadata.into_iter().fold(put, |put, (name, value)| put.metadata(name, value)), self.expires_ms)
    }

    /// The add of this element to a set.
    pub fn add_to(self, bucket: &Bucket, key: &[u8]) -> Add {
        expiring!(bucket.set(key).add(self.bytes), self.expires_ms)
    }

    /// The type and the name of this field of a map; `None` if the value is no field.
    pub fn field(&self) -> Option<(FieldType, &str)> {
        FieldType::of(&self.attributes)
    }

    /// The updates that add this field to a map that lacks it: one, or several increments for a total beyond 64 bits.
    /// `None` if the value is no field, or a counter without a decimal total.
    pub fn updates(&self, map: &Map) -> Option<Vec<MapUpdate>> {
        let updates = match self.field()? {
            (FieldType::Value, name) => {
                vec![map.update().set_typed(name, self.bytes.clone(), &self.attributes.content_type)]
            }
            (FieldType::Counter, name) => {
                let total = std::str::from_utf8(&self.bytes).ok()?.trim().parse::<i128>().ok();
                // No counter gets that far, and the increments would not end.
                let total = total.filter(|total| total.unsigned_abs() >> 80 == 0)?;
                increments(total).into_iter().map(|delta| map.update().increment(name, delta)).collect()
            }
        };
        Some(updates.into_iter().map(|update| expiring!(update, self.expires_ms)).collect())
    }

    /// The merge of these encoded increments into a counter.
    pub fn merge(self, bucket: &Bucket, key: &[u8]) -> Increment {
        expiring!(bucket.counter(key).merge(self.bytes), self.expires_ms)
    }
}

impl From<Sibling> for ItemValue {
    fn from(Sibling { value, attributes, expires_ms }: Sibling) -> Self {
        Self {
            bytes: value,
            attributes: attributes.map(|own| *own).unwrap_or_default(),
            expires_ms: Some(expires_ms.unwrap_or(0)),
        }
    }
}

impl From<Value> for ItemValue {
    fn from(Value { bytes, attributes, expires, .. }: Value) -> Self {
        Self { bytes, attributes, expires_ms: Some(expires.map_or(0, ms_of)) }
    }
}

/// The number of a record's values that have expired at `now`.
pub fn expired_values(record: &Record, now: WallTime) -> u64 {
    record.live().filter(|version| (1..=now.0).contains(&version.extras.expires_ms)).count() as u64
}

pub fn ms_of(time: SystemTime) -> u64 {
    u64::try_from(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}

pub fn time_of(ms: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(ms)
}

/// The cluster time; zero while it is unknown, so that the nodes alone decide what has expired.
pub fn now_ms(client: &Client) -> u64 {
    client.cluster_time().map_or(0, ms_of)
}

/// Splits a difference into increments of 64 bits. There is at least one, so that a total of zero creates its key.
pub fn increments(mut difference: i128) -> Vec<i64> {
    let mut steps = Vec::new();
    while steps.is_empty() || difference != 0 {
        let limit = if difference < 0 { i64::MIN } else { i64::MAX };
        let step = i64::try_from(difference).unwrap_or(limit);
        steps.push(step);
        difference -= i128::from(step);
    }
    steps
}
