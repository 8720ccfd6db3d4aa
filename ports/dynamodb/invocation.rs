//! The attempts of one call of an SDK, which share the header `amz-sdk-invocation-id` (docs/using/DYNAMODB.md, "Retries").
//!
//! A retry must get the outcome of its first attempt. Otherwise, after one lost reply, OpenTofu 1.11 fails on its own
//! state lock, and leaves the lock behind.

use std::collections::BTreeSet;

use cartwheel::failpoints::{self, PlantedBug};
use cartwheel::ring::layout::Principal;
use cartwheel::version::RequestId;
use hyper::HeaderMap;
use xxhash_rust::xxh3::xxh3_128;

/// The most refused attempts that a node remembers.
const REFUSED_MAX: usize = 16 * 1024;

#[derive(Clone, Copy, Debug)]
pub struct Invocation {
    /// The same in all attempts.
    pub request: RequestId,
    /// Counts from 1.
    attempt: u32,
    /// Whether an earlier attempt may have been applied.
    pub is_retry: bool,
}

impl Invocation {
    /// A call whose attempts can't be told from other calls.
    pub fn single(request: RequestId) -> Self {
        Self { request, attempt: 1, is_retry: false }
    }

    /// `None` if the client sends no invocation id.
    pub fn of(headers: &HeaderMap, user: &Principal, operation: &str, body: &[u8]) -> Option<Self> {
        if failpoints::is_planted(PlantedBug::IgnoreTheInvocationId) {
            return None;
        }
        // The second name is that of the SDK for PHP.
        let id = headers.get("amz-sdk-invocation-id").or(headers.get("aws-sdk-invocation-id"))?.as_bytes();
        let attempt = attempt_of(headers).unwrap_or(1);
        Some(Self { request: request_of(user, operation, body, id), attempt, is_retry: attempt > 1 })
    }

    /// The id of the command with which the call changes the cluster metadata.
    pub fn command(&self) -> u64 {
        u128::from_be_bytes(self.request.0) as u64
    }
}

/// The id under which the cluster metadata records the change by a call with this `amz-sdk-invocation-id`.
pub fn command_of(user: &Principal, operation: &str, body: &[u8], invocation_id: &[u8]) -> u64 {
    Invocation::single(request_of(user, operation, body, invocation_id)).command()
}

fn request_of(user: &Principal, operation: &str, body: &[u8], invocation_id: &[u8]) -> RequestId {
    let call = [format!("{user} {operation} ").as_bytes(), &xxh3_128(body).to_be_bytes(), invocation_id].concat();
    RequestId::new(xxh3_128(&call))
}

fn attempt_of(headers: &HeaderMap) -> Option<u32> {
    if let Some(fields) = headers.get("amz-sdk-request") {
        return fields.to_str().ok()?.split(';').find_map(|field| field.trim().strip_prefix("attempt="))?.parse().ok();
    }
    // The older headers begin with the number of retries, such as `1/50`.
    let fields = headers.get("aws-sdk-retry").or(headers.get("amz-sdk-retry"))?.to_str().ok()?;
    fields.split('/').next()?.parse::<u32>().ok()?.checked_add(1)
}

/// The attempts that this node has refused before any attempt of their call had an effect. The next attempt counts as
/// a first one: a hot item would refuse a retry, and hot items are those that get throttled.
#[derive(Debug, Default)]
pub struct RefusedAttempts(BTreeSet<([u8; 16], u32)>);

impl RefusedAttempts {
    pub fn note(&mut self, invocation: Invocation) {
        if self.0.len() >= REFUSED_MAX {
            self.0.clear();
        }
        if !invocation.is_retry {
            self.0.insert((invocation.request.0, invocation.attempt));
        }
    }

    /// Whether the attempt before this retry was refused without effect. Removes the note, so it is true only once.
    pub fn take_predecessor(&mut self, retry: Invocation) -> bool {
        self.0.remove(&(retry.request.0, retry.attempt.saturating_sub(1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt(number: u32, body: &[u8]) -> Invocation {
        let mut headers = HeaderMap::new();
        headers.insert("amz-sdk-invocation-id", "id".parse().unwrap());
        headers.insert("amz-sdk-request", format!("ttl=20270102T120000Z; attempt={number}; max=4").parse().unwrap());
        Invocation::of(&headers, &Principal::Anonymous, "PutItem", body).unwrap()
    }

    #[test]
    fn only_attempts_with_one_body_share_a_request_id() {
        assert_eq!(attempt(1, b"a").request, attempt(2, b"a").request);
        assert_ne!(attempt(1, b"a").request, attempt(1, b"b").request);
        assert_eq!([1, 2].map(|number| attempt(number, b"a").is_retry), [false, true]);
    }

    #[test]
    fn the_headers_of_the_sdk_for_php_mark_a_retry() {
        let mut headers = HeaderMap::new();
        headers.insert("aws-sdk-invocation-id", "id".parse().unwrap());
        headers.insert("aws-sdk-retry", "1/50".parse().unwrap());
        let retry = Invocation::of(&headers, &Principal::Anonymous, "PutItem", b"a").unwrap();
        assert_eq!((retry.request, retry.attempt), (attempt(1, b"a").request, 2));
    }

    #[test]
    fn a_retry_counts_as_a_first_attempt_only_if_all_earlier_attempts_were_refused() {
        let mut refused = RefusedAttempts::default();
        refused.note(attempt(1, b"a"));
        refused.note(attempt(2, b"b"));
        assert!(!refused.take_predecessor(attempt(3, b"a")) && !refused.take_predecessor(attempt(3, b"b")));
        assert!(refused.take_predecessor(attempt(2, b"a")));
    }
}
