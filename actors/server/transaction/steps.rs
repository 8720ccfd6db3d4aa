//! Sends the steps of transactions to their registers, and repeats those that fail.

use std::sync::Arc;
use std::time::Duration;

use cartwheel::coordination::KeyRequest;
use cartwheel::counters::TransactionCounters;
use cartwheel::message::client::{ClientReply, ErrorKind, Operation, Put, QuorumOptions, RequestError};
use cartwheel::message::transaction::{AddressedStep, Step, StepReply};
use cartwheel::message::{Message, decode, encode};
use cartwheel::ring::Ring;
use cartwheel::time::Moment;
use cartwheel::transaction::{KeyStep, Progress, Resolution};
use cartwheel::version::RequestId;

use crate::runtime::{Locked, Reservation, SharedStats};
use crate::shard::ShardDispatcher;

/// The wait before the first repeat of a step, which then doubles.
const BACKOFF: Duration = Duration::from_millis(10);
const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// The `Finish` steps of this long are sent together, so that they share one sync, and delay few steps of other clients.
const FINISH_INTERVAL_US: u64 = 50_000;

pub struct Steps {
    pub shards: Arc<ShardDispatcher>,
    pub counters: Arc<SharedStats<TransactionCounters>>,
    /// The attempts that this node coordinates, on any thread.
    pub(super) progress: Locked<Progress>,
}

/// Counts steps as in flight, also if their task is dropped.
struct InFlight<'a>(&'a Steps, u64);

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.counters.lock().steps_in_flight -= self.1;
    }
}

impl Steps {
    pub fn new(shards: Arc<ShardDispatcher>) -> Self {
        Self { shards, counters: Arc::default(), progress: Locked::default() }
    }

    /// Takes a resolution to its end. `on_progress` is called after each set of replies.
    pub(super) async fn resolve(
        &self,
        mut resolution: Resolution,
        deadline: Moment,
        on_progress: impl Fn(),
    ) -> Result<(), RequestError> {
        loop {
            let steps = resolution.steps();
            if steps.is_empty() {
                return Ok(());
            }
            if resolution.is_finishing() {
                let passed_us = self.shards.clock.now().as_micros() % FINISH_INTERVAL_US;
                tokio::time::sleep(Duration::from_micros(FINISH_INTERVAL_US - passed_us)).await;
            }
            let replies: Result<_, _> = self.send(&steps, deadline, None).await.into_iter().collect();
            resolution.advance(replies?);
            on_progress();
        }
    }

    /// Returns the last reply to each step. Prepares count as requests of the client that `held` belongs to.
    pub(super) async fn send(
        &self,
        steps: &[KeyStep],
        deadline: Moment,
        held: Option<&Arc<Reservation>>,
    ) -> Vec<Result<StepReply, RequestError>> {
        let count = steps.len() as u64;
        {
            let mut counters = self.counters.lock();
            counters.steps += count;
            counters.steps_in_flight += count;
        }
        let _in_flight = InFlight(self, count);
        let mut replies = vec![Err(RequestError::overloaded()); steps.len()];
        let mut open = Vec::from_iter(0..steps.len());
        let mut backoff = BACKOFF;
        loop {
            open = self.send_once(steps, &open, &mut replies, deadline, held).await;
            if open.is_empty() || self.shards.clock.now().after(backoff) >= deadline {
                return replies;
            }
            tokio::time::sleep(backoff).await;
            backoff = BACKOFF_MAX.min(2 * backoff);
        }
    }

    /// Sends the steps with these indexes. Returns the indexes of those that a repeat could help.
    async fn send_once(
        &self,
        steps: &[KeyStep],
        open: &[usize],
        replies: &mut [Result<StepReply, RequestError>],
        deadline: Moment,
        mut held: Option<&Arc<Reservation>>,
    ) -> Vec<usize> {
        let is_known =
            |ring: &Ring, (key, _): &KeyStep| ring.bucket_of(key.bucket).is_some() || ring.is_deleted(key.bucket);
        let knows_all = |ring: &Ring| open.iter().all(|index| is_known(ring, &steps[*index]));
        let ring = match self.shards.unknown.buckets.ring_with(knows_all).await {
            Ok(ring) => ring,
            Err(error) => {
                for index in open {
                    replies[*index] = Err(error.clone());
                }
                return open.to_vec();
            }
        };
        let mut sent = Vec::new();
        let mut requests = Vec::new();
        let mut failed = Vec::new();
        for &index in open {
            let (key, step) = &steps[index];
            let Some(bucket) = ring.bucket_of(key.bucket) else {
                if ring.is_deleted(key.bucket) {
                    replies[index] = reply_of_deleted_bucket(step);
                } else {
                    // The bucket may be so new that no majority has saved it.
                    replies[index] = Err(RequestError::UnknownBucket { name: format!("id {}", key.bucket.0) });
                    failed.push(index);
                }
                continue;
            };
            if !matches!(step, Step::Prepare(_)) {
                held = None;
            }
            sent.push(index);
            requests.push(KeyRequest::Put(Put {
                bucket: bucket.name.clone(),
                key: key.key.clone(),
                operation: Operation::TransactionStep(encode(&AddressedStep { bucket: bucket.id, step: step.clone() })),
                request: RequestId::new(0),
                options: QuorumOptions::default(),
                issued: None,
                expiry: None,
            }));
        }
        let outcomes = self.shards.ask_all(requests, deadline, held).await;
        for (index, outcome) in sent.into_iter().zip(outcomes) {
            replies[index] = outcome.and_then(step_reply);
            if replies[index].as_ref().is_err_and(|error| is_worth_a_repeat(error, &steps[index].1)) {
                failed.push(index);
            }
        }
        failed
    }
}

/// The intents and transaction records of a truncated or deleted bucket are gone with it.
fn reply_of_deleted_bucket(step: &Step) -> Result<StepReply, RequestError> {
    match step {
        Step::Prepare(_) | Step::Reserve(_) => {
            Err(RequestError::TransactionAborted { cause: "a bucket was truncated or deleted".to_owned() })
        }
        Step::Resolve { .. } => Ok(StepReply::Resolved),
        Step::Record(..) => Ok(StepReply::Record(None, 0)),
    }
}

fn step_reply(reply: ClientReply) -> Result<StepReply, RequestError> {
    let done = reply.into_put().map_err(RequestError::bad_reply)?;
    decode(Put::KIND, &done.replies.unwrap_or_default()).map_err(RequestError::bad_reply)
}

/// Another node may do better if this one reaches no quorum, and the client can still go there before a commit is sent.
fn is_worth_a_repeat(error: &RequestError, step: &Step) -> bool {
    match error.kind() {
        ErrorKind::Retry | ErrorKind::OutcomeUnknown => true,
        ErrorKind::RetryElsewhere => !step.precedes_the_decision(),
        _ => matches!(error, RequestError::WrongStamp { .. } | RequestError::UnknownBucket { .. }),
    }
}
