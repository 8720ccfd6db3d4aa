//! Client operations for extensions, without a connection.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::coordination::{ClientRequest, KeyRequest};
use cartwheel::extension::Accepted;
use cartwheel::limits::{EXTENSION_REQUESTS_MAX, REQUEST_TIMEOUT_MAX};
use cartwheel::message::DecodeError;
use cartwheel::message::client::{
    ClientReply, Delete, Deleted, Get, Got, List, Listed, Put, PutDone, QuorumOptions, RequestError,
};
use cartwheel::version::{ContextSecret, RecordError, RequestId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::admin::list_page;
use crate::bridge::Peers;
use crate::runtime::EntropySource;
use crate::shard::ShardDispatcher;
use crate::wire::ReplyTo;

/// Access to the cluster's keys through this node's coordinators, with the same rules, deadlines and errors as for a
/// client. Clones share the extension's credits. An abandoned request keeps its credit until the request ends.
#[derive(Clone)]
pub struct Data {
    shards: Arc<ShardDispatcher>,
    peers: Peers,
    entropy: Arc<dyn EntropySource>,
    secret: ContextSecret,
    credits: Arc<Semaphore>,
    timeout: Duration,
}

impl Data {
    pub(crate) fn new(
        shards: Arc<ShardDispatcher>,
        peers: Peers,
        entropy: Arc<dyn EntropySource>,
        secret: ContextSecret,
    ) -> Self {
        Self {
            timeout: shards.request_timeout,
            shards,
            peers,
            entropy,
            secret,
            credits: Arc::new(Semaphore::new(EXTENSION_REQUESTS_MAX)),
        }
    }

    /// Returns a clone with a different timeout per request.
    pub fn within(&self, timeout: Duration) -> Self {
        let timeout = timeout.min(REQUEST_TIMEOUT_MAX);
        Self { timeout, ..self.clone() }
    }

    /// Reads a key.
    pub async fn get(&self, bucket: &str, key: Bytes) -> Result<Got, RequestError> {
        let (bucket, context) = (bucket.to_owned(), Bytes::new());
        let options = QuorumOptions::default();
        self.send_get(Get { bucket, key, context, options, element: None }).await
    }

    /// Writes a key. Pass the context of the values to replace, or an empty context for a blind write.
    pub async fn put(&self, bucket: &str, key: Bytes, value: Bytes, context: Bytes) -> Result<PutDone, RequestError> {
        self.send_put(Put {
            issued: None,
            bucket: bucket.to_owned(),
            key,
            value,
            context,
            request: self.request_id(),
            attributes: None,
            options: QuorumOptions::default(),
            ttl_ms: None,
            condition: None,
            update: None,
            expires_ms: None,
        })
        .await
    }

    /// Deletes the values of a key that the context covers.
    pub async fn delete(&self, bucket: &str, key: Bytes, context: Bytes) -> Result<Deleted, RequestError> {
        self.send_delete(Delete {
            issued: None,
            bucket: bucket.to_owned(),
            key,
            context,
            request: self.request_id(),
            options: QuorumOptions::default(),
            condition: None,
        })
        .await
    }

    /// Lists a page of a bucket's keys.
    pub async fn list(&self, bucket: &str, cursor: Bytes, limit: u32) -> Result<Listed, RequestError> {
        let credit = self.credit()?;
        let bucket = bucket.to_owned();
        let list = List { bucket, cursor, limit };
        let (ring, clock) = (self.shards.ring.current(), Arc::clone(&self.shards.clock));
        let page = list_page(ring, self.peers.clone(), clock, self.secret.clone(), list, self.timeout);
        let page = tokio::time::timeout(self.timeout, page);
        let (sender, reply) = oneshot::channel();
        actix_rt::spawn(async move {
            let page = page.await;
            drop(credit);
            // The caller may have stopped waiting.
            let _ = sender.send(page);
        });
        let node = self.shards.node;
        let page = reply.await.map_err(|_| RequestError::Restarted { node })?;
        page.unwrap_or_else(|_| Err(RequestError::no_reply_within(self.timeout)))
    }

    /// Reads a key, with all options.
    pub async fn send_get(&self, get: Get) -> Result<Got, RequestError> {
        decoded(self.request(KeyRequest::Get(get)).await?.into_got())
    }

    /// Writes a key, with all options. A retry with the same request id counts as the same write.
    pub async fn send_put(&self, put: Put) -> Result<PutDone, RequestError> {
        decoded(self.request(KeyRequest::Put(put)).await?.into_put())
    }

    /// Deletes from a key, with all options.
    pub async fn send_delete(&self, delete: Delete) -> Result<Deleted, RequestError> {
        decoded(self.request(KeyRequest::Delete(delete)).await?.into_deleted())
    }

    /// Returns a context that covers exactly the values of an accepted record. A put with this context replaces these
    /// values, and a delete removes them. Newer values are not affected.
    pub fn context_of(&self, accepted: &Accepted) -> Result<Bytes, RecordError> {
        let context = accepted.record()?.context();
        Ok(context.seal(&self.secret, accepted.bucket(), &accepted.key()))
    }

    /// A unique id for a write.
    pub fn request_id(&self) -> RequestId {
        let mut numbers = self.entropy.fork();
        let bits = [numbers.next_u64(), numbers.next_u64()].map(u128::from);
        RequestId::new(bits[0] << 64 | bits[1])
    }

    async fn request(&self, key_request: KeyRequest) -> Result<ClientReply, RequestError> {
        let credit = self.credit()?;
        let (sender, reply) = oneshot::channel();
        let request = ClientRequest {
            client: ReplyTo::local(self.shards.node, sender, credit),
            key_request,
            deadline: self.shards.clock.now().after(self.timeout),
            repeated: false,
            forwarded_by: None,
        };
        let node = self.shards.node;
        let mut requests = self.shards.requests();
        requests.push(request);
        requests.send();
        reply.await.map_err(|_| RequestError::Restarted { node })?
    }

    fn credit(&self) -> Result<OwnedSemaphorePermit, RequestError> {
        let credit = Arc::clone(&self.credits).try_acquire_owned();
        credit.map_err(|_| RequestError::overloaded())
    }
}

/// Converts a decoding error into a request error: the reply of another node may be malformed.
fn decoded<T>(reply: Result<T, DecodeError>) -> Result<T, RequestError> {
    reply.map_err(RequestError::bad_reply)
}
