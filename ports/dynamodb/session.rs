//! The requests to the cluster for one call of the API, or for one step of the indexer.
//!
//! An SDK spends its retries within 0.2 seconds, so a session holds its requests through a failover.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::coordination::KeyRequest;
use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::message::Message;
use cartwheel::message::client::{
    ClientReply, ErrorKind, Get, Got, Operation, Put, QuorumOptions, RequestError, Scan, Scanned,
};
use cartwheel::version::{Issued, Stamp};
use cartwheel_actors::runtime::Reservation;
use cartwheel_actors::{Caller, Gateway};
use tokio::time::{Instant, sleep};

use crate::errors::in_doubt;
use crate::moved_entries::MovedEntries;

/// The time after which a request is not sent again.
const HOLD_TIME: Duration = Duration::from_secs(5);

/// The same after an overload, from which the client has to back off.
const OVERLOAD_HOLD_TIME: Duration = Duration::from_millis(500);

/// The same for an SDK's retry whose proposer may be backfilling the item's dedup history, or the retry's outcome.
const BACKFILL_HOLD_TIME: Duration = Duration::from_secs(1);

const BACKOFF_MIN: Duration = Duration::from_millis(2);
const BACKOFF_MAX: Duration = Duration::from_millis(200);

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

/// The attempts of one request.
pub struct Hold(Instant);

impl Hold {
    fn begin() -> Self {
        Self(Instant::now())
    }

    /// Whether to send a read, or a write that is deduplicated, again after this error.
    fn outlasts(&self, error: &RequestError) -> bool {
        match error {
            RequestError::RateLimited { .. } | RequestError::DiskFull { .. } | RequestError::Restoring { .. } => false,
            RequestError::Overloaded { .. } => self.0.elapsed() < OVERLOAD_HOLD_TIME,
            RequestError::WrongStamp { .. } | RequestError::LayoutUndecided { .. } => self.0.elapsed() < HOLD_TIME,
            _ => error.is_worth_a_retry() && self.0.elapsed() < HOLD_TIME,
        }
    }

    fn awaits_backfill(&self, request: &KeyRequest, error: &RequestError) -> bool {
        matches!(request, KeyRequest::Put(Put { operation: Operation::WriteItem { is_retry: true, .. }, .. }))
            && *error == RequestError::RetryTooLate
            && self.0.elapsed() < BACKFILL_HOLD_TIME
    }

    async fn pause(&self) {
        sleep((self.0.elapsed() / 2).clamp(BACKOFF_MIN, BACKOFF_MAX)).await;
    }

    /// Repeats a read until it succeeds, or the hold ends.
    pub async fn run<T>(attempt: impl AsyncFn() -> Result<T, RequestError>) -> Result<T, RequestError> {
        Self::run_write(attempt, |_| true).await
    }

    /// Repeats a deduplicated write. After an attempt that may have been applied, an error leaves the outcome unknown,
    /// unless `settles_all_attempts` is true for that error.
    pub async fn run_write<T>(
        mut attempt: impl AsyncFnMut() -> Result<T, RequestError>,
        settles_all_attempts: impl Fn(&RequestError) -> bool,
    ) -> Result<T, RequestError> {
        let hold = Self::begin();
        let mut is_in_doubt = false;
        loop {
            match attempt().await {
                Err(error) if hold.outlasts(&error) => is_in_doubt |= error.leaves_the_outcome_open(),
                Err(error) if is_in_doubt && !settles_all_attempts(&error) => return Err(in_doubt(&error)),
                outcome => return outcome,
            }
            hold.pause().await;
        }
    }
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

    /// Sends a read.
    pub async fn ask<M: Message>(&self, message: &M) -> Result<M::Reply, RequestError> {
        Hold::run(async || self.gateway.ask(&self.caller, message, DEFAULT_TIMEOUT).await).await
    }

    /// Sends a change of the metadata, which must have a request id.
    pub async fn command<M: Message>(&self, message: &M) -> Result<M::Reply, RequestError> {
        let settles_all_attempts = |error: &RequestError| {
            if failpoints::is_planted(PlantedBug::RefuseAnUndecidedChange) {
                return true;
            }
            // Metadata that conflicts with the change has taken the revision of each earlier attempt.
            matches!(error.kind(), ErrorKind::Conflict | ErrorKind::FixRequest)
        };
        Hold::run_write(async || self.gateway.ask(&self.caller, message, DEFAULT_TIMEOUT).await, settles_all_attempts)
            .await
    }

