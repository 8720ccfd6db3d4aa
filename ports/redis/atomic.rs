//! Takes the steps of a [`GroupCommit`], which runs commands on several keys as one transaction.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel::coordination::retries::{Idempotency, RetryOverride, RetryRule};
use cartwheel::limits::TRANSACTION_BYTES_MAX;
use cartwheel::limits::TRANSACTION_KEYS_MAX;
use cartwheel::message::client::{BucketKey, GetSnapshot, PlannedUpdate, RequestError, Transact, TransactItem};
use cartwheel::message::{Access, Message};
use cartwheel::time::Moment;
use cartwheel_actors::runtime::retry;
use cartwheel_redis::group_commit::{GroupCommit, Origin, Report, Step, StepOutcome};
use cartwheel_redis::{
    Admission, Batch, Committed, Ending, Failure, Keys, Member, NotCommitted, Watched, errors, retries,
};
use tokio::sync::oneshot;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout_at};

use crate::database::Database;
use crate::leader::{Connection, Leader, Turn};
use crate::unsupported;

/// A group lets the other tasks of its shard go on after this time.
const TIME_SLICE: Duration = Duration::from_millis(2);

impl Database<'_> {
    /// Runs the commands of a batch atomically, unless a watched key has changed. Only `INDOUBT` leaves open whether
    /// anything was written.
    pub async fn transact(&self, batch: &Arc<Batch>, watched: Option<&Watched>) -> Result<Committed, NotCommitted> {
        let queues = &self.shared.commit_queues;
        let new_queue = || Leader::of_new_queue(queues, (self.bucket.id, self.caller.principal().clone()));
        let mut leader = new_queue();
        let mut origin = Origin::New;
        loop {
            let (connection, mut told) = oneshot::channel();
            let member = Member {
                batch: Arc::clone(batch),
                watched: watched.cloned(),
                deadline: self.moment_of(self.deadline),
                seed: self.environment().seed,
                admission: if origin == Origin::New { Admission::Waiting } else { Admission::Admitted },
                replies: Vec::new(),
                used: Vec::new(),
                connection,
            };
            let (bucket, keys_max) = (self.bucket.name.clone(), TRANSACTION_KEYS_MAX);
            let mut group = GroupCommit::new(bucket, keys_max, self.environment(), leader, origin, member);
            group.has_history = self.bucket.has_history();
            self.clone().lead(group).await;
            let turn = match timeout_at(self.deadline, &mut told).await {
                Ok(turn) => turn,
                Err(_) if queues.lock().withdraw(|member| Arc::ptr_eq(&member.batch, batch)) => {
                    return Err(Failure::from(errors::CONTENDED).into());
                }
                // A leader has taken the transaction already, so only its ending tells whether it was applied.
                Err(_) => told.await,
            };
            (leader, origin) = match turn.map_err(|_| Failure::from(errors::LEADER_LOST))? {
                Turn::Ended(Ending::Committed(committed)) => return Ok(committed),
                Turn::Ended(Ending::NotCommitted(error)) => return Err(error),
                Turn::Ended(Ending::RunAlone) => (new_queue(), Origin::FailedGroup),
                Turn::Lead(leader) => (leader, Origin::Queue),
            };
        }
    }

    fn moment_of(&self, instant: Instant) -> Moment {
        Moment::default().after(instant - self.shared.started)
    }

    /// Drives a group until it is done, and sends each member's connection its ending.
    async fn lead(mut self, mut group: GroupCommit<Connection, Leader>) {
        group.last_try = group.queue.last_try;
        let mut resumed = Instant::now();
        let mut step = group.begin(self.moment_of(resumed));
        loop {
            for report in group.reports.drain(..) {
                match report {
                    Report::Ended(connection, ending) => _ = connection.send(Turn::Ended(ending)),
                    Report::RefusedCommand(command) => {
                        self.gateway.count_refused_command(unsupported::label_of(&command))
                    }
                    Report::LargeCollection(key, len) => self.note_large_collection(&key, len),
                }
            }
            group.queue.last_try = group.last_try;
            self.deadline = self.shared.started + group.deadline.since(Moment::default());
            self.held.set(self.held.bytes().max(group.snapshot_bytes()));
            let is_run = matches!(step, Step::Run { .. });
            if is_run && resumed.elapsed() > TIME_SLICE {
                yield_now().await;
                resumed = Instant::now();
            }
            let Some(outcome) = self.take_step(step).await else {
                return;
            };
            if !is_run {
                resumed = Instant::now();
            }
            step = group.advance(outcome, self.moment_of(Instant::now()), self.gateway.time());
        }
    }

    /// Performs one step of a group; `None` for `Step::Done`.
    async fn take_step(&self, step: Step) -> Option<StepOutcome> {
        Some(match step {
            Step::Run { batch, keys, admission } => self.run_member(batch, keys, admission).await,
            Step::Read(keys) => self.read(keys, None).await,
            Step::Lock { keys, has_lost_a_race, last_try_ms } => {
                let update = PlannedUpdate { request: self.gateway.request_id(), has_lost_a_race, last_try_ms };
                self.read(keys, Some(update)).await
            }
            Step::Commit { items, request } => {
                let _held = self.caller.account().hold(items.iter().map(TransactItem::bytes).sum());
                let transact = Transact { items, request: request.unwrap_or_else(|| self.gateway.request_id()) };
                StepOutcome::Commit(self.ask(&transact, |error| retries::rule(Access::Write, error)).await.map(drop))
            }
            Step::Unlock(transact) => {
                let _ = self.gateway.ask(self.caller, &transact, self.remaining_ms()).await;
                StepOutcome::Unlock
            }
            Step::Done => return None,
        })
    }

    async fn run_member(&self, batch: Arc<Batch>, keys: Keys, mut admission: Admission) -> StepOutcome {
        let run =
            self.shared.lua.run(self.caller.principal(), self.deadline, &mut admission, move |interpreter, budget| {
                let mut keys = keys.clone();
                match batch.run(&mut keys, interpreter, budget) {
                    Ok(replies) => Ok((keys, replies)),
                    // The script may have hit its limit only because an unread key looked missing: read and run again.
                    Err(_) if !keys.is_complete() => Ok((keys, Vec::new())),
                    Err(limit) => Err(limit),
                }
            });
        let outcome = run.await.inspect_err(|_| self.gateway.count_refused_command("eval"));
        StepOutcome::Run(outcome, admission)
    }

    /// Reads the keys at one instant. The outcome has the request id of the locks, if an `update` has locked the keys.
    async fn read(&self, keys: Vec<Bytes>, update: Option<PlannedUpdate>) -> StepOutcome {
        if !self.exists {
            return StepOutcome::Read(Ok((keys.into_iter().map(|key| (key, None, 0)).collect(), None)));
        }
        // The known lengths are only upper bounds, so they can't decide that commands are too large to be atomic.
        let large_len = |key: &Bytes| self.gateway.large_len(self.bucket.redis_database.unwrap_or(0), key);
        let lacks_memory = |error: &RequestError| {
            matches!(error, RequestError::Overloaded { .. })
                && keys.iter().map(large_len).sum::<usize>() > TRANSACTION_BYTES_MAX
        };
        let rule = |error: &RequestError| {
            if lacks_memory(error) && !self.caller.account().has_room(2 * TRANSACTION_BYTES_MAX) {
                return (Idempotency::Idempotent, RetryOverride::NeverRetry);
            }
            retries::rule(Access::Read, error)
        };
        let named = keys.iter().map(|key| BucketKey { bucket: self.bucket.name.clone(), key: key.clone() });
        let read = match self.ask(&GetSnapshot { keys: named.collect(), update }, rule).await {
            Ok(read) => read,
            Err(error) if lacks_memory(&error) => return StepOutcome::OverShare,
            Err(error) => return StepOutcome::Read(Err(error)),
        };
        let lock = if read.is_reserved { update.map(|update| update.request) } else { None };
        let states =
            keys.into_iter().zip(read.items).map(|(key, mut got)| (key, got.values.pop(), got.version.unwrap_or(0)));
        StepOutcome::Read(Ok((states.collect(), lock)))
    }

    async fn ask<M: Message>(
        &self,
        request: &M,
        rule: impl Fn(&RequestError) -> RetryRule,
    ) -> Result<M::Reply, RequestError> {
        let send = async || self.gateway.ask(self.caller, request, self.remaining_ms()).await;
        retry(retries::policy(self.remaining()), rule, send).await
    }
}
