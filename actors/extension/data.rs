//! Client operations for extensions, without a connection.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::extension::Accepted;
use cartwheel::message::client::{Deleted, Got, List, Listed, Operation, PutDone, RequestError};
use cartwheel::version::RecordError;

use crate::server::{Caller, Gateway, KeyCall};

/// Access to the cluster's keys through this node's coordinators, with the same rules, deadlines and errors as for a
/// client. Clones share the extension's credits. An abandoned request keeps its credit until the request ends.
#[derive(Clone)]
pub struct Data {
    gateway: Gateway,
    caller: Caller,
    timeout_ms: u32,
}

impl Data {
    pub(crate) fn new(gateway: Gateway) -> Self {
        Self { gateway, caller: Caller::of_extension(), timeout_ms: 0 }
    }

    /// Returns a clone with a different timeout per operation.
    pub fn within(&self, timeout: Duration) -> Self {
        Self { timeout_ms: u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX).max(1), ..self.clone() }
    }

    /// Begins any operation on a key, with all options: `data.key(bucket, key).replace(value, None, None)`.
    pub fn key(&self, bucket: &str, key: Bytes) -> KeyCall<'_> {
        self.gateway.key(&self.caller, bucket, key, self.timeout_ms)
    }

    /// Reads a key.
    pub async fn get(&self, bucket: &str, key: Bytes) -> Result<Got, RequestError> {
        self.key(bucket, key).get(Bytes::new(), None).await
    }

    /// Writes a key. Pass the context of the values to replace, or an empty context for a blind write.
    pub async fn put(&self, bucket: &str, key: Bytes, value: Bytes, context: Bytes) -> Result<PutDone, RequestError> {
        Ok(self.key(bucket, key).put(Operation::store(value, context), None).await?)
    }

    /// Deletes the values of a key that the context covers.
    pub async fn delete(&self, bucket: &str, key: Bytes, context: Bytes) -> Result<Deleted, RequestError> {
        Ok(self.key(bucket, key).delete(context, None).await?)
    }

    /// Lists a page of a bucket's keys.
    pub async fn list(&self, bucket: &str, cursor: Bytes, limit: u32) -> Result<Listed, RequestError> {
        let credit = self.gateway.credit()?;
        let list = List { bucket: bucket.to_owned(), cursor, limit };
        let Self { gateway, caller, timeout_ms } = self.clone();
        let page = actix_rt::spawn(async move {
            let _credit = credit;
            gateway.ask(&caller, &list, timeout_ms).await
        });
        page.await.map_err(|_| RequestError::Restarted { node: self.gateway.node() })?
    }

    /// Returns a context that covers exactly the values of an accepted record. A put with this context replaces these
    /// values, and a delete removes them. Newer values are not affected.
    pub fn context_of(&self, accepted: &Accepted) -> Result<Bytes, RecordError> {
        let context = accepted.record()?.context();
        Ok(context.seal(self.gateway.secret(), accepted.bucket(), &accepted.key()))
    }
}