    /// A page of a scan that lacks no key.
    pub async fn scan(&self, scan: &Scan) -> Result<Scanned, RequestError> {
        Hold::run(async || {
            let page = self.gateway.ask(&self.caller, scan, DEFAULT_TIMEOUT).await?;
            if page.incomplete.is_empty() {
                return Ok(page);
            }
            let cause = format!("{} partitions have no quorum for a scan", page.incomplete.len());
            Err(RequestError::NotServing { node: self.gateway.node(), cause })
        })
        .await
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

    /// Returns the last reply to each request. No write is applied twice.
    pub async fn send(&self, mut requests: Vec<KeyRequest>) -> Vec<Result<ClientReply, RequestError>> {
        let mut replies = Vec::with_capacity(requests.len());
        for some in requests.chunks_mut(REQUESTS_AT_ONCE) {
            replies.extend(self.send_at_once(some).await);
        }
        replies
    }

    async fn send_at_once(&self, requests: &mut [KeyRequest]) -> Vec<Result<ClientReply, RequestError>> {
        let hold = Hold::begin();
        for request in requests.iter_mut() {
            self.stamp(request);
        }
        let mut replies =
            self.attempt(requests.iter().map(|request| (request.clone(), false)).collect(), self.has_token).await;
        let mut is_in_doubt = vec![false; requests.len()];
        loop {
            let mut open = Vec::new();
            for (index, reply) in replies.iter().enumerate() {
                let Err(error) = reply else {
                    continue;
                };
                is_in_doubt[index] |= requests[index].is_write() && error.leaves_the_outcome_open();
                // A write keeps its stamp, by which its key tells whether it may have forgotten another attempt.
                if matches!(error, RequestError::WrongStamp { .. }) {
                    if is_in_doubt[index] {
                        continue;
                    }
                    self.stamp(&mut requests[index]);
                }
                if hold.outlasts(error) || hold.awaits_backfill(&requests[index], error) {
                    open.push(index);
                }
            }
            if open.is_empty() {
                break;
            }
            // A backfill is slow, and each attempt of a retry writes its item.
            if open.iter().all(|index| matches!(replies[*index], Err(RequestError::RetryTooLate))) {
                sleep(BACKOFF_MAX).await;
            } else {
                hold.pause().await;
            }
            let again = open.iter().map(|index| (requests[*index].clone(), is_in_doubt[*index])).collect();
            for (index, reply) in open.into_iter().zip(self.attempt(again, true).await) {
                replies[index] = reply;
            }
        }
        for (reply, is_in_doubt) in replies.iter_mut().zip(is_in_doubt) {
            if is_in_doubt
                && let Err(error) = reply
                && !error.settles_all_attempts()
            {
                *error = in_doubt(error);
            }
        }
        replies
    }

    fn stamp(&self, request: &mut KeyRequest) {
        // A held write may have been overtaken by its SDK's retry, and a later stamp would hide that from a hot item.
        if let KeyRequest::Put(Put { issued: Some(_), operation: Operation::WriteItem { is_retry, .. }, .. }) = request
        {
            *is_retry = true;
        }
        if request.is_write() {
            request.issue(Issued { stamp: Stamp::next(self.gateway.time(), Stamp::ZERO), is_final: false }, None);
        }
    }

    /// Each request comes with whether it is in doubt.
    async fn attempt(
        &self,
        requests: Vec<(KeyRequest, bool)>,
        has_token: bool,
    ) -> Vec<Result<ClientReply, RequestError>> {
        // The stamps precede this check, so they are older than that of any retry after the client's timeout.
        if requests.iter().any(|(request, _)| request.is_write())
            && let Err(error) = self.check_client()
        {
            return vec![Err(error); requests.len()];
        }
        self.gateway.send_attempts(&self.caller, &self.held, requests.into_iter(), has_token, DEFAULT_TIMEOUT).await
    }
}
