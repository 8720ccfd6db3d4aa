//! `MULTI` and `EXEC`, and the commands that are atomic across keys by themselves.

use std::sync::Arc;

use cartwheel::bucket::RedisAtomicity;
use cartwheel::limits::{CLIENT_FRAME_LEN_MAX, REDIS_ARGUMENTS_MAX};
use cartwheel::message::Access;
use cartwheel_redis::NotCommitted;
use cartwheel_redis::{Batch, Call, Code, Failure, Placement, Reply, Shape, Watched};

use super::Session;

/// The commands since `MULTI`.
#[derive(Default)]
pub(super) struct Transaction {
    pub queued: Batch,
    /// Whether a command was rejected after `MULTI`, so that `EXEC` must abort.
    pub has_failed: bool,
}

impl Transaction {
    /// Keeps the shape of a command's reply for `EXEC`, and returns `QUEUED`. Fails if the transaction is too large.
    pub(super) fn queue(&mut self, shape: Shape) -> Result<Shape, Failure> {
        let queued = &mut self.queued;
        match &shape {
            Shape::Ready(reply) => queued.bytes += reply.size(),
            // The text of `EVALSHA` was no word of the command.
            Shape::Script { call, .. } => queued.bytes += call.arguments_len(),
            _ => {}
        }
        if queued.words > REDIS_ARGUMENTS_MAX || queued.bytes > CLIENT_FRAME_LEN_MAX as usize {
            return Err(format!("ERR a transaction has at most {REDIS_ARGUMENTS_MAX} words and {CLIENT_FRAME_LEN_MAX} bytes: use a pipeline without MULTI").into());
        }
        queued.shapes.push(shape);
        Ok(Shape::Ready(Reply::Status("QUEUED".into())))
    }
}

enum Ran {
    /// The reply to each command of a committed transaction.
    Replies(Vec<Reply>),
    /// A watched key has changed.
    Touched,
    /// The commands are still to run, key by key.
    ByKey(Batch),
}

