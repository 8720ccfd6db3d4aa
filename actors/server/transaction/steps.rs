//! Sends the steps of transactions to their registers, and retries those that fail.

use std::sync::Arc;
use std::time::Duration;

use cartwheel::coordination::KeyRequest;
use cartwheel::counters::TransactionCounters;
use cartwheel::message::client::{ClientReply, ErrorKind, Operation, Put, QuorumOptions, RequestError};
use cartwheel::message::transaction::{AddressedStep, Step, StepReply};
use cartwheel::message::{Message, decode, encode};
use cartwheel::retries::{Attempt, Idempotency, RetryOverride, RetryPolicy, RetryRule};
use cartwheel::ring::Ring;
use cartwheel::time::Moment;
use cartwheel::transaction::{KeyStep, Resolution, RunningAttempts};
use cartwheel::version::RequestId;

use crate::runtime::{Locked, Reservation, SharedStats, retry_all};
use crate::shard::ShardDispatcher;

const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// The `Finish` steps of one interval are sent together, so that they share a sync and delay few other steps.
const FINISH_INTERVAL_US: u64 = 50_000;

pub struct Steps {
    pub shards: Arc<ShardDispatcher>,
    pub counters: Arc<SharedStats<TransactionCounters>>,
    /// The attempts that this node coordinates, on any thread.
    pub(super) progress: Locked<RunningAttempts>,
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
        let policy = RetryPolicy { time_limit: deadline.since(self.shards.clock.now()), backoff_max: BACKOFF_MAX };
        let rule = |index: usize, error: &RequestError| retry_rule(&steps[index].1, error);
        let send = async |attempts: &[Attempt]| {
            self.send_once(attempts.iter().map(|attempt| &steps[attempt.index]).collect(), deadline, held).await
        };
        retry_all(policy, steps.len(), rule, send).await
    }

    async fn send_once(
        &self,
        steps: Vec<&KeyStep>,
        deadline: Moment,
        mut held: Option<&Arc<Reservation>>,
    ) -> Vec<Result<StepReply, RequestError>> {
        let knows_all = |ring: &Ring| {
            steps.iter().all(|(key, _)| ring.bucket_of(key.bucket).is_some() || ring.is_deleted(key.bucket))
        };
        let ring = match self.shards.unknown.buckets.ring_with(knows_all).await {
            Ok(ring) => ring,
            Err(error) => return vec![Err(error); steps.len()],
        };
        let mut requests = Vec::new();
        for (key, step) in &steps {
            let Some(bucket) = ring.bucket_of(key.bucket) else {
                continue;
            };
            if !matches!(step, Step::Prepare(_)) {
                held = None;
            }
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
        let mut outcomes = self.shards.ask_all(requests, deadline, held).await.into_iter();
        let mut replies = Vec::with_capacity(steps.len());
        for (key, step) in steps {
            replies.push(if ring.bucket_of(key.bucket).is_some() {
                outcomes.next().unwrap_or_else(|| Err(RequestError::overloaded())).and_then(step_reply)
            } else if ring.is_deleted(key.bucket) {
                reply_of_deleted_bucket(step)
            } else {
                // The bucket may be so new that no majority has saved it.
                Err(RequestError::UnknownBucket { name: format!("id {}", key.bucket.0) })
            });
        }
        replies
    }
}

/// The intents and transaction records of a truncated or deleted bucket are gone with it.
fn reply_of_deleted_bucket(step: &Step) -> Result<StepReply, RequestError> {
    match step {
        Step::Prepare(_) | Step::Reserve(_) | Step::TryReserve(_) => {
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

fn retry_rule(step: &Step, error: &RequestError) -> RetryRule {
    let exception = match (error, error.kind()) {
        (RequestError::TransactionAborted { .. }, _) => RetryOverride::NeverRetry,
        // Another node may do better if this one reaches no quorum, and the client can still go there.
        (_, ErrorKind::RetryElsewhere) if step.precedes_the_decision() => RetryOverride::NeverRetry,
        (RequestError::UnknownBucket { .. }, _) | (_, ErrorKind::OutcomeUnknown) => RetryOverride::AlwaysRetry,
        _ => RetryOverride::UseDefault,
    };
    (Idempotency::Idempotent, exception)
}
