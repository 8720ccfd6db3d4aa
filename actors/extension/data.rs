//! Client operations for extensions, without a connection.

use std::time::Duration;

use bytes::Bytes;
use cartwheel::bucket::Bucket;
use cartwheel::limits::{LIST_LIMIT_MAX, QUERY_PAGE_BYTES};
use cartwheel::message::Message;
use cartwheel::message::client::{
    BucketCreate, Deleted, Got, List, Listed, Operation, PutDone, RequestError, Scan, Scanned, Watch, Watched,
};
use cartwheel::message::client::{
    BucketKey, GetSnapshot, GotSnapshot, Queried, Query, Transact, TransactItem, Transacted,
};
use futures::{StreamExt, TryStreamExt};

use crate::auth::Caller;
use crate::server::{Gateway, KeyCall, stall_for_takeover};

/// Access to the cluster's keys through this node's coordinators, with the same rules, deadlines and errors as for a
/// client. Clones share the extension's credits. An abandoned request keeps its credit until the request ends.
#[derive(Clone)]
pub struct Data {
    pub(super) gateway: Gateway,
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
        let mut call = self.gateway.key(&self.caller, bucket, key, self.timeout_ms);
        call.may_stall = true;
        call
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
        self.ask(List { bucket: bucket.to_owned(), cursor, limit }).await
    }

    /// Lists a page of the keys of an ordered bucket, by prefix or range.
    pub async fn scan(&self, scan: Scan) -> Result<Scanned, RequestError> {
        self.ask(scan).await
    }

    /// Reads a page of one partition key: `limit` items, or 1 MiB, or the last items. Behind very many deleted or expired
    /// keys a page takes several requests, and the timeout applies to each.
    pub async fn query(&self, mut query: Query) -> Result<Queried, RequestError> {
        query.accepts_progress = Some(true);
        let (mut page, mut bytes) = (Queried::default(), 0);
        loop {
            let Queried { items, next, is_progress } = self.ask(query.clone()).await?;
            query.limit = query.limit.min(LIST_LIMIT_MAX).saturating_sub(items.len() as u32);
            for item in items {
                bytes += item.key.len() + item.got.values.iter().map(|sibling| sibling.value.len()).sum::<usize>();
                page.items.push(item);
            }
            if is_progress != Some(true) || bytes >= QUERY_PAGE_BYTES {
                page.next = next;
                return Ok(page);
            }
            query.cursor = next;
        }
    }

    /// Applies all items, or none, to keys of linearizable buckets. Each call is a new transaction, so an item that must
    /// not be applied twice needs a condition.
    pub async fn transact(&self, items: Vec<TransactItem>) -> Result<Transacted, RequestError> {
        stall_for_takeover(self.gateway.node()).await;
        self.ask(Transact { items, request: self.gateway.request_id() }).await
    }

    /// Reads keys of linearizable buckets as they all were at one instant.
    pub async fn snapshot(&self, keys: Vec<BucketKey>) -> Result<GotSnapshot, RequestError> {
        self.ask(GetSnapshot { keys, update: None }).await
    }

    /// Reads several keys independently. The first error ends the batch.
    pub async fn get_batch(
        &self,
        bucket: &str,
        keys: impl IntoIterator<Item = Bytes>,
    ) -> Result<Vec<Got>, RequestError> {
        batch(keys.into_iter().map(|key| self.get(bucket, key))).await
    }

    /// Replaces the values of several keys independently. After an error, any of the keys may be written.
    pub async fn replace_batch(
        &self,
        bucket: &str,
        items: impl IntoIterator<Item = (Bytes, Bytes)>,
    ) -> Result<Vec<PutDone>, RequestError> {
        batch(items.into_iter().map(async |(key, value)| Ok(self.key(bucket, key).replace(value, None, None).await?)))
            .await
    }

    /// Deletes several keys independently. After an error, any of the keys may be deleted.
    pub async fn delete_batch(
        &self,
        bucket: &str,
        keys: impl IntoIterator<Item = Bytes>,
    ) -> Result<Vec<Deleted>, RequestError> {
        batch(keys.into_iter().map(async |key| Ok(self.key(bucket, key).delete_all().await?))).await
    }

    /// Waits for the next batch of a watch, within the timeout.
    pub async fn watch(&self, watch: &Watch) -> Result<Watched, RequestError> {
        self.ask(watch.clone()).await
    }

    /// Creates a bucket, unless a bucket with its name exists. Returns the policy that the bucket has.
    pub async fn create_bucket(&self, bucket: Bucket) -> Result<Bucket, RequestError> {
        match self.gateway.bucket(&bucket.name, self.timeout_ms).await {
            Err(RequestError::UnknownBucket { .. }) => Ok(self.ask(BucketCreate { bucket, request: 0 }).await?.bucket),
            known => Ok(Bucket::clone(&*known?)),
        }
    }

    /// Sends any request of a client that does not go to a key's coordinator, such as `BucketChange` or `Status`.
    pub async fn ask<M: Message<Reply: 'static> + 'static>(&self, message: M) -> Result<M::Reply, RequestError> {
        if M::KIND.entry().is_some_and(|entry| entry.sender == cartwheel::message::Sender::Node) {
            return Err(RequestError::UnknownKind { kind: M::KIND.0 });
        }
        let credit = self.gateway.credit()?;
        let Self { gateway, caller, timeout_ms } = self.clone();
        let reply = actix_rt::spawn(async move {
            let _credit = credit;
            gateway.ask(&caller, &message, timeout_ms).await
        });
        reply.await.map_err(|_| RequestError::Restarted { node: self.gateway.node() })?
    }
}

/// A batch uses a quarter of the extension's credits.
async fn batch<T>(
    requests: impl Iterator<Item: Future<Output = Result<T, RequestError>>>,
) -> Result<Vec<T>, RequestError> {
    futures::stream::iter(requests).buffered(cartwheel::limits::EXTENSION_REQUESTS_MAX / 4).try_collect().await
}