impl Session<'_> {
    /// Takes a batch of the one command `name`, which is atomic across keys in Redis.
    pub(super) async fn accept_atomic(&mut self, name: &str, batch: Batch) {
        match self.run_atomically(name, batch, None).await {
            Ok(Ran::Replies(mut replies)) => self.output.push(replies.pop().unwrap_or_default()),
            Ok(Ran::Touched) => self.output.push(Reply::NilArray),
            Ok(Ran::ByKey(mut batch)) => {
                self.batch.calls.append(&mut batch.calls);
                self.batch.shapes.append(&mut batch.shapes);
            }
            Err(failure) => self.batch.shapes.push(Shape::Ready(Reply::Error(failure))),
        }
    }

    /// Runs a batch as a transaction, after the connection's earlier commands. Returns it unrun, as `ByKey`, if it has
    /// one key, or if it can't be a transaction and the settings allow running it key by key.
    async fn run_atomically(&mut self, name: &str, batch: Batch, watched: Option<&Watched>) -> Result<Ran, Failure> {
        if batch.is_on_one_key(watched) {
            return Ok(Ran::ByKey(batch));
        }
        let bucket = self.database(Access::Read).await?.bucket;
        let allows_batches = self.shared.config.multi_key_writes;
        let mut placement = batch.placement(watched, &bucket, allows_batches);
        let batch = Arc::new(batch);
        if placement == Placement::Transaction {
            self.flush().await;
            let access = if batch.writes() { Access::Write } else { Access::Read };
            let outcome = self.database(access).await?.transact(&batch, watched).await;
            match outcome {
                Ok(committed) => {
                    if let Some(watched) = &mut self.watched {
                        watched.observe_writes(&committed.written);
                    }
                    return Ok(Ran::Replies(committed.replies));
                }
                Err(NotCommitted::Touched) => return Ok(Ran::Touched),
                Err(NotCommitted::Failed(failure)) => {
                    if failure.is_over_a_limit() {
                        self.count_refusal(name);
                    }
                    return Err(failure);
                }
                Err(NotCommitted::TooLarge(cause)) => {
                    placement = batch.without_transaction(watched, &bucket, allows_batches, &cause);
                }
            }
        }
        if let Placement::Refused(failure) = placement {
            self.count_refusal(name);
            return Err(failure);
        }
        // In any other bucket, running key by key is the operator's choice, and is not counted.
        if bucket.is_linearizable() && bucket.redis_atomicity != RedisAtomicity::Batch {
            self.shared.gateway.count_non_atomic_command(name);
        }
        Ok(Ran::ByKey(Arc::unwrap_or_clone(batch)))
    }

    pub(super) fn discard(&mut self) -> Result<Shape, Failure> {
        if self.transaction.take().is_none() {
            return Err("ERR DISCARD without MULTI".into());
        }
        self.unwatch();
        Ok(Shape::Ready(Reply::Ok))
    }

    pub(super) fn unwatch(&mut self) {
        self.watched = None;
        self.watch_failure = None;
    }

    pub(super) async fn exec(&mut self) {
        self.flush().await;
        let Some(transaction) = self.transaction.take() else {
            return self.output.push(Reply::Error("ERR EXEC without MULTI".into()));
        };
        let reply = self.run_transaction(transaction).await;
        self.unwatch();
        self.output.push(reply);
    }

    /// Runs the commands that were queued since `MULTI`, and returns the reply to `EXEC`:
    ///
    /// - `EXECABORT` if nothing was written because of an error;
    /// - `INDOUBT` if a transaction may have committed;
    /// - a nil array if a watched key may have changed;
    /// - otherwise an array with the reply of each command.
    async fn run_transaction(&mut self, transaction: Transaction) -> Reply {
        if transaction.has_failed {
            return aborted(" previous errors.");
        }
        if let Some(Failure(cause)) = &self.watch_failure {
            self.count_refusal("exec");
            return aborted(&format!(" its WATCH: {cause}"));
        }
        let watched = self.watched.take();
        if watched.as_ref().is_some_and(|watched| watched.is_touched) {
            return Reply::NilArray;
        }
        match self.run_atomically("exec", transaction.queued, watched.as_ref()).await {
            Ok(Ran::Replies(replies)) => Reply::Array(replies),
            Ok(Ran::Touched) => Reply::NilArray,
            Ok(Ran::ByKey(batch)) => {
                self.watched = watched;
                self.exec_by_key(batch).await
            }
            Err(failure) if failure.code() == Code::InDoubt => Reply::Error(failure),
            Err(Failure(cause)) => aborted(&format!(": {cause}")),
        }
    }

    /// Runs the calls on each key as one operation. With a `WATCH`, there is only the watched key.
    async fn exec_by_key(&mut self, Batch { mut calls, shapes, .. }: Batch) -> Reply {
        if let Some(watched) = &mut self.watched {
            // This makes the writes conditional on the version that `WATCH` has read.
            watched.is_executing = true;
            // Even a transaction without calls must find out whether the key has changed.
            if calls.is_empty()
                && let Ok(read) = Call::new("exists", Vec::new())
            {
                calls.extend(watched.keys().map(|key| (key.clone(), read.clone())));
            }
        }
        let is_transaction = true;
        let replies = self.run(calls, is_transaction).await;
        // The run itself may have found that the watched key has another version.
        if self.watched.as_ref().is_some_and(|watched| watched.is_touched) {
            return Reply::NilArray;
        }
        if let Some(Reply::Error(Failure(cause))) = replies.first()
            && replies.iter().all(Reply::is_over_a_limit)
        {
            return aborted(&format!(": {cause}"));
        }
        let mut replies = replies.into_iter();
        Reply::Array(shapes.into_iter().map(|shape| shape.reply(&mut replies)).collect())
    }
}

fn aborted(cause: &str) -> Reply {
    Reply::Error(format!("EXECABORT Transaction discarded because of{cause}").into())
}
