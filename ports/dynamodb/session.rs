//! The requests to the cluster for one call of the API, or for one step of the indexer.

use std::cell::RefCell;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel::coordination::KeyRequest;
use cartwheel::coordination::retries::{Attempt, AttemptKind};
use cartwheel::key::KeyHash;
use cartwheel::message::Message;
use cartwheel::message::client::{
    ClientReply, Get, Got, ListItems, ListedItems, Operation, Put, QuorumOptions, RequestError, Scan, Scanned,
};
use cartwheel::version::{Issued, Stamp};
use cartwheel_actors::runtime::{Reservation, retry, retry_all};
use cartwheel_actors::{Caller, Gateway};

use crate::moved_entries::MovedEntries;
use crate::retries;

/// The most key requests in flight, well within the credits of a gateway.
const REQUESTS_AT_ONCE: usize = 256;

/// The node's own timeout.
pub const DEFAULT_TIMEOUT: u32 = 0;

pub struct Session<'a> {
    pub gateway: &'a Gateway,
    pub moved: &'a MovedEntries,
    pub caller: Caller,
    /// The memory of the replies.
    pub held: Arc<Reservation>,
    has_left: &'a dyn Fn() -> bool,
    /// Whether the requests are exempt from rate limits.
    has_token: bool,
}

/// Retries a read until it succeeds, or its time is up.
pub async fn read<T>(attempt: impl AsyncFnMut() -> Result<T, RequestError>) -> Result<T, RequestError> {
    retry(retries::POLICY, retries::of_read, attempt).await
}

impl<'a> Session<'a> {
    pub fn new(gateway: &'a Gateway, moved: &'a MovedEntries, caller: Caller, has_left: &'a dyn Fn() -> bool) -> Self {
        Self { gateway, moved, held: Arc::new(caller.account().hold(0)), caller, has_left, has_token: false }
    }

    /// A session for work on the caller's behalf, without its roles and rate limits. Its replies count for the caller
    /// until it is dropped.
    pub fn as_node(&self) -> Self {
        Self { has_token: true, ..Self::new(self.gateway, self.moved, self.caller.as_node(), &|| false) }
    }

    /// Refuses a write whose client has disconnected, and may have sent a later write.
    pub fn check_client(&self) -> Result<(), RequestError> {
        if (self.has_left)() { Err(cartwheel_actors::KeyError::ClientLeft.into()) } else { Ok(()) }
    }

    pub async fn ask<M: Message>(&self, message: &M) -> Result<M::Reply, RequestError> {
        read(async || self.gateway.ask(&self.caller, message, DEFAULT_TIMEOUT).await).await
    }

    /// Sends a change of the metadata, which must have a request id.
    pub async fn command<M: Message>(&self, message: &M) -> Result<M::Reply, RequestError> {
        retry(retries::POLICY, retries::of_command, async || {
            self.gateway.ask(&self.caller, message, DEFAULT_TIMEOUT).await
        })
        .await
    }

    /// Reads a page of a scan, and retries while any of its partitions lacks a quorum.
    pub async fn scan(&self, scan: &Scan) -> Result<Scanned, RequestError> {
        read(async || {
            let page = self.gateway.ask(&self.caller, scan, DEFAULT_TIMEOUT).await?;
            self.check_complete(&page.incomplete).map(|()| page)
        })
        .await
    }

    /// The same for a page of a listing with values.
    pub async fn list_items(&self, list: &ListItems, last_hash: KeyHash) -> Result<ListedItems, RequestError> {
        read(async || {
            let page = self.gateway.list_items(&self.caller, list.clone(), last_hash).await?;
            self.check_complete(&page.incomplete).map(|()| page)
        })
        .await
    }

    fn check_complete(&self, incomplete: &[u16]) -> Result<(), RequestError> {
        if incomplete.is_empty() {
            return Ok(());
        }
        let cause = format!("{} partitions have no quorum for a scan", incomplete.len());
        Err(RequestError::NotServing { node: self.gateway.node(), cause })
    }

