//! Salvage of one record: compares a lost node's values with the cluster's values, and writes the missing values.

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::version::{
    Attributes, Context, ContextError, ContextSecret, Record, RecordError, Value,
};
use cartwheel_client::{Client, Error, Object};
use serde::Serialize;

/// Why a record was not salvaged.
#[derive(Debug, thiserror::Error)]
pub enum OfferError {
    #[error("its record is corrupt: {0}")]
    Corrupt(#[from] RecordError),
    #[error("the cluster has no such bucket: create it first")]
    NoBucket,
    #[error("the cluster's context is invalid: {0}")]
    Context(#[from] ContextError),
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
    /// Missing values that are older than the cluster's value, in a last-writer-wins bucket.
    pub older: usize,
    pub written: usize,
}

/// The cluster into which values are salvaged.
pub struct Offers {
    pub client: Client,
    pub buckets: Vec<Bucket>,
    /// Number of members that own data.
    pub owners: u8,
    pub secret: ContextSecret,
    pub writes: bool,
    pub writes_older: bool,
}

impl Offers {
    /// Salvages one record. Updates `offered` after each value, so that the counts are valid after an error too.
    pub async fn offer(
        &self,
        bucket: &str,
        key: &Bytes,
        record: &Bytes,
        offered: &mut Offered,
    ) -> Result<(), OfferError> {
        let policy = self
            .buckets
            .iter()
            .find(|known| known.name == bucket)
            .ok_or(OfferError::NoBucket)?;
        let (found, read) = self.read(policy, key).await?;
        offered.present = found.values.len();
        for version in Record::decode(record)?.unseen(&read) {
            let Some((bytes, attributes)) = unless_present(&version.value, &found) else {
                continue;
            };
            let is_older = version.is_older(&read, policy.conflict);
            offered.missing += 1;
            offered.older += usize::from(is_older);
            if self.writes && (self.writes_older || !is_older) {
                self.put(bucket, key, &bytes, &attributes).await?;
                offered.written += 1;
            }
        }
        Ok(())
    }

    /// Reads from all owners: a newer value or a delete may be on only one of them.
    async fn read(&self, policy: &Bucket, key: &Bytes) -> Result<(Object, Context), OfferError> {
        let get = self.client.bucket(&policy.name).get(key);
        let found = get.r(policy.n.min(self.owners)).strict().await?;
        let read = Context::open(found.context.as_bytes(), &self.secret, policy.id, key)?;
        Ok((found, read))
    }

    /// The put has no context: the lost value is concurrent with the cluster's current values.
    async fn put(
        &self,
        bucket: &str,
        key: &Bytes,
        bytes: &Bytes,
        attributes: &Attributes,
    ) -> Result<(), Error> {
        let mut put = self.client.bucket(bucket).put(key, bytes.clone());
        if !attributes.content_type.is_empty() {
            put = put.content_type(&attributes.content_type);
        }
        for (name, value) in &attributes.metadata {
            put = put.metadata(name, value);
        }
        put.strict().await.map(drop)
    }
}

/// Compares contents, not dots: a value that an earlier salvage has written has a different dot.
fn unless_present(value: &Value, found: &Object) -> Option<(Bytes, Attributes)> {
    let Value::Live { bytes, attributes } = value else {
        return None;
    };
    let attributes = attributes.as_deref().cloned().unwrap_or_default();
    let is_present = found
        .values
        .iter()
        .any(|own| own.bytes == bytes && own.attributes == attributes);
    (!is_present).then(|| (bytes.clone(), attributes))
}
