//! Sends the steps of transactions to their registers, and retries those that fail.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::consensus::cdc::{CONTROL_KEY, Control};
use cartwheel::consensus::messages::transaction::{AddressedStep, Step, StepReply};
use cartwheel::coordination::KeyRequest;
use cartwheel::coordination::retries::{Attempt, Idempotency, RetryOverride, RetryPolicy, RetryRule};
use cartwheel::coordination::transaction::{KeyStep, Resolution, RunningAttempts};
use cartwheel::counters::TransactionCounters;
use cartwheel::message::client::{ClientReply, ErrorKind, Get, Operation, Put, QuorumOptions, RequestError};
use cartwheel::message::{Message, decode, encode};
use cartwheel::ring::Ring;
use cartwheel::time::Moment;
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
            steps.iter().all(|(key, step)| match ring.bucket_of(key.bucket) {
                // A proposer knows of a history, and a temporary one begins without the members that are cut off.
                Some(bucket) => *step != Step::GetFloor || bucket.logs_changes(),
                None => ring.is_deleted(key.bucket),
            })
        };
        let ring = match self.shards.unknown.buckets.ring_with(knows_all).await {
            Ok(ring) => ring,
            Err(error) => return vec![Err(error); steps.len()],
        };
        let (mut requests, mut replies) = (Vec::new(), Vec::with_capacity(steps.len()));
        for key_step in &steps {
            match request_of(&ring, key_step) {
                ControlFlow::Continue(request) => {
                    if !matches!(key_step.1, Step::Prepare(_)) {
                        held = None;
                    }
                    requests.push(request);
                    replies.push(None);
                }
                ControlFlow::Break(reply) => replies.push(Some(reply)),
            }
        }
        let mut outcomes = self.shards.ask_all(requests, deadline, held).await.into_iter();
        let mut next_reply =
            |step| step_reply(step, outcomes.next().unwrap_or_else(|| Err(RequestError::overloaded()))?);
        steps.into_iter().zip(replies).map(|((_, step), reply)| reply.unwrap_or_else(|| next_reply(step))).collect()
    }
}

/// The request for a step, or its reply if it needs none.
fn request_of(ring: &Ring, (key, step): &KeyStep) -> ControlFlow<Result<StepReply, RequestError>, KeyRequest> {
    let bucket = match ring.bucket_of(key.bucket) {
        // A bucket that is kept after its deletion still has its intents resolved.
        Some(bucket) if !bucket.is_deleted() || !step.precedes_the_decision() => bucket,
        // The bucket may be so new that no majority has saved it.
        None if !ring.is_deleted(key.bucket) => {
            return ControlFlow::Break(Err(RequestError::UnknownBucket { name: format!("id {}", key.bucket.0) }));
        }
        _ => return ControlFlow::Break(reply_of_deleted_bucket(step)),
    };
    let options = QuorumOptions::default();
    ControlFlow::Continue(match step {
        // A history that no majority has heard of has not begun.
        Step::GetFloor if !bucket.logs_changes() => return ControlFlow::Break(Ok(StepReply::Floor(0))),
        Step::GetFloor => {
            let bucket = bucket.history_name();
            KeyRequest::Get(Get { bucket, key: CONTROL_KEY, context: Bytes::new(), options, part: None })
        }
        _ => KeyRequest::Put(Put {
            bucket: bucket.name.clone(),
            key: key.key.clone(),
            operation: Operation::TransactionStep(encode(&AddressedStep { bucket: bucket.id, step: step.clone() })),
            request: RequestId::new(0),
            options,
            issued: None,
            expiry: None,
        }),
    })
}

/// The intents and transaction records of a truncated or deleted bucket are gone with it.
fn reply_of_deleted_bucket(step: &Step) -> Result<StepReply, RequestError> {
    match step {
        Step::Prepare(_) | Step::Reserve(_) | Step::TryReserve(_) | Step::GetFloor => {
            Err(RequestError::TransactionAborted { cause: "a bucket was truncated or deleted".to_owned() })
        }
        Step::Resolve { .. } | Step::Trim { .. } => Ok(StepReply::Resolved),
        Step::Record(..) => Ok(StepReply::Record(None, 0)),
    }
}

fn step_reply(step: &Step, reply: ClientReply) -> Result<StepReply, RequestError> {
    if *step == Step::GetFloor {
        return Ok(StepReply::Floor(Control::of(&reply.into_got().map_err(RequestError::bad_reply)?)?.floor_ms));
    }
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