    pub async fn get_each(&self, keys: Vec<(&str, Bytes)>) -> Vec<Result<Got, RequestError>> {
        let mut gets = Vec::with_capacity(keys.len());
        for (bucket, key) in keys {
            let options = QuorumOptions::default();
            gets.push(KeyRequest::Get(Get {
                bucket: bucket.to_owned(),
                key,
                context: Bytes::new(),
                options,
                part: None,
            }));
        }
        let replies = self.send(gets).await;
        replies.into_iter().map(|reply| reply?.into_got().map_err(RequestError::bad_reply)).collect()
    }

    pub async fn get_all(&self, bucket: &str, keys: Vec<Bytes>) -> Result<Vec<Got>, RequestError> {
        self.get_each(keys.into_iter().map(|key| (bucket, key)).collect()).await.into_iter().collect()
    }

    pub async fn get(&self, bucket: &str, key: Bytes) -> Result<Got, RequestError> {
        self.get_each(vec![(bucket, key)]).await.remove(0)
    }

    /// A put with a new request id.
    pub fn put(&self, bucket: &str, key: Bytes, operation: Operation) -> Put {
        let request = self.gateway.request_id();
        let options = QuorumOptions::default();
        Put { bucket: bucket.to_owned(), key, operation, request, options, issued: None, expiry: None }
    }

    /// Sends the requests with retries, and returns the last reply to each. No write is applied twice.
    pub async fn send(&self, mut requests: Vec<KeyRequest>) -> Vec<Result<ClientReply, RequestError>> {
        let mut replies = Vec::with_capacity(requests.len());
        for some in requests.chunks_mut(REQUESTS_AT_ONCE) {
            replies.extend(self.send_at_once(some).await);
        }
        replies
    }

    async fn send_at_once(&self, requests: &mut [KeyRequest]) -> Vec<Result<ClientReply, RequestError>> {
        let requests = RefCell::new(requests);
        let rule = |index: usize, error: &RequestError| match &requests.borrow()[index] {
            KeyRequest::Put(Put { operation: Operation::WriteItem { is_retry: true, .. }, .. }) => {
                retries::of_retried_write(error)
            }
            request if request.is_write() => retries::of_write(error),
            _ => retries::of_read(error),
        };
        let send = async |attempts: &[Attempt]| {
            let mut sent = Vec::with_capacity(attempts.len());
            for Attempt { index, kind } in attempts {
                let request = &mut requests.borrow_mut()[*index];
                if matches!(kind, AttemptKind::First | AttemptKind::RetryWithNewTimestamp) {
                    self.stamp(request);
                }
                sent.push((request.clone(), *kind == AttemptKind::RetryInDoubt));
            }
            // The timestamps precede this check, so they are older than that of any retry after the client's timeout.
            if sent.iter().any(|(request, _)| request.is_write())
                && let Err(error) = self.check_client()
            {
                return vec![Err(error); sent.len()];
            }
            // Only the first attempt counts against the rate limit: the client has sent one request.
            let has_token = self.has_token || attempts.iter().any(|attempt| attempt.kind != AttemptKind::First);
            self.gateway.send_attempts(&self.caller, &self.held, sent.into_iter(), has_token, DEFAULT_TIMEOUT).await
        };
        let count = requests.borrow().len();
        retry_all(retries::POLICY, count, rule, send).await
    }

    fn stamp(&self, request: &mut KeyRequest) {
        // A write that gets a second timestamp is marked as a retry. The SDK's own retry may have overtaken it, and
        // the later timestamp would hide that from a hot item.
        if let KeyRequest::Put(Put { issued: Some(_), operation: Operation::WriteItem { is_retry, .. }, .. }) = request
        {
            *is_retry = true;
        }
        if request.is_write() {
            request.issue(Issued { stamp: Stamp::next(self.gateway.time(), Stamp::ZERO), is_final: false }, None);
        }
    }
}
